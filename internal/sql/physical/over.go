package physical

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// An Over computes window functions. With the timing InTimeOrder, it keeps only the frame of each partition. Otherwise it
// sorts all rows of a partition, or keeps the first Top rows.
type Over struct {
	*logical.Over
	// Stored has the columns of the input that are needed above.
	Stored []*expr.Expr
	// Position is the position of the input, or nil. It is not among Stored.
	Position *expr.Expr
	Mode
	// TimeOffset is the first ordering column of a row in time order minus its timestamp, in microseconds.
	TimeOffset int64
	// Retention is the microseconds after its last row at which a partition in time order is released, or 0 for never.
	Retention        int64
	computesSessions bool
}

// over plans window functions whose results are the columns that n defines. The position is for errors.
func (p *Planner) over(n *logical.Node, o *Over, input *Node, needed logical.ColumnSet, pos syntax.Pos) *Node {
	o.Stored, _ = logical.CutPosition(n.Inputs[0].Needed(needed))
	if n.ReadsPositions(needed) {
		o.Position = expr.Of(n.Position)
	}
	properties := combined(input)
	s := storage{Pos: pos, operator: o.Functions()}

	bound, hasBound := input.boundIn(o.Partition)
	switch {
	case hasBound && p.canCloseWindows(input):
		o.Mode = p.inWindows(bound.windows(), input)
		if o.DropsLateRows() {
			p.emit.rejectLateness(s.operator)
		}
		properties.expiry = o.resultExpiry()
		properties.keepBounds(input, bound.WindowSpec)
	case o.followsTime(input):
		p.emit.rejectLateness(s.operator)
		o.Timing = InTimeOrder
		o.TimeOffset = input.times[o.Order[0].Expr.Column]
		properties.keepTimes(input)
		if reach, ok := o.reach(input); ok {
			o.retain(reach, input)
			break
		}
		s.isPerKey = !slices.ContainsFunc(o.Calls, (*aggregate.WindowCall).KeepsValues)
		s.remedy = "limit the frame with ROWS or RANGE"
		o.state = p.withoutWindows(s, input).state
		p.warnOfGrowingKeys(s.operator, o.Partition, input)
	default:
		// A top-N limits the rows of a stream, unless it has ever more partitions.
		limitsRows := o.Top > 0 && growingKey(o.Partition, input) == nil
		s.isPerKey = limitsRows && !input.Updating
		s.remedy = "order by the event-time column without looking ahead, or partition by window_start of a TUMBLE on it"
		o.Mode = p.withoutWindows(s, input)
		p.emit.throttle(&o.Mode)
		properties.Grows = input.Grows && !limitsRows
		if limitsRows {
			p.warnOfGrowingKeys(s.operator, o.Partition, input)
		}
	}

	p.warnOfTies(n, o, input)
	properties.Updating = o.Retracts()
	properties.Key, properties.Keyed = o.key(n, input, needed)
	return &Node{Logical: n, Op: o, Inputs: []*Node{input}, Needed: needed, Properties: properties}
}

// followsTime reports whether the functions can be computed as the watermark passes each row of a stream.
func (o *Over) followsTime(input *Node) bool {
	if len(o.Order) == 0 || o.Order[0].Desc || input.Updating || !input.Unbounded {
		return false
	}
	if o.computesSessions || slices.ContainsFunc(o.Calls, (*aggregate.WindowCall).LooksAhead) {
		return false
	}
	_, ordersByTime := input.times[o.Order[0].Expr.Column]
	return ordersByTime
}

// key returns the key of the result.
func (o *Over) key(n *logical.Node, input *Node, needed logical.ColumnSet) (key []*expr.Column, keyed bool) {
	partition := logical.ColumnsOf(o.Partition)
	numbersRows := o.IsRowNumber() && !slices.Contains(partition, nil)
	switch number := n.Defines[0]; {
	case numbersRows && o.Top == 1:
		return partition, true
	case numbersRows && needed[number] && !input.Keyed:
		return append(partition, number), true
	}
	return input.Key, input.Keyed
}

func (o *Over) explain(*Node) string {
	text := o.Describe() + "; state: " + o.state.String()
	if o.Timing == InTimeOrder && o.Retention == 0 {
		text += " with its frame"
	}
	return text
}
