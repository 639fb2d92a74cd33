package bytetable

import (
	"container/heap"
	"slices"

	"github.com/millrace/millrace/model"
)

// dueQueues finds the earliest record for each kind of time. To save memory, an entry of a queue stands for a block of
// adjacent records, which is searched again after its earliest record has been removed.
type dueQueues struct {
	queues [3]blockHeap
	// open has the blocks of the newest records, which are not queued yet.
	open    [3]block
	openLen int
	// purgedUntil is a position before which no queued block ends.
	purgedUntil Position
}

const (
	blockLen   = 16
	blockBytes = 32
)

type block struct {
	start, limit Position // limit is 0 if no record is due
	earliest     Position
	due          model.Timestamp
}

func (b *block) add(at Position, due model.Timestamp) {
	switch {
	case due == Never:
		return
	case b.limit == 0:
		*b = block{start: at, earliest: at, due: due}
	case due < b.due:
		b.earliest = at
		b.due = due
	}
	b.limit = at + 1
}

func (q *dueQueues) bytes() int64 {
	return int64(len(q.queues[0])+len(q.queues[1])+len(q.queues[2])) * blockBytes
}

func (q *dueQueues) add(at Position, due DueTimes) {
	for kind := range q.open {
		q.open[kind].add(at, due[kind])
	}
	q.openLen++
	if q.openLen == blockLen {
		q.closeBlocks()
	}
}

func (q *dueQueues) closeBlocks() {
	for kind, b := range q.open {
		if b.limit != 0 {
			q.queues[kind] = append(q.queues[kind], b) // heap.Push would allocate
			heap.Fix(&q.queues[kind], len(q.queues[kind])-1)
		}
	}
	q.open = [3]block{}
	q.openLen = 0
}

// forget removes the blocks that precede the log, once they are enough to pay for the search.
func (q *dueQueues) forget(start, end Position) {
	if start-q.purgedUntil < (end-start)/4 {
		return
	}
	q.purgedUntil = start
	for kind := range q.queues {
		q.queues[kind] = slices.DeleteFunc(q.queues[kind], func(b block) bool { return b.limit <= start })
		heap.Init(&q.queues[kind])
	}
}

// Earliest returns the record with the earliest time of the given kind. The time is Never if there is none.
func (t *Table) Earliest(kind int) (Position, model.Timestamp) {
	if t.due.openLen > 0 {
		t.due.closeBlocks()
	}
	queue := &t.due.queues[kind]
	for len(*queue) > 0 {
		first := &(*queue)[0]
		if first.earliest >= t.oldest && !isRemoved(t.bytesFrom(first.earliest)) {
			return first.earliest, first.due
		}

		var rest block
		for at := t.Seek(first.start, first.limit); at < first.limit; at = t.Next(at, first.limit) {
			rest.add(at, t.dueTimesOf(t.bytesFrom(at))[kind])
		}
		if rest.limit == 0 {
			heap.Pop(queue)
		} else {
			*first = rest
			heap.Fix(queue, 0)
		}
	}
	return 0, Never
}

// A blockHeap implements [heap.Interface].
type blockHeap []block

func (h blockHeap) Len() int      { return len(h) }
func (h blockHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *blockHeap) Push(b any)   { *h = append(*h, b.(block)) }

func (h blockHeap) Less(i, j int) bool {
	return h[i].due < h[j].due || h[i].due == h[j].due && h[i].earliest < h[j].earliest
}

// Pop returns nil, because the block is not needed and would be allocated.
func (h *blockHeap) Pop() any {
	*h = (*h)[:len(*h)-1]
	return nil
}
