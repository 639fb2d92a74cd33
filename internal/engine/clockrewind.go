package engine

import (
	"time"

	"github.com/millrace/millrace/model"
)

// This file corrects the processing times in state that was saved while the clock was ahead. Such times are usually
// an arrival time plus a delay, so shifting each back by the clock error preserves the delay.

// minClockRewind is the smallest clock error that is corrected. Smaller adjustments are frequent, and each
// correction visits every key.
const minClockRewind = time.Second

// RewindClock sets the processing time back to now, given that the clock was ahead by offset when the
// state was saved. It must be called after Restore and before AdvanceProcessingTime.
func (t *Task) RewindClock(now model.Timestamp, offset time.Duration) {
	if offset < minClockRewind || t.err != nil {
		return
	}
	defer t.recover()
	t.now = now - 1 // so that AdvanceProcessingTime(now) takes effect
	if t.hooks.RewindClock != nil {
		t.hooks.RewindClock(t.now, offset)
	}
}

// ShiftBack returns t minus offset. Sentinel timestamps are unchanged.
func ShiftBack(t model.Timestamp, offset time.Duration) model.Timestamp {
	if t <= model.MinTimestamp || t >= model.MaxTimestamp {
		return t
	}
	return t.Add(-offset)
}
