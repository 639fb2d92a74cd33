package timesort

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// Hooks implements [engine.Receiver]. It extends those of the backing operator.
func (s *sorter) Hooks() engine.Hooks {
	s.backingHooks = s.Receiver.Hooks()

	interrupt := *s.backingHooks.Interrupt
	interrupt.Progress = s.progress
	interrupt.Suspend = s.suspend

	h := s.backingHooks
	h.Interrupt = &interrupt
	h.Restore = s.restore
	h.OutputKey = s.outputKey
	h.DescribeDue = s.describeDue

	// A pause while the queue is stored would leave records in a batch that the task does not have.
	h.MayPauseInBatch = func(port int) bool {
		mayPause := s.backingHooks.MayPauseInBatch
		return mayPause != nil && mayPause(port) && !s.mustStore()
	}
	return h
}

func (s *sorter) restore(watermark, now model.Timestamp) {
	s.setWatermarks(watermark)
	s.backingHooks.Restore(watermark, now)
}

// progress refuses an interruption within a timestamp, because a record ahead of the barrier could belong to a key that has
// been emitted.
func (s *sorter) progress() (engine.PartialWatermarkAdvance, bool) {
	if s.isMidTimestamp {
		return engine.PartialWatermarkAdvance{}, false
	}

	// The backing operator decides which records are late from now on. It has nothing due before this watermark.
	if s.backingWatermark < s.releasedUntil {
		s.backingWatermark = s.releasedUntil
		s.Receiver.Advance(0, s.releasedUntil)
	}
	return s.backingHooks.Interrupt.Progress()
}

// suspend leaves the records ahead of the barrier, and the rest of the advance, to the backing operator.
func (s *sorter) suspend(m engine.PartialWatermarkAdvance) {
	s.backingHooks.Interrupt.Suspend(m)
	s.storeAll()
}

func (s *sorter) outputKey() (backend.Keys, backend.Entry) {
	if s.isEmitting {
		return s.records.outputKey()
	}
	return s.backingHooks.OutputKey()
}

func (s *sorter) describeDue(status engine.TaskStatus) engine.TaskStatus {
	describe := s.backingHooks.DescribeDue
	if describe == nil {
		return status
	}
	status = describe(status)
	if first := s.queue.first(); first != nil && first.At+1 < status.Due {
		status.Due = first.At + 1
		status.Window = first.Window
	}
	return status
}
