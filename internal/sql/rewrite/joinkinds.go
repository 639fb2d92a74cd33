package rewrite

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/util/lists"
)

// This file has the rules for left and semi joins that plan version 1 lacks.

// MakeLeftJoinInner turns a left join into an inner join if a condition above removes its unmatched rows. Conditions can
// then enter the right input, and the join can be reordered.
//
//	filter b.x > 1                    join on a.k = b.k
//	  left join on a.k = b.k            scan a
//	    scan a                  =>      filter b.x > 1
//	    scan b                            scan b
//
// It is valid because the right columns of an unmatched row are NULL, so the condition is not true. It is not valid for
// a condition such as b.x IS NULL. A condition that can fail stays above, where it sees only rows that have a match.
const MakeLeftJoinInner Rule = "MakeLeftJoinInner"

func makeLeftJoinInner(r *Rewriter, n *logical.Node, conditions []*expr.Expr) *logical.Node {
	j, ok := n.Op.(*logical.Join)
	if !ok || j.Kind != logical.LeftJoin {
		return nil
	}
	left := n.Inputs[0]
	right := n.Inputs[1]
	if !slices.ContainsFunc(conditions, func(c *expr.Expr) bool { return c.Uses(right.Has) && rejectsNulls(c, right) }) {
		return nil
	}

	// The conditions of an inner join also enter its left input.
	for _, c := range j.On {
		_, _, isKey := logical.Equality(c, left, right)
		if !right.Covers(c) && !r.canEnter(n, c) && (!isKey || mayFail(c)) {
			return nil
		}
	}

	j.Kind = logical.InnerJoin
	below, above := lists.Partition(conditions, func(c *expr.Expr) bool { return left.Covers(c) || r.canEnter(n, c) })
	return logical.Filtered(r.visit(n, below), above...)
}

// rejectsNulls reports whether c cannot be true if all columns of n are NULL.
func rejectsNulls(c *expr.Expr, n *logical.Node) bool {
	switch {
	case c.Op == "and":
		return slices.ContainsFunc(c.Args, func(arg *expr.Expr) bool { return rejectsNulls(arg, n) })
	case c.Op == "or":
		return !slices.ContainsFunc(c.Args, func(arg *expr.Expr) bool { return !rejectsNulls(arg, n) })
	case c.Op == "not" && c.Args[0].Op == "is null":
		return propagatesNulls(c.Args[0].Args[0], n)
	}
	return propagatesNulls(c, n)
}

// strictOperations return NULL if any operand is NULL.
var strictOperations = []string{"=", "<>", "<", "<=", ">", ">=", "not", "+", "-", "*", "/", "like", "ilike", "lower", "upper"}

// propagatesNulls reports whether e is NULL if all columns of n are.
func propagatesNulls(e *expr.Expr, n *logical.Node) bool {
	switch {
	case e.Column != nil:
		return n.Has(e.Column)
	case e.IsConst():
		return e.Value.Null
	case e.Op == "in" || e.IsCast():
		return propagatesNulls(e.Args[0], n)
	case e.Op == "case" && len(e.Args) == 3: // the value of a correlated aggregate
		return propagatesNulls(e.Args[1], n) && propagatesNulls(e.Args[2], n)
	}
	return slices.Contains(strictOperations, e.Op) && slices.ContainsFunc(e.Args, func(arg *expr.Expr) bool { return propagatesNulls(arg, n) })
}

// PushSemiJoinDown moves a semi or anti join below the joins of its left input, to the input that has its columns and
// the fewest estimated rows.
//
//	semi join on a.k = c.k          join on a.x = b.x
//	  join on a.x = b.x               semi join on a.k = c.k
//	    scan a                =>        scan a
//	    scan b                          scan c
//	  scan c                          scan b
//
// It is valid because such a join is a filter on its left rows. Like a filter, it must not enter the right input of an
// outer join, nor move at all if its conditions can fail.
const PushSemiJoinDown Rule = "PushSemiJoinDown"

// pushSemiJoinDown returns the replacement for a semi or anti join whose inputs have been rewritten.
func pushSemiJoinDown(n *logical.Node, j *logical.Join) *logical.Node {
	if slices.ContainsFunc(j.On, mayFail) {
		return n
	}
	top := n.Inputs[0]
	hasColumns := func(input *logical.Node) bool {
		isMissing := func(c *expr.Column) bool { return !input.Has(c) && !n.Inputs[1].Has(c) }
		return !slices.ContainsFunc(j.On, func(c *expr.Expr) bool { return c.Uses(isMissing) })
	}
	var estimator logical.Estimator
	rowsOf := func(input *logical.Node) float64 {
		rows, _ := estimator.Rows(input)
		return rows
	}

	best := &top
	for parent := top; ; {
		i := slices.IndexFunc(filterableInputs(parent), hasColumns)
		if i < 0 {
			break
		}

		// Computed columns are evaluated for all rows that enter a join, but not for all that enter a filter.
		_, isJoin := parent.Op.(*logical.Join)
		if isJoin && rowsOf(parent.Inputs[i]) <= rowsOf(*best) {
			best = &parent.Inputs[i]
		}
		parent = parent.Inputs[i]
	}
	*best = logical.Joined(n.Pos, j, *best, n.Inputs[1])
	return top
}

// filterableInputs returns the first inputs of n, as far as removing their rows only removes the results of those rows.
func filterableInputs(n *logical.Node) []*logical.Node {
	switch op := n.Op.(type) {
	case *logical.Filter, *logical.Project:
		return n.Inputs
	case *logical.Join:
		if op.Kind == logical.InnerJoin {
			return n.Inputs
		}
		if op.Kind != logical.FullJoin {
			return n.Inputs[:1]
		}
	}
	return nil
}
