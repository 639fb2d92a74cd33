package aggregate

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

// WindowNames lists the functions that need OVER.
var WindowNames = strings.Fields("row_number rank dense_rank percent_rank cume_dist ntile lag lead first_value last_value nth_value")

// A Bound is one end of a frame. With ROWS, it is Rows after the current row. With RANGE, it is where the sort key
// reaches Limit, or the end of the current row's peers if Limit is nil.
type Bound struct {
	Unbounded bool
	Rows      int64
	Limit     *expr.Expr
	Following bool
}

// A Frame selects the rows from which a window function computes the result of a row.
type Frame struct {
	ByRows   bool
	From, To Bound
}

// A WindowCall is a type-checked window function.
type WindowCall struct {
	Name string
	Type value.Type

	aggregate *Call // nil for the functions of WindowNames
	args      []*expr.Expr
	frame     Frame
	n         int64 // the distance of lag and lead, the groups of ntile, the row of nth_value, or the gap of a session
}

// OverFrame returns an aggregate as a window function.
func OverFrame(c *Call, frame Frame) *WindowCall {
	return &WindowCall{Name: c.name, Type: c.Type, aggregate: c, frame: frame}
}

// SessionBound returns the start or the end of the session of each row. The rows must be sorted by the time.
func SessionBound(time *expr.Expr, gap int64, end bool) *WindowCall {
	return &WindowCall{Name: map[bool]string{false: "session_start", true: "session_end"}[end], Type: time.Type, args: []*expr.Expr{time}, n: gap}
}

// NewWindowCall checks a call of one of the WindowNames.
func NewWindowCall(ch *expr.Checker, pos syntax.Pos, name string, args []*expr.Expr, frame Frame) *WindowCall {
	c := &WindowCall{Name: name, Type: value.BigInt.Type(), n: 1}
	constant := func(e *expr.Expr, role string, least int64) int64 {
		v := ch.Coerce(e, value.BigInt, role).Constant(role)
		if v.Null || v.N < least || v.N > math.MaxInt32 {
			e.Fail("%s must be between %d and %d", role, least, math.MaxInt32)
		}
		return v.N
	}
	switch n := len(args); {
	case name == "ntile" && n == 1:
		c.Type, c.n = value.Int.Type(), constant(args[0], "the argument of ntile", 1)
	case (name == "lag" || name == "lead") && n >= 1 && n <= 3:
		if c.args = []*expr.Expr{args[0], expr.Const(args[0].Type, value.Null)}; n == 3 {
			c.args[1] = args[2]
		}
		if c.args = ch.Common(pos, name, c.args...); n >= 2 {
			c.n = constant(args[1], "the offset of "+name, 0)
		}
		c.Type = c.args[0].Type
	case name == "nth_value" && n == 2:
		c.args = []*expr.Expr{ch.Typed(args[0])}
		c.Type = c.args[0].Type
		c.frame = frame
		c.n = constant(args[1], "the position of nth_value", 1)
	case (name == "first_value" || name == "last_value") && n == 1:
		c.args, c.Type, c.frame = []*expr.Expr{ch.Typed(args[0])}, ch.Typed(args[0]).Type, frame
	case (name == "percent_rank" || name == "cume_dist") && n == 0:
		c.Type = value.Double.Type()
	case !c.isRank() || n > 0:
		pos.Fail("%s does not take %d arguments", name, n)
	}
	return c
}

// Exprs returns the expressions that c evaluates for each row.
func (c *WindowCall) Exprs() []*expr.Expr {
	all := append([]*expr.Expr{c.frame.From.Limit, c.frame.To.Limit}, c.args...)
	if c.aggregate != nil {
		all = append(all, c.aggregate.arg)
	}
	return slices.DeleteFunc(all, func(e *expr.Expr) bool { return e == nil })
}

