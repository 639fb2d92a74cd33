package timequeue

import (
	"math/bits"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// A Heap is a priority queue of windows, each with a payload of type T. Entries are ordered by time, window end,
// window start and insertion order. The order is total and therefore deterministic.
type Heap[T any] struct {
	Items []Entry[T] // 4-ary min-heap
	// lastSeq is the sequence number of the last entry. It wraps around after 4 billion entries, which can misorder
	// entries with the same time and window, but does so deterministically.
	lastSeq uint32
	// LenAfterCompaction is the queue's length after stale entries were last removed.
	LenAfterCompaction int
}

// heapArity is the arity of the heap. Siblings are adjacent in memory, so a large queue has half as many cache
// misses as with a binary heap.
const heapArity = 4

// An Entry schedules a window at a time. It has no padding when T is a [backend.Entry].
type Entry[T any] struct {
	At      model.Timestamp
	Window  model.Window
	Payload T
	Seq     uint32 // insertion sequence number; never 0
}

func (a *Entry[T]) before(b *Entry[T]) bool {
	if a.At != b.At {
		return a.At < b.At
	}
	if c := a.Window.Compare(b.Window); c != 0 {
		return c < 0
	}
	return a.Seq < b.Seq
}

// Add queues w and returns the entry's sequence number.
func (q *Heap[T]) Add(at model.Timestamp, w model.Window, payload T) uint32 {
	if q.lastSeq++; q.lastSeq == 0 {
		q.lastSeq = 1
	}
	q.push(Entry[T]{at, w, payload, q.lastSeq})
	return q.lastSeq
}

func (q *Heap[T]) push(e Entry[T]) {
	if n := len(q.Items); n == cap(q.Items) { // append would grow a large slice by a quarter at a time
		q.Items = append(make([]Entry[T], 0, 2*n+1), q.Items...)
	}
	q.Items = append(q.Items, e)
	h := q.Items
	for i := len(h) - 1; i > 0; {
		parent := (i - 1) / heapArity
		if !h[i].before(&h[parent]) {
			break
		}
		h[i], h[parent] = h[parent], h[i]
		i = parent
	}
}

// EarliestTime is the time of the first entry; MaxTimestamp if there is none.
func (q *Heap[T]) EarliestTime() model.Timestamp {
	if len(q.Items) == 0 {
		return model.MaxTimestamp
	}
	return q.Items[0].At
}

// PopDue removes and returns the first entry, if it is due at t.
func (q *Heap[T]) PopDue(t model.Timestamp) (first Entry[T], ok bool) {
	if len(q.Items) == 0 || q.Items[0].At > t {
		return first, false
	}
	first = q.Items[0]
	last := len(q.Items) - 1
	q.Items[0] = q.Items[last]
	q.Items[last] = Entry[T]{}
	q.Items = q.Items[:last]
	q.down(0)
	return first, true
}

func (q *Heap[T]) down(i int) {
	h := q.Items
	for {
		firstChild := heapArity*i + 1
		if firstChild >= len(h) {
			return
		}

		c, isDecided := firstChild, false
		if firstChild+heapArity <= len(h) {
			s := (*[heapArity]Entry[T])(h[firstChild:])
			earliest := min(s[0].At, s[1].At, s[2].At, s[3].At)

			// The earliest sibling is unpredictable, so it is found without a branch unless there is a tie.
			matches := bit(s[0].At == earliest) | bit(s[1].At == earliest)<<1 | bit(s[2].At == earliest)<<2 | bit(s[3].At == earliest)<<3
			c += bits.TrailingZeros(matches)
			isDecided = matches&(matches-1) == 0
		}
		if !isDecided {
			for j := c + 1; j < min(firstChild+heapArity, len(h)); j++ {
				if h[j].before(&h[c]) {
					c = j
				}
			}
		}

		if !h[c].before(&h[i]) {
			return
		}
		h[i], h[c] = h[c], h[i]
		i = c
	}
}

func bit(b bool) uint {
	if b {
		return 1
	}
	return 0
}

// Retain keeps the entries for which keep returns true.
func (q *Heap[T]) Retain(keep func(*Entry[T]) bool) {
	kept := q.Items[:0]
	for i := range q.Items {
		if keep(&q.Items[i]) {
			kept = append(kept, q.Items[i])
		}
	}
	clear(q.Items[len(kept):])
	q.Items = kept
	for i := len(kept) / heapArity; i >= 0; i-- {
		q.down(i)
	}
}

// LoadDueKeys reloads the spilled keys that have work scheduled at or before the given time, so that the head of queue
// q is the earliest such work among all keys, spilled or not.
func LoadDueKeys(q *KeyQueue, keys *backend.Table, clock int, now model.Timestamp) {
	if !keys.IsSpillable() {
		return
	}
	queued := backend.Never
	if len(q.Items) > 0 {
		queued = q.Items[0].At
	}
	keys.LoadDueKeys(clock, queued, now)
}

// A WindowQueue is a queue of aligned windows, which all keys share.
type WindowQueue struct{ Heap[struct{}] }

// Add queues w for the given time.
func (q *WindowQueue) Add(at model.Timestamp, w model.Window) { q.Heap.Add(at, w, struct{}{}) }

// PopDue removes and returns the first window, if it is due at t.
func (q *WindowQueue) PopDue(t model.Timestamp) (model.Window, bool) {
	first, ok := q.Heap.PopDue(t)
	return first.Window, ok
}

// IsMostlyStale reports whether a queue has enough stale entries to be worth compacting, given its total and non-stale
// entry counts.
func IsMostlyStale(n, live int) bool { return n > 2*live+64 }
