package rewrite

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/util/lists"
)

// SplitNotIn gives keys to the anti join of NOT IN with several columns in a transient plan. In that join, NULL matches
// any value, so it would compare all pairs of rows. The rule makes one anti join for each subset of the columns: those
// columns are its keys, and each other column must be NULL on one side.
//
//	anti join on (a.k, a.x) matches (b.k, b.x)        anti join on (a.k or b.k is null) and (a.x or b.x is null)
//	  scan a                                            anti join on a.k = b.k and (a.x or b.x is null)
//	  scan b                                     =>       anti join on (a.k or b.k is null) and a.x = b.x
//	                                                        anti join on a.k = b.k and a.x = b.x
//
// The right inputs are distinct, and have only a flag for each column that is not a key, so each key has few rows.
//
// It is valid because a pair matches the original condition exactly if it matches in the join whose keys are its columns
// without NULL. It is not valid for operands that can fail, nor with further conditions other than equalities, which may
// tell apart the rows that were merged.
const SplitNotIn Rule = "SplitNotIn"

// maxSplitColumns limits the number of joins. Further columns are compared within each key.
const maxSplitColumns = 4

// A comparison is a condition of the anti join.
type comparison struct {
	condition   *expr.Expr
	left, right *expr.Expr
	// bit identifies a column that is split, and is otherwise 0.
	bit int
}

func splitNotIn(r *Rewriter, n *logical.Node, conditions []*expr.Expr) *logical.Node {
	j, ok := n.Op.(*logical.Join)
	if !ok || j.Kind != logical.AntiJoin || slices.ContainsFunc(j.On, mayFail) {
		return nil
	}
	comparisons, split := comparisonsOf(n, j)
	if split == 0 {
		return nil
	}

	operands := lists.Map(comparisons, func(c comparison) *expr.Expr { return c.right })
	columns := lists.Map(operands, columnFor)
	rows := logical.Extend(n.Pos, &logical.Project{Exprs: operands}, r.visit(n.Inputs[1], nil), columns...)
	shared := &logical.Shared{Node: rows, Exprs: logical.References(columns), Uses: 1 << split, Rewritten: true}

	// The join on all columns comes first, because it removes the most rows.
	left, above := lists.Partition(conditions, n.Inputs[0].Covers)
	result := r.visit(n.Inputs[0], left)
	for keys := 1<<split - 1; keys >= 0; keys-- {
		result = antiJoinOn(result, shared, comparisons, keys)
	}
	return logical.Filtered(result, above...)
}

// comparisonsOf returns the conditions of a join, and the number of columns to split. That is 0 if the rule does not apply.
func comparisonsOf(n *logical.Node, j *logical.Join) (comparisons []comparison, split int) {
	for _, c := range j.On {
		equality := c
		matchesNull := c.Op == "coalesce" && len(c.Args) == 2 && c.Args[0].Op == "=" && c.Args[1].IsConst() && c.Args[1].Value.IsTrue()
		if matchesNull {
			equality = c.Args[0]
		}
		left, right, ok := logical.Equality(equality, n.Inputs[0], n.Inputs[1])
		if !ok {
			return nil, 0
		}
		next := comparison{condition: c, left: left, right: right}
		if matchesNull && split < maxSplitColumns {
			next.bit = 1 << split
			split++
		}
		comparisons = append(comparisons, next)
	}
	return comparisons, split
}

// antiJoinOn returns the join in which the split columns with the given bits are keys.
func antiJoinOn(left *logical.Node, shared *logical.Shared, comparisons []comparison, keys int) *logical.Node {
	read := lists.Map(shared.Exprs, columnFor)
	group := &logical.Group{}
	join := &logical.Join{Kind: logical.AntiJoin}
	var distinct []*expr.Column
	for i, c := range comparisons {
		key := expr.Of(read[i])
		isFlag := c.bit&^keys != 0
		if isFlag {
			key = call("is null", key)
		}
		group.Keys = append(group.Keys, key)
		distinct = append(distinct, columnFor(key))

		right := expr.Of(distinct[i])
		switch {
		case isFlag:
			join.On = append(join.On, expr.Logic("or", call("is null", c.left), right))
		case c.bit != 0:
			join.On = append(join.On, call("=", c.left, right))
		default:
			join.On = append(join.On, c.condition.Replace(func(e *expr.Expr) *expr.Expr {
				if e == c.right {
					return right
				}
				return nil
			}))
		}
	}
	reference := logical.New(left.Pos, &logical.Reference{Query: shared}, nil, read)
	return logical.Joined(left.Pos, join, left, logical.New(left.Pos, group, []*logical.Node{reference}, distinct))
}

// columnFor returns a new column for the values of e.
func columnFor(e *expr.Expr) *expr.Column {
	return &expr.Column{Name: e.String(), Type: e.Type, Origin: e.Canonical()}
}
