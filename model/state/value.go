package state

import (
	"reflect"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A Value holds at most one T for each key and window.
//
// State: the T plus about 30 bytes. With an expiry, each Set renews it. A DoFn with merging windows cannot use a
// Value; use a [Combining] cell, whose combiner merges the values of two windows.
type Value[T any] struct{ handle }

// NewValue declares a Value.
func NewValue[T any](name string, opts ...Option) Value[T] {
	d := declareCell(name, binding.KindValue, opts)
	d.Slots = &valueCell[T]{d, registerCodec(d, "value", reflect.TypeFor[T](), coder.ForType)}
	return Value[T]{binding.HandleOf(d)}
}

// Get returns the value, or the zero T if none is set.
func (v Value[T]) Get(s Scope) T {
	t, _ := v.Lookup(s)
	return t
}

// Lookup returns the value, and whether one is set.
func (v Value[T]) Lookup(s Scope) (t T, ok bool) {
	d := binding.DeclarationOfHandle(v.handle)
	f, slot := binding.StateForRead[valueContents[T]](d, s)
	if slot == nil || slot.expires <= d.TTLTime(f) {
		return t, false
	}
	return slot.v, true
}

// Set sets the value. It allocates memory if none was set before.
func (v Value[T]) Set(s Scope, t T) {
	d := binding.DeclarationOfHandle(v.handle)
	if f, slot := binding.StateForUpdate[valueContents[T]](d, s); f != nil {
		slot.v, slot.expires = t, d.ExpiryForWrite(f)
	}
}

// Clear empties the cell.
func (v Value[T]) Clear(s Scope) { binding.DeclarationOfHandle(v.handle).Clear(s) }

type valueContents[T any] struct {
	v       T
	expires model.Timestamp
}

// Empty implements [binding.CellState]. It returns true only if the value has expired. A cleared value needs no check,
// because Clear deletes the whole valueContents.
func (v *valueContents[T]) Empty() bool { return v.expires == alreadyExpired }

// EachExpiry implements [binding.ExpiringCellState].
func (v *valueContents[T]) EachExpiry(visit func(*model.Timestamp)) { visit(&v.expires) }

type valueCell[T any] struct {
	decl  *cellDeclaration
	codec codec
}

func (c *valueCell[T]) NewCellState() binding.CellState {
	return &valueContents[T]{expires: neverExpires}
}

func (c *valueCell[T]) RecycleState(s binding.CellState) bool {
	*s.(*valueContents[T]) = valueContents[T]{expires: neverExpires}
	return true
}

func (c *valueCell[T]) AppendEncodedState(dst []byte, s binding.CellState, _ *binding.ChunkRequest) ([]byte, error) {
	v := s.(*valueContents[T])
	return c.codec.append(appendExpiry(dst, c.decl, v.expires), &v.v)
}

func (c *valueCell[T]) DecodeState(src []byte, s binding.CellState, _ bool) (rest []byte, err error) {
	v := s.(*valueContents[T])
	if v.expires, src, err = decodeExpiry(src, c.decl); err != nil {
		return src, err
	}
	return c.codec.decode(src, &v.v)
}

func (c *valueCell[T]) MergeStates(_, _ binding.CellState) { panic("state: a Value cannot be merged") }

func (c *valueCell[T]) RemoveExpiredState(s binding.CellState, now model.Timestamp) model.Timestamp {
	v := s.(*valueContents[T])
	if v.expires > now {
		return v.expires
	}
	*v = valueContents[T]{expires: alreadyExpired}
	return neverExpires
}

// Migrated implements [binding.CellStateType].
func (c *valueCell[T]) Migrated(h *binding.TypeHistory) binding.CellStateType {
	old := *c
	old.codec = c.codec.withMigration(h, "value")
	return &old
}
