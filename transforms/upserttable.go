package transforms

import (
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/rowcheck"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// UpsertTable is a [Table] that supports deletions: PCollection[KV[K, *V]] -> PCollection[KV[K, V]].
//
//	customers := transforms.UpsertTable(changes, time.Hour)
//
// A value inserts or updates the row of its key. A nil value is a tombstone, as in a compacted topic, and deletes
// the row. The deletion is a retraction without a replacement, which removes the row from downstream aggregations
// and joins; [Changes] reports it as a Delete. See docs/guide/tables.md for reading a topic or a database's changes.
//
// The value or tombstone with the latest timestamp wins, whatever the arrival order. To ensure this, a tombstone is
// retained until the watermark reaches its timestamp plus the lateness argument. If a key has no row, a value that is
// late by more than that duration may be older than a discarded tombstone, so the value is dropped and counted, or sent
// to a [model.LateData]. A value for a key that has a row is never too late. Raising the lateness in an upgrade does
// not recover discarded tombstones.
//
// The windows of c are ignored; the table is in the global window. The input must not have retractions.
//
// State: one value per row. A tombstone takes as much memory as a row, and a queue entry, until the watermark reaches its timestamp plus the
// lateness or, if the input has no watermarks, until the end of the input. Downstream aggregations and joins also
// release deleted rows.
func UpsertTable[K comparable, V any](c model.PCollection[model.KV[K, *V]], lateness time.Duration, opts ...model.Option) (out model.PCollection[model.KV[K, V]]) {
	encode, err := coderForType(reflect.TypeFor[V](), "value")
	if lateness < 0 {
		err = errors.Join(err, fmt.Errorf("lateness is %v; it must not be negative", lateness))
	}
	if err = errors.Join(err, requireAppendOnly(c)); err != nil {
		return model.Add1[model.KV[K, V]](c.Pipeline(), model.Definition{Kind: "UpsertTable", Inputs: inputList(c), Err: err, Options: opts})
	}
	late, opts := model.PartLate(opts)
	inCompositeScope(c, "UpsertTable", opts, func() {
		rows := Window(c, tableWindowing)
		out = addKeyed(rows, upsertTable[K, V]{lateness, stateful.NewComparer(encode), state.NewValue[tableRow[*V]]("row"), state.NewEventTimer("forgets"), rowCheckFor[V](c), nil},
			model.Definition{Kind: "Rows", Windowing: windowingAfterGrouping(rows), Traits: rowTraits, Options: late})
	})
	offerVersions(out, c, rowsAsUpserts[K, V]())
	return out
}

// upsertTable is the keyedTransform of UpsertTable and MergeTable.
//
// Invariant: a key's row is never older than a discarded tombstone of that key. This holds because a tombstone is
// discarded only when any older value would be dropped as late.
type upsertTable[K comparable, V any] struct {
	lateness              time.Duration
	valueComparer         *stateful.Comparer
	row                   state.Value[tableRow[*V]] // a tombstone if Pane is noRow
	tombstoneCleanupTimer state.EventTimer          // set only for a tombstone
	check                 rowcheck.Func             // nil if every row may be stored
	merge                 func(stored, update *V)   // nil unless updates are partial
}

// rowCheckFor returns the check that a table with the input c applies before it stores a row, or nil.
func rowCheckFor[V any](c model.Input) rowcheck.Func {
	return rowcheck.For(c.Collection(), reflect.TypeFor[V]())
}

func (t upsertTable[K, V]) Cells() []state.Cell { return []state.Cell{t.row, t.tombstoneCleanupTimer} }

func (t upsertTable[K, V]) Callbacks(op *engine.Op, s state.Scope, next engine.Emit[model.KV[K, V]], drop func(model.Timestamp, model.KV[K, *V])) engine.KeyedCalls[K, *V] {
	replace, emit := newRowReplacer(op, next)
	packed := &packedRows[V]{cell: t.row, scope: s, lateness: t.lateness}
	inOrder := plan.HasKeysInOrder(op.Node)
	return engine.KeyedCalls[K, *V]{
		Process: func(m *model.Meta, e *engine.KeyedElement[K, *V]) error {
			k, watermark := op.PackedKey()
			row, value := &packed.rows[k], e.Value
			switch forgotten := row.Pane == noRow && row.At.Add(t.lateness) <= watermark; {
			case inOrder && row.Pane == noRow: // no tombstone overrides a later value
			case forgotten && value != nil && m.Timestamp.Add(t.lateness) < watermark:
				drop(m.Timestamp, model.KV[K, *V]{Key: e.Key, Value: value})
				return nil
			case !forgotten && m.Timestamp < row.At:
				return nil
			}
			now := tableRow[V]{At: m.Timestamp, Said: max(m.Timestamp, watermark), Pane: noRow}
			if value != nil {
				if t.merge != nil {
					value = t.merged(row, value)
				}
				if row.Pane != noRow && t.valueComparer.Equal(&row.Value, value) {
					row.At = now.At
					return nil
				}
				if t.check != nil {
					if err := t.check(value); err != nil {
						return err
					}
				}
				now.Pane, now.Value = row.Pane+1, *value
			}
			old := *row
			*row = now
			replace(e.Key, old, now)
			return nil
		},
		Replay: func(_ *model.Meta, f *engine.KeyedFiring) bool {
			if row, ok := t.row.Lookup(s); ok {
				emit(engine.FiringKey[K](f), dereferenceRow(row), false)
			}
			return false
		},
		Packed: packed,
	}
}

// merged calls the merge function with copies, because its result may point into the stored row, and other consumers of
// the input share the update.
func (t upsertTable[K, V]) merged(row *tableRow[V], update *V) *V {
	var stored *V
	if update = new(*update); row.Pane != noRow {
		stored = new(row.Value)
	}
	t.merge(stored, update)
	return update
}

// packedRows implements [engine.PackedRows]. A key without state has a tombstone at the beginning of time.
type packedRows[V any] struct {
	rows     []tableRow[V]
	cell     state.Value[tableRow[*V]]
	scope    state.Scope
	lateness time.Duration
}

func (p *packedRows[V]) New(k backend.Entry) {
	if int(k) == len(p.rows) {
		p.rows = append(p.rows, tableRow[V]{})
	}
	p.rows[k] = tableRow[V]{At: model.MinTimestamp, Pane: noRow}
}

func (p *packedRows[V]) Clear() { p.rows = nil }

func (p *packedRows[V]) Expiry(k backend.Entry) model.Timestamp {
	if row := &p.rows[k]; row.Pane == noRow {
		return row.At.Add(p.lateness)
	}
	return model.MaxTimestamp
}

func (p *packedRows[V]) Pack(k backend.Entry) {
	if row, ok := p.cell.Lookup(p.scope); ok {
		p.rows[k] = dereferenceRow(row)
	}
}

func (p *packedRows[V]) Unpack(k backend.Entry) model.Timestamp {
	row := &p.rows[k]
	stored := tableRow[*V]{At: row.At, Said: row.Said, Pane: row.Pane}
	if row.Pane != noRow {
		stored.Value = &row.Value
	}
	p.cell.Set(p.scope, stored)
	return row.At
}

func (p *packedRows[V]) Prefetch(keys []backend.Entry) int {
	return peek.Prefetch(reflect.ValueOf(&p.rows).Elem(), keys)
}

// dereferenceRow converts a row of *V to a row of V. A deletion has the zero value, which is never encoded.
func dereferenceRow[V any](r tableRow[*V]) tableRow[V] {
	row := tableRow[V]{At: r.At, Said: r.Said, Pane: r.Pane}
	if r.Value != nil {
		row.Value = *r.Value
	}
	return row
}