// LooksAhead reports whether the result of a row depends on rows that are sorted after it.
func (c *WindowCall) LooksAhead() bool {
	return c.frame.From.Following || c.frame.To.Following || slices.Contains([]string{"lead", "ntile", "percent_rank", "cume_dist"}, c.Name)
}

// DependsOnTies reports whether a result depends on the order of the rows that ORDER BY does not tell apart.
func (c *WindowCall) DependsOnTies() bool {
	if c.aggregate != nil {
		return c.Collects() || c.frame.ByRows && !(c.frame.From.Unbounded && c.frame.To.Unbounded)
	}
	return !slices.Contains([]string{"rank", "dense_rank", "percent_rank", "cume_dist"}, c.Name)
}

// Collects reports whether c is an aggregate that follows the order of its rows.
func (c *WindowCall) Collects() bool { return c.aggregate != nil && c.aggregate.followsOrder }

// KeepsValues reports whether the state of c grows with its partition, even if rows arrive in order.
func (c *WindowCall) KeepsValues() bool {
	return c.aggregate != nil && c.aggregate.KeepsValues() && c.frame.From.Unbounded
}

// RangeStart reports whether c reads only a frame with RANGE that does not start at the first row. It returns the sort key at
// which that frame starts, or nil for the current row.
func (c *WindowCall) RangeStart() (start *expr.Expr, ok bool) {
	hasFrame := c.aggregate != nil || slices.Contains([]string{"first_value", "last_value", "nth_value"}, c.Name)
	return c.frame.From.Limit, hasFrame && !c.frame.ByRows && !c.frame.From.Unbounded
}

// IsPrevious reports whether c returns the value of e in the previous row, and NULL in the first row.
func (c *WindowCall) IsPrevious(e *expr.Expr) bool {
	return c.Name == "lag" && c.n == 1 && c.args[0].Equal(e) && c.args[1].IsConst() && c.args[1].Value.Null
}

// Canonical returns text that identifies the state of c. It is a stored format.
func (c *WindowCall) Canonical() string {
	s := fmt.Sprint(c.Name, " ", c.n, " ", c.frame.ByRows)
	for _, b := range []Bound{c.frame.From, c.frame.To} {
		s += fmt.Sprint(" ", b.Unbounded, " ", b.Rows, " ", b.Limit != nil)
	}
	for _, e := range c.Exprs() {
		s += " " + e.Canonical()
	}
	if c.aggregate != nil {
		s += " " + c.aggregate.Canonical()
	}
	return expr.Shorten(s)
}

// A Partition is the progress of window functions through the rows of one partition. It is a stored format. Positions
// count from the first row of the partition.
type Partition struct {
	// Rows has the rows from position Base on that later rows still need.
	Rows       []value.Row
	Base       int64
	First      value.Row
	PeerGroups int64
	Frames     []FrameState
}

// A FrameState is the frame of one function for the latest row: the positions [From, To) and their aggregate.
type FrameState struct {
	From, To    int64
	Accumulator Accumulator
}

// An Evaluator computes the window functions that share a PARTITION BY and an ORDER BY.
type Evaluator struct {
	// Columns are the columns of its input rows, and Compare is their order.
	Columns []*expr.Expr
	Compare func(a, b value.Row) int
	// Order is the ORDER BY of the window, and Peers compares rows only by that.
	Order []value.Order
	Peers func(a, b value.Row) int
	// SharesOrder makes aggregates such as array_agg break ties by the order of the partition, instead of by their values.
	SharesOrder bool

	calls []boundWindowCall
	// followsPosition is set if the last of Columns is a position.
	followsPosition bool
}

type boundWindowCall struct {
	*WindowCall
	columns  []int
	combiner *Combiner
	// hasCandidates is the result of slidesExtreme.
	hasCandidates bool
	// limits compares the sort key of a row with the Limit of another row, for each end of the frame.
	limits [2]func(r, current value.Row) int
}

