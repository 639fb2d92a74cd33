package rewrite

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/util/lists"
)

// This file has the rules that move conditions through operators with one input.

// MergeFilters combines a filter with the conditions above it, so that they move down together.
//
//	filter b              filter a and b
//	  filter a      =>      scan t
//	    scan t
//
// It is valid because a row passes only if all conditions are true. The lower conditions stay first, so a condition
// such as x <> 0 still guards a division above it.
const MergeFilters Rule = "MergeFilters"

func mergeFilters(r *Rewriter, n *logical.Node, conditions []*expr.Expr) *logical.Node {
	f, ok := n.Op.(*logical.Filter)
	if !ok {
		return nil
	}
	return r.visit(n.Inputs[0], slices.Concat(f.Conditions, conditions))
}

// InlineView replaces the only reference to a view or an entry of WITH by its query, so that conditions can enter it.
//
//	filter a              filter a
//	  shared query  =>      project
//	    scan t                scan t
//
// It is valid because expressions are deterministic. It does not apply to a query with several references, which would
// then be computed several times, nor to a materialized view, which is also published.
const InlineView Rule = "InlineView"

func inlineView(r *Rewriter, n *logical.Node, conditions []*expr.Expr) *logical.Node {
	ref, ok := n.Op.(*logical.Reference)
	if !ok || ref.Query.Uses != 1 || ref.Query.View != "" {
		return nil
	}
	query := logical.Extend(n.Pos, &logical.Project{Exprs: ref.Query.Exprs}, ref.Query.Node, n.Defines...)
	return r.visit(query, conditions)
}

// PushFilterThroughProject moves conditions below a projection, and replaces its columns by their definitions.
//
//	filter y > 1            project x + 1
//	  project x + 1   =>      filter x + 1 > 1
//	    scan t                  scan t
//
// It is valid because a projection keeps each row, and its expressions are deterministic. A condition stays above if the
// replacement would exceed [logical.MaxInlinedCost].
const PushFilterThroughProject Rule = "PushFilterThroughProject"

func pushFilterThroughProject(r *Rewriter, n *logical.Node, conditions []*expr.Expr) *logical.Node {
	p, ok := n.Op.(*logical.Project)
	if !ok {
		return nil
	}
	below, above := lists.Partition(conditions, func(c *expr.Expr) bool { return isCheapToInline(c, n.Defines, p.Exprs) })
	return r.split(n, above, inlined(below, n.Defines, p.Exprs))
}

// isCheapToInline reports whether the given columns of a condition may be replaced by their definitions.
func isCheapToInline(condition *expr.Expr, columns []*expr.Column, definitions []*expr.Expr) bool {
	return !condition.Uses(func(c *expr.Column) bool {
		i := slices.Index(columns, c)
		return i >= 0 && definitions[i].Size()*(1+condition.Size()) > logical.MaxInlinedCost
	})
}

// inlined returns the conditions with the given columns replaced by their definitions.
func inlined(conditions []*expr.Expr, columns []*expr.Column, definitions []*expr.Expr) []*expr.Expr {
	return lists.Map(conditions, func(condition *expr.Expr) *expr.Expr {
		return condition.Replace(func(e *expr.Expr) *expr.Expr {
			if i := slices.Index(columns, e.Column); i >= 0 {
				return definitions[i]
			}
			return nil
		})
	})
}

// PushFilterThroughExpansion moves conditions below TUMBLE, HOP, SESSION or a function such as unnest.
//
//	filter x > 1 and tag = 'a'        filter tag = 'a'
//	  unnest(tags)              =>      unnest(tags)
//	    scan t                            filter x > 1
//	                                        scan t
//
// It is valid because these operators copy the columns of their input unchanged. For SESSION it also defines the
// semantics: WHERE selects the rows that form the sessions. It is not valid for a condition on a column that the
// operator defines.
const PushFilterThroughExpansion Rule = "PushFilterThroughExpansion"

func pushFilterThroughExpansion(r *Rewriter, n *logical.Node, conditions []*expr.Expr) *logical.Node {
	switch n.Op.(type) {
	case *logical.Window, *logical.Unnest:
		above, below := lists.Partition(conditions, n.Computes)
		return r.split(n, above, below)
	}
	return nil
}

// LimitPartitions turns a row_number under an upper bound into a top-N, which stores only that many rows of a stream's
// partition.
//
//	filter row_number <= 3        filter row_number <= 3
//	  row_number by (k)     =>      top 3 by (k)
//
// It is valid because the later rows would not pass the filter, and do not affect the numbers of the earlier ones. It is
// not valid for rank, which gives ties the same number, nor if the operator has another function, which may read the
// later rows. No condition moves below, because that would renumber the rows.
const LimitPartitions Rule = "LimitPartitions"

// maxTop is the largest limit for which a sorted list is faster than sorting the whole partition.
const maxTop = 10_000

func limitPartitions(r *Rewriter, n *logical.Node, conditions []*expr.Expr) *logical.Node {
	o, ok := n.Op.(*logical.Over)
	if !ok || len(o.Calls) != 1 || !o.IsRowNumber() {
		return nil
	}
	for _, c := range conditions {
		top := upperBound(c, n.Defines[0])
		if top > 0 && top <= maxTop && (o.Top == 0 || top < o.Top) {
			o.Top = top
		}
	}
	return r.split(n, conditions, nil)
}

// upperBound returns the largest value of a column that satisfies a condition, or 0 if the condition has another form.
func upperBound(c *expr.Expr, column *expr.Column) int64 {
	if len(c.Args) != 2 {
		return 0
	}
	switch a, b := c.Args[0], c.Args[1]; {
	case a.Column == column && b.IsConst() && (c.Op == "<=" || c.Op == "="):
		return b.Value.N
	case a.Column == column && b.IsConst() && c.Op == "<":
		return b.Value.N - 1
	case b.Column == column && a.IsConst() && (c.Op == ">=" || c.Op == "="):
		return a.Value.N
	case b.Column == column && a.IsConst() && c.Op == ">":
		return a.Value.N - 1
	}
	return 0
}
