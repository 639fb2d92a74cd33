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

// warnOfDaysInUTC warns about windows of whole days that the user probably expects to start at local midnight.
func (p *Planner) warnOfDaysInUTC(w *logical.Window) {
	hasWholeDays := !w.IsSession() && !w.IsCalendar() && w.Slide%value.Day == 0 && w.Offset == 0
	if hasWholeDays && w.Time.Type.Kind == value.TimestampTZ && p.hasLocalZone() {
		p.warn("windows of whole days start at midnight in UTC, not in %v; for local days, write TUMBLE(table, %v, 'day')", p.Zone, w.Time)
	}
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
	if inner.IsCalendar() || w.IsCalendar() {
		return daysAreWithin(inner.WindowSpec, w.WindowSpec)
	}
	return w.Size%inner.Size == 0 && w.Slide%inner.Size == 0 && (w.Offset-inner.Offset)%inner.Size == 0
}

// daysAreWithin reports whether the inner windows are days, and the outer ones are calendar windows in the same zone.
func daysAreWithin(inner, outer logical.WindowSpec) bool {
	days, ok := inner.Calendar.(windowing.Days)
	zoned, isZoned := outer.Calendar.(interface{ TimeZone() *time.Location })
	return ok && isZoned && days.Zone == zoned.TimeZone() && days.Offset == 0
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
