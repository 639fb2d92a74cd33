package plan

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
)

// This file derives the ranges of columns from the filter above a scan, so that a source can skip rows by its statistics.
// The filter stays, so a range may admit more rows than its condition, but never fewer.

// A Range is a condition on one column of a table.
type Range struct {
	Column int
	// MayMatch reports whether a row with some value within the bounds could satisfy the condition.
	MayMatch func(Bounds) bool
}

// Bounds describe the values of a column in some rows.
type Bounds struct {
	// Min and Max are inclusive, and NULL if unknown.
	Min, Max value.Value
	// HasNoNulls and HasOnlyNulls are false if unknown.
	HasNoNulls, HasOnlyNulls bool
}

// A filteredNode is the input of a filter.
type filteredNode struct {
	node       *physical.Node
	conditions []*expr.Expr
}

// rangesOf returns the ranges for the scan n of a table that has no other use.
func (b *builder) rangesOf(t *Table, n *physical.Node) (ranges []Range) {
	filtered := b.filtered
	b.filtered = filteredNode{}

	// A row that the filter drops still advances the watermark, and may be recorded as rejected.
	if filtered.node != n || t.EventTime != "" || b.skipsFailingRows() {
		return nil
	}
	for i, column := range n.Logical.Defines {
		if mayMatch := combinedTest(column, "and", filtered.conditions); mayMatch != nil {
			ranges = append(ranges, Range{i, mayMatch})
		}
	}
	return ranges
}

// A boundsTest is the function of a [Range]. It is nil if a condition does not restrict the column.
type boundsTest = func(Bounds) bool

func testOf(column *expr.Column, e *expr.Expr) boundsTest {
	switch e.Op {
	case "and", "or":
		return combinedTest(column, e.Op, e.Args)
	case "is null":
		if hasValueOf(column, e.Args[0]) {
			return func(b Bounds) bool { return !b.HasNoNulls }
		}
	case "not":
		if inner := e.Args[0]; inner.Op == "is null" && hasValueOf(column, inner.Args[0]) {
			return func(b Bounds) bool { return !b.HasOnlyNulls }
		}
	case "=", "in":
		if hasValueOf(column, e.Args[0]) {
			return equalityTest(e.Args[0].Type, e.Args[1:])
		}
		if e.Op == "=" && hasValueOf(column, e.Args[1]) {
			return equalityTest(e.Args[0].Type, e.Args[:1])
		}
	case "<", "<=":
		return orderTest(column, e.Args[0], e.Args[1], e.Op == "<=")
	case ">", ">=":
		return orderTest(column, e.Args[1], e.Args[0], e.Op == ">=")
	}
	return nil
}

// combinedTest returns the test for the AND or the OR of conditions.
func combinedTest(column *expr.Column, op string, conditions []*expr.Expr) boundsTest {
	deciding := op == "or"
	var tests []boundsTest
	for _, c := range conditions {
		if test := testOf(column, c); test != nil {
			tests = append(tests, test)
		} else if deciding {
			return nil
		}
	}
	if tests == nil {
		return nil
	}
	return func(b Bounds) bool {
		for _, test := range tests {
			if test(b) == deciding {
				return deciding
			}
		}
		return !deciding
	}
}

// equalityTest returns the test for a column that must equal one of the candidates.
func equalityTest(t value.Type, candidates []*expr.Expr) boundsTest {
	var constants []value.Value
	for _, c := range candidates {
		if !c.IsConst() {
			return nil
		}
		if !c.Value.Null {
			constants = append(constants, c.Value)
		}
	}
	compare := value.Comparer(t)
	slices.SortFunc(constants, compare)

	return func(b Bounds) bool {
		first := 0
		if !b.Min.Null {
			first, _ = slices.BinarySearchFunc(constants, b.Min, compare)
		}
		return !b.HasOnlyNulls && first < len(constants) && (b.Max.Null || compare(constants[first], b.Max) <= 0)
	}
}

// orderTest returns the test for low < high, or for low <= high.
func orderTest(column *expr.Column, low, high *expr.Expr, orEqual bool) boundsTest {
	compare := value.Comparer(low.Type)
	mayHold := func(low, high value.Value) bool {
		if low.Null || high.Null {
			return true
		}
		order := compare(low, high)
		return order < 0 || order == 0 && orEqual
	}
	switch {
	case hasValueOf(column, low) && high.IsConst():
		return func(b Bounds) bool { return !b.HasOnlyNulls && mayHold(b.Min, high.Value) }
	case hasValueOf(column, high) && low.IsConst():
		return func(b Bounds) bool { return !b.HasOnlyNulls && mayHold(low.Value, b.Max) }
	}
	return nil
}

// hasValueOf reports whether e is the column, or a cast of it that changes no value and no representation.
func hasValueOf(column *expr.Column, e *expr.Expr) bool {
	if !e.IsCast() {
		return e.Column == column && e.Type.Subtype == value.PlainText && e.Type.Kind < value.JSON
	}
	if e.Type.Precision != 0 || e.Type.Subtype != value.PlainText || e.DependsOnZone() {
		return false
	}
	from, to := e.Args[0].Type.Kind, e.Type.Kind
	widens := from.IsInteger() && to <= value.Numeric || from.IsFloat() && to.IsFloat() || from.IsTime() && to.IsTime()
	return (from == to || from < to && widens) && hasValueOf(column, e.Args[0])
}
