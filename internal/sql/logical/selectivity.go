package logical

import (
	"math"
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/value"
)

// This file estimates the share of rows that satisfy a condition. It assumes that values are uniform and that columns are
// independent.

// The shares of rows that are assumed without statistics.
const (
	equalShare = 0.02
	nullShare  = 0.1
	likeShare  = 0.1
	otherShare = 1.0 / 3
)

// filter applies conditions to s. Each narrows the values of its column, so two bounds select the range between them.
func (s *estimate) filter(conditions []*expr.Expr) {
	for _, c := range conditions {
		for _, conjunct := range c.Conjuncts() {
			share := s.selectivity(conjunct)
			s.rows *= share
			s.narrow(conjunct, share)
		}
	}
}

func (s *estimate) narrow(c *expr.Expr, share float64) {
	operand, op, constant := comparedWithConstant(c)
	if c.Op == "in" {
		operand = c.Args[0]
	}
	if operand == nil || operand.Column == nil {
		return
	}
	values := s.values(operand)
	if op != "" {
		values.ColumnStatistics, _ = values.within(op, constant)
	}
	values.Distinct = max(values.Distinct*share, 1)
	s.columns[operand.Column] = values
}

func (s *estimate) selectivity(c *expr.Expr) float64 {
	switch c.Op {
	case "":
		if c.IsConst() {
			return float64(value.OfBool(c.Value.IsTrue()).N)
		}
	case "and":
		rest := &estimate{rows: 1, unfiltered: s.unfiltered, columns: map[*expr.Column]columnEstimate{}}
		for column := range UsedBy(c) {
			rest.columns[column] = s.values(expr.Of(column))
		}
		rest.filter(c.Args)
		return rest.rows
	case "or":
		rejected := 1.0
		for _, branch := range c.Args {
			rejected *= 1 - s.selectivity(branch)
		}
		return 1 - rejected
	case "not":
		return 1 - s.selectivity(c.Args[0])
	case "is null":
		return nullShare
	case "like", "ilike":
		return likeShare
	case "in":
		return min(float64(len(c.Args)-1)*s.values(c.Args[0]).shareOfOneValue(), 1)
	case "=", "is not distinct from":
		return min(s.values(c.Args[0]).shareOfOneValue(), s.values(c.Args[1]).shareOfOneValue())
	case "<>":
		return 1 - min(s.values(c.Args[0]).shareOfOneValue(), s.values(c.Args[1]).shareOfOneValue(), 0.5)
	}

	if operand, op, constant := comparedWithConstant(c); operand != nil {
		values := s.values(operand)
		if narrowed, ok := values.within(op, constant); ok {
			return narrowed.width() / values.width()
		}
	}
	return otherShare
}

func (c columnEstimate) shareOfOneValue() float64 {
	if c.isBound {
		return max(1/c.Distinct, equalShare)
	}
	return 1 / c.Distinct
}

var mirrored = map[string]string{"=": "=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}

// comparedWithConstant returns the parts of a comparison as if its constant were on the right, or else nil.
func comparedWithConstant(c *expr.Expr) (operand *expr.Expr, op string, constant *expr.Expr) {
	switch {
	case mirrored[c.Op] == "":
	case c.Args[1].IsConst():
		return c.Args[0], c.Op, c.Args[1]
	case c.Args[0].IsConst():
		return c.Args[1], mirrored[c.Op], c.Args[0]
	}
	return nil, "", nil
}

// within returns the part of the range that satisfies a comparison. It has at least one value.
func (c ColumnStatistics) within(op string, constant *expr.Expr) (_ ColumnStatistics, ok bool) {
	bound, ok := numberOf(constant)
	if !ok || c.Step == 0 {
		return c, false
	}
	switch op {
	case "<":
		bound -= c.Step
	case ">":
		bound += c.Step
	}
	bound = min(max(bound, c.Least), c.Greatest)
	if op[0] != '<' {
		c.Least = bound
	}
	if op[0] != '>' {
		c.Greatest = bound
	}
	return c, true
}

// numberOf returns a constant in the unit of [ColumnStatistics].
func numberOf(constant *expr.Expr) (number float64, ok bool) {
	v := constant.Value
	switch kind := constant.Type.Kind; {
	case v.Null || v.S != "":
	case kind == value.Numeric:
		return float64(v.N) / math.Pow10(int(v.Aux)), true
	case kind.IsInteger(), slices.Contains([]value.Kind{value.Date, value.Timestamp, value.TimestampTZ}, kind):
		return float64(v.N), true
	}
	return 0, false
}
