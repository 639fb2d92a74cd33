package engine

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// never marks work that is not scheduled. It is later than MaxTimestamp, because a window can be due at MaxTimestamp.
const never = backend.Never

// A windowHeap is a priority queue of windows, each with a payload of type T. Entries are ordered by time, window end,
// window start and insertion order. The order is total and therefore deterministic.
type windowHeap[T any] struct {
	items []queueEntry[T] // 4-ary min-heap
	// lastSeq is the sequence number of the last entry. It wraps around after 4 billion entries, which can misorder
	// entries with the same time and window, but does so deterministically.
	lastSeq uint32
	// lenAfterCompaction is the queue's length after stale entries were last removed.
	lenAfterCompaction int
}

// heapArity is the arity of the heap. Siblings are adjacent in memory, so a large queue has half as many cache
// misses as with a binary heap.
const heapArity = 4

// A queueEntry schedules a window at a time. It has no padding when T is a [backend.Entry].
type queueEntry[T any] struct {
	at      model.Timestamp
	window  model.Window
	payload T
	seq     uint32 // insertion sequence number; never 0
}

func (a *queueEntry[T]) before(b *queueEntry[T]) bool {
	if a.at != b.at {
		return a.at < b.at
	}
	if c := a.window.Compare(b.window); c != 0 {
		return c < 0
	}
	return a.seq < b.seq
}

// add queues w and returns the entry's sequence number.
func (q *windowHeap[T]) add(at model.Timestamp, w model.Window, payload T) uint32 {
	if q.lastSeq++; q.lastSeq == 0 {
		q.lastSeq = 1
	}
	q.push(queueEntry[T]{at, w, payload, q.lastSeq})
	return q.lastSeq
}

func (q *windowHeap[T]) push(e queueEntry[T]) {
	if n := len(q.items); n == cap(q.items) { // append would grow a large slice by a quarter at a time
		q.items = append(make([]queueEntry[T], 0, 2*n+1), q.items...)
	}
	q.items = append(q.items, e)
	h := q.items
	for i := len(h) - 1; i > 0; {
		parent := (i - 1) / heapArity
		if !h[i].before(&h[parent]) {
			break
		}
		h[i], h[parent] = h[parent], h[i]
		i = parent
	}
}

// earliestTime is the time of the first entry; MaxTimestamp if there is none.
func (q *windowHeap[T]) earliestTime() model.Timestamp {
	if len(q.items) == 0 {
		return model.MaxTimestamp
	}
	return q.items[0].at
}

// popDue removes and returns the first entry, if it is due at t.
func (q *windowHeap[T]) popDue(t model.Timestamp) (first queueEntry[T], ok bool) {
	if len(q.items) == 0 || q.items[0].at > t {
		return first, false
	}
	first = q.items[0]
	last := len(q.items) - 1
	q.items[0] = q.items[last]
	q.items[last] = queueEntry[T]{}
	q.items = q.items[:last]
	q.down(0)
	return first, true
}

func (q *windowHeap[T]) down(i int) {
	h := q.items
	for {
		firstChild := heapArity*i + 1
		if firstChild >= len(h) {
			return
		}
		c := firstChild
		for j := firstChild + 1; j < min(firstChild+heapArity, len(h)); j++ {
			if h[j].before(&h[c]) {
				c = j
			}
		}
		if !h[c].before(&h[i]) {
			return
		}
		h[i], h[c] = h[c], h[i]
		i = c
	}
}

// retain keeps the entries for which keep returns true.
func (q *windowHeap[T]) retain(keep func(*queueEntry[T]) bool) {
	kept := q.items[:0]
	for i := range q.items {
		if keep(&q.items[i]) {
			kept = append(kept, q.items[i])
		}
	}
	clear(q.items[len(kept):])
	q.items = kept
	for i := len(kept) / heapArity; i >= 0; i-- {
		q.down(i)
	}
}

// loadDueKeys reloads the spilled keys that have work scheduled at or before the given time, so that the head of queue
// q is the earliest such work among all keys, spilled or not.
func loadDueKeys(q *keyQueue, keys *backend.Table, clock int, now model.Timestamp) {
	if !keys.IsSpillable() {
		return
	}
	queued := never
	if len(q.items) > 0 {
		queued = q.items[0].at
	}
	keys.LoadDueKeys(clock, queued, now)
}

// A windowQueue is a queue of aligned windows, which all keys share.
type windowQueue struct{ windowHeap[struct{}] }

func (q *windowQueue) add(at model.Timestamp, w model.Window) { q.windowHeap.add(at, w, struct{}{}) }

// popDue removes and returns the first window, if it is due at t.
func (q *windowQueue) popDue(t model.Timestamp) (model.Window, bool) {
	first, ok := q.windowHeap.popDue(t)
	return first.window, ok
}
