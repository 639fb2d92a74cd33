package logical

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

// LocalDays assigns windows of Size calendar days that start every Slide days, counted from Offset days after 1 January
// 1970. If the windows overlap, the days are their slices.
type LocalDays struct {
	Zone *time.Location
	// Days assigns the single days of Zone.
	Days                model.SlicingWindowFn
	Size, Slide, Offset int64
}

// Last returns the last window that begins at or before t.
func (d LocalDays) Last(t model.Timestamp) model.Window {
	first := value.FloorTo(d.dayOf(t)-d.Offset, d.Slide) + d.Offset
	return model.Window{Start: d.startOf(first), End: d.startOf(first + d.Size)}
}

// dayOf returns the number of the day that contains t.
func (d LocalDays) dayOf(t model.Timestamp) int64 {
	// The date at t itself may be the previous one, if the clocks go back after midnight.
	local := value.ToLocal(int64(d.Days.Slice(t).Start), d.Zone)
	return value.FloorTo(local, value.Day) / value.Day
}

// startOf returns the start of the day with the given number, or of the next day if the zone has skipped that date.
func (d LocalDays) startOf(day int64) model.Timestamp {
	noon := value.FromLocal(day*value.Day+value.Day/2, d.Zone)
	return d.Days.Slice(model.Timestamp(noon)).Start
}

// AssignWindows implements [model.WindowFn].
func (d LocalDays) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window {
	first := len(dst)
	for w := d.Last(t); w.End > t; w = d.Last(w.Start - 1) {
		dst = append(dst, w)
		if w.Start <= model.MinTimestamp {
			break
		}
	}
	slices.Reverse(dst[first:])
	return dst
}

// Slice implements [model.SlicingWindowFn].
func (d LocalDays) Slice(t model.Timestamp) model.Window {
	if d.Size == d.Slide {
		return d.Last(t)
	}
	return d.Days.Slice(t)
}

// SliceWindows implements [model.SlicingWindowFn].
func (d LocalDays) SliceWindows(dst []model.Window, slice model.Window) []model.Window {
	return d.AssignWindows(dst, slice.Start)
}

// WindowSlices implements [model.SlicingWindowFn].
func (d LocalDays) WindowSlices(dst []model.Window, w model.Window) []model.Window {
	for at := w.Start; at < w.End; {
		slice := d.Slice(at)
		dst = append(dst, slice)
		at = slice.End
	}
	return dst
}

// TimeZone returns the Zone field, as the calendar windows of package windowing do.
func (d LocalDays) TimeZone() *time.Location { return d.Zone }

// Validate implements [model.WindowFn].
func (d LocalDays) Validate() error {
	if d.Slide <= 0 || d.Size < d.Slide {
		return errors.New("the slide of local days must be positive, and at most their size")
	}
	return d.Days.Validate()
}

// String returns a text that is stored in checkpoints, and must not change.
func (d LocalDays) String() string {
	text := fmt.Sprintf("days(%v, %d every %d", d.Zone, d.Size, d.Slide)
	if d.Offset != 0 {
		text += fmt.Sprintf(", offset %d", d.Offset)
	}
	return text + ")"
}
