package transforms

import (
	"cmp"
	"encoding/binary"
	"reflect"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/mirror"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/state"
)

// This file supports external tables that are maintained from a changelog, by a [sink.Mirroring] or any other
// consumer of [Changes].
//
// After rekeying, several rows may share a key, and a consumer that deletes by key would remove them all. The rows
// of each key are therefore stored, and a deletion is followed by an update that re-emits the latest remaining row.

// mirrorKeyOf returns the function by which a mirroring sink identifies the rows of changelog c. It returns nil if the sink
// relies on the keys of [model.KV] rows, or if no row is ever deleted.
func mirrorKeyOf(c model.Input, s any) appendKeyFunc {
	keyed, ok := s.(interface {
		MirrorKey() func(dst []byte, row any) ([]byte, error)
	})
	if inputs := c.Collection().Producer.Inputs; !ok || len(inputs) == 0 || inputs[0].Windowing.TakenBack == nil {
		return nil
	}
	return keyed.MirrorKey()
}

// prepareForMirroringSink adds the transforms that prepare c for a mirroring sink, and returns the last one. It returns nil if
// c needs none. The options are those of the Write, and outputOf returns the output of a transform with the type of c.
func prepareForMirroringSink(c model.Input, edge rowAdapter, s any, opts []model.Option, outputOf func(*model.Node) model.Input) (last *model.Node) {
	unique := hasOneRowPerKey(c)
	if spec, ok := c.Collection().Producer.Spec.(remainingRowSpec); ok {
		c = outputOf(spec.unmodifiedChangelog)
	}
	encode, key := changedRowCoders(edge)
	sinkKey := mirrorKeyOf(c, s)
	if encode == nil || sinkKey == nil && (unique || key == nil) {
		return nil
	}
	sharded, ok := s.(sink.Sharded)
	p, config := c.Pipeline(), remainingRowConfig{routeToSingleTask: ok && sharded.Shards() == 1, destination: mirror.OfSink(s)}
	inCompositeScope(c, "Mirrored", p.Beside("Write", " by key", opts), func() {
		if !unique && key != nil { // even if the sink has its own key, because checkpoints hold this state
			last = addRemainingRowEmitter(c, edge, encode, key, config)
			c = outputOf(last)
		}
		if config.revealsSharing = true; sinkKey != nil {
			p.InScope("Mirror", func() { last = addRemainingRowEmitter(c, edge, encode, sinkKey, config) })
		}
	})
	return last
}

// remainingRowConfig configures [addRemainingRowEmitter].
type remainingRowConfig struct {
	revealsSharing    bool // see remainingRowEmitter
	routeToSingleTask bool // route all keys to one task, to preserve the order across keys
	perWindow         bool // rows of different windows are independent, as in the output of Changes

	destination *mirror.Destination // nil unless keys that revert to an older row are reported
}

// remainingRowSpec is the spec of the last transform that [Changes] adds for a rekeyed table, which re-emits a key's
// remaining row after a deletion. It lets a [sink.Mirroring] bypass that transform and read the unmodified changelog.
// Such a sink re-emits remaining rows itself, and may need the changes in order across keys.
type remainingRowSpec struct {
	rowFusedSpec
	unmodifiedChangelog *model.Node
}

// changedRowCoders returns the coder and the key function of the rows in a changelog. The key function is nil if the
// rows have no keys. Both are nil unless the elements are changes of encodable rows.
func changedRowCoders(edge rowAdapter) (*coder.Untyped, appendKeyFunc) {
	logged, ok := reflect.New(edge.typ).Interface().(untypedChange)
	if !ok {
		return nil, nil
	}
	_, old, _ := logged.rows()
	encode, err := coder.ForType(reflect.TypeOf(old).Elem())
	if err != nil {
		return nil, nil
	}
	return encode, keyAppenderFor(reflect.TypeOf(old).Elem())
}

