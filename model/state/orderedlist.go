package state

import (
	"encoding/binary"
	"iter"
	"reflect"
	"sort"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/util/slicepool"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// An OrderedList holds values in timestamp order, with ties in insertion order.
//
// State: every value, until it is cleared. Insertion and removal are cheap at any position. An event-time expiry
// counts from each value's timestamp. When windows merge, their values are merged in timestamp order.
type OrderedList[T any] struct{ handle }

// NewOrderedList declares an OrderedList.
func NewOrderedList[T any](name string, opts ...Option) OrderedList[T] {
	d := declareCell(name, binding.KindOrderedList, opts)
	d.Slots = &listCell[T]{d, registerCodec(d, "value", reflect.TypeFor[T](), coder.ForType)}
	return OrderedList[T]{binding.HandleOf(d)}
}

// Add adds v with the timestamp at.
func (l OrderedList[T]) Add(s Scope, at model.Timestamp, v T) {
	d := binding.DeclarationOfHandle(l.handle)
	f, slot := binding.StateForUpdate[sortedList[T]](d, s)
	if f == nil {
		return
	}
	i := item[T]{at: at, v: v}
	if d.TTL > 0 && d.Clock == binding.EventTime {
		i.expires = d.ScheduleExpiry(f, at.Add(d.TTL))
	} else {
		i.expires = d.ExpiryForWrite(f)
	}
	if log := d.CurrentChangeLog(f); log != nil {
		logChangedSpan(log, at, at)
	}
	slot.add(i, binding.TaskLocal[slicepool.Pool[item[T]]](d, f))
}

// Earliest returns the timestamp of the first value, or false if the list is empty. Use it to set a timer for the next
// buffered value.
func (l OrderedList[T]) Earliest(s Scope) (at model.Timestamp, ok bool) {
	d := binding.DeclarationOfHandle(l.handle)
	f, list := binding.StateForRead[sortedList[T]](d, s)
	if list == nil {
		return 0, false
	}
	now := d.TTLTime(f)
	for r := range list.runs {
		for i, items := 0, list.runs[r].items; i < len(items); i++ {
			if items[i].expires > now {
				return items[i].at, true
			}
		}
	}
	return 0, false
}

// All iterates over the values and their timestamps, in order.
func (l OrderedList[T]) All(s Scope) iter.Seq2[model.Timestamp, T] {
	return l.Range(s, alreadyExpired, neverExpires)
}

// Range iterates in order over the values with timestamps in [from, to). It reads a snapshot of the list, unaffected
// by changes during the iteration.
func (l OrderedList[T]) Range(s Scope, from, to model.Timestamp) iter.Seq2[model.Timestamp, T] {
	return func(yield func(model.Timestamp, T) bool) {
		d := binding.DeclarationOfHandle(l.handle)
		if f, slot := binding.StateForRead[sortedList[T]](d, s); slot != nil {
			slot.forEachInRange(from, to, d.TTLTime(f), d.ChangeLogForRead(f), yield)
		}
	}
}

// Len returns the number of values. With an expiry, it takes linear time.
func (l OrderedList[T]) Len(s Scope) int {
	d := binding.DeclarationOfHandle(l.handle)
	f, slot := binding.StateForRead[sortedList[T]](d, s)
	if slot == nil {
		return 0
	}
	now := d.TTLTime(f)
	n := 0
	for _, r := range slot.runs {
		if now == alreadyExpired {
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
	d := binding.DeclarationOfHandle(l.handle)
	f, slot := binding.StateForRead[sortedList[T]](d, s)
	if slot == nil {
		return
	}
	lo, hi := slot.seek(from), slot.seek(to)
	if !lo.before(hi) {
		return
	}
	d.MarkModified(f)
	d.CurrentChangeLog(f).RecordSpan(int64(from), int64(to))
	slot.removeRange(lo, hi, binding.TaskLocal[slicepool.Pool[item[T]]](d, f))
	if slot.Empty() {
		d.Drop(f)
	}
}

// Clear empties the cell.
func (l OrderedList[T]) Clear(s Scope) { binding.DeclarationOfHandle(l.handle).Clear(s) }

type listCell[T any] struct {
	decl  *cellDeclaration
	codec codec
}

func (c *listCell[T]) NewCellState() binding.CellState { return &sortedList[T]{} }

// RecycleState reports whether an emptied list can be reused. Lists that buffer values are emptied often. A reused list
// keeps its copy-on-write version number, so that iterators over older copies still detect that they are stale.
func (c *listCell[T]) RecycleState(s binding.CellState) bool {
	l := s.(*sortedList[T])
	if len(l.runs) > 0 || cap(l.runs) > maxRetainedItems || l.iterators > 0 {
		return false
	}
	l.mixedTTLs = false
	return true
}

// AppendEncodedState implements [binding.CellStateType]. The encoding of a chunk (an incrementally saved range of the
// list) begins with the time span whose values the chunk replaces. Values with the same timestamp are always in the
// same chunk.
func (c *listCell[T]) AppendEncodedState(dst []byte, s binding.CellState, p *binding.ChunkRequest) (_ []byte, err error) {
	l := s.(*sortedList[T])
	first, n := listPosition{}, 0
	if p == nil || p.MaxValues == 0 {
		end := alreadyExpired
		for _, r := range l.runs {
			n, end = n+len(r.items), r.items[len(r.items)-1].at
		}
		if p != nil && p.ReportSizeIfRequested(n, positionAfterTimestamp(end)) {
			return dst, nil
		}
	} else {
		dst = binary.AppendVarint(binary.AppendVarint(dst, p.From), p.To)
		first = l.seek(model.Timestamp(p.From))
		to, last := l.seek(model.Timestamp(p.To)), alreadyExpired
		p.From = p.To
		for r := first.run; r <= to.run && r < len(l.runs) && p.From == p.To; r++ {
			for i, hi := runItemRangeBetween(r, len(l.runs[r].items), first, to); i < hi; i++ {
				at := l.runs[r].items[i].at
				if n >= p.MaxValues && at != last && at != neverExpires {
					p.From = int64(at)
					break
				}
				n, last = n+1, at
			}
		}
		p.Count = n
	}
	dst = binary.AppendUvarint(dst, uint64(n))
	for r, i := first.run, first.i; n > 0; r, i = r+1, 0 {
		for items := l.runs[r].items; i < len(items) && n > 0; i, n = i+1, n-1 {
			e := &items[i]
			dst = appendExpiry(binary.AppendVarint(dst, int64(e.at)), c.decl, e.expires)
			if dst, err = c.codec.append(dst, &e.v); err != nil {
				return dst, err
			}
		}
	}
	return dst, nil
}

// positionAfterTimestamp returns the exclusive end of a time span that includes the given timestamp.
func positionAfterTimestamp(at model.Timestamp) int64 { return int64(min(at, neverExpires-1)) + 1 }

// logChangedSpan records a change to the values with timestamps in the closed interval [from, at].
func logChangedSpan(log *binding.ChangeLog, from, at model.Timestamp) {
	if at == neverExpires { // a half-open span cannot include the maximum timestamp
		log.Reset()
	}
	log.RecordSpan(int64(from), positionAfterTimestamp(at))
}

// decodeTimeSpan reads the time span at the start of an incrementally saved chunk of the list.
func decodeTimeSpan(src []byte) (from, to model.Timestamp, rest []byte, err error) {
	a, n := binary.Varint(src)
	b, m := binary.Varint(src[max(n, 0):])
	if n <= 0 || m <= 0 {
		return 0, 0, src, errTruncated
	}
	return model.Timestamp(a), model.Timestamp(b), src[n+m:], nil
}

func (c *listCell[T]) DecodeState(src []byte, s binding.CellState, isChunk bool) (rest []byte, err error) {
	l := s.(*sortedList[T])
	if isChunk {
		var from, to model.Timestamp
		if from, to, src, err = decodeTimeSpan(src); err != nil {
			return src, err
		}
		if lo, hi := l.seek(from), l.seek(to); lo.before(hi) {
			l.removeRange(lo, hi, nil)
		}
	}
	n, src, err := decodeLen(src)
	for ; n > 0 && err == nil; n-- {
		at, size := binary.Varint(src)
		if size <= 0 {
			return src, errTruncated
		}
		e := item[T]{at: model.Timestamp(at)}
		if e.expires, src, err = decodeExpiry(src[size:], c.decl); err != nil {
			break
		}
		if src, err = c.codec.decode(src, &e.v); err == nil {
			l.mixedTTLs = l.mixedTTLs || c.decl.TTL > 0 && e.expires != e.at.Add(c.decl.TTL)
			l.add(e, nil)
		}
	}
	return src, err
}

func (c *listCell[T]) MergeStates(into, from binding.CellState) {
	l := into.(*sortedList[T])
	l.mixedTTLs = l.mixedTTLs || from.(*sortedList[T]).mixedTTLs
	for _, r := range from.(*sortedList[T]).runs {
		for _, e := range r.items {
			l.add(e, nil)
		}
	}
}

func (c *listCell[T]) RemoveExpiredState(s binding.CellState, now model.Timestamp) model.Timestamp {
	l := s.(*sortedList[T])
	if c.decl.Clock != binding.EventTime {
		return l.removeExpired(now)
	}
	if l.mixedTTLs {
		next := l.removeExpired(now)
		l.mixedTTLs = l.anyItem(func(e *item[T]) bool { return e.expires != e.at.Add(c.decl.TTL) })
		return next
	}
	for len(l.runs) > 0 { // items expire in the order of the list
		items := l.runs[0].items
		n := sort.Search(len(items), func(i int) bool { return items[i].expires > now })
		if n == 0 {
			return items[0].expires
		}
		l.removeRange(listPosition{}, listPosition{0, n}, nil)
	}
	return neverExpires
}

// Migrated implements [binding.CellStateType].
func (c *listCell[T]) Migrated(h *binding.TypeHistory) binding.CellStateType {
	old := *c
	old.codec = c.codec.withMigration(h, "value")
	return &old
}
