// Package streamsql compiles SQL queries to transforms. Their inputs and outputs are ordinary collections, so every runner
// can run them, and package streamtest can test them.
//
//	totals := streamsql.Query[Total](p, "totals", `
//		SELECT shop, window_start, sum(cents) AS cents
//		FROM TUMBLE(orders, at, INTERVAL '1' MINUTE)
//		GROUP BY shop, window_start`,
//		streamsql.From("orders", orders, streamsql.EventTime("at")))
//
// The dialect is that of PostgreSQL, with windows and temporal joins; see docs/sql/queries.md. Package sqlcommand runs
// scripts from the command line.
//
// Invariant: names and types are checked at construction, and a clause that is not supported is an error there.
//
// # Go types
//
// Each exported field of a struct is a column, as are the fields of embedded structs. The column's name is in the field's
// sql tag, or else its json tag, or else it is the field's name in snake case: OrderID is order_id. The tag sql:"-" omits
// a field. A [model.KV] has the columns of its key and of its value. A type that is not a struct is one column, named key
// or value.
//
// If the key and the value both have a field ID, [From] also offers the columns key_id and value_id, which * omits. A
// query that uses id fails on an element in which the two differ.
//
//	bool                        boolean
//	int8, int16, uint8          smallint
//	int32, uint16               integer
//	int, int64, uint32          bigint
//	uint, uint64, Decimal       numeric
//	float32, float64            real, double precision
//	string                      text
//	time.Time, model.Timestamp  timestamptz
//	time.Duration               interval
//	a type with MarshalText     text
//	slice, struct               array, struct
//	json.RawMessage, map, any   jsonb
//	*T, sql.Null[T]             the type of T, with NULL
//
// A result fits a field of any number type if its value does, and a string field accepts every type. The job fails if a
// result is NULL and its field cannot be, or if an integer field would lose a fraction.
package streamsql

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// An Option gives a query a table, a parameter, a function, a connector or a setting.
type Option func(*script.Session)

// AllowUnboundedState permits a query whose state grows forever, such as a join of two streams without a time limit.
// Otherwise such a query is a construction error. The statement SET allow_unbounded_state = true has the same effect.
func AllowUnboundedState() Option { return func(s *script.Session) { s.AllowUnboundedState = true } }

// PlanVersion selects the shape of the graph, like the statement SET plan_version. A new job under millrace.Main and a test
// get version 4, and a stored job keeps its own. Other programs build their pipeline before they know the job, and get
// version 1 without this option. See docs/sql/plans.md.
func PlanVersion(version int) Option {
	return func(s *script.Session) { syntax.Pos{}.Check(s.SetPlanVersion(version)) }
}

// Query adds a query to p, and returns its result: tables... -> PCollection[T]. Each column of the result needs a field of
// T with its name, ignoring case and underscores, and each field needs a column. Other statements, such as CREATE VIEW and
// SET, may precede the query.
//
// The result has retractions, like a [transforms.Table], unless all its rows are final when they are emitted. [Explain]
// reports which.
//
// The name prefixes the names of the query's transforms. Their state survives an edit of the query as far as
// docs/sql/queries.md describes.
func Query[T any](p *model.Pipeline, name, sql string, opts ...Option) (out model.PCollection[T]) {
	rows, fill := query(p, name, sql, reflect.TypeFor[T](), opts)
	if fill == nil {
		return model.OutputOf[T](p, nil, 0)
	}
	return transforms.FilterMap(rows, func(row *plan.Pair, out *T) bool {
		*out = *new(T)
		fill(row, unsafe.Pointer(out))
		return true
	}, model.Name(name+"/result"))
}