// addRemainingRowEmitter adds the transforms that re-emit a key's remaining row after each deletion in the changelog c, and
// returns the last one.
func addRemainingRowEmitter(c model.Input, edge rowAdapter, encode *coder.Untyped, key appendKeyFunc, config remainingRowConfig) (last *model.Node) {
	changes := addRowEncodingTransform(c, edge, func(op *engine.Op, next engine.Emit[model.KV[string, loggedChange]]) func(*model.Meta, any) {
		if len(last.Outputs[0].Consumers) == 0 { // only mirroring sinks read the changelog
			return func(*model.Meta, any) {}
		}
		log := &changeEncoder{op: op, rowCoder: encode, key: key, perWindow: config.perWindow, next: next}
		if config.routeToSingleTask {
			hash, _ := hashOf[string]()
			log.router = &singleTaskRouter{hash: hash}
		}
		return log.encodeChange
	})
	w := preservedWindowing(c)
	impl := remainingRowEmitter{newLatestRowSelector(w, encode), state.NewMap[string, moreRows]("more"), config.perWindow, config.revealsSharing}
	impl.destination = config.destination
	declareEncodedRows(impl.overflowRows, encode)
	rows := addKeyed(changes, impl, model.Definition{Kind: "Rows", Windowing: w, Traits: model.Traits{KeepsTable: true, ForwardsChanges: true}})
	last = addRowDecodingTransform(rows, edge, model.Traits{KeepsAll: true, OneRow: !config.perWindow}, func(c *loggedChange, to any) error { return c.decode(encode, to.(untypedChange)) })
	if last != nil && config.perWindow {
		last.Spec = remainingRowSpec{last.Spec.(rowFusedSpec), c.Collection().Producer}
	}
	return last
}

// A singleTaskRouter routes all keys to one task. It prefixes each key with a number chosen so that the prefixed key
// hashes to key group 0.
type singleTaskRouter struct {
	hash        func(*string) uint64
	prefixedKey []byte
}

func (g *singleTaskRouter) key(key []byte) string {
	for n := uint64(0); ; n++ {
		g.prefixedKey = append(binary.AppendUvarint(g.prefixedKey[:0], n), key...)
		k := unsafe.String(&g.prefixedKey[0], len(g.prefixedKey)) // avoid a copy, because the loop tries about a hundred prefixes per key
		if backend.KeyGroup(g.hash(&k), backend.DefaultKeyGroups) == 0 {
			return string(g.prefixedKey)
		}
	}
}

// An untypedChange is a pointer to a [Change] of any type.
type untypedChange interface {
	// rows returns pointers to the change's Kind, Old and New fields.
	rows() (kind *ChangeKind, old, now any)
}

func (c *Change[T]) rows() (kind *ChangeKind, old, now any) { return &c.Kind, &c.Old, &c.New }

// A loggedChange is an encoded [Change].
type loggedChange struct {
	Kind     ChangeKind
	Old, New writtenRow
}

func (c *loggedChange) decode(row *coder.Untyped, to untypedChange) error {
	kind, old, now := to.rows()
	*kind = c.Kind
	for _, side := range []struct {
		from *writtenRow
		to   any
	}{{&c.Old, old}, {&c.New, now}} {
		if !side.from.Some {
			continue
		}
		if _, err := row.Decode(side.from.Row, side.to); err != nil {
			return err
		}
	}
	return nil
}

// A changeEncoder encodes each [Change] of a changelog as a loggedChange, keyed by the encoded key of its row.
type changeEncoder struct {
	op             *engine.Op
	rowCoder       *coder.Untyped
	key            appendKeyFunc
	perWindow      bool              // the window is part of the key
	router         *singleTaskRouter // nil if the keys are distributed across all tasks
	next           engine.Emit[model.KV[string, loggedChange]]
	oldKey, newKey []byte
}

func (l *changeEncoder) encodeChange(m *model.Meta, v any) {
	kind, old, now := v.(untypedChange).rows()
	c := loggedChange{Kind: *kind}
	var oldErr, newErr error
	if c.Kind != Insert {
		c.Old, oldErr = l.encodeRow(m, old, &l.oldKey)
	}
	if c.Kind != Delete {
		c.New, newErr = l.encodeRow(m, now, &l.newKey)
	}
	if err := cmp.Or(oldErr, newErr); err != nil {
		l.op.Fail(m, nil, err)
		return
	}
	if replaced := l.op.ReplacedMeta(); replaced != nil && c.Old.Some {
		c.Old.At, c.Old.Pane.Index = replaced.Timestamp, replaced.Pane.Index
	}
	switch {
	case c.Kind == Delete:
		l.emit(m, l.oldKey, c)
	case c.Kind == Update && string(l.oldKey) != string(l.newKey): // possible only with the key of a sink
		l.emit(m, l.oldKey, loggedChange{Kind: Delete, Old: c.Old})
		l.emit(m, l.newKey, loggedChange{Kind: Insert, New: c.New})
	default:
		l.emit(m, l.newKey, c)
	}
}

