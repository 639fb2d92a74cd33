package rewrite

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/value"
)

// This file finds the conditions that cannot fail. Only those may move to where they see more rows: a cast of a text must
// not be applied to the rows that a join would have removed.

// totalOperations accept all values.
var totalOperations = []string{
	"=", "<>", "<", "<=", ">", ">=", "is not distinct from", "is null", "in", "and", "or", "not", "case", "coalesce",
	"lower", "upper", "starts_with",
}

// mayFail reports whether an operation of e may fail for some row.
func mayFail(e *expr.Expr) bool {
	return !IsTotal(e) || slices.ContainsFunc(e.Args, mayFail)
}

// IsTotal reports whether the operation of e accepts all values of its arguments.
func IsTotal(e *expr.Expr) bool {
	switch {
	case e.IsCast():
		return IsWidening(e.Args[0].Type, e.Type)
	case e.Op == "like" || e.Op == "ilike": // a constant pattern is checked before the job runs
		return !slices.ContainsFunc(e.Args[1:], func(arg *expr.Expr) bool { return !arg.IsConst() })
	case e.Op == "/" || e.Op == "%": // the smallest integer divided by -1 overflows
		divisor := e.Args[1]
		return e.Type.Kind.IsInteger() && divisor.IsConst() && divisor.Value.N != 0 && divisor.Value.N != -1
	}
	return e.Op == "" || slices.Contains(totalOperations, e.Op)
}

// IsWidening reports whether each value of one type is also one of another.
func IsWidening(from, to value.Type) bool {
	switch {
	case !to.Equal(to.Kind.Type()): // it has a length, a scale or a subtype
		return false
	case from.Kind.IsInteger():
		return to.Kind.IsNumber() && from.Kind <= to.Kind
	}
	return from.Kind == to.Kind && (to.Kind == value.Numeric || to.Kind == value.Text)
}

// canEnter reports whether a condition on the rows of n cannot fail, however far it moves down. On that way, its columns
// are replaced by their definitions.
func (r *Rewriter) canEnter(n *logical.Node, c *expr.Expr) bool {
	return !mayFail(c) && !c.Uses(func(column *expr.Column) bool { return !r.isTotalColumn(n, column) })
}

func (r *Rewriter) isTotalColumn(n *logical.Node, c *expr.Column) bool {
	total, ok := r.totalColumns[c]
	if !ok {
		total = r.hasTotalDefinition(n, c)
		r.totalColumns[c] = total
	}
	return total
}

func (r *Rewriter) hasTotalDefinition(n *logical.Node, c *expr.Column) bool {
	i := slices.Index(n.Defines, c)
	if i < 0 {
		return !slices.ContainsFunc(n.Inputs, func(input *logical.Node) bool { return input.Has(c) && !r.hasTotalDefinition(input, c) })
	}
	switch op := n.Op.(type) {
	case *logical.Project:
		return r.canEnter(n.Inputs[0], op.Exprs[i])
	case *logical.Union:
		return r.canEnter(n.Inputs[0], op.Exprs[0][i]) && r.canEnter(n.Inputs[1], op.Exprs[1][i])
	case *logical.Group:
		return i >= len(op.Keys) || r.canEnter(n.Inputs[0], op.Keys[i])
	case *logical.Reference:
		return r.canEnter(op.Query.Node, op.Query.Exprs[i])
	}
	return true
}
