package bind

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// A windowFunction describes the arguments of TUMBLE, HOP or SESSION after the table. The first is the time.
type windowFunction struct {
	usage string
	// sizeAt is the position of the size, or of the gap of a session. It is the last required argument.
	sizeAt    int
	hasOffset bool // an offset may follow
	isSession bool
}

var windowFunctions = map[string]windowFunction{
	"tumble":  {usage: "TUMBLE(table, time, size [, offset])", sizeAt: 1, hasOffset: true},
	"hop":     {usage: "HOP(table, time, slide, size [, offset])", sizeAt: 2, hasOffset: true},
	"session": {usage: "SESSION(table, time, gap)", sizeAt: 1, isSession: true},
}

const (
	// maxHopWindows limits the windows of one row.
	maxHopWindows = 100_000
	// maxOffsetDays keeps an offset far from an overflow.
	maxOffsetDays = 36500
)

// window binds a call of one of the windowFunctions.
func (b *binder) window(t *syntax.Table, outer *scope) from {
	f := b.from(t.Input, outer)
	function := windowFunctions[t.Function]
	required := function.sizeAt + 1
	if len(t.Args) != required && !(function.hasOffset && len(t.Args) == required+1) {
		t.Fail("wrong number of arguments; write %s", function.usage)
	}
	w := &logical.Window{Time: b.windowTime(t.Args[0], &scope{f.entries, outer}, function)}
	w.Calendar = b.calendar(t, w.Time)
	if !w.IsCalendar() {
		w.WindowSpec = b.windowSpec(t, function)
		w.Calendar = b.localDays(t, w)
	}

	table := cmp.Or(t.Input.Alias.Text, t.Input.Name.Text)
	if t.Input.IsPath || t.Input.Function != "" {
		table = f.entries[0].table
	}

	// The bounds hide those of an earlier window.
	bounds := naming.BoundColumns(w)
	entries := slices.Clone(f.entries)
	for i, c := range bounds {
		entries = slices.DeleteFunc(entries, func(e entry) bool { return e.name == c.Name })
		entries = append(entries, entry{table: table, name: c.Name, expr: expr.Of(c)})
		b.siblings[c] = bounds[1-i]
		b.sessions[c] = w.IsSession()
	}
	return from{node: logical.Extend(t.Pos, w, f.node, bounds...), entries: entries}
}

// windowTime binds the time that assigns a row to its windows.
func (b *binder) windowTime(e *syntax.Expr, s *scope, function windowFunction) *expr.Expr {
	if e.Kind == syntax.Call && e.Text == "descriptor" && len(e.Args) == 1 { // as in Flink
		e = e.Args[0]
	}
	bound := b.scalar(e, s, function.usage)
	if !bound.Type.Kind.IsTime() {
		e.Fail("the time of a window must be a timestamp, not %v; convert it with a cast or to_timestamp", bound.Type)
	}
	return b.Coerce(bound, max(bound.Type.Kind, value.Timestamp), "")
}

// calendar returns the windows of TUMBLE with a unit such as 'day', or with a size of one month. Otherwise it returns nil.
func (b *binder) calendar(t *syntax.Table, at *expr.Expr) model.SlicingWindowFn {
	size := t.Args[1]
	if t.Function != "tumble" {
		return nil
	}

	// A timestamp without a zone is already a local time.
	zone := b.Zone
	if at.Type.Kind == value.Timestamp {
		zone = time.UTC
	}
	var windows model.SlicingWindowFn
	switch unit := strings.ToLower(size.Text); {
	case size.Kind == syntax.String && unit == "day":
		windows = windowing.Days{Zone: zone}
	case size.Kind == syntax.String && unit == "week":
		windows = windowing.Weeks{Zone: zone}
	case size.Kind == syntax.String && unit == "month", b.isOneMonth(size):
		windows = windowing.Months{Zone: zone}
	default:
		return nil
	}
	if len(t.Args) > 2 {
		t.Args[2].Fail("a calendar window has no offset; remove it")
	}
	return windows
}

func (b *binder) isOneMonth(e *syntax.Expr) bool {
	month, _ := value.Parse(value.Interval.Type(), "1 month", nil)
	return b.intervalOf(e) == month
}

// intervalOf does not use scalar, which would add e to the hash that names the state of early and late results.
func (b *binder) intervalOf(e *syntax.Expr) value.Value {
	const role = "the size"
	return b.Coerce(b.expr(e, &clause{name: role, scope: &scope{}}), value.Interval, role).Constant(role)
}

// localDays returns the windows of a TUMBLE or HOP that advances by days in a time zone. Otherwise it returns nil.
func (b *binder) localDays(t *syntax.Table, w *logical.Window) model.SlicingWindowFn {
	if w.IsSession() || w.Time.Type.Kind != value.TimestampTZ || b.HasUTCDayWindows || !value.DiffersFromUTC(b.Zone) {
		return nil
	}

	// As in PostgreSQL's arithmetic, 24 hours are not a day. An offset in hours already places the windows relative to UTC.
	if b.intervalOf(t.Args[1]).N != 0 || w.Offset%value.Day != 0 {
		return nil
	}
	if w.Size%value.Day != 0 {
		t.Args[2].Fail("a window that slides by days in the time zone %v must have a size of whole days; for a fixed length, write the slide in hours", b.Zone)
	}
	days := windowing.Days{Zone: b.Zone}
	if w.Size == value.Day {
		return days
	}
	return logical.LocalDays{Zone: b.Zone, Days: days, Size: w.Size / value.Day, Slide: w.Slide / value.Day, Offset: w.Offset / value.Day}
}

// windowSpec binds the intervals of a window. The slide of a TUMBLE is its size.
func (b *binder) windowSpec(t *syntax.Table, function windowFunction) logical.WindowSpec {
	slide := b.length(t.Args[1], "the size")
	size := b.length(t.Args[function.sizeAt], "the size")
	if function.isSession {
		return logical.WindowSpec{Gap: size}
	}
	if size < slide || size/slide > maxHopWindows {
		t.Fail("the size must be between 1 and %d times the slide; write %s", maxHopWindows, function.usage)
	}
	w := logical.WindowSpec{Size: size, Slide: slide}
	if len(t.Args) == function.sizeAt+1 {
		return w
	}

	e := t.Args[function.sizeAt+1]
	offset := b.Coerce(b.scalar(e, &scope{}, function.usage), value.Interval, "the offset").Constant("the offset")
	hasMonths := offset.S != ""
	if offset.Null || hasMonths || max(offset.Aux, -offset.Aux) > maxOffsetDays {
		e.Fail("the offset must be an interval without months or years")
	}

	// Offsets that differ by a multiple of the slide give the same windows.
	w.Offset = offset.N + int64(offset.Aux)*value.Day
	w.Offset -= value.FloorTo(w.Offset, slide)
	return w
}
