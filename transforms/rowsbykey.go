package transforms

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/mirror"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
)

// This file orders the rows of a table by the key under which they are written.
//
// After a [Map] rekeys rows, one row may move away from a key while another row moves to that key. The two changes come
// from different tasks in any order, so an upsert sink could delete the new row along with the old one. An operator
// partitioned by the new key therefore stores the current rows of each key, and emits only the latest row.

// hasOneRowPerKey reports whether deleting a row of c always leaves that row's key with no rows. A key may still have
// rows in several windows, provided that none of those rows can be deleted.
func hasOneRowPerKey(c model.Input) bool {
	_, oneRowPerKey := hasUniqueKeys(c)
	return oneRowPerKey
}

// hasUniqueKeys reports whether c has at most one current row for each key in each window, and whether c also
// satisfies [hasOneRowPerKey].
func hasUniqueKeys(c model.Input) (perWindow, oneRowPerKey bool) {
	deletes := false
	for col := c.Collection(); col != nil; {
		n := col.Producer
		if n.Traits.OneRow {
			deletes = deletes || len(n.Inputs) > 0 && n.Inputs[0].Windowing.Retractions
			return true, !deletes || normalizeStrategy(col.Windowing.Strategy).Windows == nil
		}
		deletes = deletes || !n.Traits.KeepsAll
		inputs := len(n.Inputs)
		if n.Traits.LooksUp {
			inputs = 1
		}
		if !n.Traits.KeepsKeys || inputs != 1 {
			return false, false
		}
		col = n.Inputs[0]
		if n.Traits.Rewindows && normalizeStrategy(col.Windowing.Strategy).Windows != nil {
			return false, false // rows from several windows may now share one window
		}
	}
	return true, true
}

// KeepsKeys declares that a function maps keys one-to-one: rows with equal keys get equal keys, and rows with
// different keys get different keys.
//
//	records := transforms.Map(prices, toRecord, transforms.KeepsKeys())
//
// Sinks that maintain a table by key then need no state to track the rows of each key. If the declaration is false,
// such a sink may lose rows.
func KeepsKeys() model.Option {
	return func(d *model.Definition) { d.Traits.KeepsKeys = true }
}

// LatestRow keeps the latest row of each key of a table: PCollection[KV[K, V]] -> PCollection[KV[K, V]].
//
//	byLocker := transforms.LatestRow(transforms.Map(owners, toLocker))
//
// A [Map] may give several rows the same key, temporarily or permanently. The row with the latest timestamp hides
// the others, and the previous one reappears when it is deleted. Use LatestRow upstream of [Changes] or [AsMap] if
// the consumer identifies rows only by key.
//
// State: the rows of each key, until they are deleted or their window expires.
func LatestRow[K comparable, V any](table model.PCollection[model.KV[K, V]], opts ...model.Option) model.PCollection[model.KV[K, V]] {
	if w := windowingOf(table); w != nil && w.TakenBack == nil {
		err := errors.New("input is not a table, so no row replaces another; use transforms.LatestPerKey, or add transforms.Table upstream")
		return model.Add1[model.KV[K, V]](table.Pipeline(), model.Definition{Kind: "LatestRow", Inputs: inputList(table), Err: err, Options: opts})
	}
	edge := rowAdapterFor[model.KV[K, V]]()
	return model.OutputOf[model.KV[K, V]](table.Pipeline(), addLatestRowByKey(table, edge, "LatestRow", opts, keyAppenderFor(edge.typ), nil), 0)
}

// A writtenRow is an encoded row with its metadata. The Some field is false if there is no row. The At field is the
// row's own timestamp. The Said field is the timestamp with which the row was emitted, which is later if the row was
// re-emitted after a newer row of its key was deleted.
type writtenRow struct {
	Some   bool
	At     model.Timestamp
	Said   model.Timestamp
	Window model.Window
	Pane   model.Pane
	Row    []byte
}

