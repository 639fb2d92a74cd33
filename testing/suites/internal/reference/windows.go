package reference

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// windowsOf returns the windows of fn that contain t, ordered by their starts.
func windowsOf(fn model.WindowFn, t model.Timestamp) (windows []model.Window) {
	switch f := fn.(type) {
	case nil, windowing.Global:
		return []model.Window{model.GlobalWindow}
	case windowing.Sessions:
		return []model.Window{{Start: t, End: t + microseconds(f.Gap)}}
	case windowing.Fixed:
		return windowsOf(windowing.Sliding{Size: f.Size, Every: f.Size, Offset: f.Offset}, t)
	case windowing.Sliding:
		first := (t-microseconds(f.Size)-microseconds(f.Offset))/microseconds(f.Every) - 2 // safely before the first matching window
		for start := first*microseconds(f.Every) + microseconds(f.Offset); start <= t; start += microseconds(f.Every) {
			if w := (model.Window{Start: start, End: start + microseconds(f.Size)}); start <= t && t < w.End {
				windows = append(windows, w)
			}
		}
		return windows
	}
	panic(fmt.Sprintf("reference: no definition of the windows of %T", fn))
}

// isMergingWindowFn reports whether overlapping windows of fn are merged.
func isMergingWindowFn(fn model.WindowFn) bool {
	_, sessions := fn.(windowing.Sessions)
	return sessions
}

func microseconds(d time.Duration) model.Timestamp { return model.Timestamp(d / time.Microsecond) }
