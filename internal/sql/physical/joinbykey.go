package physical

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/value"
)

// This file plans the lookups that query a table for the keys of a stream.

// KeyQueries reads the rows of a table whose columns equal some keys of a join. The join still compares all its keys.
type KeyQueries struct {
	Table logical.Table
	// Columns has the positions of those columns in the table, and Keys has the index of each in the keys of the join.
	Columns, Keys []int
}

func (q *KeyQueries) explain(*Node) string {
	schema := q.Table.Schema()
	text := "query " + schema.Name + " by "
	for i, position := range q.Columns {
		if i > 0 {
			text += ", "
		}
		text += schema.Columns[position].Name
	}
	return text
}

// keyQueries selects the equalities that the database can evaluate.
func (j *joinPlanner) keyQueries(table logical.Table) *KeyQueries {
	q := &KeyQueries{Table: table}
	schema := table.Schema()
	stored := j.logical.Inputs[1].Defines[:schema.QueryableColumns]
	for i, key := range j.Right.Keys {
		position := slices.Index(stored, withoutWidening(key).Column)
		if position >= 0 && j.Strict[i] && !slices.Contains(q.Columns, position) {
			q.Columns = append(q.Columns, position)
			q.Keys = append(q.Keys, i)
		}
	}
	if q.Columns == nil {
		j.AsOf.Fail("table %s has lookup = 'by_key', so the join needs a condition that compares one of its stored columns with the stream by =; "+
			"move any cast or function to the stream's side", schema.Name)
	}
	return q
}

// withoutWidening returns the argument of a cast that changes neither a number nor a text, or else e.
func withoutWidening(e *expr.Expr) *expr.Expr {
	if !e.IsCast() || e.Type.Precision != 0 {
		return e
	}
	from, to := e.Args[0].Type, e.Type
	keepsNumber := from.Kind.IsInteger() && to.Kind.IsInteger() || (from.Kind.IsInteger() || from.Kind == value.Numeric) && to.Kind == value.Numeric
	keepsText := from.Kind == value.Text && to.Kind == value.Text && (to.Subtype == value.PlainText || to.Subtype == from.Subtype)
	if keepsNumber || keepsText {
		return withoutWidening(e.Args[0])
	}
	return e
}
