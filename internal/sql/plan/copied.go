package plan

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
)

// copiedColumns returns the columns that q at most copies from a table to the given result, or converts with try_cast, so
// that their type affects no value. It examines only a query that filters and groups one table, and returns nil for any other.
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
		case *logical.Group:
			evaluated = slices.Concat(evaluated, op.Keys, logical.Arguments(op.Calls))
		case *logical.Scan:
			copied := logical.ColumnSet{}
			for _, c := range n.Defines {
				copied[c] = true
			}
			for _, e := range evaluated {
				removeInterpreted(copied, e)
			}
			return copied
		default:
			return nil
		}
	}
}

// removeInterpreted removes the columns that e uses from copied. With try_cast, the query itself says how to read a column.
func removeInterpreted(copied logical.ColumnSet, e *expr.Expr) {
	if strings.HasPrefix(e.Op, "try_cast ") && e.Args[0].Column != nil {
		return
	}
	delete(copied, e.Column)
	for _, arg := range e.Args {
		removeInterpreted(copied, arg)
	}
}
