package physical

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// A Tumble computes the bounds of each row's window.
type Tumble struct{ *logical.Window }

// A Hop repeats each row for each of its windows.
type Hop struct {
	*logical.Window
	// Retimes is set if each copy gets the last timestamp of its window, so that the watermark closes the window.
	Retimes bool
}

// planWindow plans the window operator n for a parent that does not assign the windows itself.
func planWindow(n *logical.Node, w *logical.Window, input *Node, needed logical.ColumnSet) *Node {
	planned := &Node{Logical: n, Inputs: []*Node{input}, Needed: needed}
	follows := followsTimestamps(w, input)
	switch {
	case w.IsSession():
		n.Fail("SESSION needs GROUP BY window_start or window_end in the same SELECT, and no join; the other keys partition the sessions, and conditions on the bounds belong in HAVING")
	case w.IsTumbling():
		planned.Op = &Tumble{w}
		planned.Properties = input.clone()
		if follows { // the rows keep their timestamps
			planned.bounds[n.Defines[0]] = windowBound{WindowSpec: w.WindowSpec}
			planned.bounds[n.Defines[1]] = windowBound{WindowSpec: w.WindowSpec, isEnd: true}
		}
	default:
		// Stored jobs have updating rows with their former timestamps, which their retractions must repeat.
		retimes := follows && !input.Updating
		planned.Op = &Hop{Window: w, Retimes: retimes}
		planned.Properties = combined(input)
		if retimes {
			planned.setBounds(n, w.WindowSpec)
		}
	}
	return planned
}

// HasLocalDays reports whether n assigns windows that the query has given as intervals of days in a time zone.
func (n *Node) HasLocalDays() bool {
	source := n.Logical
	if a, ok := n.Op.(*Aggregate); ok && a.Windows != nil {
		source = a.Windows
	}
	w, ok := source.Op.(*logical.Window)
	return ok && w.IsCalendar() && w.Size > 0
}

// followsTimestamps reports whether the timestamps of the input determine the windows of its rows.
func followsTimestamps(w *logical.Window, input *Node) bool {
	if input.Updating && (input.expiry == nil || w.IsSession()) {
		return false
	}
	if offset, ok := input.times[w.Time.Column]; ok && offset == 0 {
		return true
	}

	// The start of a tumbling window is in the same larger window as the window's rows.
	inner, ok := input.bounds[w.Time.Column]
	if !ok || inner.isEnd || !inner.IsTumbling() || w.IsSession() {
		return false
	}
	if daysAreWithin(inner.WindowSpec, w.WindowSpec) {
		return true
	}

	// Units such as 'month' have no size.
	if inner.Size == 0 || w.Size == 0 {
		return false
	}
	isMultiple := w.Size%inner.Size == 0 && w.Slide%inner.Size == 0 && (w.Offset-inner.Offset)%inner.Size == 0
	switch {
	case inner.IsCalendar():
		return isMultiple && zoneOf(inner.WindowSpec) == zoneOf(w.WindowSpec)
	case w.IsCalendar():
		return isMultiple && hasOffsetsInStepsOf(zoneOf(w.WindowSpec), inner.Size)
	}
	return isMultiple
}

// zoneOf returns the time zone of calendar windows, or nil.
func zoneOf(w logical.WindowSpec) *time.Location {
	if zoned, ok := w.Calendar.(interface{ TimeZone() *time.Location }); ok {
		return zoned.TimeZone()
	}
	return nil
}

// hasOffsetsInStepsOf reports whether each offset of a zone from UTC is a multiple of step, which is in microseconds. It
// considers only recent years, because nearly every zone once had the mean time of its city.
func hasOffsetsInStepsOf(zone *time.Location, step int64) bool {
	const firstYear, lastYear = 2000, 2040
	for t := time.Date(firstYear, 1, 1, 0, 0, 0, 0, zone); t.Year() <= lastYear; t = t.AddDate(0, 1, 0) {
		if _, seconds := t.Zone(); int64(seconds)*value.Second%step != 0 {
			return false
		}
	}
	return true
}

// daysAreWithin reports whether the inner windows are days, and the outer ones are calendar windows in the same zone.
func daysAreWithin(inner, outer logical.WindowSpec) bool {
	days, ok := inner.Calendar.(windowing.Days)
	return ok && days.Zone == zoneOf(outer) && days.Offset == 0
}

func windowFn(w logical.WindowSpec) model.WindowFn {
	switch {
	case w.IsCalendar():
		return w.Calendar
	case w.IsSession():
		return windowing.Sessions{Gap: Micros(w.Gap)}
	case w.IsTumbling():
		return windowing.Fixed{Size: Micros(w.Size), Offset: Micros(w.Offset)}
	}
	return windowing.Sliding{Size: Micros(w.Size), Every: Micros(w.Slide), Offset: Micros(w.Offset)}
}

func (*Tumble) explain(*Node) string { return "" }

func (h *Hop) explain(*Node) string { return fmt.Sprintf("repeat in %v", windowFn(h.WindowSpec)) }
