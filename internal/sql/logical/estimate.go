package logical

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/value"
)

// This file estimates the number of rows of a plan. Estimates affect only speed, and may read files, so only a plan that
// no later run depends on may use them.

// A MeasuredTable is a table whose size may be known.
type MeasuredTable interface {
	// Statistics returns nil if the size is unknown. The first call may do I/O.
	Statistics() *Statistics
}

// Statistics are the estimated contents of a table.
type Statistics struct {
	Rows    float64
	Columns map[string]ColumnStatistics // by name
	// Sample, if set, reads stretches of consecutive rows that have only the named columns. It returns nil if it cannot.
	Sample func(columns []string) [][]value.Row

	sampled map[string]float64 // the results of sampledDistinct
}

// ColumnStatistics describe the values of a column. The zero value means that nothing is known.
type ColumnStatistics struct {
	Distinct float64
	// If Step is positive, the values are its multiples from Least to Greatest. Times are in microseconds.
	Least, Greatest, Step float64
}

// Merge returns the statistics of a column that has the values of two files.
func (c ColumnStatistics) Merge(other ColumnStatistics) ColumnStatistics {
	if c.Step == 0 {
		c, other = other, c
	}
	c.Distinct = max(c.Distinct, other.Distinct)
	if other.Step > 0 {
		c.Least = min(c.Least, other.Least)
		c.Greatest = max(c.Greatest, other.Greatest)
	}
	return c
}

// width returns the length of the range of a column that has one.
func (c ColumnStatistics) width() float64 { return c.Greatest - c.Least + c.Step }

// EstimateRows returns the estimated number of rows of n, which is at least 1. The second result is false if it depends
// on a table whose size is unknown, which is assumed to be large.
func EstimateRows(n *Node) (rows float64, known bool) { return new(Estimator).Rows(n) }

// An Estimator remembers its estimates, so a node must not change once it has been estimated. The zero value is ready.
type Estimator struct {
	// IgnoresFilters assumes that all conditions other than join keys are true.
	IgnoresFilters bool
	// IgnoresGuessedKeys assumes that a join key has one value, unless its values have been counted.
	IgnoresGuessedKeys bool

	estimates map[*Node]*estimate
}

// Rows is like [EstimateRows].
func (e *Estimator) Rows(n *Node) (rows float64, known bool) {
	result := e.of(n)
	return result.rows, !result.isGuess
}

const (
	// unknownTableRows is assumed for a table without statistics.
	unknownTableRows = 1e6
	// generatedRows is assumed for each call of a function such as unnest.
	generatedRows = 10
	// maxRows keeps products finite.
	maxRows = 1e100
)

// An estimate describes the rows of a node.
type estimate struct {
	rows float64
	// unfiltered is the number of rows without the conditions of filters.
	unfiltered float64
	isGuess    bool
	columns    map[*expr.Column]columnEstimate
}

// A columnEstimate describes the values from which those of a column are drawn. A condition on another column does not
// reduce them, so Distinct may exceed the rows of the node.
type columnEstimate struct {
	ColumnStatistics
	// isBound is set if Distinct is only the number of rows of the column's table.
	isBound bool
	// isCounted is set if Distinct comes from a sample, or from the statistics of a table that offers none.
	isCounted bool
	stored    storedColumn
}

func (s *estimate) clone() *estimate {
	c := *s
	c.columns = maps.Clone(s.columns)
	return &c
}

// values returns the estimate for the results of an expression.
func (s *estimate) values(e *expr.Expr) columnEstimate {
	if c, ok := s.columns[e.Column]; ok {
		return c
	}
	if e.Column != nil {
		return columnEstimate{ColumnStatistics: ColumnStatistics{Distinct: s.unfiltered}, isBound: true}
	}
	if e.IsCast() && e.Type.Kind.IsNumber() == e.Args[0].Type.Kind.IsNumber() {
		c := s.values(e.Args[0])

		// Other casts may merge values, as that of a timestamp to a date does.
		if from := e.Args[0].Type.Kind; !from.IsInteger() && from != value.Date {
			c.isCounted = false
			c.stored = storedColumn{}
		}
		return c
	}

	// A function has at most one result for each combination of arguments.
	distinct := 1.0
	for _, arg := range e.Args {
		distinct = min(distinct*s.values(arg).Distinct, s.unfiltered)
	}
	return columnEstimate{ColumnStatistics: ColumnStatistics{Distinct: distinct}, isBound: !e.IsConst()}
}

// combinations returns the number of distinct values of a list of expressions.
func (s *estimate) combinations(exprs []*expr.Expr) float64 {
	count := 1.0
	for _, e := range exprs {
		count = min(count*s.values(e).Distinct, s.rows)
	}
	return count
}

func (e *Estimator) of(n *Node) *estimate {
	if known := e.estimates[n]; known != nil {
		return known
	}
	s := e.derive(n)
	s.rows = min(max(s.rows, 1), maxRows)
	s.unfiltered = max(s.unfiltered, s.rows)
	if e.estimates == nil {
		e.estimates = map[*Node]*estimate{}
	}
	e.estimates[n] = s
	return s
}

