package windowing

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
)

// Fixed assigns tumbling windows of length Size, aligned to the Unix epoch plus Offset. For example, daily windows
// in New York's winter have an Offset of 5 h.
//
// State: one state entry per key and window, from its first element until the watermark passes its end plus the allowed
// lateness.
type Fixed struct{ Size, Offset time.Duration }

// AssignWindows implements [model.WindowFn].
func (f Fixed) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window {
	return append(dst, f.Slice(t))
}

// Validate implements [model.WindowFn].
func (f Fixed) Validate() error {
	if err := checkPositive("Fixed.Size", f.Size); err != nil {
		return err
	}
	return checkOffset("Fixed.Offset", f.Offset, "Size", f.Size)
}

func checkOffset(field string, d time.Duration, ofName string, limit time.Duration) error {
	if d%time.Microsecond != 0 {
		return fmt.Errorf("%s is %v; it must be whole microseconds, the resolution of a timestamp", field, d)
	}
	if d <= -limit || d >= limit {
		return fmt.Errorf("%s is %v; it must be between -%[3]v and %[3]v, the %[4]s", field, d, limit, ofName)
	}
	return nil
}

func (f Fixed) String() string {
	if f.Offset != 0 {
		return fmt.Sprintf("fixed(%v, offset %v)", f.Size, f.Offset)
	}
	return fmt.Sprintf("fixed(%v)", f.Size)
}

// Slice returns the window that contains t, because fixed windows do not overlap. It implements
// [model.SlicingWindowFn].
func (f Fixed) Slice(t model.Timestamp) model.Window {
	t, size := clampTimestamp(t), durationToMicros(f.Size)
	return windowAround(t, timeSinceBoundary(t, size, durationToMicros(f.Offset)), size)
}

// SliceWindows implements [model.SlicingWindowFn].
func (f Fixed) SliceWindows(dst []model.Window, s model.Window) []model.Window { return append(dst, s) }

// WindowSlices implements [model.SlicingWindowFn].
func (f Fixed) WindowSlices(dst []model.Window, w model.Window) []model.Window { return append(dst, w) }
