package state

import (
	"iter"
	"reflect"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A Map holds one value V for each map key M. Map keys are independent of the element's key.
//
// State: every entry, until it is removed or the cell is cleared. With an expiry, each Put renews its entry. A DoFn
// with merging windows cannot use a Map, because two windows may have different values for a map key; use a
// [Multimap].
type Map[M comparable, V any] struct{ handle }

// NewMap declares a Map.
func NewMap[M comparable, V any](name string, opts ...Option) Map[M, V] {
	d := declareCell(name, binding.KindMap, opts)
	d.Slots = &mapCell[M, V]{d, registerCodec(d, "key", reflect.TypeFor[M](), coder.ForKeyType), registerCodec(d, "value", reflect.TypeFor[V](), coder.ForType)}
	return Map[M, V]{binding.HandleOf(d)}
}

// Get returns the value of k, or the zero V.
func (m Map[M, V]) Get(s Scope, k M) V {
	v, _ := m.Lookup(s, k)
	return v
}

// Lookup returns the value of k, and whether there is one.
func (m Map[M, V]) Lookup(s Scope, k M) (v V, ok bool) {
	d := binding.DeclarationOfHandle(m.handle)
	if f, slot := binding.StateForRead[orderedMap[M, V]](d, s); slot != nil {
		if e := slot.get(k, d.TTLTime(f)); e != nil {
			if log := d.ChangeLogForRead(f); log != nil {
				log.Record(slot.find(k))
			}
			return e.value, true
		}
	}
	return v, false
}

// Put sets the value of k.
func (m Map[M, V]) Put(s Scope, k M, v V) {
	d := binding.DeclarationOfHandle(m.handle)
	if f, slot := binding.StateForUpdate[orderedMap[M, V]](d, s); f != nil {
		e, _ := slot.put(k, d.TTLTime(f), d.CurrentChangeLog(f))
		expires := d.ExpiryForWrite(f)
		slot.expiries = slot.expiries.replace(e.expires, expires)
		e.value = v
		e.expires = expires
	}
}

// Remove removes the entry of k, if there is one.
func (m Map[M, V]) Remove(s Scope, k M) { removeKey[M, V](binding.DeclarationOfHandle(m.handle), s, k) }

// All iterates over the entries in key insertion order. The cell may be modified during the iteration, which skips
// removed entries and omits new ones.
func (m Map[M, V]) All(s Scope) iter.Seq2[M, V] {
	return func(yield func(M, V) bool) {
		d := binding.DeclarationOfHandle(m.handle)
		if f, slot := binding.StateForRead[orderedMap[M, V]](d, s); slot != nil {
			slot.forEachUnexpired(d.TTLTime(f), d.ChangeLogForRead(f), func(e *entry[M, V]) bool { return yield(e.key, e.value) })
		}
	}
}

// Len returns the number of entries.
func (m Map[M, V]) Len(s Scope) int { return countKeys[M, V](binding.DeclarationOfHandle(m.handle), s) }

// Clear empties the cell.
func (m Map[M, V]) Clear(s Scope) { clearKeys[M, V](binding.DeclarationOfHandle(m.handle), s) }

func removeKey[K comparable, V any](d *cellDeclaration, s Scope, k K) bool {
	f, slot := binding.StateForRead[orderedMap[K, V]](d, s)
	if slot == nil || slot.find(k) < 0 {
		return false
	}
	d.MarkModified(f)
	exists := slot.get(k, d.TTLTime(f)) != nil
	slot.remove(slot.find(k), d.CurrentChangeLog(f))
	if slot.Empty() {
		d.Drop(f)
	}
	return exists
}

func countKeys[K comparable, V any](d *cellDeclaration, s Scope) int {
	if f, slot := binding.StateForRead[orderedMap[K, V]](d, s); slot != nil {
		return slot.countUnexpired(d.TTLTime(f))
	}
	return 0
}

func clearKeys[K comparable, V any](d *cellDeclaration, s Scope) {
	if f, slot := binding.StateForRead[orderedMap[K, V]](d, s); slot != nil {
		slot.reset()
		d.Drop(f)
	}
}

type mapCell[M comparable, V any] struct {
	decl   *cellDeclaration
	keys   codec
	values codec
}

func (c *mapCell[M, V]) NewCellState() binding.CellState     { return &orderedMap[M, V]{} }
func (c *mapCell[M, V]) RecycleState(binding.CellState) bool { return false }

func (c *mapCell[M, V]) AppendEncodedState(dst []byte, s binding.CellState, p *binding.ChunkRequest) ([]byte, error) {
	return s.(*orderedMap[M, V]).appendEncoded(c.decl, c.keys, dst, p, c.values.append)
}

func (c *mapCell[M, V]) DecodeState(src []byte, s binding.CellState, isChunk bool) ([]byte, error) {
	return s.(*orderedMap[M, V]).decode(c.decl, c.keys, src, isChunk, c.values.decode)
}

func (c *mapCell[M, V]) MergeStates(_, _ binding.CellState) { panic("state: a Map cannot be merged") }

func (c *mapCell[M, V]) RemoveExpiredState(s binding.CellState, now model.Timestamp) model.Timestamp {
	return s.(*orderedMap[M, V]).removeExpired(now)
}

// Migrated implements [binding.CellStateType].
func (c *mapCell[M, V]) Migrated(h *binding.TypeHistory) binding.CellStateType {
	old := *c
	old.keys, old.values = c.keys.withMigration(h, "key"), c.values.withMigration(h, "value")
	return &old
}

// A Set holds distinct values.
//
// State: every value, until it is removed or the cell is cleared. With an expiry, each Add
// renews its value. When windows merge, the result is the union of their sets.
type Set[T comparable] struct{ handle }

// NewSet declares a Set.
func NewSet[T comparable](name string, opts ...Option) Set[T] {
	d := declareCell(name, binding.KindSet, opts)
	d.Slots = &setCell[T]{d, registerCodec(d, "value", reflect.TypeFor[T](), coder.ForKeyType)}
	return Set[T]{binding.HandleOf(d)}
}

// Add adds t, and reports whether it is new.
func (v Set[T]) Add(s Scope, t T) (isNew bool) {
	d := binding.DeclarationOfHandle(v.handle)
	f, slot := binding.StateForUpdate[orderedMap[T, struct{}]](d, s)
	if f == nil {
		return false
	}
	e, isNew := slot.put(t, d.TTLTime(f), d.CurrentChangeLog(f))
	if isNew {
		e.expires = alreadyExpired
	}
	expires := max(e.expires, d.ExpiryForWrite(f)) // elements may come out of order
	slot.expiries = slot.expiries.replace(e.expires, expires)
	e.expires = expires
	return isNew
}

// Has reports whether the set contains t.
func (v Set[T]) Has(s Scope, t T) bool {
	d := binding.DeclarationOfHandle(v.handle)
	f, slot := binding.StateForRead[orderedMap[T, struct{}]](d, s)
	return slot != nil && slot.get(t, d.TTLTime(f)) != nil
}

// Remove removes t, and reports whether the set contained it.
func (v Set[T]) Remove(s Scope, t T) bool {
	return removeKey[T, struct{}](binding.DeclarationOfHandle(v.handle), s, t)
}

// All iterates over the values in insertion order. The cell may be modified during the iteration, which skips
// removed values and omits new ones.
func (v Set[T]) All(s Scope) iter.Seq[T] {
	return func(yield func(T) bool) {
		d := binding.DeclarationOfHandle(v.handle)
		if f, slot := binding.StateForRead[orderedMap[T, struct{}]](d, s); slot != nil {
			slot.forEachUnexpired(d.TTLTime(f), nil, func(e *entry[T, struct{}]) bool { return yield(e.key) })
		}
	}
}

// Len returns the number of values.
func (v Set[T]) Len(s Scope) int {
	return countKeys[T, struct{}](binding.DeclarationOfHandle(v.handle), s)
}

// Clear empties the cell.
func (v Set[T]) Clear(s Scope) { clearKeys[T, struct{}](binding.DeclarationOfHandle(v.handle), s) }

type setCell[T comparable] struct {
	decl  *cellDeclaration
	codec codec
}

func (c *setCell[T]) NewCellState() binding.CellState     { return &orderedMap[T, struct{}]{} }
func (c *setCell[T]) RecycleState(binding.CellState) bool { return false }

func (c *setCell[T]) AppendEncodedState(dst []byte, s binding.CellState, p *binding.ChunkRequest) ([]byte, error) {
	return s.(*orderedMap[T, struct{}]).appendEncoded(c.decl, c.codec, dst, p, noValue)
}

func (c *setCell[T]) DecodeState(src []byte, s binding.CellState, isChunk bool) ([]byte, error) {
	return s.(*orderedMap[T, struct{}]).decode(c.decl, c.codec, src, isChunk, noValue)
}

func (c *setCell[T]) MergeStates(into, from binding.CellState) {
	a, b := into.(*orderedMap[T, struct{}]), from.(*orderedMap[T, struct{}])
	a.expiries = nil
	b.forEachUnexpired(alreadyExpired, nil, func(e *entry[T, struct{}]) bool {
		to, isNew := a.put(e.key, alreadyExpired, nil)
		if isNew {
			to.expires = e.expires
		}
		to.expires = max(to.expires, e.expires)
		return true
	})
}

func (c *setCell[T]) RemoveExpiredState(s binding.CellState, now model.Timestamp) model.Timestamp {
	return s.(*orderedMap[T, struct{}]).removeExpired(now)
}

// Migrated implements [binding.CellStateType].
func (c *setCell[T]) Migrated(h *binding.TypeHistory) binding.CellStateType {
	old := *c
	old.codec = c.codec.withMigration(h, "value")
	return &old
}
