package env

import (
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/model"
)

// A Clock provides the processing time for one call of Run. It follows the wall clock. If the wall clock is set
// back, processing time continues at the rate of the monotonic clock, and stays ahead until the wall clock is set
// forward again. Timers therefore never wait for the wall clock to catch up.
//
// It is safe for concurrent use: the checkpointer reads it without the scheduler's lock.
type Clock struct {
	// readClocks returns the wall time and a monotonic reading, which clock adjustments do not affect.
	readClocks func() (wall time.Time, passed time.Duration)
	log        *slog.Logger

	// mu also covers the reading of the clocks. Readings that are applied out of order would look like an adjustment.
	mu              sync.Mutex
	initialized     bool
	lastWallTime    time.Time // wall time at the last call of Now
	monotonic       time.Duration
	wallClockOffset time.Duration // offset from the wall clock
	lastTimestamp   model.Timestamp
}

// MinLoggedAdjustment is the smallest clock adjustment that is logged. Smaller ones are routine.
const MinLoggedAdjustment = 100 * time.Millisecond

// NewClock returns a clock that gets the time from the given function or, if the function is nil, from h.
func NewClock(h Host, read func() (time.Time, time.Duration), log *slog.Logger) *Clock {
	if read == nil {
		start := h.Now()
		read = func() (time.Time, time.Duration) {
			now := h.Now()
			return now.Round(0), now.Sub(start) // by the monotonic clock, if there is one
		}
	}
	return &Clock{readClocks: read, log: log, lastTimestamp: model.MinTimestamp}
}

// Now returns the processing time.
func (c *Clock) Now() model.Timestamp {
	c.mu.Lock()
	defer c.mu.Unlock()

	wall, elapsed := c.readConsistently()
	if c.initialized {
		backwardJump := c.backwardJump(wall, elapsed)
		c.wallClockOffset = max(0, c.wallClockOffset+backwardJump)
		if backwardJump >= MinLoggedAdjustment {
			c.log.Warn("the clock was set back; processing time continues ahead of the clock",
				"by", backwardJump.Round(time.Millisecond), "ahead", c.wallClockOffset.Round(time.Millisecond), "clock", wall,
				"to do", "nothing; the next start of the program follows the clock again")
		}
	}
	c.initialized, c.lastWallTime, c.monotonic = true, wall, elapsed
	c.lastTimestamp = max(c.lastTimestamp, model.TimestampOf(wall.Add(c.wallClockOffset)))
	return c.lastTimestamp
}

// readConsistently repeats a reading that shows an adjustment. A thread that is preempted between the two clocks sees one
// too, but only a real adjustment persists.
func (c *Clock) readConsistently() (wall time.Time, elapsed time.Duration) {
	const maxReadings = 4
	for range maxReadings {
		wall, elapsed = c.readClocks()
		if !c.initialized || c.backwardJump(wall, elapsed).Abs() < MinLoggedAdjustment {
			break
		}
	}
	return wall, elapsed
}

// backwardJump returns how far the wall clock has fallen behind the monotonic clock since the last call of Now.
func (c *Clock) backwardJump(wall time.Time, elapsed time.Duration) time.Duration {
	return max(0, elapsed-c.monotonic) - wall.Sub(c.lastWallTime)
}

// WallClockOffset returns how far processing time was ahead of the wall clock when it was last read.
func (c *Clock) WallClockOffset() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.wallClockOffset
}
