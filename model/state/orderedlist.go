package state

import (
	"encoding/binary"
	"iter"
	"sort"

	"github.com/millrace/millrace/internal/cellhost"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// An OrderedList holds values in the order of their timestamps. Values with the same
// timestamp are in the order in which they were added.
//
// State: every value, until it is cleared. It is cheap to add and to clear values anywhere. An
// event-time expiry counts from the timestamp of each value. When windows merge, their values
// are sorted together.
type OrderedList[T any] struct{ handle }

// NewOrderedList declares an OrderedList.
func NewOrderedList[T any](name string, opts ...Option) OrderedList[T] {
	d := declare(name, cellhost.KindOrderedList, opts)
	d.Slots = &listCell[T]{d, encode(d, "value", coder.For[T])}
	return OrderedList[T]{cellhost.HandleOf(d)}
}

// Add adds v with the timestamp at.
func (l OrderedList[T]) Add(s Scope, at model.Timestamp, v T) {
	d := cellhost.Of(l.handle)
	f, slot := cellhost.Change[list[T]](d, s)
	if f == nil {
		return
	}
	i := item[T]{at: at, v: v}
	if d.TTL > 0 && d.Clock == cellhost.EventTime {
		i.expires = d.Wake(f, at.Add(d.TTL))
	} else {
		i.expires = d.Deadline(f)
	}
	slot.add(i)
}

// All iterates over the values and their timestamps, in order.
func (l OrderedList[T]) All(s Scope) iter.Seq2[model.Timestamp, T] {
	return l.Range(s, dead, never)
}

// Range iterates over the values with timestamps in [from, to), in order. It returns the
// values that the list has when the iteration begins, even if the list changes meanwhile.
func (l OrderedList[T]) Range(s Scope, from, to model.Timestamp) iter.Seq2[model.Timestamp, T] {
	return func(yield func(model.Timestamp, T) bool) {
		d := cellhost.Of(l.handle)
		if f, slot := cellhost.Read[list[T]](d, s); slot != nil {
			slot.walk(from, to, d.Now(f), yield)
		}
	}
}

// Len returns the number of values. With an expiry, it looks at each value.
func (l OrderedList[T]) Len(s Scope) int {
	d := cellhost.Of(l.handle)
	f, slot := cellhost.Read[list[T]](d, s)
	if slot == nil {
		return 0
	}
	now := d.Now(f)
	n := 0
	for _, r := range slot.runs {
		if now == dead {
			n += len(r.items)
			continue
		}
		for i := range r.items {
			if r.items[i].expires > now {
				n++
			}
		}
	}
	return n
}

// ClearRange removes the values with timestamps in [from, to).
func (l OrderedList[T]) ClearRange(s Scope, from, to model.Timestamp) {
	d := cellhost.Of(l.handle)
	f, slot := cellhost.Read[list[T]](d, s)
	if slot == nil {
		return
	}
	lo, hi := slot.seek(from), slot.seek(to)
	if !lo.before(hi) {
		return
	}
	d.Changing(f)
	slot.cut(lo, hi)
	if slot.Empty() {
		d.Drop(f)
	}
}

// Clear empties the cell.
func (l OrderedList[T]) Clear(s Scope) { cellhost.Of(l.handle).Clear(s) }

type listCell[T any] struct {
	d     *decl
	codec codec[T]
}

func (c *listCell[T]) NewSlot() cellhost.Slot { return &list[T]{} }

// RecycleSlot takes lists that were emptied, as those of values that wait are all the time. The version stays, so
// iterators over older copies still know them to be older.
func (c *listCell[T]) RecycleSlot(s cellhost.Slot) bool {
	l := s.(*list[T])
	if len(l.runs) > 0 || cap(l.runs) > fewItems || l.walking > 0 {
		return false
	}
	l.mixed = false
	return true
}

func (c *listCell[T]) AppendSlot(dst []byte, s cellhost.Slot) (_ []byte, err error) {
	l := s.(*list[T])
	n := 0
	for _, r := range l.runs {
		n += len(r.items)
	}
	dst = binary.AppendUvarint(dst, uint64(n))
	for _, r := range l.runs {
		for i := range r.items {
			e := &r.items[i]
			dst = appendExpiry(binary.AppendVarint(dst, int64(e.at)), c.d, e.expires)
			if dst, err = c.codec.append(dst, &e.v); err != nil {
				return dst, err
			}
		}
	}
	return dst, nil
}

func (c *listCell[T]) DecodeSlot(src []byte, s cellhost.Slot) (rest []byte, err error) {
	l := s.(*list[T])
	n, src, err := decodeLen(src)
	for ; n > 0 && err == nil; n-- {
		at, size := binary.Varint(src)
		if size <= 0 {
			return src, errShort
		}
		e := item[T]{at: model.Timestamp(at)}
		if e.expires, src, err = decodeExpiry(src[size:], c.d); err != nil {
			break
		}
		if src, err = c.codec.decode(src, &e.v); err == nil {
			l.mixed = l.mixed || c.d.TTL > 0 && e.expires != e.at.Add(c.d.TTL)
			l.add(e)
		}
	}
	return src, err
}

func (c *listCell[T]) MergeSlots(into, from cellhost.Slot) {
	l := into.(*list[T])
	l.mixed = l.mixed || from.(*list[T]).mixed
	for _, r := range from.(*list[T]).runs {
		for _, e := range r.items {
			l.add(e)
		}
	}
}

func (c *listCell[T]) ExpireSlot(s cellhost.Slot, now model.Timestamp) model.Timestamp {
	l := s.(*list[T])
	if c.d.Clock != cellhost.EventTime {
		return l.expire(now)
	}
	if l.mixed {
		next := l.expire(now)
		l.mixed = l.has(func(e *item[T]) bool { return e.expires != e.at.Add(c.d.TTL) })
		return next
	}
	for len(l.runs) > 0 { // items expire in the order of the list
		items := l.runs[0].items
		n := sort.Search(len(items), func(i int) bool { return items[i].expires > now })
		if n == 0 {
			return items[0].expires
		}
		l.cut(place{}, place{0, n})
	}
	return never
}

// Migrated implements [cellhost.SlotType].
func (c *listCell[T]) Migrated(h *cellhost.History) cellhost.SlotType {
	old := *c
	old.codec = c.codec.migrated(h, "value")
	return &old
}
