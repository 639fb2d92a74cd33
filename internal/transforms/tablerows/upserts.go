package tablerows

import (
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sourcecontract/rowcheck"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// Upserts is the keyed transform of UpsertTable and MergeTable.
//
// Invariant: a key's row is never older than a discarded tombstone of that key. This holds because a tombstone is
// discarded only when any older value would be dropped as late.
type Upserts[K comparable, V any] struct {
	Lateness              time.Duration
	ValueComparer         *stateful.Comparer
	Row                   state.Value[tableRow[*V]] // a tombstone if Pane is NoRow
	TombstoneCleanupTimer state.EventTimer          // set only for a tombstone
	Check                 rowcheck.Func             // nil if every row may be stored
	Merge                 func(stored, update *V)   // nil unless updates are partial
}

// Cells returns the state cells.
func (t Upserts[K, V]) Cells() []state.Cell { return []state.Cell{t.Row, t.TombstoneCleanupTimer} }

// Callbacks returns the callbacks of one task.
func (t Upserts[K, V]) Callbacks(op *engine.Op, s state.Scope, next engine.Emit[model.KV[K, V]], drop func(model.Timestamp, model.KV[K, *V])) dofn.KeyedCalls[K, *V] {
	replace, emit := NewRowReplacer(op, next)
	packed := &packedRows[V]{rows: peek.NewArray(reflect.TypeFor[tableRow[V]]()), cell: t.Row, scope: s, lateness: t.Lateness}
	inOrder := plan.HasKeysInOrder(op.Node)
	return dofn.KeyedCalls[K, *V]{
		Process: func(m *model.Meta, e *engine.KeyedElement[K, *V]) error {
			k, watermark := dofn.PackedKey(op)
			row := packed.rows.At(int(k)).(*tableRow[V])
			value := e.Value
			switch forgotten := row.Pane == NoRow && row.At.Add(t.Lateness) <= watermark; {
			case inOrder && row.Pane == NoRow: // no tombstone overrides a later value
			case forgotten && value != nil && m.Timestamp.Add(t.Lateness) < watermark:
				drop(m.Timestamp, model.KV[K, *V]{Key: e.Key, Value: value})
				return nil
			case !forgotten && m.Timestamp < row.At:
				return nil
			}
			now := tableRow[V]{At: m.Timestamp, Said: max(m.Timestamp, watermark), Pane: NoRow}
			if value != nil {
				if t.Merge != nil {
					value = t.merged(row, value)
				}
				if row.Pane != NoRow && t.ValueComparer.Equal(&row.Value, value) {
					row.At = now.At
					return nil
				}
				if t.Check != nil {
					if err := t.Check(value); err != nil {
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
		Replay: func(_ *model.Meta, f *dofn.KeyedFiring) bool {
			if row, ok := t.Row.Lookup(s); ok {
				emit(dofn.FiringKey[K](f), dereferenceRow(row), false)
			}
			return false
		},
		Packed:     packed,
		PackedType: reflect.TypeFor[tableRow[V]](),
	}
}

// merged calls the merge function with copies, because its result may point into the stored row, and other consumers of
// the input share the update.
func (t Upserts[K, V]) merged(row *tableRow[V], update *V) *V {
	var stored *V
	if update = new(*update); row.Pane != NoRow {
		stored = new(row.Value)
	}
	t.Merge(stored, update)
	return update
}

// packedRows implements [dofn.PackedRows]. A key without state has a tombstone at the beginning of time.
type packedRows[V any] struct {
	_        [0]func()   // keeps Go from compiling == for each V
	rows     *peek.Array // of tableRow[V]
	cell     state.Value[tableRow[*V]]
	scope    state.Scope
	lateness time.Duration
}

func (p *packedRows[V]) New(k backend.Entry) {
	p.rows.Grow(int(k))
	*p.rows.At(int(k)).(*tableRow[V]) = tableRow[V]{At: model.MinTimestamp, Pane: NoRow}
}

func (p *packedRows[V]) Clear() { p.rows.Clear() }

func (p *packedRows[V]) Expiry(k backend.Entry) model.Timestamp {
	if row := p.rows.At(int(k)).(*tableRow[V]); row.Pane == NoRow {
		return row.At.Add(p.lateness)
	}
	return model.MaxTimestamp
}

func (p *packedRows[V]) Pack(k backend.Entry) {
	if row, ok := p.cell.Lookup(p.scope); ok {
		*p.rows.At(int(k)).(*tableRow[V]) = dereferenceRow(row)
	}
}

func (p *packedRows[V]) Unpack(k backend.Entry) model.Timestamp {
	row := p.rows.At(int(k)).(*tableRow[V])
	stored := tableRow[*V]{At: row.At, Said: row.Said, Pane: row.Pane}
	if row.Pane != NoRow {
		stored.Value = &row.Value
	}
	p.cell.Set(p.scope, stored)
	return row.At
}

func (p *packedRows[V]) Prefetch(keys []backend.Entry) int {
	return peek.PrefetchArray(p.rows, keys)
}

// dereferenceRow converts a row of *V to a row of V. A deletion has the zero value, which is never encoded.
func dereferenceRow[V any](r tableRow[*V]) tableRow[V] {
	row := tableRow[V]{At: r.At, Said: r.Said, Pane: r.Pane}
	if r.Value != nil {
		row.Value = *r.Value
	}
	return row
}