func (r *writtenRow) meta() model.Meta {
	return model.Meta{Timestamp: r.Said, Window: r.Window, Pane: r.Pane}
}

// A rowChange is the effect of an update on the rows of one key. At is the event time of the update.
type rowChange struct {
	Side     int // index of the join input
	Old, New []writtenRow
	At       model.Timestamp
}

// addLatestRowByKey adds the transforms that emit the latest row of each key in c, and returns the last one. If the
// rows go to a mirror's destination, the transforms warn about keys that stay shared.
func addLatestRowByKey(c model.Input, edge rowAdapter, kind string, opts []model.Option, key appendKeyFunc, to *mirror.Destination) (last *model.Node) {
	encode, err := coderForType(edge.typ, "row")
	if err != nil {
		err = fmt.Errorf("%w; rekeyed rows may share a key, so they must be kept in state; if their keys are unique, declare that with transforms.KeepsKeys on the transform that assigns them", err)
		return c.Pipeline().Add(model.Definition{Kind: kind, Inputs: inputList(c), Err: err, Options: opts})
	}
	w := preservedWindowing(c)
	inCompositeScope(c, kind, opts, func() {
		selector := newLatestRowSelector(w, encode)
		selector.destination = to
		rows := addKeyed(changesByKey(c, edge, encode, key, 0), selector, model.Definition{Kind: "Rows", Windowing: w, Traits: model.Traits{OneRow: true, KeepsTable: true, Replays: true}})
		last = addRowDecoder(rows, edge, encode, model.Traits{KeepsAll: true, OneRow: true})
	})
	return last
}

// changesByKey turns the updates of a table into changes of the rows of each key.
func changesByKey(c model.Input, edge rowAdapter, encode *coder.Untyped, key appendKeyFunc, side int) model.PCollection[model.KV[string, rowChange]] {
	return addRowEncodingTransform(c, edge, func(op *engine.Op, next engine.Emit[model.KV[string, rowChange]]) func(*model.Meta, any) {
		return newRowChangeCollector(op, encode, key, side, next).addRow
	})
}

// addRowDecoder adds the transform that decodes rows.
func addRowDecoder(rows model.PCollection[writtenRow], edge rowAdapter, encode *coder.Untyped, traits model.Traits) *model.Node {
	return addRowDecodingTransform(rows, edge, traits, func(r *writtenRow, to any) error {
		_, err := encode.Decode(r.Row, to)
		return err
	})
}

// rowChangeCollector groups the rows and retractions of each atomic table update into one rowChange per key.
type rowChangeCollector struct {
	op         *engine.Op
	rowCoder   *coder.Untyped
	key        appendKeyFunc
	inputIndex int
	next       engine.Emit[model.KV[string, rowChange]]
	scratch    []byte
	changes    []model.KV[string, rowChange] // changes of the current update
	indexByKey map[string]int                // index into changes, by key
}

func newRowChangeCollector(op *engine.Op, encode *coder.Untyped, key appendKeyFunc, side int, next engine.Emit[model.KV[string, rowChange]]) *rowChangeCollector {
	r := &rowChangeCollector{op: op, rowCoder: encode, key: key, inputIndex: side, next: next, indexByKey: map[string]int{}}
	op.OnUpdateEnd(r.flush)
	return r
}

// addRow processes a row or a retraction. v points to the row.
func (r *rowChangeCollector) addRow(m *model.Meta, v any) {
	encoded, err := r.rowCoder.Append(nil, v)
	if err == nil {
		r.scratch, err = r.key(r.scratch[:0], v)
	}
	if err != nil {
		r.op.Fail(m, nil, err)
		return
	}
	row := writtenRow{Some: true, At: m.Timestamp, Said: m.Timestamp, Window: m.Window, Pane: m.Pane, Row: encoded}
	row.Pane.Retraction = false
	c := r.changeForKey(r.scratch)
	if m.Pane.Retraction {
		c.Old, c.At = append(c.Old, row), max(c.At, m.Timestamp, r.op.UpdateTime())
	} else {
		c.New, c.At = append(c.New, row), max(c.At, m.Timestamp)
	}
	if !r.op.InUpdate() {
		r.flush()
	}
}