// NewEvaluator returns an evaluator whose Columns start with the given ones.
func NewEvaluator(ch *expr.Checker, calls []*WindowCall, keys []SortKey, columns []*expr.Expr) *Evaluator {
	e := &Evaluator{Columns: slices.Clip(columns)}
	column := func(x *expr.Expr) int {
		if i := slices.IndexFunc(e.Columns, x.Equal); i >= 0 {
			return i
		}
		e.Columns = append(e.Columns, x)
		return len(e.Columns) - 1
	}
	for _, k := range keys {
		e.Order = append(e.Order, k.Order(column(k.Expr)))
	}
	e.Compare = value.TotalOrder(e.Order)
	e.Peers = value.RowComparer(e.Order)
	for _, call := range calls {
		b := boundWindowCall{WindowCall: call, hasCandidates: call.slidesExtreme()}
		for _, arg := range call.args {
			b.columns = append(b.columns, column(arg))
		}
		for i, limit := range []*expr.Expr{call.frame.From.Limit, call.frame.To.Limit} {
			if limit != nil {
				both, k := ch.Comparable(limit.Pos, "RANGE", keys[0].Expr, limit), keys[0]
				k.Expr = both[0]
				key, bound, compare := column(both[0]), column(both[1]), k.Order(0).Comparer()
				b.limits[i] = func(r, current value.Row) int { return compare(r.Get(key), current.Get(bound)) }
			}
		}
		if call.aggregate != nil {
			b.combiner = newCombiner([]*Call{call.aggregate}, e.Columns, !call.frame.From.Unbounded, true)
			e.Columns = b.combiner.Args
		}
		e.calls = append(e.calls, b)
	}
	return e
}

// FollowPosition adds a last column with the position of each row in its input, which breaks ties. The rows that an earlier
// release has stored lack that column.
func (e *Evaluator) FollowPosition(position *expr.Expr) {
	column := len(e.Columns)
	e.Columns = append(slices.Clip(e.Columns), position)
	e.followsPosition = true
	e.Compare = func(a, b value.Row) int {
		if order := e.Peers(a, b); order != 0 {
			return order
		}
		if order := cmp.Compare(a.GetOptional(column).S, b.GetOptional(column).S); order != 0 {
			return order
		}
		return cmp.Compare(a, b)
	}
}

// AppendSortKey appends the sort key of a row. Followed by their rows, such keys have the order of Compare, and none is a
// proper prefix of another.
func (e *Evaluator) AppendSortKey(key []byte, row value.Row) []byte {
	for i := range e.Order {
		o := &e.Order[i]
		key = o.AppendKey(key, row.Get(o.Column))
	}
	if !e.followsPosition {
		return key
	}

	position := row.GetOptional(len(e.Columns) - 1).S
	key = textOrder.AppendKey(key, value.Value{S: position})
	if position == "" { // a row that lacks the column can be a prefix of one in which it is NULL
		key = textOrder.AppendKey(key, value.Value{S: string(row)})
	}
	return key
}

var textOrder = value.Order{Type: value.Text.Type()}

// NeedsWholePartition reports whether [Evaluator.Append] must receive all rows of a partition at once.
func (e *Evaluator) NeedsWholePartition() bool {
	return slices.ContainsFunc(e.calls, func(c boundWindowCall) bool {
		return c.LooksAhead() || strings.HasPrefix(c.Name, "session_")
	})
}

// A cursor is the position of a row in its partition.
type cursor struct {
	*Partition
	at, peersFrom, peersTo, end int64
	sharesOrder                 bool
	// later returns the rows that follow those of Partition.Rows.
	later func(index int64) value.Row
}

func (c *cursor) row(position int64) value.Row {
	if position == 0 {
		return c.First
	}
	index := position - c.Base
	if index >= int64(len(c.Rows)) {
		return c.later(index - int64(len(c.Rows)))
	}
	return c.Rows[index]
}

