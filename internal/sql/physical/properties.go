package physical

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// Properties are what the planner knows about the rows of a node. They are not modified once the node has been planned.
type Properties struct {
	InputKind
	// Grows is set if the number of rows increases forever, as in a stream and unlike in a table.
	Grows bool
	// Mixed is set for the union of a table and rows that are read once.
	Mixed bool
	// Key identifies a row, if Keyed is set. Without columns, there is at most one row.
	Key   []*expr.Column
	Keyed bool

	// times has the columns that equal the timestamp of their element plus a constant, which is in microseconds.
	times map[*expr.Column]int64
	// lags has the event-time columns that may precede the timestamp of their element, by at most so many microseconds.
	lags map[*expr.Column]int64
	// bounds has the window_start and window_end columns whose windows the watermark closes.
	bounds map[*expr.Column]windowBound
	// expiry is nil unless the watermark makes the rows final. The bounds of updating rows are of no use without it.
	expiry *Expiry
	// growths has the growth of the columns that a projection has computed.
	growths map[*expr.Column]growth
	// sources has the tables upstream that are unbounded or have an event time, in sorted order.
	sources []source
}

// An InputKind describes how the rows of a table or an operator arrive.
type InputKind struct {
	// Updating is set if rows can be retracted, and Unbounded if they never end.
	Updating, Unbounded bool
}

// ReadOnce reports whether some rows come from a bounded input that no table stores.
func (p *Properties) ReadOnce() bool { return p.Mixed || !p.Unbounded && !p.Updating }

// IsStatic reports whether the rows are bounded and append-only, and no operator above can depend on their timestamps.
func (p *Properties) IsStatic() bool {
	return !p.Updating && !p.Unbounded && len(p.times) == 0 && len(p.bounds) == 0
}

// A source is a table whose watermark may bound state.
type source struct {
	table     string
	eventTime string // "" if the table has none
}

func (s source) String() string {
	if s.eventTime == "" {
		return s.table + " (no event time)"
	}
	return s.table + " (event time " + s.eventTime + ")"
}

func joinSources(sources []source) string {
	return strings.Join(lists.Map(sources, source.String), " and ")
}

// combined returns the properties that hold for any operator on the given inputs. The operator then adds its own.
func combined(inputs ...*Node) Properties {
	p := Properties{times: map[*expr.Column]int64{}, bounds: map[*expr.Column]windowBound{}, growths: map[*expr.Column]growth{}}
	p.lags = map[*expr.Column]int64{}
	for _, in := range inputs {
		maps.Copy(p.growths, in.growths)
		p.Updating = p.Updating || in.Updating
		p.Unbounded = p.Unbounded || in.Unbounded
		p.Grows = p.Grows || in.Grows
		p.sources = append(p.sources, in.sources...)
	}
	slices.SortFunc(p.sources, func(a, b source) int { return cmp.Compare(a.String(), b.String()) })
	p.sources = slices.Compact(p.sources)
	return p
}

// clone returns a copy of p that can be modified.
func (p Properties) clone() Properties {
	p.Key = slices.Clone(p.Key)
	p.times = maps.Clone(p.times)
	p.lags = maps.Clone(p.lags)
	p.bounds = maps.Clone(p.bounds)
	p.growths = maps.Clone(p.growths)
	return p
}

// keepKey records that the key of an input still identifies a row.
func (p *Properties) keepKey(input *Node) {
	p.Key = input.Key
	p.Keyed = input.Keyed
}

// keepTimes records that each row has the timestamp of a row of an input.
func (p *Properties) keepTimes(input *Node) {
	p.times = input.times
	p.lags = maps.Clone(input.lags)
	p.bounds = input.bounds
}

// addLags records that the timestamp of each row follows that of a row of an input by at most the given microseconds.
func (p *Properties) addLags(input *Node, most int64) {
	for c, offset := range input.times {
		if offset == 0 {
			p.lags[c] = most
		}
	}
	for c, lag := range input.lags {
		p.lags[c] = lag + most
	}
}

// lagOf reports whether e is an event time that is not after the timestamp, and returns by how much it may be earlier.
func (p *Properties) lagOf(e *expr.Expr) (int64, bool) {
	if offset, ok := p.timeOffset(e); ok {
		return 0, offset == 0
	}
	if e.IsCast() && e.Type.Kind == value.TimestampTZ && !e.DependsOnZone() {
		return p.lagOf(e.Args[0])
	}
	lag, ok := p.lags[e.Column]
	return lag, ok
}