// changeForKey returns the current update's rowChange for key, creating it if needed.
func (r *rowChangeCollector) changeForKey(key []byte) *rowChange {
	i, known := r.indexByKey[string(key)]
	if !known {
		i = len(r.changes)
		r.changes = append(r.changes, model.KV[string, rowChange]{Key: string(key), Value: rowChange{Side: r.inputIndex, At: model.MinTimestamp}})
		r.indexByKey[r.changes[i].Key] = i
	}
	return &r.changes[i].Value
}

func (r *rowChangeCollector) flush() {
	for i := range r.changes {
		kv := &r.changes[i]
		r.next(&model.Meta{Timestamp: kv.Value.At, Window: model.GlobalWindow, Pane: model.NoPane}, kv)
	}
	clear(r.changes)
	clear(r.indexByKey)
	if r.changes = r.changes[:0]; cap(r.changes) > maxReusedBufferCapacity {
		r.changes, r.indexByKey = nil, map[string]int{}
	}
}

// latestRowSelector is the keyedTransform that stores the rows of a key in timestamp order and emits only the latest.
//
// Invariant: the last row is the only one emitted and not retracted.
type latestRowSelector struct {
	strategy     model.WindowingStrategy // windowing of the table
	rows         state.Value[[]writtenRow]
	cleanupTimer state.EventTimer    // set if a row is in a non-global window
	destination  *mirror.Destination // nil unless shared keys are reported
}

func newLatestRowSelector(table *model.Windowing, encode *coder.Untyped) latestRowSelector {
	p := latestRowSelector{table.Strategy, state.NewValue[[]writtenRow]("rows"), state.NewEventTimer("forgets"), nil}
	declareEncodedRows(p.rows, encode)
	return p
}

func (p latestRowSelector) Cells() []state.Cell { return []state.Cell{p.rows, p.cleanupTimer} }

func (p latestRowSelector) Callbacks(op *engine.Op, s state.Scope, next engine.Emit[writtenRow], _ func(model.Timestamp, model.KV[string, rowChange])) engine.KeyedCalls[string, rowChange] {
	var before, now writtenRow // declared here, because they escape
	expire := p.expiryCallback(s)
	shared := p.trackKeys(op, mirror.NewSharedKeys)
	return engine.KeyedCalls[string, rowChange]{
		Process: func(_ *model.Meta, e *engine.KeyedElement[string, rowChange]) error {
			c := &e.Value
			if before, now = p.apply(op, s, c); !sameRow(&before, &now) {
				emitReplacement(op, next, c.At, &before, &now)
			}
			if shared != nil {
				_, hasIndex := op.CellIndex().(*rowHeap) // only a key with many rows has one
				shared.Observe(e.Key, hasIndex || len(p.rows.Get(s)) > 1)
			}
			return nil
		},
		OnTimer: func(m *model.Meta, f *engine.KeyedFiring) error {
			stateful.DropCellIndex(op)
			return expire(m, f)
		},
		Replay: func(*model.Meta, *engine.KeyedFiring) bool {
			stateful.DropCellIndex(op)
			if rows := p.rows.Get(s); len(rows) > 0 {
				m := rows[len(rows)-1].meta()
				next(&m, &rows[len(rows)-1])
			}
			return false
		},
	}
}

// trackKeys returns a tracker of a task's shared keys, or nil if they are not reported.
func (p latestRowSelector) trackKeys(op *engine.Op, newTracker func(*slog.Logger, *mirror.Destination) *mirror.SharedKeys) *mirror.SharedKeys {
	if p.destination == nil {
		return nil
	}
	shared := newTracker(ctxlog.FromContext(op.Context()), p.destination)
	op.OnClose(func() error {
		shared.Close(!op.Failed())
		return nil
	})
	return shared
}

