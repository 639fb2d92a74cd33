package state

import (
	"iter"
	"reflect"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A Multimap holds any number of values V for each map key M. Map keys are independent of the element's key.
//
// State: every value, until its map key is removed or the cell is cleared. With an expiry, each value expires
// individually. When windows merge, each map key keeps the values of both, those of the earlier window first.
type Multimap[M comparable, V any] struct{ handle }

// NewMultimap declares a Multimap.
func NewMultimap[M comparable, V any](name string, opts ...Option) Multimap[M, V] {
	d := declareCell(name, binding.KindMultimap, opts)
	d.Slots = &multimapCell[M, V]{d, registerCodec(d, "key", reflect.TypeFor[M](), coder.ForKeyType), registerCodec(d, "value", reflect.TypeFor[V](), coder.ForType)}
	return Multimap[M, V]{binding.HandleOf(d)}
}

// Add adds v to the values of k.
func (m Multimap[M, V]) Add(s Scope, k M, v V) {
	d := binding.DeclarationOfHandle(m.handle)
	if f, slot := binding.StateForUpdate[multimap[M, V]](d, s); f != nil {
		e, _ := slot.put(k, alreadyExpired, d.CurrentChangeLog(f))
		e.value.add(d, v, d.ExpiryForWrite(f))
	}
}

// Values iterates over the values of k in insertion order. It omits values added during the iteration.
func (m Multimap[M, V]) Values(s Scope, k M) iter.Seq[V] {
	return func(yield func(V) bool) {
		d := binding.DeclarationOfHandle(m.handle)
		if f, slot := binding.StateForRead[multimap[M, V]](d, s); slot != nil {
			if e := slot.get(k, alreadyExpired); e != nil {
				if log := d.ChangeLogForRead(f); log != nil {
					log.Record(slot.find(k))
				}
				e.value.forEachUnexpired(d.TTLTime(f), yield)
			}
		}
	}
}

// Has reports whether k has values.
func (m Multimap[M, V]) Has(s Scope, k M) bool {
	for range m.Values(s, k) {
		return true
	}
	return false
}

// Remove removes k and its values, if there are any.
func (m Multimap[M, V]) Remove(s Scope, k M) {
	d := binding.DeclarationOfHandle(m.handle)
	f, slot := binding.StateForRead[multimap[M, V]](d, s)
	if slot == nil || slot.find(k) < 0 {
		return
	}
	d.MarkModified(f)
	slot.remove(slot.find(k), d.CurrentChangeLog(f))
	if slot.Empty() {
		d.Drop(f)
	}
}

// Keys iterates over the map keys that have values, in insertion order. The cell may be modified during the
// iteration, which skips removed keys and omits new ones.
func (m Multimap[M, V]) Keys(s Scope) iter.Seq[M] {
	return func(yield func(M) bool) {
		d := binding.DeclarationOfHandle(m.handle)
		if f, slot := binding.StateForRead[multimap[M, V]](d, s); slot != nil {
			now := d.TTLTime(f)
			slot.forEachUnexpired(alreadyExpired, nil, func(e *entry[M, bag[V]]) bool { return e.value.countUnexpired(now) == 0 || yield(e.key) })
		}
	}
}

// All iterates over the map keys and their values, grouped by key. As with Keys, the cell may be modified during the
// iteration.
func (m Multimap[M, V]) All(s Scope) iter.Seq2[M, V] {
	return func(yield func(M, V) bool) {
		d := binding.DeclarationOfHandle(m.handle)
		if f, slot := binding.StateForRead[multimap[M, V]](d, s); slot != nil {
			now := d.TTLTime(f)
			slot.forEachUnexpired(alreadyExpired, d.ChangeLogForRead(f), func(e *entry[M, bag[V]]) bool {
				k := e.key
				return e.value.forEachUnexpired(now, func(v V) bool { return yield(k, v) })
			})
		}
	}
}

// Clear empties the cell.
func (m Multimap[M, V]) Clear(s Scope) {
	d := binding.DeclarationOfHandle(m.handle)
	if f, slot := binding.StateForRead[multimap[M, V]](d, s); slot != nil {
		slot.reset()
		d.Drop(f)
	}
}

// A multimap is an orderedMap whose values expire individually rather than per entry.
type multimap[M comparable, V any] struct{ orderedMap[M, bag[V]] }

// EachExpiry implements [binding.ExpiringCellState].
func (m *multimap[M, V]) EachExpiry(visit func(*model.Timestamp)) {
	for i := range m.entries {
		m.entries[i].value.EachExpiry(visit)
	}
}

type multimapCell[M comparable, V any] struct {
	decl   *cellDeclaration
	keys   codec
	values codec
}

func (c *multimapCell[M, V]) NewCellState() binding.CellState     { return &multimap[M, V]{} }
func (c *multimapCell[M, V]) RecycleState(binding.CellState) bool { return false }

func (c *multimapCell[M, V]) AppendEncodedState(dst []byte, s binding.CellState, p *binding.ChunkRequest) ([]byte, error) {
	return s.(*multimap[M, V]).appendEncoded(c.decl, c.keys, dst, p, func(dst []byte, b any) ([]byte, error) {
		return b.(*bag[V]).appendEncoded(c.decl, c.values, dst, nil)
	})
}

func (c *multimapCell[M, V]) DecodeState(src []byte, s binding.CellState, isChunk bool) ([]byte, error) {
	return s.(*multimap[M, V]).decode(c.decl, c.keys, src, isChunk, func(src []byte, b any) ([]byte, error) {
		return b.(*bag[V]).decode(c.decl, c.values, src)
	})
}

func (c *multimapCell[M, V]) MergeStates(into, from binding.CellState) {
	a, b := into.(*multimap[M, V]), from.(*multimap[M, V])
	b.forEachUnexpired(alreadyExpired, nil, func(e *entry[M, bag[V]]) bool {
		to, _ := a.put(e.key, alreadyExpired, nil)
		to.value.merge(&e.value)
		return true
	})
}

func (c *multimapCell[M, V]) RemoveExpiredState(s binding.CellState, now model.Timestamp) model.Timestamp {
	m := s.(*multimap[M, V])
	next := neverExpires
	for i := range m.entries {
		e := &m.entries[i]
		if e.expires == alreadyExpired {
			continue
		}
		next = min(next, e.value.removeExpired(now))
		if e.value.Empty() {
			m.remove(i, nil)
		}
	}
	if m.iterators == 0 && m.removed > 0 {
		m.compact()
	}
	return next
}

// Migrated implements [binding.CellStateType].
func (c *multimapCell[M, V]) Migrated(h *binding.TypeHistory) binding.CellStateType {
	old := *c
	old.keys, old.values = c.keys.withMigration(h, "key"), c.values.withMigration(h, "value")
	return &old
}
