// Package timefilter indexes the rows of a large key of FilterByTime, by their encoding and by their next change.
//
// Invariant: an index only mirrors the key's stored list of rows, so it can be discarded at any time.
package timefilter

import (
	"container/heap"

	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// MinRows is the number of rows from which an index is faster than a scan.
const MinRows = 16

// An Index finds positions in a list of distinct rows. Values are given as pointers.
type Index struct {
	stateful.ReadOnlyIndex
	values     *coder.Untyped
	byPosition []*entry
	byEncoding map[string]*entry
	byDueTime  dueQueue
	scratch    []byte
}

type entry struct {
	encoding      string
	due           model.Timestamp
	position      int // in the list of rows
	queuePosition int
}

// NewIndex returns the index of an empty list.
func NewIndex(values *coder.Untyped) *Index {
	return &Index{values: values, byEncoding: map[string]*entry{}}
}

// Append adds a row at the end of the list.
func (x *Index) Append(value any, due model.Timestamp) {
	e := &entry{encoding: string(x.encode(value)), due: due, position: len(x.byPosition)}
	x.byPosition = append(x.byPosition, e)
	x.byEncoding[e.encoding] = e
	heap.Push(&x.byDueTime, e)
}

// Find returns the position of a value, or -1.
func (x *Index) Find(value any) int {
	if e := x.byEncoding[string(x.encode(value))]; e != nil {
		return e.position
	}
	return -1
}

// Earliest returns the position of the row that is due first. The list must not be empty.
func (x *Index) Earliest() int { return x.byDueTime[0].position }

// SetDue changes the time at which a row is due.
func (x *Index) SetDue(position int, due model.Timestamp) {
	e := x.byPosition[position]
	e.due = due
	heap.Fix(&x.byDueTime, e.queuePosition)
}

// Remove removes a row, and moves the last row to its position.
func (x *Index) Remove(position int) {
	e := x.byPosition[position]
	delete(x.byEncoding, e.encoding)
	heap.Remove(&x.byDueTime, e.queuePosition)

	last := len(x.byPosition) - 1
	x.byPosition[position] = x.byPosition[last]
	x.byPosition[position].position = position
	x.byPosition[last] = nil
	x.byPosition = x.byPosition[:last]
}

func (x *Index) encode(value any) []byte {
	encoded, err := x.values.Append(x.scratch[:0], value)
	if err != nil {
		panic(err) // the task reports it with the current element
	}
	x.scratch = encoded
	return encoded
}

// dueQueue implements [heap.Interface].
type dueQueue []*entry

func (q dueQueue) Len() int           { return len(q) }
func (q dueQueue) Less(i, j int) bool { return q[i].due < q[j].due }

func (q dueQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].queuePosition = i
	q[j].queuePosition = j
}

func (q *dueQueue) Push(x any) {
	e := x.(*entry)
	e.queuePosition = len(*q)
	*q = append(*q, e)
}

func (q *dueQueue) Pop() any {
	last := len(*q) - 1
	e := (*q)[last]
	(*q)[last] = nil
	*q = (*q)[:last]
	return e
}
