package source

import "github.com/millrace/millrace/model"

// A rewindTolerantClock supplies the time to a reader whose position contains a processing time. If the clock was set back
// since the checkpoint, it continues from the position's time, so that the reader does not stall.
type rewindTolerantClock struct {
	started bool
	offset  model.Timestamp // offset added to the clock
}

// readerTime converts the current clock time to the reader's time. The reached argument is a time that the reader has
// already reached, and is used only in the first call.
func (c *rewindTolerantClock) readerTime(now, reached model.Timestamp) model.Timestamp {
	if !c.started && reached.Sub(now) > clockSkewTolerance {
		c.offset = reached - now
	}
	c.started = true
	return min(now, model.MaxTimestamp-c.offset) + c.offset
}