// apply applies a change to the rows of the current key, and returns the latest row before and after it.
func (p latestRowSelector) apply(op *engine.Op, s state.Scope, c *rowChange) (before, now writtenRow) {
	h, _ := op.CellIndex().(*rowHeap)
	if rows := p.rows.Get(s); h == nil && len(rows) <= tables.MaxUnindexedValues {
		rows, before = applyRowChange(op, rows, c)
		if p.saveRows(s, rows); len(rows) > 0 {
			now = rows[len(rows)-1]
		}
		return before, now
	} else if h == nil {
		h = newRowHeap(p, s, rows)
		op.SetCellIndex(h)
	}
	if before, now = h.apply(op, c); h.Len() < tables.MaxUnindexedValues/2 {
		stateful.DropCellIndex(op)
		p.saveRows(s, p.rows.Get(s))
	} else {
		p.rows.Set(s, nil)
		stateful.SetOrClearTimer(p.cleanupTimer, s, h.firstExpiry)
	}
	return before, now
}

// saveRows saves the rows of a key.
func (p latestRowSelector) saveRows(s state.Scope, rows []writtenRow) {
	if len(rows) == 0 {
		p.rows.Clear(s)
		p.cleanupTimer.Clear(s)
		return
	}
	p.rows.Set(s, rows)
	p.resetTimer(s, rows)
}

// expiryCallback returns the timer callback that releases the rows of expired windows.
func (p latestRowSelector) expiryCallback(s state.Scope) func(*model.Meta, *engine.KeyedFiring) error {
	return func(_ *model.Meta, f *engine.KeyedFiring) error {
		rows := p.rows.Get(s)
		var left []writtenRow
		for i := range rows {
			if isLast := i == len(rows)-1; p.strategy.Expiry(rows[i].Window) > f.At || isLast && len(left) > 0 {
				left = append(left, rows[i])
			}
		}
		p.saveRows(s, left)
		return nil
	}
}

// resetTimer sets the timer for the earliest expiry among the windows of the rows. The latest row, which is the one
// emitted downstream, is not released while the key has other rows.
func (p latestRowSelector) resetTimer(s state.Scope, rows []writtenRow) {
	if len(rows) > 1 {
		rows = rows[:len(rows)-1]
	}
	first := model.EndOfGlobalWindow
	for i := range rows {
		if rows[i].Window != model.GlobalWindow {
			first = min(first, p.strategy.Expiry(rows[i].Window))
		}
	}
	stateful.SetOrClearTimer(p.cleanupTimer, s, first)
}

// applyRowChange returns the rows of a key after a change, and the row that was the latest, and thus visible
// downstream, before the change. It modifies the rows argument.
//
// If no rows are stored, an upgrade may have just added this transform to the pipeline. The retracted row is then
// assumed to have been visible downstream.
func applyRowChange(op *engine.Op, rows []writtenRow, c *rowChange) (after []writtenRow, before writtenRow) {
	if after = rows; len(rows) > 0 {
		before = rows[len(rows)-1]
	} else if len(c.Old) > 0 {
		before = c.Old[len(c.Old)-1]
	}
	for _, old := range c.Old {
		i := findRetractedRow(after, &old)
		countIfUnmatched(op, after, i, &old)
		if i >= 0 {
			after = deleteFromNearerEnd(after, i)
		}
	}
	for _, now := range c.New {
		after = slices.Insert(after, indexAfter(after, now.At), now)
	}
	if len(after) > 0 {
		c.markIfRevealed(&after[len(after)-1], &before)
	}
	return after, before
}

