package timesort

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

const (
	// maxRecords bounds the queue of a task with checkpoints, and so the time for which storing it delays a barrier.
	maxRecords = 1 << 16
	// maxHeapAdds keeps the heap's sequence numbers, which order ties, from wrapping around.
	maxHeapAdds = 1 << 30
	// storeBatchLen is the most records that the backing operator gets at once.
	storeBatchLen = 256
)

// A sorter is the [engine.Receiver] that merges the records of its queue with the output of the backing operator.
//
// It needs no watermark hold of its own, because it emits a record before the task forwards a watermark that passes it.
type sorter struct {
	engine.Receiver // the backing operator
	backingHooks    engine.Hooks

	op        *engine.Op
	records   records
	queue     queue
	watermark model.Timestamp

	// The backing operator has been asked to advance to backingWatermark. It stays behind while it has nothing due.
	backingWatermark model.Timestamp
	isBackingPaused  bool

	// The records before releasedUntil have been emitted. If isMidTimestamp is set, so have some with that timestamp.
	releasedUntil  model.Timestamp
	isMidTimestamp bool
	isEmitting     bool // the current output comes from the queue

	hasLookups bool      // see [ForLookups]
	delivery   *Delivery // never nil

	indexes []int // scratch
}

// records holds the waiting records of a sorter, and has the code that depends on their type.
type records interface {
	// receive calls [sorter.enqueue] or the backing operator for each record of a batch.
	receive(batch any)
	// anyWaits reports whether receive would enqueue a record of a batch.
	anyWaits(batch any) bool
	// sortByKey makes the records of each key adjacent, and keeps their order.
	sortByKey(indexes []int)
	// deliver moves records to the backing operator.
	deliver(indexes []int)
	// group removes records with the same timestamp and window, and divides them by key.
	group(indexes []int)
	// emitKey emits the next key of that group.
	emitKey()
	hasKeysToEmit() bool
	outputKey() (backend.Keys, backend.Entry)
}

//go:noinline
func newSorter(op *engine.Op, backing engine.Receiver) *sorter {
	s := &sorter{Receiver: backing, op: op, delivery: new(Delivery)}
	s.setWatermarks(model.MinTimestamp)
	op.AfterFlush(s.storeAll)
	return s
}

func (s *sorter) setWatermarks(at model.Timestamp) {
	s.watermark = at
	s.backingWatermark = at
	s.releasedUntil = at
}

// Receive implements [engine.Receiver].
func (s *sorter) Receive(port int, batch any) {
	if s.mustStore() {
		s.storeAll()
	}
	if s.areTimersObserved() || !s.records.anyWaits(batch) {
		s.Receiver.Receive(port, batch)
		return
	}
	s.records.receive(batch)
}

// areTimersObserved reports whether a trace shows the timers of the backing operator, or a rehearsal compares them. All
// records then bypass the queue, so that the timers do not depend on the times of checkpoints.
func (s *sorter) areTimersObserved() bool {
	clock := s.op.FrozenClock()
	return s.op.IsTracing() || clock != nil && clock.OnSetTimer != nil
}

// mustStore reports whether the queue must be emptied before the next batch.
func (s *sorter) mustStore() bool {
	store := s.op.Store()
	switch {
	case s.queue.len() == 0:
		return false
	case s.areTimersObserved(), s.queue.heapAdds >= maxHeapAdds:
		return true
	case store == nil:
		return false
	}
	return s.queue.len() >= maxRecords || s.queue.bytes > store.BufferBytes()
}

func (s *sorter) enqueue(at model.Timestamp, w model.Window, record slot) {
	s.op.Counts.OnTime++
	s.queue.add(entry{At: at, Window: w, Payload: record})
}

func (s *sorter) storeAll() { s.storeBefore(model.MaxTimestamp) }

// storeBefore moves the records with earlier timestamps to the backing operator. None is due there, so it emits none of them.
func (s *sorter) storeBefore(end model.Timestamp) {
	// The backing operator may have to load all stored records of a key, which it then does only once.
	s.popBefore(end, s.queue.len())
	s.records.sortByKey(s.indexes)

	for batch := range slices.Chunk(s.indexes, storeBatchLen) {
		if !s.op.Failed() {
			s.deliver(Stored, batch)
		}
	}
}

