package over

import (
	"time"

	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A Frame has the fields of transforms.Frame, which documents them.
type Frame struct {
	Time     time.Duration
	Window   model.SlicingWindowFn
	Lateness time.Duration
}

// frameStart returns the start of the frame of an element with timestamp at. It is monotonic in at.
func (p Frame) frameStart(at model.Timestamp) model.Timestamp {
	if p.Window != nil {
		return min(at, p.Window.Slice(at).Start)
	}
	return at.Add(-p.Time)
}

// lastFrameContaining returns the latest timestamp whose frame includes an element with timestamp at.
func (p Frame) lastFrameContaining(at model.Timestamp) model.Timestamp {
	if p.Window != nil {
		return max(at, p.Window.Slice(at).End-1)
	}
	return at.Add(p.Time)
}

// retainsElements reports whether elements are kept after their result is emitted.
func (p Frame) retainsElements() bool { return p.Window == nil || p.Lateness > 0 }

// A keyTimer is the timer of the current key.
type keyTimer struct {
	timer state.EventTimer
	scope state.Scope
	frame Frame
}

// setForElement sets the timer to fire when the watermark passes the earliest waiting element, and holds the output
// watermark at the timestamp of that element.
func (t *keyTimer) setForElement(first model.Timestamp) {
	stateful.SetTimerWithHold(t.scope, t.timer, first)
}

// setForCleanup sets the timer to fire once an element with the given timestamp can no longer be in the frame of any
// future element.
func (t *keyTimer) setForCleanup(last model.Timestamp) {
	stateful.SetOrClearTimer(t.timer, t.scope, t.frame.lastFrameContaining(last).Add(t.frame.Lateness)+1)
}
