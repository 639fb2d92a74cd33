package state

import (
	"errors"
	"reflect"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A Combining cell aggregates the values added to it, for example into a sum.
//
// State: one accumulator. With an expiry, each Add renews the whole accumulator. When windows merge, so do their
// accumulators.
type Combining[V, A, O any] struct {
	handle
	combiner model.Combiner[V, A, O]
}

// NewCombining declares a Combining cell.
func NewCombining[V, A, O any](name string, combiner model.Combiner[V, A, O], opts ...Option) Combining[V, A, O] {
	d := declareCell(name, binding.KindCombining, opts)
	d.Slots = &combiningCell[V, A, O]{d, registerCodec(d, "accumulator", reflect.TypeFor[A](), coder.ForType), combiner}
	if combiner == nil {
		d.AddError(errors.New("the combiner is nil"))
	} else if v, ok := combiner.(interface{ Validate() error }); ok {
		if err := v.Validate(); err != nil {
			d.AddError(err)
		}
	}
	return Combining[V, A, O]{binding.HandleOf(d), combiner}
}

// Get returns the combiner's result for the values that were added. If there are none, it
// is the result of an empty accumulator.
func (c Combining[V, A, O]) Get(s Scope) O {
	o, ok := c.Lookup(s)
	if !ok && c.combiner != nil {
		return c.combiner.Result(c.combiner.New())
	}
	return o
}

// Lookup returns the combiner's result, and whether any value was added.
func (c Combining[V, A, O]) Lookup(s Scope) (o O, ok bool) {
	d := binding.DeclarationOfHandle(c.handle)
	f, slot := binding.StateForRead[combiningContents[A]](d, s)
	if slot == nil || slot.expires <= d.TTLTime(f) {
		return o, false
	}
	return c.combiner.Result(slot.acc), true
}

// Add adds a value.
func (c Combining[V, A, O]) Add(s Scope, v V) {
	d := binding.DeclarationOfHandle(c.handle)
	f, slot := binding.StateForUpdate[combiningContents[A]](d, s)
	if f == nil {
		return
	}
	if !slot.live || slot.expires <= d.TTLTime(f) {
		slot.acc, slot.live, slot.expires = c.combiner.New(), true, alreadyExpired
	}
	slot.acc = c.combiner.Add(slot.acc, v)
	slot.expires = max(slot.expires, d.ExpiryForWrite(f)) // elements may come out of order
}

// Clear empties the cell.
func (c Combining[V, A, O]) Clear(s Scope) { binding.DeclarationOfHandle(c.handle).Clear(s) }

type combiningContents[A any] struct {
	acc     A
	live    bool
	expires model.Timestamp
}

// Empty implements [binding.CellState].
func (c *combiningContents[A]) Empty() bool { return !c.live }

// EachExpiry implements [binding.ExpiringCellState].
func (c *combiningContents[A]) EachExpiry(visit func(*model.Timestamp)) { visit(&c.expires) }

type combiningCell[V, A, O any] struct {
	decl     *cellDeclaration
	codec    codec
	combiner model.Combiner[V, A, O]
}

func (c *combiningCell[V, A, O]) NewCellState() binding.CellState {
	return &combiningContents[A]{expires: neverExpires}
}

func (c *combiningCell[V, A, O]) RecycleState(s binding.CellState) bool {
	*s.(*combiningContents[A]) = combiningContents[A]{expires: neverExpires}
	return true
}

func (c *combiningCell[V, A, O]) AppendEncodedState(dst []byte, s binding.CellState, _ *binding.ChunkRequest) ([]byte, error) {
	v := s.(*combiningContents[A])
	return c.codec.append(appendExpiry(dst, c.decl, v.expires), &v.acc)
}

func (c *combiningCell[V, A, O]) DecodeState(src []byte, s binding.CellState, _ bool) (rest []byte, err error) {
	v := s.(*combiningContents[A])
	v.live = true
	if v.expires, src, err = decodeExpiry(src, c.decl); err != nil {
		return src, err
	}
	return c.codec.decode(src, &v.acc)
}

func (c *combiningCell[V, A, O]) MergeStates(into, from binding.CellState) {
	a, b := into.(*combiningContents[A]), from.(*combiningContents[A])
	switch {
	case !b.live:
	case !a.live:
		*a = *b
	case c.expiredBeforeLastAdd(a, b):
		*a = *b
	case !c.expiredBeforeLastAdd(b, a):
		a.acc = c.combiner.Merge(a.acc, b.acc)
		a.expires = max(a.expires, b.expires)
	}
}

// expiredBeforeLastAdd reports whether accumulator a had already expired when the last value was added to accumulator
// b.
func (c *combiningCell[V, A, O]) expiredBeforeLastAdd(a, b *combiningContents[A]) bool {
	return c.decl.TTL > 0 && a.expires <= b.expires.Add(-c.decl.TTL)
}

func (c *combiningCell[V, A, O]) RemoveExpiredState(s binding.CellState, now model.Timestamp) model.Timestamp {
	v := s.(*combiningContents[A])
	if v.expires > now {
		return v.expires
	}
	*v = combiningContents[A]{expires: neverExpires}
	return neverExpires
}

// Migrated implements [binding.CellStateType].
func (c *combiningCell[V, A, O]) Migrated(h *binding.TypeHistory) binding.CellStateType {
	old := *c
	old.codec = c.codec.withMigration(h, "accumulator")
	return &old
}
