package rewrite

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/util/lists"
)

// This file has the rules that move conditions through unions, groups and partitions. Plan version 1 lacks them.

// PushFilterThroughUnion moves conditions into both inputs of a union.
//
//	filter x > 1          union
//	  union                 filter a.x > 1
//	    scan a      =>        scan a
//	    scan b              filter b.x > 1
//	                          scan b
//
// It is valid because each row of the union is a row of one input. It is not valid for a condition that can fail, which
// could then move below the joins of an input.
const PushFilterThroughUnion Rule = "PushFilterThroughUnion"

func pushFilterThroughUnion(r *Rewriter, n *logical.Node, conditions []*expr.Expr) *logical.Node {
	u, ok := n.Op.(*logical.Union)
	if !ok {
		return nil
	}
	below, above := lists.Partition(conditions, func(c *expr.Expr) bool {
		return r.canEnter(n, c) && isCheapToInline(c, n.Defines, u.Exprs[0]) && isCheapToInline(c, n.Defines, u.Exprs[1])
	})
	for side, input := range n.Inputs {
		n.Inputs[side] = r.visit(input, inlined(below, n.Defines, u.Exprs[side]))
	}
	return logical.Filtered(n, above...)
}

// PushFilterThroughGroup moves conditions on the keys of an aggregation below it.
//
//	filter k = 1 and sum > 2          filter sum > 2
//	  aggregate sum(x) by k     =>      aggregate sum(x) by k
//	    scan t                            filter k = 1
//	                                        scan t
//
// It is valid because such a condition keeps all rows of a group or none. It is not valid if an empty input has a result,
// as without GROUP BY, for a condition that can fail, nor for types whose equal values can differ.
const PushFilterThroughGroup Rule = "PushFilterThroughGroup"

func pushFilterThroughGroup(r *Rewriter, n *logical.Node, conditions []*expr.Expr) *logical.Node {
	g, ok := n.Op.(*logical.Group)
	if !ok || g.Always || len(g.EmptySets) > 0 {
		return nil
	}
	keys := n.Defines[:len(g.Keys)]
	below, above := lists.Partition(conditions, func(c *expr.Expr) bool {
		return dependsOnlyOn(c, keys) && r.canEnter(n, c) && isCheapToInline(c, keys, g.Keys)
	})
	return r.split(n, above, inlined(below, keys, g.Keys))
}

// PushFilterThroughPartition moves conditions on the columns of PARTITION BY below window functions.
//
//	filter k = 1 and x > 2          filter x > 2
//	  rank by (k)             =>      rank by (k)
//	    scan t                          filter k = 1
//	                                      scan t
//
// It is valid because such a condition keeps all rows of a partition or none. It is not valid for other columns, which
// would change the frames, for a condition that can fail, nor for types whose equal values can differ.
const PushFilterThroughPartition Rule = "PushFilterThroughPartition"

func pushFilterThroughPartition(r *Rewriter, n *logical.Node, conditions []*expr.Expr) *logical.Node {
	o, ok := n.Op.(*logical.Over)
	if !ok {
		return nil
	}
	keys := logical.ColumnsOf(o.Partition)
	below, above := lists.Partition(conditions, func(c *expr.Expr) bool { return dependsOnlyOn(c, keys) && r.canEnter(n, c) })
	if len(below) == 0 {
		return nil
	}

	// LimitPartitions may apply to the other conditions.
	n.Inputs[0] = logical.Filtered(n.Inputs[0], below...)
	return r.visit(n, above)
}

// dependsOnlyOn reports whether a condition has the same result for all rows with equal keys.
func dependsOnlyOn(c *expr.Expr, keys []*expr.Column) bool {
	return !c.Uses(func(column *expr.Column) bool { return !slices.Contains(keys, column) || !column.Type.Kind.IsNormal() })
}