// popBefore takes at most limit records with timestamps before end out of the queue, and sets s.indexes to them.
func (s *sorter) popBefore(end model.Timestamp, limit int) {
	s.indexes = emptied(s.indexes)
	for len(s.indexes) < limit && s.queue.earliest() < end {
		s.indexes = append(s.indexes, s.queue.pop())
	}
}

// deliver moves records that have left the queue to the backing operator.
func (s *sorter) deliver(reason Delivery, indexes []int) {
	onTime := s.op.Counts.OnTime
	*s.delivery = reason
	s.records.deliver(indexes)
	*s.delivery = Arrived
	s.op.Counts.OnTime = onTime // they were counted on arrival
}

// Advance implements [engine.Receiver].
func (s *sorter) Advance(_ int, watermark model.Timestamp) {
	s.watermark = watermark
	if s.isBackingPaused && s.queue.len() > 0 && !s.advanceBacking(s.backingWatermark) {
		return
	}
	if s.release() {
		s.advanceBacking(watermark)
	}
}

// release emits the records of the queue that the watermark has passed. It returns false if the task has paused or failed.
func (s *sorter) release() bool {
	if s.hasLookups {
		return s.releaseLookups()
	}
	if !s.emitGroup() {
		return false
	}
	if s.queue.earliest() >= s.watermark {
		return true
	}

	backingDue := s.Receiver.NextWatermark()
	for at := s.queue.earliest(); at < s.watermark; at = s.queue.earliest() {
		// Alternating with the queue would make the backing operator load its keys again and again.
		if backingDue <= s.watermark && s.op.Store().IsNearlyFull() {
			s.storeBefore(s.watermark)
			return !s.op.Failed()
		}

		// Stored records with earlier timestamps come first.
		if backingDue <= at {
			if !s.advanceBacking(at) {
				return false
			}
			backingDue = s.Receiver.NextWatermark()
		}

		// Stored records with this timestamp may be ties, which must be emitted together.
		if backingDue <= at+1 {
			s.storeBefore(at + 1)
			if !s.advanceBacking(at + 1) {
				return false
			}
			backingDue = s.Receiver.NextWatermark()
			continue
		}

		s.popGroup()
		if !s.emitGroup() {
			return false
		}
	}
	return true
}

// popGroup takes the records with the first timestamp and window out of the queue.
func (s *sorter) popGroup() {
	first := *s.queue.first()
	s.indexes = s.indexes[:0]
	for e := &first; e != nil && compare(e, &first) == 0; e = s.queue.first() {
		s.indexes = append(s.indexes, s.queue.pop())
	}
	s.records.group(s.indexes)
	s.releasedUntil = first.At
	s.isMidTimestamp = true
}

// emitGroup emits the remaining keys of the current group. It returns false if the task has paused or failed.
func (s *sorter) emitGroup() bool {
	for s.records.hasKeysToEmit() && !s.op.Failed() {
		s.isEmitting = true
		s.records.emitKey()
		s.isEmitting = false

		if !s.records.hasKeysToEmit() && s.queue.earliest() > s.releasedUntil {
			s.releasedUntil++
			s.isMidTimestamp = false
		}
		if s.op.ShouldPause() {
			return false
		}
	}
	return !s.op.Failed()
}

// advanceBacking returns false if the task has paused or failed.
func (s *sorter) advanceBacking(watermark model.Timestamp) bool {
	s.backingWatermark = watermark
	s.Receiver.Advance(0, watermark)
	s.isBackingPaused = s.op.Paused()
	return !s.isBackingPaused && !s.op.Failed()
}

// NextWatermark implements [engine.Receiver].
func (s *sorter) NextWatermark() model.Timestamp {
	due := s.Receiver.NextWatermark()
	if first := s.queue.first(); first != nil {
		return min(due, first.At+1)
	}
	return due
}