// Append adds sorted rows to a partition, and emits each with its results. They must follow all earlier rows, and
// unless they are the whole partition, no function may look ahead.
func (e *Evaluator) Append(p *Partition, rows []value.Row, emit func(row, results value.Row)) {
	c := cursor{Partition: p, at: p.Base + int64(len(p.Rows)), sharesOrder: e.SharesOrder}
	p.Rows = append(p.Rows, rows...)
	c.end = c.at + int64(len(rows))
	if c.at == 0 && len(rows) > 0 {
		e.start(p, rows[0])
	}
	e.emitAll(&c, emit)

	needed := c.end
	for i, call := range e.calls {
		switch {
		case call.Name == "lag":
			needed = min(needed, c.end-call.n)
		case call.frame.From.Unbounded:
			needed = min(needed, p.Frames[i].To-1)
		case call.combiner != nil || call.columns != nil:
			needed = min(needed, p.Frames[i].From)
		}
	}
	if unused := needed - p.Base; unused > 0 {
		clear(p.Rows[:unused])
		p.Rows, p.Base = p.Rows[unused:], needed
	}
}

// Evaluate is like Append, for all rows of a partition.
func (e *Evaluator) Evaluate(rows []value.Row, emit func(row, results value.Row)) {
	if len(rows) > 0 && !e.emitFirstRowNumbers(0, rows, emit) {
		p := &Partition{Rows: rows}
		e.start(p, rows[0])
		e.emitAll(&cursor{Partition: p, end: int64(len(rows)), sharesOrder: e.SharesOrder}, emit)
	}
}

// Finish is like Append, for the last rows of a partition, which need not be in memory. It calls the function with their
// indexes, at up to [Evaluator.Positions] places that move forward.
func (e *Evaluator) Finish(p *Partition, count int64, row func(index int64) value.Row, emit func(row, results value.Row)) {
	c := cursor{Partition: p, at: p.Base + int64(len(p.Rows)), sharesOrder: e.SharesOrder, later: row}
	c.end = c.at + count
	if c.at == 0 && count > 0 {
		e.start(p, row(0))
	}
	e.emitAll(&c, emit)
}

// Positions returns how many places of a partition are read for each row: its peers, and the ends and result of each frame.
func (e *Evaluator) Positions() int { return 2 + 3*len(e.calls) }

func (e *Evaluator) start(p *Partition, first value.Row) {
	p.First = first
	p.Frames = make([]FrameState, len(e.calls))
	for i, call := range e.calls {
		if call.combiner != nil {
			p.Frames[i].Accumulator = call.combiner.New()
		}
	}
}

// emitAll moves a cursor to its end, and emits each row with its results.
func (e *Evaluator) emitAll(c *cursor, emit func(row, results value.Row)) {
	var scratch [256]byte
	for c.peersTo = c.at; c.at < c.end; c.at++ {
		current := c.row(c.at)
		if c.at == c.peersTo {
			c.PeerGroups++
			c.peersFrom = c.at
			for c.peersTo < c.end && e.Peers(current, c.row(c.peersTo)) == 0 {
				c.peersTo++
			}
		}
		b := value.StartRow(scratch[:0], len(e.calls))
		for i := range e.calls {
			b = value.Set(b, 0, i, e.calls[i].Type.Kind, e.calls[i].evaluate(c, &c.Frames[i]))
		}
		emit(current, value.Row(b))
	}
}