// query is the part of Query that is not generic. After an error, fill is nil.
func query(p *model.Pipeline, name, sql string, t reflect.Type, opts []Option) (rows model.PCollection[plan.Pair], fill func(*plan.Pair, unsafe.Pointer)) {
	report(p, name, run(p, sql, opts, func(s *script.Session, last syntax.Statement) {
		statement, ok := last.(*syntax.Query)
		if !ok {
			last.Fail("the last statement must be a query; for a script that writes its own results, use streamsql.Script")
		}
		script.RejectOrder(statement)
		q := s.Bind(statement)
		fields := fieldsOf(t)
		exprs := resultColumns(s, q, t, fields)
		rows = q.Build(p, name, exprs, false).RowsToConvert()
		fill = func(row *plan.Pair, out unsafe.Pointer) { setFields(out, fields, row.Value) }
	}))
	return rows, fill
}

// resultColumns returns the expression for each field of the result type t.
func resultColumns(s *script.Session, q *plan.Query, t reflect.Type, fields []field) (exprs []*expr.Expr) {
	var names []string
	for _, f := range fields {
		names = append(names, f.name)
	}
	if len(fields) == 1 && len(q.Names) == 1 && !isRecord(t) {
		q.Names = names
	}
	for i, name := range q.Names {
		if !slices.ContainsFunc(fields, func(f field) bool { return f.matches(name) }) {
			q.Exprs[i].Fail("%v has no field for column %s; add the field, or rename the column with AS%s", t, syntax.Quote(name), syntax.Suggest(name, names))
		}
	}
	for _, f := range fields {
		i := slices.IndexFunc(q.Names, f.matches)
		if i < 0 {
			q.Fail(`the result has no column for field %s; add a column %s, or give the field the tag sql:"-"`, f.path, f.name)
		} else if j := slices.IndexFunc(q.Names[i+1:], f.matches); j >= 0 {
			q.Exprs[i+1+j].Fail("the result has two columns for field %s; remove one", f.path)
		}
		exprs = append(exprs, s.Exact(q.Exprs[i], f.typ, f.path))
	}
	return exprs
}

// Script adds the statements of a script to p. Its results are written by INSERT INTO, to tables of the connectors among
// the options, or are published by CREATE MATERIALIZED VIEW.
func Script(p *model.Pipeline, sql string, opts ...Option) {
	report(p, "Script", run(p, sql, opts, func(s *script.Session, last syntax.Statement) { s.Execute(p, last) }))
}

// Explain returns the plan of the last statement: its operators, the bound on the state of each, and whether its result
// is append-only or updating. It adds nothing to the pipeline of the inputs.
func Explain(sql string, opts ...Option) (text string, err error) {
	err = run(new(model.Pipeline), sql, opts, func(s *script.Session, last syntax.Statement) { text = s.Explain(last) })
	return text, err
}

// run executes all statements but the last, and passes that one to the function.
func run(p *model.Pipeline, sql string, opts []Option, last func(*script.Session, syntax.Statement)) (err error) {
	statements, err := syntax.Parse(sql)
	if err != nil {
		return err
	} else if len(statements) == 0 {
		return errors.New("the SQL text has no statement")
	}
	defer syntax.Catch(&err)
	s := script.New()
	s.UnboundedStateOption, s.EventTimeOption = "streamsql.AllowUnboundedState()", "declare the event time with streamsql.EventTime"
	for i, o := range opts {
		if o == nil {
			return fmt.Errorf("option %d is nil; remove it", i+1)
		}
		o(s)
	}
	s.ResolveSchemas(p, statements, func(trial *script.Session) {
		for _, o := range opts {
			o(trial)
		}
	})
	for _, statement := range statements[:len(statements)-1] {
		s.Execute(p, statement)
	}
	last(s, statements[len(statements)-1])
	return nil
}

func report(p *model.Pipeline, name string, err error) {
	if err != nil && (!errors.Is(err, plan.ErrReported) || p.Err() == nil) {
		p.Fail(model.UserSite(), name, err)
	}
}

// fail reports a mistake in the Go program.
func fail(format string, args ...any) { syntax.Pos{}.Fail(format, args...) }
