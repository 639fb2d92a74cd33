package physical

import (
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
)

// A HashJoin is how a join of bounded inputs runs in one process.
type HashJoin struct {
	// Build is the side that is loaded into tables, and Probe the side that looks up its rows.
	Build, Probe *JoinSide
	// Range is set if the residual conditions bound a value of the build side.
	Range *JoinRange
}

// A JoinRange is a value of one side, and its bounds in terms of the other side. One of them may be nil.
type JoinRange struct{ Of, Least, Most *expr.Expr }

func (r *JoinRange) isClosed() bool { return r != nil && r.Least != nil && r.Most != nil }

// HashJoin chooses the sides of a regular join that emits at the end of its input.
func (j *Join) HashJoin() HashJoin {
	loadsRight := j.loading(&j.Right, &j.Left)
	loadsLeft := j.loading(&j.Left, &j.Right)

	// Without keys, only a range with both bounds keeps the join from testing most pairs.
	if len(j.Strict) == 0 && loadsLeft.Range.isClosed() != loadsRight.Range.isClosed() {
		if loadsLeft.Range.isClosed() {
			return loadsLeft
		}
		return loadsRight
	}

	leftRows, isLeftKnown := logical.EstimateRows(j.Left.Logical)
	rightRows, isRightKnown := logical.EstimateRows(j.Right.Logical)
	if isLeftKnown && (!isRightKnown || leftRows < rightRows) {
		return loadsLeft
	}
	return loadsRight
}

func (j *Join) loading(build, probe *JoinSide) HashJoin {
	return HashJoin{Build: build, Probe: probe, Range: findRange(j.Residual, build.Logical, probe.Logical)}
}

// findRange returns the first value of one node that the conditions bound on both sides, or else on one side, or nil.
func findRange(conditions []*expr.Expr, of, other *logical.Node) *JoinRange {
	var ranges []*JoinRange
	for _, c := range conditions {
		if c.Op != "<" && c.Op != "<=" && c.Op != ">" && c.Op != ">=" {
			continue
		}
		smaller, larger := c.Args[0], c.Args[1]
		if c.Op[0] == '>' {
			smaller, larger = larger, smaller
		}
		switch {
		case isOnlyOf(of, smaller) && isOnlyOf(other, larger):
			rangeOf(&ranges, smaller).Most = larger
		case isOnlyOf(of, larger) && isOnlyOf(other, smaller):
			rangeOf(&ranges, larger).Least = smaller
		}
	}

	for _, r := range ranges {
		if r.isClosed() {
			return r
		}
	}
	if ranges == nil {
		return nil
	}
	return ranges[0]
}

func isOnlyOf(n *logical.Node, e *expr.Expr) bool { return e.Uses(n.Has) && n.Covers(e) }

// rangeOf returns the range of a value, which it adds to the list if necessary.
func rangeOf(ranges *[]*JoinRange, e *expr.Expr) *JoinRange {
	for _, r := range *ranges {
		if r.Of.Equal(e) {
			return r
		}
	}
	r := &JoinRange{Of: e}
	*ranges = append(*ranges, r)
	return r
}