func (e *Estimator) derive(n *Node) *estimate {
	switch op := n.Op.(type) {
	case *Scan:
		return estimateScan(n, op.Table)
	case *Values:
		return &estimate{rows: float64(len(op.Rows)), columns: map[*expr.Column]columnEstimate{}}
	case *Reference:
		return e.of(op.Query.Node).defining(n.Defines, op.Query.Exprs)
	case *Join:
		return e.join(n, op)
	}

	input := e.of(n.Inputs[0])
	s := input.clone()
	switch op := n.Op.(type) {
	case *Filter:
		if !e.IgnoresFilters {
			s.filter(op.Conditions)
		}
	case *Project:
		return input.defining(n.Defines, op.Exprs)
	case *Union:
		second := e.of(n.Inputs[1])
		s.rows += second.rows
		s.unfiltered += second.unfiltered
		s.isGuess = s.isGuess || second.isGuess
		for i, c := range n.Defines {
			left := input.values(op.Exprs[0][i])
			right := second.values(op.Exprs[1][i])
			s.columns[c] = columnEstimate{ColumnStatistics: left.Merge(right.ColumnStatistics), isBound: left.isBound || right.isBound}
		}
	case *Group:
		s = input.defining(n.Defines, op.Keys)
		s.rows = input.combinations(op.Keys)
		s.unfiltered = s.rows
		s.isGuess = s.isGuess && len(op.Keys) > 0
	case *Over:
		if op.IsRowNumber() { // the filter above then has the selectivity of a limit
			size := input.rows / input.combinations(op.Partition)
			s.columns[n.Defines[0]] = columnEstimate{ColumnStatistics: ColumnStatistics{Distinct: size, Least: 1, Greatest: size, Step: 1}}
		}
	case *Window:
		if op.Slide > 0 {
			s.rows *= float64(op.Size) / float64(op.Slide)
		}
	case *Unnest:
		s.rows *= op.estimatedValues()
		s.isGuess = s.isGuess || !op.Copies && !op.isConstantSeries()
	}
	return s
}

// defining returns s with a column for each expression.
func (s *estimate) defining(columns []*expr.Column, exprs []*expr.Expr) *estimate {
	extended := s.clone()
	for i, e := range exprs {
		extended.columns[columns[i]] = s.values(e)
	}
	return extended
}

func (u *Unnest) isConstantSeries() bool {
	isVariable := func(e *expr.Expr) bool { return !e.IsConst() || !e.Type.Kind.IsInteger() }
	return u.Name == "generate_series" && len(u.Args) >= 2 && !slices.ContainsFunc(u.Args, isVariable)
}

func (u *Unnest) estimatedValues() float64 {
	if !u.isConstantSeries() {
		return generatedRows
	}
	step := 1.0
	if len(u.Args) > 2 && u.Args[2].Value.N != 0 {
		step = float64(u.Args[2].Value.N)
	}
	return (float64(u.Args[1].Value.N)-float64(u.Args[0].Value.N))/step + 1
}

func estimateScan(n *Node, t Table) *estimate {
	s := &estimate{columns: map[*expr.Column]columnEstimate{}}
	var statistics *Statistics
	if measured, ok := t.(MeasuredTable); ok {
		statistics = measured.Statistics()
	}
	if statistics == nil {
		statistics = &Statistics{Rows: unknownTableRows}
		s.isGuess = true
	}
	s.rows = max(statistics.Rows, 1)

	for i, field := range t.Schema().Columns {
		c := columnEstimate{ColumnStatistics: statistics.Columns[field.Name]}
		switch {
		case c.Step > 0 && (c.Distinct == 0 || field.Type.Kind.IsInteger()): // a row group may have only a part of the keys
			c.Distinct = min(c.width()/c.Step, s.rows)
		case c.Distinct == 0:
			c.Distinct = s.rows
			c.isBound = true
		}

		// A range is only an upper bound, and neither it nor a declared count shows skew.
		if statistics.Sample == nil {
			c.isCounted = !c.isBound
		} else {
			c.stored = storedColumn{statistics, field.Name}
		}
		if sampled := statistics.sampled[field.Name]; sampled > 0 {
			c.Distinct = min(c.Distinct, sampled)
			c.isBound = false
			c.isCounted = true
		}
		s.columns[n.Defines[i]] = c
	}
	return s
}

func (e *Estimator) join(n *Node, j *Join) *estimate {
	left := e.of(n.Inputs[0])
	right := e.of(n.Inputs[1])
	sizes := e.JoinSizes(n.Inputs, j.On)
	s := sizes.all.clone()
	pairs := sizes.Rows(0b11)

	// A semi join is assumed to keep a left row for each pair, but at most half of them.
	switch j.Kind {
	case InnerJoin:
		s.rows = pairs
	case LeftJoin:
		s.rows = max(pairs, left.rows)
	case FullJoin:
		s.rows = max(pairs, left.rows, right.rows)
	case SemiJoin:
		s.rows = min(pairs, left.rows/2)
	case AntiJoin:
		s.rows = left.rows - min(pairs, left.rows/2)
	}
	return s
}
