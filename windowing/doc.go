// Package windowing provides the standard window functions. Its types are plain data that can be printed, compared
// and sent to workers. To write another, see [model.WindowFn], [model.MergingWindowFn] and the examples.
//
// Windows are clamped to the range of valid timestamps. Because windows are half-open, none can contain
// [model.MaxTimestamp], so an element with that timestamp is assigned to the windows of the preceding instant.
//
// Invariant: windows depend only on timestamps and elements, so the same input is windowed identically in every job
// and on every machine.
package windowing

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
)

func checkPositive(field string, d time.Duration) error {
	if d < time.Microsecond {
		return fmt.Errorf("%s is %v; it must be at least 1µs, the resolution of a timestamp", field, d)
	}
	if d%time.Microsecond != 0 {
		return fmt.Errorf("%s is %v; it must be whole microseconds, the resolution of a timestamp", field, d)
	}
	return nil
}

func durationToMicros(d time.Duration) model.Timestamp { return model.Timestamp(d / time.Microsecond) }

// clampTimestamp limits t to the timestamps that a half-open window can contain.
func clampTimestamp(t model.Timestamp) model.Timestamp {
	return min(max(t, model.MinTimestamp), model.MaxTimestamp-1)
}

// timeSinceBoundary returns the time from the last window boundary to t. Boundaries are at the given offset plus each
// multiple of the given period.
func timeSinceBoundary(t, every, offset model.Timestamp) model.Timestamp {
	r := (t%every - offset%every) % every // reduce t and offset first, so that the subtraction cannot overflow
	if r < 0 {
		r += every
	}
	return r
}

// windowAround returns the window of the given size that starts the given duration before t. The window is clamped to
// the range of valid timestamps.
func windowAround(t, before, size model.Timestamp) model.Window {
	w := model.Window{Start: model.MinTimestamp, End: model.MaxTimestamp}
	if t >= model.MinTimestamp+before {
		w.Start = t - before
	}
	if after := size - before; t <= model.MaxTimestamp-after {
		w.End = t + after
	}
	return w
}
