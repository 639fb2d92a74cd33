package timesort

import (
	"cmp"

	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/model"
)

// A slot locates a waiting record, and has its estimated memory.
type slot struct {
	index int
	bytes int64
}

type entry = timequeue.Entry[slot]

// A queue orders records by timestamp, window and arrival. Records that arrive in that order bypass the heap.
type queue struct {
	// run[head:] is sorted. Each entry of the heap precedes the last one of the run, so an entry of the run has arrived before
	// equal entries of the heap.
	run  []entry
	head int
	heap timequeue.Heap[slot]

	bytes int64
	// heapAdds counts the insertions into the heap since the queue was empty.
	heapAdds int
}

func (q *queue) len() int { return len(q.run) - q.head + len(q.heap.Items) }

func (q *queue) add(e entry) {
	q.bytes += e.Payload.bytes
	if q.len() > 0 && compare(&e, &q.run[len(q.run)-1]) < 0 {
		q.heap.Add(e.At, e.Window, e.Payload)
		q.heapAdds++
		return
	}

	if len(q.run) == cap(q.run) && q.head > len(q.run)/2 {
		q.run = append(q.run[:0], q.run[q.head:]...)
		q.head = 0
	}
	q.run = append(q.run, e)
}

func compare(a, b *entry) int {
	if a.At != b.At {
		return cmp.Compare(a.At, b.At)
	}
	return a.Window.Compare(b.Window)
}

// first returns the first entry, or nil. It is valid until the queue changes.
func (q *queue) first() *entry {
	switch {
	case q.head == len(q.run):
		return nil
	case len(q.heap.Items) > 0 && compare(&q.heap.Items[0], &q.run[q.head]) < 0:
		return &q.heap.Items[0]
	}
	return &q.run[q.head]
}

// earliest returns the timestamp of the first entry, or MaxTimestamp.
func (q *queue) earliest() model.Timestamp {
	if e := q.first(); e != nil {
		return e.At
	}
	return model.MaxTimestamp
}

// pop removes the first entry, which must exist, and returns the index of its record.
func (q *queue) pop() int {
	first := q.first()
	s := first.Payload
	if first == &q.run[q.head] {
		q.head++
	} else {
		q.heap.PopDue(first.At)
	}
	q.bytes -= s.bytes

	if q.len() == 0 {
		*q = queue{run: emptied(q.run), heap: timequeue.Heap[slot]{Items: emptied(q.heap.Items)}}
	}
	return s.index
}

// emptied returns an empty slice that reuses the memory of s, unless a burst has made that large.
func emptied[T any](s []T) []T {
	if cap(s) > maxRecords {
		return nil
	}
	return s[:0]
}