func (w *boundWindowCall) evaluate(c *cursor, f *FrameState) value.Value {
	switch w.Name {
	case "row_number":
		return value.Value{N: c.at + 1}
	case "rank":
		return value.Value{N: c.peersFrom + 1}
	case "dense_rank":
		return value.Value{N: c.PeerGroups}
	case "percent_rank":
		return value.OfFloat(float64(c.peersFrom) / float64(max(c.end-1, 1)))
	case "cume_dist":
		return value.OfFloat(float64(c.peersTo) / float64(c.end))
	case "ntile": // the first groups have one row more
		size, larger := c.end/w.n, c.end%w.n
		if c.at < larger*(size+1) {
			return value.Value{N: c.at/(size+1) + 1}
		}
		return value.Value{N: (c.at-larger)/size + 1}
	case "lag", "lead":
		other := c.at - w.n
		if w.Name == "lead" {
			other = c.at + w.n
		}
		if other < 0 || other >= c.end {
			return c.row(c.at).Get(w.columns[1])
		}
		return c.row(other).Get(w.columns[0])
	case "session_start", "session_end":
		return w.sessionBound(c, f)
	}
	if w.hasCandidates {
		return w.extreme(c, f)
	}
	switch w.advance(c, f); {
	case w.combiner != nil:
		return w.combiner.calls[0].resultOf(&f.Accumulator.Slots[0])
	case f.From == f.To:
		return value.Null
	case w.Name == "first_value":
		return c.row(f.From).Get(w.columns[0])
	case w.Name == "nth_value":
		return w.nthValue(c, f)
	}
	return c.row(f.To - 1).Get(w.columns[0])
}

func (w *boundWindowCall) nthValue(c *cursor, f *FrameState) value.Value {
	at := f.From + w.n - 1
	if at >= f.To {
		return value.Null
	}
	if !w.frame.From.Unbounded {
		return c.row(at).Get(w.columns[0])
	}

	// The result no longer changes, and the partition of a stream does not keep its row.
	if len(f.Accumulator.Slots) == 0 {
		f.Accumulator.Slots = []Slot{{Value: c.row(at).Get(w.columns[0])}}
	}
	return f.Accumulator.Slots[0].Value
}

// aggregateRow adds the row at a position to the aggregate of a frame, or removes it.
func (w *boundWindowCall) aggregateRow(c *cursor, f *FrameState, position, times int64) {
	if w.combiner == nil || w.hasCandidates {
		return
	}
	tie := ""
	if c.sharesOrder && w.Collects() {
		var scratch [8]byte
		tie = string(binary.BigEndian.AppendUint64(scratch[:0], uint64(position)))
	}
	w.combiner.calls[0].apply(&f.Accumulator.Slots[0], c.row(position), tie, times)
}

// advance moves a frame to the current row. Both of its ends only move forward.
func (w *boundWindowCall) advance(c *cursor, f *FrameState) {
	to := c.peersTo
	if b := w.frame.To; b.Unbounded {
		to = c.end
	} else if w.frame.ByRows {
		to = min(c.at+b.Rows+1, c.end)
	}
	for ; f.To < c.end && (w.limits[1] == nil && f.To < to || w.limits[1] != nil && w.limits[1](c.row(f.To), c.row(c.at)) <= 0); f.To++ {
		w.aggregateRow(c, f, f.To, 1)
	}
	from := c.peersFrom
	if b := w.frame.From; b.Unbounded {
		from = 0
	} else if w.frame.ByRows {
		from = c.at + b.Rows
	}
	for ; f.From < f.To && (w.limits[0] == nil && f.From < from || w.limits[0] != nil && w.limits[0](c.row(f.From), c.row(c.at)) < 0); f.From++ {
		w.aggregateRow(c, f, f.From, -1)
	}
}

func (w *boundWindowCall) sessionBound(c *cursor, f *FrameState) value.Value {
	time := func(position int64) value.Value { return c.row(position).Get(w.columns[0]) }
	if time(c.at).Null {
		return value.Null
	}
	if c.at >= f.To {
		for f.From, f.To = c.at, c.at+1; f.To < c.end && !time(f.To).Null && time(f.To).N-time(f.To-1).N < w.n; {
			f.To++
		}
	}
	if w.Name == "session_start" {
		return time(f.From)
	}
	return value.Value{N: time(f.To-1).N + w.n}
}
