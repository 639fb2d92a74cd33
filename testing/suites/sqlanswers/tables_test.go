package sqlanswers

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
)

// A table is a changelog with its final rows.
type table struct {
	name    string
	columns []value.Field
	key     []int
	// changes is in the order of arrival. The row of a change is followed by a column that marks a deletion.
	changes []simulate.Timed[value.Row]
	rows    [][]value.Value
	keys    map[string]bool // of rows
}

// A form is how a query reads a table.
type form string

const (
	asFile      form = "file"      // the final rows, bounded
	asChangelog form = "changelog" // all changes, as upserts
	asStream    form = "stream"    // the final rows, unbounded, with the event time ts
)

func (t *table) encode(values []value.Value, deleted bool) value.Row {
	var kinds []value.Kind
	for _, c := range t.columns {
		kinds = append(kinds, c.Type.Kind)
	}
	return value.RowOf(append(kinds, value.Bool), append(slices.Clip(values), value.OfBool(deleted))...)
}

// change appends a change to the changelog, and applies it to the final rows.
func (t *table) change(values []value.Value, deleted bool) {
	t.changes = append(t.changes, simulate.At(model.Timestamp(len(t.changes))*1e6, t.encode(values, deleted)))
	var key string
	for _, i := range t.key {
		key += value.Literal(t.columns[i].Type, values[i]) + ","
	}
	if t.keys[key] {
		t.rows = slices.DeleteFunc(t.rows, func(row []value.Value) bool {
			return !slices.ContainsFunc(t.key, func(i int) bool { return row[i] != values[i] })
		})
	} else if t.keys == nil {
		t.keys = map[string]bool{}
	}
	if t.keys[key] = !deleted; !deleted {
		t.rows = append(t.rows, values)
	}
}

// planned returns the table in the given form.
func (t *table) planned(f form) *plan.Table {
	planned, source := &plan.Table{Name: t.name, Columns: t.columns, Shared: true}, simulate.Stream[value.Row]{Events: t.changes, Ends: f == asFile}
	if f == asChangelog {
		planned.Key = t.key
	} else {
		source.Events = nil
		for _, row := range t.rows {
			source.Events = append(source.Events, simulate.At(model.Timestamp(row[len(row)-1].N), t.encode(row, false)))
		}
	}
	if f == asStream {
		planned.EventTime = t.columns[len(t.columns)-1].Name
	}
	planned.Open = func(p *model.Pipeline, use plan.Use) (plan.Input, error) {
		input := plan.RowInput(transforms.Read(p, source, model.Name(use.Name)), t.columns)
		if f == asChangelog {
			input.Deleted, input.Lateness = plan.RowColumn(0, len(t.columns), value.Bool), time.Hour
		}
		return input, nil
	}
	return planned
}

// An answer collects the net result of a query.
type answer struct {
	columns []value.Field
	order   []value.Order
	zone    *time.Location
	mu      sync.Mutex
	counts  map[value.Row]int
}

// addQuery adds a query to p. Its rows are followed by their sort keys.
func addQuery(p *model.Pipeline, s *script.Session, name string, query *syntax.Query) (a *answer, rows model.PCollection[plan.Pair], err error) {
	defer syntax.Catch(&err)
	q, columns := s.Select(query)
	a, exprs := &answer{columns: columns, zone: s.Zone}, q.Exprs
	for _, k := range q.Order {
		exprs, a.order = append(exprs, k.Expr), append(a.order, k.Order(len(exprs)))
	}
	return a, a.collect(p, q, name, exprs), nil
}

func (a *answer) collect(p *model.Pipeline, q *plan.Query, name string, exprs []*expr.Expr) model.PCollection[plan.Pair] {
	rows := q.Build(p, name, exprs, false).Rows(nil)
	a.counts = map[value.Row]int{}
	transforms.ForEachElement(rows, func(_ context.Context, e model.Element[plan.Pair]) error {
		a.mu.Lock()
		defer a.mu.Unlock()
		if e.Pane.Retraction {
			a.counts[e.Value.Value]--
		} else {
			a.counts[e.Value.Value]++
		}
		return nil
	}, model.WithRetractions(), model.Name(name+"/collect"))
	return rows
}

// rows returns the net result, in the order of the query.
func (a *answer) rows() (rows []value.Row, err error) {
	for row, n := range a.counts {
		if n < 0 {
			return nil, fmt.Errorf("%v was retracted more often than it was emitted", row)
		}
		rows = append(rows, slices.Repeat([]value.Row{row}, n)...)
	}
	slices.SortFunc(rows, value.TotalOrder(a.order))
	return rows, nil
}

// cells returns the text of the net result.
func (a *answer) cells() (cells [][]string, err error) {
	rows, err := a.rows()
	for _, row := range rows {
		line := slices.Repeat([]string{"NULL"}, len(a.columns))
		for i, c := range a.columns {
			if v := row.Get(i); !v.Null && c.Type.Kind == value.Bool {
				line[i] = value.Format(c.Type, v, a.zone)[:1]
			} else if !v.Null {
				line[i] = value.Format(c.Type, v, a.zone)
			}
		}
		cells = append(cells, line)
	}
	return cells, err
}

func run(p *model.Pipeline, parallelism int) error {
	report, err := direct.Runner{Parallelism: parallelism, Logger: slog.New(slog.DiscardHandler)}.Run(context.Background(), p)
	for _, g := range report.Groupings {
		if err == nil && g.Dropped > 0 {
			err = fmt.Errorf("%s dropped %d elements as late", g.Name, g.Dropped)
		}
	}
	return err
}

// addScript executes the statements of a script, and adds the last one as a query.
func addScript(p *model.Pipeline, s *script.Session, sql string) (a *answer, rows model.PCollection[plan.Pair], err error) {
	statements, err := syntax.Parse(sql)
	if err != nil {
		return nil, rows, err
	}
	defer syntax.Catch(&err)
	for _, st := range statements[:len(statements)-1] {
		s.Execute(p, st)
	}
	return addQuery(p, s, "query", statements[len(statements)-1].(*syntax.Query))
}

// hideRowNumber makes a planned table omit its last column, which is the primary key.
func (t *table) hideRowNumber(planned *plan.Table, f form) {
	open := planned.Open
	planned.Open = func(p *model.Pipeline, use plan.Use) (plan.Input, error) {
		if f != asChangelog {
			return open(p, use)
		}
		upserts := transforms.Map(transforms.Read(p, simulate.Stream[value.Row]{Events: t.changes}), func(row value.Row) model.KV[int64, *value.Row] {
			if key := row.Get(len(t.columns) - 1).N; row.Get(len(t.columns)).IsTrue() {
				return model.KV[int64, *value.Row]{Key: key}
			} else {
				return model.KVOf(key, &row)
			}
		})
		return plan.RowInput(transforms.Values(transforms.UpsertTable(upserts, time.Hour)), planned.Columns), nil
	}
}