// encodeRow encodes the row that v points to, and stores its key in *key.
func (l *changeEncoder) encodeRow(m *model.Meta, v any, key *[]byte) (row writtenRow, err error) {
	row = writtenRow{Some: true, At: m.Timestamp, Said: m.Timestamp, Window: m.Window, Pane: m.Pane}
	if row.Row, err = l.rowCoder.Append(nil, v); err == nil {
		*key, err = l.key((*key)[:0], v)
	}
	if l.perWindow && m.Window != model.GlobalWindow {
		*key = binary.AppendVarint(binary.AppendVarint(*key, int64(m.Window.Start)), int64(m.Window.End))
	}
	return row, err
}

func (l *changeEncoder) emit(m *model.Meta, key []byte, c loggedChange) {
	kv := model.KV[string, loggedChange]{Value: c}
	if l.router != nil {
		kv.Key = l.router.key(key)
	} else {
		kv.Key = string(key)
	}
	l.next(&model.Meta{Timestamp: m.Timestamp, Window: model.GlobalWindow, Pane: model.NoPane}, &kv)
}

// remainingRowEmitter is the keyedTransform that forwards changes and, after a deletion, re-emits the key's remaining row.
//
// Invariant: if a key has any rows, at least one is in the ordered list, r.rows, rather than in the overflow map,
// r.overflowRows.
type remainingRowEmitter struct {
	latestRowSelector
	overflowRows state.Map[string, moreRows] // overflow rows: those beyond maxOrderedRows, keyed by their encoding
	// perWindow is set if all rows of a key have the same window. If it is not set, only rows in the global window may be
	// moved to the overflow map.
	perWindow bool
	// revealsSharing is set if an insertion into an occupied key is preceded by an update that repeats the occupant. A
	// sink can then detect shared keys without storing all keys.
	revealsSharing bool
}

// moreRows is an entry of the map that holds a key's rows in excess of maxOrderedRows. It counts rows of one window
// that differ only in their timestamps.
type moreRows struct {
	N    int
	Last writtenRow // metadata of the last counted row; its Row field is empty
}

// maxOrderedRows is the number of rows per key that are kept in order. A key with more rows is unlikely to be a
// primary key.
const maxOrderedRows = 16

func (r remainingRowEmitter) Cells() []state.Cell {
	return append(r.latestRowSelector.Cells(), r.overflowRows)
}

func (r remainingRowEmitter) Callbacks(op *engine.Op, s state.Scope, next engine.Emit[loggedChange], _ func(model.Timestamp, model.KV[string, loggedChange])) engine.KeyedCalls[string, loggedChange] {
	expire := r.expiryCallback(s)
	reverted := r.trackKeys(op, mirror.NewRevertedKeys)
	var replaced model.Meta
	return engine.KeyedCalls[string, loggedChange]{
		Process: func(_ *model.Meta, e *engine.KeyedElement[string, loggedChange]) error {
			c := &e.Value
			m := c.New.meta()
			if !c.New.Some {
				m = c.Old.meta()
			}
			if r.revealsSharing && c.Kind == Insert && !op.IsBypassed() {
				if rows := r.rows.Get(s); len(rows) > 0 {
					repeatRow(next, rows[len(rows)-1], m.Timestamp)
				}
			}
			var left, removed writtenRow
			if !op.IsBypassed() {
				left, removed = r.applyChange(op, s, c)
			} else if rows := r.rows.Get(s); len(rows) > 0 {
				left = rows[len(rows)-1]
			}

			// A sink with its own key deletes only the row that it has written, and a retraction may differ from that row,
			// as in an "updated at" column.
			if r.revealsSharing && c.Kind == Delete && removed.Some {
				c.Old.Row = removed.Row
			}
			replaced = model.Meta{Timestamp: c.Old.At, Pane: c.Old.Pane}
			op.SetReplacedMeta(&replaced)
			next(&m, c)
			op.SetReplacedMeta(nil)
			if c.Kind == Delete && left.Some {
				repeatRow(next, left, m.Timestamp)
			}
			if reverted != nil {
				reverted.Observe(e.Key, c.Kind == Delete && left.Some && removed.Some && left.At < removed.At)
			}
			return nil
		},
		OnTimer: func(m *model.Meta, f *engine.KeyedFiring) error {
			err := expire(m, f)
			if r.perWindow && len(r.rows.Get(s)) == 0 {
				r.overflowRows.Clear(s)
			}
			return err
		},
	}
}

// repeatRow emits an update from a row to itself, no earlier than at.
func repeatRow(next engine.Emit[loggedChange], row writtenRow, at model.Timestamp) {
	row.Said = max(row.Said, at)
	next(new(row.meta()), &loggedChange{Update, row, row})
}

