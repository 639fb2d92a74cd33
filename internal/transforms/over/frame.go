package over

import (
	"time"

	"github.com/millrace/millrace/model"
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