// countIfUnmatched counts a retraction unless it equals rows[i], which is the closest row. The index is -1 if there is
// none. Only the global window is checked, because the rows of other windows are released.
func countIfUnmatched(op *engine.Op, rows []writtenRow, i int, old *writtenRow) {
	if old.Window == model.GlobalWindow && (i < 0 || string(rows[i].Row) != string(old.Row)) {
		op.CountUnmatchedRetraction()
	}
}

// markIfRevealed gives the latest row the time of the change if the change has made it visible again.
func (c *rowChange) markIfRevealed(latest, before *writtenRow) {
	if !sameRow(latest, before) && !slices.ContainsFunc(c.New, func(r writtenRow) bool { return sameRow(&r, latest) }) {
		latest.Said = max(latest.At, c.At)
	}
}

// indexAfter returns the index of the first row whose timestamp is later than at.
func indexAfter(rows []writtenRow, at model.Timestamp) int {
	return sort.Search(len(rows), func(i int) bool { return rows[i].At > at })
}

func deleteFromNearerEnd(rows []writtenRow, i int) []writtenRow {
	if i >= len(rows)/2 {
		return slices.Delete(rows, i, i+1)
	}
	copy(rows[1:], rows[:i])
	rows[0] = writtenRow{}
	return rows[1:]
}

// findRetractedRow returns the index of the row to which the given retraction refers, or -1.
func findRetractedRow(rows []writtenRow, old *writtenRow) int {
	first := sort.Search(len(rows), func(i int) bool { return rows[i].At >= old.At })
	if i := findEqualRow(rows[first:indexAfter(rows, old.At)], old); i >= 0 {
		return first + i
	}
	return findChangedRow(rows, old)
}

// findChangedRow is findRetractedRow for a retraction that equals no row. After an upgrade of an upstream function, its
// value may differ from the row's, but its window, timestamp and pane still match. The rows may be in any order.
func findChangedRow(rows []writtenRow, old *writtenRow) int {
	equal := findEqualRow(rows, old)
	if equal < 0 || rows[equal].At != old.At {
		if i := findMostSimilarRow(rows, old, samePane); i >= 0 {
			return i
		}
	}
	return equal
}

func samePane(row, old *writtenRow) bool { return row.At == old.At && row.Pane.Index == old.Pane.Index }

// findMostSimilarRow returns the index of the row whose encoding is most similar to that of the given retraction, or
// -1. It considers only rows that are in the retraction's window and satisfy the predicate.
func findMostSimilarRow(rows []writtenRow, old *writtenRow, candidate func(row, old *writtenRow) bool) int {
	best, bestScore := -1, -1
	for i := range rows {
		if r := &rows[i]; r.Window == old.Window && candidate(r, old) {
			if n := engine.CommonPrefixSuffixLen(r.Row, old.Row); n > bestScore {
				best, bestScore = i, n
			}
		}
	}
	return best
}

// findEqualRow returns the index of a row that has the same value and window as the given retraction, or -1 if there is
// none. It prefers a row that also has the same timestamp.
func findEqualRow(rows []writtenRow, old *writtenRow) int {
	found := -1
	for i := range rows {
		if r := &rows[i]; r.Window == old.Window && string(r.Row) == string(old.Row) {
			if r.At == old.At {
				return i
			}
			if found < 0 {
				found = i
			}
		}
	}
	return found
}

func sameRow(a, b *writtenRow) bool {
	return a.Some == b.Some && a.At == b.At && a.Window == b.Window && string(a.Row) == string(b.Row)
}

// emitReplacement replaces the visible row in one atomic update. Either row may be absent.
func emitReplacement(op *engine.Op, next engine.Emit[writtenRow], at model.Timestamp, before, now *writtenRow) {
	op.BeginUpdate(at)
	if before.Some {
		m := before.meta()
		m.Pane.Retraction = true
		next(&m, before)
	}
	if now.Some {
		m := now.meta()
		next(&m, now)
	}
	op.EndUpdate()
}