// applyChange applies a change and returns one of the key's current rows. This is the latest row, unless the key has
// had more than maxOrderedRows rows, whose order is not fully tracked. It also returns the stored row that the change
// has removed, if any.
func (r remainingRowEmitter) applyChange(op *engine.Op, s state.Scope, c *loggedChange) (latest, removed writtenRow) {
	rows := r.rows.Get(s)
	change := rowChange{At: model.MinTimestamp}
	if c.Old.Some {
		var i int
		removed, i = r.findReplacedRow(op, s, rows, &c.Old)
		if i >= 0 {
			change.Old = rows[i : i+1]
		}
	}
	if c.New.Some {
		change.New = []writtenRow{c.New}
	}
	rows, _ = applyRowChange(op, rows, &change)
	for len(rows) > maxOrderedRows && (r.perWindow || rows[0].Window == model.GlobalWindow) { // other rows are released when their windows expire
		r.putOverflowRow(s, rows[0])
		rows = rows[1:]
	}
	if len(rows) == 0 {
		rows = r.popOverflowRows(s)
	}
	r.saveRows(s, rows)
	if len(rows) > 0 {
		latest = rows[len(rows)-1]
	}
	return latest, removed
}

// maxSearchedRows is the largest overflow map that is scanned when a change refers to a row that has no exact match, as
// happens if an upgrade changed the row's value. The scan must stay cheap, because it also runs for every row that was
// written before the job had this state.
const maxSearchedRows = 1024

// findReplacedRow returns the stored row that a change replaces, and its index in the rows argument. If the row is in
// the overflow map instead, findReplacedRow removes it from that map, and the index is -1. The index is also -1 if the
// row is not found.
func (r remainingRowEmitter) findReplacedRow(op *engine.Op, s state.Scope, rows []writtenRow, old *writtenRow) (writtenRow, int) {
	if i := findEqualRow(rows, old); i >= 0 || r.removeOverflowRow(s, old) {
		return *old, i
	}
	countIfUnmatched(op, rows, -1, old)
	all := slices.Clip(rows)
	if r.overflowRows.Len(s) <= maxSearchedRows {
		for k, m := range r.overflowRows.All(s) {
			m.Last.Row = []byte(k)
			all = append(all, m.Last)
		}
	}
	i := findMostSimilarRow(all, old, samePane)
	if i < 0 { // the stored row may be from an earlier pane, because a changelog omits no-op updates
		i = findMostSimilarRow(all, old, func(row, old *writtenRow) bool { return row.At < old.At && row.Pane.Index < old.Pane.Index })
	}
	if i < 0 {
		i = findLatestRowUpTo(all, old)
	}
	switch {
	case i < 0:
		return writtenRow{}, -1
	case i >= len(rows):
		r.removeOverflowRow(s, &all[i])
		return all[i], -1
	}
	return all[i], i
}

// findLatestRowUpTo returns the index of the latest row in a retraction's window that is not newer than the retraction,
// or -1. A retraction is never older than its row. A mirror's ledger applies the same rule.
func findLatestRowUpTo(rows []writtenRow, old *writtenRow) int {
	latest := -1
	for i, row := range rows {
		if row.Window == old.Window && row.At <= old.At && (latest < 0 || row.At >= rows[latest].At) {
			latest = i
		}
	}
	return latest
}

func (r remainingRowEmitter) putOverflowRow(s state.Scope, row writtenRow) {
	k := string(row.Row)
	row.Row = nil
	r.overflowRows.Put(s, k, moreRows{r.overflowRows.Get(s, k).N + 1, row})
}

// removeOverflowRow removes an overflow row, and reports whether it existed.
func (r remainingRowEmitter) removeOverflowRow(s state.Scope, row *writtenRow) bool {
	k := string(row.Row)
	m, ok := r.overflowRows.Lookup(s, k)
	switch {
	case !ok || row.Window != m.Last.Window:
		return false
	case m.N > 1:
		m.N--
		r.overflowRows.Put(s, k, m)
	default:
		r.overflowRows.Remove(s, k)
	}
	return true
}

// popOverflowRows removes up to maxOrderedRows overflow rows and returns them in timestamp order.
func (r remainingRowEmitter) popOverflowRows(s state.Scope) (rows []writtenRow) {
	for k, m := range r.overflowRows.All(s) {
		if len(rows) == maxOrderedRows {
			break
		}
		m.Last.Row = []byte(k)
		rows = append(rows, m.Last)
	}
	for i := range rows {
		r.removeOverflowRow(s, &rows[i])
	}
	slices.SortStableFunc(rows, func(a, b writtenRow) int { return cmp.Compare(a.At, b.At) })
	return rows
}