// alias gives a column the properties of the column that it copies.
func (p *Properties) alias(c, of *expr.Column) {
	if offset, ok := p.times[of]; ok {
		p.times[c] = offset
	}
	if lag, ok := p.lags[of]; ok {
		p.lags[c] = lag
	}
	if bound, ok := p.bounds[of]; ok {
		p.bounds[c] = bound
	}
	if i := slices.Index(p.Key, of); i >= 0 {
		p.Key[i] = c
	}
}

// A windowBound describes a column that is the start or the end of a window. The timestamps of rows with the same bound
// fall into one of its fixed windows, so an operator with the column in its key can emit final results.
type windowBound struct {
	logical.WindowSpec
	isEnd bool
}

// windows returns the largest fixed windows that have all rows with the same bound, and no window boundary inside.
func (w windowBound) windows() model.WindowFn {
	if w.IsCalendar() && !w.IsTumbling() {
		return windowing.Days{Zone: zoneOf(w.WindowSpec)}
	}
	if w.IsCalendar() {
		return w.Calendar
	}
	size := int64(value.Second) // sessions end at any time
	if !w.IsSession() {
		size = greatestCommonDivisor(w.Size, w.Slide)
	}
	return windowing.Fixed{Size: Micros(size), Offset: Micros(w.Offset % size)}
}

func greatestCommonDivisor(a, b int64) int64 {
	for b > 0 {
		a, b = b, a%b
	}
	return a
}

// Micros converts microseconds to a duration.
func Micros(n int64) time.Duration { return time.Duration(n) * time.Microsecond }

// boundIn returns the first of the expressions that is a window bound.
func (p *Properties) boundIn(keys []*expr.Expr) (windowBound, bool) {
	for _, k := range keys {
		if bound, ok := p.bounds[k.Column]; ok {
			return bound, true
		}
	}
	return windowBound{}, false
}

// keepBounds records that the columns of an input that have the given windows are still bounds in the output of an
// operator. That output has the last timestamp of each window.
func (p *Properties) keepBounds(input *Node, w logical.WindowSpec) {
	for c, bound := range input.bounds {
		if bound.WindowSpec == w {
			p.setBound(c, bound)
		}
	}
}

// setBounds records the columns of a window operator as bounds of rows that have the last timestamp of their window.
func (p *Properties) setBounds(window *logical.Node, w logical.WindowSpec) {
	p.setBound(window.Defines[0], windowBound{WindowSpec: w})
	p.setBound(window.Defines[1], windowBound{WindowSpec: w, isEnd: true})
}

func (p *Properties) setBound(c *expr.Column, bound windowBound) {
	// Sessions with the same start end at different times.
	if bound.IsSession() && !bound.isEnd {
		return
	}
	p.bounds[c] = bound

	// The last timestamp of a window is one microsecond before its end.
	switch {
	case bound.IsSession():
	case bound.isEnd:
		p.times[c] = 1
	case !bound.IsCalendar():
		p.times[c] = 1 - bound.Size
	}
}

// maxOffsetDays limits an interval that is added to an event time, so that the sum cannot overflow.
const maxOffsetDays = 10_000

// timeOffset reports whether e is an event-time column plus a constant, and returns e minus the timestamp.
func (p *Properties) timeOffset(e *expr.Expr) (int64, bool) {
	if e.Column != nil {
		offset, ok := p.times[e.Column]
		return offset, ok
	}
	if e.IsCast() && e.Type.Kind == value.TimestampTZ && !e.DependsOnZone() {
		return p.timeOffset(e.Args[0])
	}
	length, ok := addedLength(e)
	if !ok {
		return 0, false
	}
	offset, ok := p.timeOffset(e.Args[0])
	return offset + length, ok
}

// addedLength returns the microseconds that e adds to its first operand, if e adds or subtracts a fixed interval.
func addedLength(e *expr.Expr) (int64, bool) {
	op := e.Operation()
	if op != "+" && op != "-" || len(e.Args) != 2 || !e.Args[1].IsConst() || e.Args[1].Type.Kind != value.Interval {
		return 0, false
	}
	interval := e.Args[1].Value
	days := int64(interval.Aux)
	hasMonths := interval.S != ""
	switch {
	case interval.Null, hasMonths, days != 0 && e.DependsOnZone(): // the length of a month or a local day varies
		return 0, false
	case math.Abs(float64(days))+math.Abs(float64(interval.N))/value.Day > maxOffsetDays:
		return 0, false
	case op == "-":
		return -(interval.N + days*value.Day), true
	}
	return interval.N + days*value.Day, true
}
