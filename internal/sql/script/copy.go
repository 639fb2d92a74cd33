package script

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

// copyTo writes the final rows of a query to one file, in the order of its ORDER BY.
func (s *Session) copyTo(p *model.Pipeline, st *syntax.Copy) {
	t := s.newTable(st.Path.Pos, st.Path.Text, FileConnector, st.Options)
	for _, name := range []string{"path", "shards", "max_file_bytes", "change_column"} {
		if t.Has(name) {
			t.Fail(name, "COPY writes the final rows to one file, so it has no option %s; remove it, or use CREATE TABLE and INSERT INTO", name)
		}
	}
	t.options["path"] = option{st.Path.Pos, st.Path.Text}

	q, columns := s.Select(st.Query)
	for i, c := range columns {
		if slices.ContainsFunc(columns[:i], func(earlier value.Field) bool { return earlier.Name == c.Name }) {
			q.Exprs[i].Fail("the file would have two columns named %s; rename one with AS", syntax.Quote(c.Name))
		}
	}
	t.Columns = columns
	t.NotNull = make([]bool, len(columns))

	exprs, order := q.SortedColumns(p)
	result := q.BuildStatement(p, plan.CopyStatement(t.Name), exprs, false)
	if result.Unbounded {
		st.Fail("COPY needs a query that ends; to write a stream, use CREATE TABLE and INSERT INTO")
	}
	st.Path.Check(t.connector.Write(t.Table, Output{Rows: result.FinalRows(order), IsCopy: true, Name: t.Name + "/write"}))
	result.DescribeOutput("file "+t.Name, "")
}
