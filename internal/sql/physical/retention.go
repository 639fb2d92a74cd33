package physical

import (
	"math"
	"slices"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
)

// This file finds how long window functions in time order need a partition that receives no rows.
//
// Invariant: releasing a partition changes no result of the query.

// retain records that a row affects only the results of rows that are at most the given microseconds later.
func (o *Over) retain(reach int64, input *Node) {
	o.Retention = reach + 1
	o.state = closedBy(input)
}

// reach returns how many microseconds the functions look back, if that is limited.
func (o *Over) reach(input *Node) (reach int64, ok bool) {
	for _, key := range o.Partition {
		if _, isTime := input.timeOffset(key); isTime { // all rows of a partition have one timestamp
			return 0, true
		}
	}
	for _, call := range o.Calls {
		start, isRange := call.RangeStart()
		if !isRange {
			return 0, false
		}
		if start == nil {
			continue
		}
		length, ok := o.distanceBefore(start)
		if !ok {
			return 0, false
		}
		reach = max(reach, length)
	}
	return reach, true
}

// distanceBefore reports whether e is the time of ORDER BY minus a constant, and returns the most microseconds between them.
func (o *Over) distanceBefore(e *expr.Expr) (int64, bool) {
	if e.Operation() != "-" || len(e.Args) != 2 || !e.Args[0].Equal(o.Order[0].Expr) {
		return 0, false
	}
	if length, ok := addedLength(e); ok {
		return max(-length, 0), true
	}
	interval := e.Args[1]
	if !interval.IsConst() || interval.Type.Kind != value.Interval || interval.Value.Null {
		return 0, false
	}

	// Months and local days vary in length, and the offset of a zone has changed by a whole day.
	const longestMonth, zoneChangeDays = 31, 2
	v := interval.Value
	days := math.Abs(float64(v.Months()))*longestMonth + math.Abs(float64(v.Aux)) + math.Abs(float64(v.N))/value.Day + zoneChangeDays
	if days > maxOffsetDays {
		return 0, false
	}
	return int64(math.Ceil(days)) * value.Day, true
}

// boundDeduplication limits the state of the input of a filter such as:
//
//	lag(ts) OVER w IS NULL OR lag(ts) OVER w < ts - INTERVAL '1' DAY
//
// A previous row that is older than the interval has the same effect as none, unless something else uses its time. The needed
// columns are those that are used above the filter.
func boundDeduplication(input *Node, conditions []*expr.Expr, needed logical.ColumnSet) {
	o, isOver := input.Op.(*Over)
	if !isOver || o.Timing != InTimeOrder || o.Retention > 0 {
		return
	}
	isOtherCall := func(c *aggregate.WindowCall) bool { return !c.IsPrevious(o.Order[0].Expr) }
	if slices.ContainsFunc(o.Calls, isOtherCall) || slices.ContainsFunc(input.Logical.Defines, func(c *expr.Column) bool { return needed[c] }) {
		return
	}
	uses, _ := lists.Partition(conditions, input.Logical.Computes)
	if len(uses) != 1 {
		return
	}

	isPrevious := func(e *expr.Expr) bool { return slices.Contains(input.Logical.Defines, e.Column) }
	comparison := unlessNull(uses[0], isPrevious)
	if comparison == nil || comparison.Op != "<" && comparison.Op != "<=" || !isPrevious(comparison.Args[0]) {
		return
	}
	if reach, ok := o.distanceBefore(comparison.Args[1]); ok {
		o.retain(reach, input.Inputs[0])
	}
}

// unlessNull returns c, given "x IS NULL OR c" for a selected x, or "coalesce(c, true)". Otherwise it returns nil.
func unlessNull(e *expr.Expr, isSelected func(*expr.Expr) bool) *expr.Expr {
	if len(e.Args) != 2 {
		return nil
	}
	if e.Op == "coalesce" && e.Args[1].IsConst() && e.Args[1].Value.IsTrue() {
		return e.Args[0]
	}
	for i, test := range e.Args {
		if e.Op == "or" && test.Op == "is null" && isSelected(test.Args[0]) {
			return e.Args[1-i]
		}
	}
	return nil
}
