package over

import "github.com/millrace/millrace/model"

// An overIndex is the dofn.CellIndex of a key with many elements.
type overIndex[V, A any] struct {
	blocks overBlocks[A]

	// The queue holds waiting elements in place of overKey.Elements, once they arrive so far out of order that inserting
	// them there would move many others.
	//
	// Invariant: if the queue is not empty, Elements ends with a waiting element, which precedes all queued ones.
	queue    timeQueue
	values   []V               // by slot of the queue
	elements *[]overElement[V] // of the key
}

// maxMovedElements is the number of waiting elements up to which moving them is cheaper than queueing them.
const maxMovedElements = 128

// Flush moves all queued elements to the key's state. It implements dofn.CellIndex.
func (x *overIndex[V, A]) Flush() { x.release(model.MaxTimestamp + 1) }

// release moves the queued elements before the given time to the key's state, and one more.
func (x *overIndex[V, A]) release(before model.Timestamp) {
	var zero V
	for len(x.queue.heap) > 0 && (*x.elements)[len(*x.elements)-1].At < before {
		at, slot := x.queue.pop()
		*x.elements = append(*x.elements, overElement[V]{at, x.values[slot]})
		x.values[slot] = zero
	}
	if len(x.queue.heap) == 0 {
		x.queue = timeQueue{}
		x.values = nil
	}
}

// setSlot stores a value in an existing slot, or in the next new one.
func setSlot[V any](values []V, slot int, v *V) []V {
	if slot == len(values) {
		return append(values, *v)
	}
	values[slot] = *v
	return values
}

// A timeQueue is a binary heap of timestamps. It assigns each a slot, in which the caller keeps a value.
type timeQueue struct {
	heap        []queuedTime
	freeSlots   []int
	first, last int64 // the range of queuedTime.order
}

type queuedTime struct {
	at    model.Timestamp
	order int64 // among equal timestamps
	slot  int
}

func (e *queuedTime) precedes(other *queuedTime) bool {
	return e.at < other.at || e.at == other.at && e.order < other.order
}

// push adds a timestamp after equal ones, or before them if isFirst is set. It returns a free slot, or the next new one.
func (q *timeQueue) push(at model.Timestamp, isFirst bool) (slot int) {
	e := queuedTime{at: at, slot: len(q.heap)}
	if n := len(q.freeSlots); n > 0 {
		e.slot = q.freeSlots[n-1]
		q.freeSlots = q.freeSlots[:n-1]
	}
	if isFirst {
		q.first--
		e.order = q.first
	} else {
		q.last++
		e.order = q.last
	}

	i := len(q.heap)
	q.heap = append(q.heap, e)
	for ; i > 0 && e.precedes(&q.heap[(i-1)/2]); i = (i - 1) / 2 {
		q.heap[i] = q.heap[(i-1)/2]
	}
	q.heap[i] = e
	return e.slot
}

// pop removes the earliest timestamp, and frees its slot.
func (q *timeQueue) pop() (at model.Timestamp, slot int) {
	earliest := q.heap[0]
	q.freeSlots = append(q.freeSlots, earliest.slot)

	n := len(q.heap) - 1
	i := 0
	for child := 1; child < n; child = 2*i + 1 {
		if child+1 < n && q.heap[child+1].precedes(&q.heap[child]) {
			child++
		}
		if !q.heap[child].precedes(&q.heap[n]) {
			break
		}
		q.heap[i] = q.heap[child]
		i = child
	}
	q.heap[i] = q.heap[n]
	q.heap = q.heap[:n]
	return earliest.at, earliest.slot
}
