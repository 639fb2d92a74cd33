package rewrite

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/util/lists"
)

// This file has the rules for joins.

// PushFilterIntoJoin moves conditions into the inputs of a join that [OrderInnerJoins] does not handle.
//
//	filter a.x > 1                       left join on a.k = b.k
//	  left join on a.k = b.k and b.y > 2     filter a.x > 1
//	    scan a                         =>      scan a
//	    scan b                               filter b.y > 2
//	                                           scan b
//
// A condition that uses only one input may enter that input in these cases:
//
//	join                 above, on the left   in ON, on the right   other conditions above
//	left, semi, anti     yes                  yes                   stay
//	full                 no                   no                    stay
//	temporal, left       yes                  no                    stay
//	temporal, inner      yes                  no                    join ON
//
// A condition above must not enter the right input of an outer join: a left row would then lose its match and appear
// with NULLs, instead of being removed. A condition in ON must not enter the left input, whose rows appear even without a
// match. A temporal join needs all versions, because a version that fails the condition still replaces the previous one.
// A condition on the current time does not enter the stream of a temporal join, because it would retract rows.
const PushFilterIntoJoin Rule = "PushFilterIntoJoin"

func pushFilterIntoJoin(r *Rewriter, n *logical.Node, conditions []*expr.Expr) *logical.Node {
	j, ok := n.Op.(*logical.Join)
	if !ok || j.Kind == logical.FullJoin {
		return nil
	}
	left, above := lists.Partition(conditions, func(c *expr.Expr) bool {
		retracts := j.AsOf != nil && c.ReadsClock() && r.IsUnbounded != nil && r.IsUnbounded(n)
		return n.Inputs[0].Covers(c) && !retracts
	})

	var right []*expr.Expr
	if j.AsOf == nil {
		right, j.On = lists.Partition(j.On, n.Inputs[1].Covers)
	}
	if j.Kind == logical.InnerJoin {
		j.On = append(j.On, above...)
		above = nil
	}
	if r.isEnabledIfTransient(TransferPredicates) {
		right = appendNew(right, r.transferred(n.Inputs[1:], j.On, left))
	}

	n.Inputs[0] = r.visit(n.Inputs[0], left)
	n.Inputs[1] = r.visit(n.Inputs[1], right)
	if !j.Kind.HasRightColumns() && r.isEnabledIfTransient(PushSemiJoinDown) {
		n = pushSemiJoinDown(n, j)
	}
	return logical.Filtered(n, above...)
}

// OrderInnerJoins rebuilds a tree of inner joins. It keeps the order of FROM, except that it postpones a table that has
// no equality with the tables before it. Each condition goes to the lowest table or join that has its columns.
//
//	filter a.k = c.k and b.k = c.k        join on b.k = c.k
//	  join                                  join on a.k = c.k
//	    join                                  scan a
//	      scan a                    =>        scan c
//	      scan b                            scan b
//	    scan c
//
// It is valid because inner joins are associative and commutative, and their ON is equivalent to a filter above. An outer,
// semi or temporal join has neither property, so it counts as one table.
const OrderInnerJoins Rule = "OrderInnerJoins"

func orderInnerJoins(r *Rewriter, root *logical.Node, above []*expr.Expr) *logical.Node {
	if !isPlainInnerJoin(root) {
		return nil
	}
	tables, conditions := flattenInnerJoins(root)
	conditions = append(conditions, above...)
	if r.isEnabled(ExtractCommonEqualities) {
		for _, c := range conditions {
			conditions = append(conditions, commonEqualities(c)...)
		}
	}
	conditions = r.withImplied(tables, conditions)

	for i, t := range tables {
		var own []*expr.Expr
		own, conditions = lists.Partition(conditions, t.Covers)
		tables[i] = r.visit(t, own)
	}

	n := tables[0]
	ordered := []*logical.Node{n}
	var applied []*expr.Expr
	for rest := tables[1:]; len(rest) > 0; {
		next := firstConnected(n, rest, conditions)
		j := &logical.Join{Kind: logical.InnerJoin}
		n = logical.Joined(root.Pos, j, n, rest[next])
		j.On, conditions = lists.Partition(conditions, n.Covers)
		if !r.isTransient && r.isEnabled(ImplyKeyFilters) {
			implyKeyFilters(n, j)
		}
		ordered = append(ordered, rest[next])
		applied = append(applied, j.On...)
		rest = slices.Delete(rest, next, next+1)
	}
	if len(ordered) > 2 && len(ordered) <= logical.MaxInputs && r.isEnabledIfTransient(OrderJoinsBySize) {
		n = orderBySize(root, ordered, applied)
	}
	return logical.Filtered(n, conditions...)
}

func isPlainInnerJoin(n *logical.Node) bool {
	j, ok := n.Op.(*logical.Join)
	return ok && j.Kind == logical.InnerJoin && j.AsOf == nil
}

// flattenInnerJoins returns the inputs of a tree of inner joins from left to right, and the conditions of its joins.
func flattenInnerJoins(n *logical.Node) (tables []*logical.Node, conditions []*expr.Expr) {
	if !isPlainInnerJoin(n) {
		return []*logical.Node{n}, nil
	}
	for _, input := range n.Inputs {
		t, c := flattenInnerJoins(input)
		tables = append(tables, t...)
		conditions = append(conditions, c...)
	}
	return tables, append(conditions, n.Op.(*logical.Join).On...)
}

// firstConnected returns the index of the first table that has an equality with n, or else 0.
func firstConnected(n *logical.Node, tables []*logical.Node, conditions []*expr.Expr) int {
	for i, t := range tables {
		for _, c := range conditions {
			if _, _, ok := logical.Equality(c, n, t); ok {
				return i
			}
		}
	}
	return 0
}

// ExtractCommonEqualities adds each equality that all branches of an OR require to the conditions of an inner join, which
// can then use it as a key.
//
//	join on (a.k = b.k and p) or (a.k = b.k and q)   =>   join on ((a.k = b.k and p) or (a.k = b.k and q)) and a.k = b.k
//
// It is valid because the OR is true only if one branch is, and then the equality is true too. It is not valid for an
// equality that some branch lacks.
const ExtractCommonEqualities Rule = "ExtractCommonEqualities"

func commonEqualities(c *expr.Expr) []*expr.Expr {
	if c.Op != "or" {
		return nil
	}
	branches := c.Operands("or")
	return slices.DeleteFunc(branches[0].Conjuncts(), func(e *expr.Expr) bool {
		isMissing := func(branch *expr.Expr) bool { return !slices.ContainsFunc(branch.Conjuncts(), e.Equal) }
		return e.Op != "=" || slices.ContainsFunc(branches, isMissing)
	})
}
