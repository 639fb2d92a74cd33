package plan

import (
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
)

// copiedColumns returns the columns that q at most copies from a table to the given result, so that their type affects
// no value. It examines only a query that filters one table, and returns nil for any other.
func (q *Query) copiedColumns(result []*expr.Expr) logical.ColumnSet {
	var evaluated []*expr.Expr
	for _, e := range result {
		if e.Column == nil {
			evaluated = append(evaluated, e)
		}
	}
	for _, key := range q.Order {
		evaluated = append(evaluated, key.Expr)
	}

	for n := q.Node; ; n = n.Inputs[0] {
		switch op := n.Op.(type) {
		case *logical.Filter:
			evaluated = append(evaluated, op.Conditions...)
		case *logical.Project:
			evaluated = append(evaluated, op.Exprs...)
		case *logical.Scan:
			copied := logical.ColumnSet{}
			for _, c := range n.Defines {
				copied[c] = true
			}
			for _, e := range evaluated {
				e.Uses(func(c *expr.Column) bool { delete(copied, c); return false })
			}
			return copied
		default:
			return nil
		}
	}
}
