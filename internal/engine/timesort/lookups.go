package timesort

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/prefetch"
)

// This file sorts lookups: records whose results depend on the state of the backing operator, as in a temporal join.

// A Delivery is the reason for which the backing operator gets a record.
type Delivery uint8

const (
	// Arrived is a record that bypasses the queue. It may be late.
	Arrived Delivery = iota
	// Stored is a record that must continue to wait. It arrived on time, although the task's watermark may have passed it since.
	Stored
	// Due is a record that arrived on time, and that the task's watermark has now passed. The backing operator has not yet
	// advanced, so it may still store earlier records of the same key.
	Due
)

// ForLookups returns a sorter in front of a keyed operator. A value for which isLookup is true waits in the queue, and goes to
// that operator when it is due. The sorter sets *delivery before each call of the operator.
func ForLookups[K comparable, V any](op *engine.Op, backing engine.Receiver, delivery *Delivery, isLookup func(*V) bool) engine.Receiver {
	// Without stored state, the lists of the keys cost less than the queue.
	if op.Store() == nil {
		return backing
	}

	s := newSorter(op, backing)
	s.delivery = delivery
	s.hasLookups = true
	records := newTypedRecords[K, V](s)
	records.isSorted = isLookup
	s.records = records
	return s
}

// releaseLookups delivers the records that the watermark has passed. It returns false if the task has paused or failed.
//
// The backing operator advances only afterwards, because its timers discard state that these records need.
func (s *sorter) releaseLookups() bool {
	for s.queue.earliest() < s.watermark && !s.op.Failed() {
		// A batch lets the operator prefetch its keys. The task cannot pause within it, so it is short.
		s.popBefore(s.watermark, prefetch.BatchLen)
		s.deliver(Due, s.indexes)
		s.op.AddToStepWork(len(s.indexes) - 1)
		if s.op.ShouldPause() {
			return false
		}
	}
	return !s.op.Failed()
}
