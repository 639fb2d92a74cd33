// Package script runs the statements of an SQL script: it declares tables and views, and adds each query to a pipeline.
// Connectors are registered with it, so it depends on none of them.
//
// Invariant: the value of a secret option is passed only to its connector.
package script

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/transforms"
)

// A Session has the tables, functions and settings of one script. Its methods report mistakes with [syntax.Pos.Fail].
type Session struct {
	plan.Catalog
	Connectors map[string]*Connector

	tables map[string]*declaredTable
	files  map[string]*plan.Table
	// schemas and storages have the results of ResolveSchemas, by table.
	schemas  schemaChoice
	storages map[string]*storage
	// storedJob reads the job that the script continues. It is nil if that is unknown.
	storedJob func() (resolved.Record, error)
	// optionFiles has the content of each file that an option names. A pipe can be read only once.
	optionFiles map[string]string
	// hasQueries is set once a statement has added a query to the pipeline.
	hasQueries bool
	isScripted bool // see Table.IsScripted
}

// New returns a session without tables or connectors.
func New() *Session {
	s := &Session{Connectors: map[string]*Connector{}, tables: map[string]*declaredTable{}, files: map[string]*plan.Table{}}
	s.Version = new(plan.Version)
	s.optionFiles = map[string]string{}
	s.Checker = expr.Checker{Zone: time.UTC, Functions: map[string]expr.Function{}}
	s.Aggregates, s.Files = map[string]*aggregate.Function{}, s.file
	s.UnboundedStateOption, s.EventTimeOption = "SET allow_unbounded_state = true", "declare the event time with WATERMARK FOR in CREATE TABLE"
	return s
}

// Execute runs a statement that has no output of its own.
func (s *Session) Execute(p *model.Pipeline, statement syntax.Statement) {
	switch st := statement.(type) {
	case *syntax.Set:
		s.set(st)
	case *syntax.CreateTable:
		s.createTable(st)
	case *syntax.CreateView:
		if s.AddView(st); st.Materialized {
			s.hasQueries = true
			s.publish(p, st)
		} else {
			s.ViewSources = append(slices.Clip(s.ViewSources), st.Query.Source)
		}
	case *syntax.Insert:
		t, result := s.addInsertion(p, st)
		target := t.target(st, result)
		out := Output{Updating: result.Updating, Name: t.Name + "/write", Omitted: t.omitted, HasUniqueKeys: result.IsUniqueAtCheckpoints(target.Key)}
		out.Rows = t.sinkRows(target, result) // records the plan version, on which the line above may depend
		st.Table.Check(t.connector.Write(target, out))
		t.attachSchema(p)
		writeNetChanges(p)
		declareOwnership(p, target)
		scripted.DescribeOutput(p, target.ScriptedOutput())
		result.DescribeOutput("table "+t.Name, keyWarning(target, result))
	case *syntax.Copy:
		s.copyTo(p, st)
	default:
		st.Fail("a statement with a result is not allowed here; use INSERT INTO or CREATE MATERIALIZED VIEW")
	}
}

func (s *Session) set(st *syntax.Set) {
	text := s.optionText(st.Option, false)
	switch st.Name.Text {
	case "timezone":
		st.Value.Check(value.Try(func() { s.Zone = value.LoadZone(text) }))
	case "day_windows":
		if text != "local" && text != "utc" {
			st.Value.Fail("day_windows must be 'local' or 'utc'")
		}
		s.HasUTCDayWindows = text == "utc"
	case "allow_unbounded_state":
		v, err := value.Parse(value.Bool.Type(), text, nil)
		st.Value.Check(err)
		s.AllowUnboundedState = v.IsTrue()
	case "on_error":
		if text != "skip" && text != "fail" {
			st.Value.Fail("on_error must be 'fail' or 'skip'")
		}
		s.SkipsFailingRows = text == "skip"
	case planVersionSetting:
		number, _ := strconv.Atoi(text)
		st.Value.Check(s.SetPlanVersion(number))
	default:
		st.Name.Fail("setting %s does not exist%s", st.Name.Text, syntax.Suggest(st.Name.Text, []string{"timezone", "day_windows", "allow_unbounded_state", "on_error", planVersionSetting}))
	}
}

const planVersionSetting = "plan_version"

// SetPlanVersion selects the version of all plans, whichever the job has stored.
func (s *Session) SetPlanVersion(number int) error {
	if number < plan.FirstVersion || number > plan.HighestVersion {
		return fmt.Errorf("the plan version must be a number from %d to %d", plan.FirstVersion, plan.HighestVersion)
	}
	if s.Version.Number != 0 && s.Version.Number != number {
		return fmt.Errorf("the plan version is already %d; set it only once, because it applies to the whole script", s.Version.Number)
	}
	s.Version.Set(number)
	return nil
}

// Select binds a query, and returns it with the columns of its result.
func (s *Session) Select(query *syntax.Query) (q *plan.Query, columns []value.Field) {
	q = s.Bind(query)
	for i, e := range q.Exprs {
		q.Exprs[i] = s.Typed(e)
		columns = append(columns, value.Field{Name: q.Names[i], Type: q.Exprs[i].Type})
	}
	return q, columns
}

// RejectOrder fails if a query has an ORDER BY without any effect on a collection.
func RejectOrder(q *syntax.Query) {
	if q.OrderBy != nil && q.Limit == nil && q.Offset == nil && (q.Select == nil || q.Select.DistinctOn == nil) {
		q.OrderBy[0].Expr.Fail("ORDER BY needs LIMIT here, because the destination does not keep the order of rows; remove it, or add a column with row_number()")
	}
}

// addInsertion adds the query of INSERT INTO, without its sink.
func (s *Session) addInsertion(p *model.Pipeline, st *syntax.Insert) (*declaredTable, *plan.Result) {
	t, result := s.insertion(p, st, false)
	if t.written {
		st.Fail("an earlier statement inserts into %s; combine the queries with UNION ALL", t.Name)
	}
	t.written = true
	t.omitted = t.omittedColumns(st)
	s.hasQueries = true
	return t, result
}

func (s *Session) insertion(p *model.Pipeline, st *syntax.Insert, explain bool) (*declaredTable, *plan.Result) {
	t, names := s.tables[st.Table.Text], slices.Sorted(maps.Keys(s.tables))
	if i := slices.IndexFunc(names, st.Table.Matches); t == nil && i >= 0 {
		t = s.tables[names[i]]
	}
	if t == nil {
		st.Table.Fail("table %s does not exist; declare it with CREATE TABLE", syntax.Quote(st.Table.Text))
	} else if t.connector.Write == nil {
		st.Table.Fail("connector %s cannot write", t.connector.Name)
	}
	q, row := s.Insertion(st, t.writableColumns(st))
	omitted := t.omittedColumns(st)
	for i, c := range t.Columns {
		if t.isVirtual(i) {
			row = slices.Insert(row, i, expr.Const(c.Type, value.Null))
		} else if t.NotNull[i] && !slices.Contains(omitted, c.Name) {
			row[i] = notNull(row[i], c.Name+" of "+t.Name)
		}
	}
	return t, q.BuildStatement(p, plan.InsertStatement(t.Name), row, explain)
}

// omittedColumns returns the columns that a statement leaves to the destination.
func (t *declaredTable) omittedColumns(st *syntax.Insert) (omitted []string) {
	if st.Columns == nil || !t.connector.OmitsColumns {
		return nil
	}
	columns := t.writableColumns(st)
	for i, c := range t.Columns {
		isListed := slices.ContainsFunc(st.Columns, func(name syntax.Name) bool { return columns[indexOf(columns, name)].Name == c.Name })
		if !isListed && (t.connector.GeneratesKeys || !slices.Contains(t.Key, i)) {
			omitted = append(omitted, c.Name)
		}
	}
	return omitted
}

// target returns the table as a statement writes it. A key that the destination generates identifies no row of the result,
// so the rows are appended.
func (t *declaredTable) target(st *syntax.Insert, result *plan.Result) *Table {
	omitted := t.omittedColumns(st)
	i := slices.IndexFunc(t.Key, func(i int) bool { return slices.Contains(omitted, t.Columns[i].Name) })
	if i < 0 {
		return t.Table
	}
	if result.Updating {
		st.Table.Fail("the result is updating, but the statement omits column %s of the primary key, by which rows are updated and deleted; "+
			"write that column, or declare written columns that have a unique index as the key, as in CREATE TABLE %s (PRIMARY KEY (%s)) WITH (...)",
			t.Columns[t.Key[i]].Name, syntax.Quote(t.Name), t.suggestedKey(result, omitted))
	}
	keyless := *t.Table
	keyless.Key = nil
	return &keyless
}

// storesRows reports whether the sink of the target may keep a copy of the result.
func (t *declaredTable) storesRows(target *Table, result *plan.Result) bool {
	return t.connector.StoresByKey && target.Key != nil && result.Updating
}

// sinkRows returns the input of the target's sink.
func (t *declaredTable) sinkRows(target *Table, result *plan.Result) model.PCollection[plan.Pair] {
	if t.storesRows(target, result) {
		return result.ExpiringRows(target.Key)
	}
	return result.RowsForKey(target.Key)
}

// suggestedKey lists the written columns that identify a row of the result. It returns a placeholder if none are known to.
func (t *declaredTable) suggestedKey(result *plan.Result, omitted []string) string {
	var names []string
	for _, i := range result.Key {
		if name := t.Columns[i].Name; !slices.Contains(omitted, name) {
			names = append(names, syntax.Quote(name))
		}
	}
	if !result.HasKey || names == nil {
		return "..."
	}
	return strings.Join(names, ", ")
}

// keyWarning returns a warning if different rows of a result can have the same primary key in its table, or "".
func keyWarning(t *Table, result *plan.Result) string {
	if t.Key == nil {
		return ""
	}
	missing := strings.Join(result.KeyColumnsOutside(t.Key), ", ")
	if missing == "" {
		return ""
	}
	var key []string
	for _, i := range t.Key {
		key = append(key, t.Columns[i].Name)
	}
	return fmt.Sprintf("rows of the query that differ in (%s) can have the same PRIMARY KEY (%s) of %s, and would then replace each other or fail the job; "+
		"add (%[1]s) to the primary key, or make the query return one row per key", missing, strings.Join(key, ", "), t.Name)
}

// Insertion binds the query of INSERT INTO, and returns its expression for each column of the table.
func (s *Session) Insertion(st *syntax.Insert, columns []*expr.Column) (q *plan.Query, row []*expr.Expr) {
	RejectOrder(st.Query)
	targets := columns
	if st.Columns != nil {
		targets = nil
		for _, name := range st.Columns {
			c := columns[indexOf(columns, name)]
			if slices.Contains(targets, c) {
				name.Fail("column %s is listed twice", name.Text)
			}
			targets = append(targets, c)
		}
	}
	if q = s.Bind(st.Query, targets...); len(q.Exprs) != len(targets) {
		st.Query.Fail("the query has %d columns, and INSERT INTO %s needs %d", len(q.Exprs), st.Table.Text, len(targets))
	}
	for _, c := range columns {
		e := expr.Const(c.Type, value.Null)
		if i := slices.Index(targets, c); i >= 0 {
			e = s.Assign(q.Exprs[i], c.Type, c.Name)
		}
		row = append(row, e)
	}
	return q, row
}

func notNull(e *expr.Expr, column string) *expr.Expr {
	return expr.New(e.Pos, plan.NotNullOp, e.Type, []*expr.Expr{e}, func(_ *expr.Expr, args []expr.Eval) expr.Eval {
		return func(p unsafe.Pointer) value.Value {
			v := args[0](p)
			if v.Null {
				value.Fail("column %s must not be NULL; use coalesce or WHERE", column)
			}
			return v
		}
	})
}

// publish serves a materialized view as a table. The key of a row is the text of its unique columns. A view without such
// columns is keyed by its whole rows, and equal rows are numbered.
func (s *Session) publish(p *model.Pipeline, v *syntax.CreateView) {
	name, all := v.Name.Text, []syntax.Item{{Expr: &syntax.Expr{Pos: v.Pos, Kind: syntax.Star}}}
	q, columns := s.Select(&syntax.Query{Pos: v.Pos, Source: v.Query.Source, Select: &syntax.Select{Items: all, From: &syntax.Table{Pos: v.Pos, Name: v.Name}}})
	result, zone, encode := q.BuildStatement(p, plan.ViewStatement(name), q.Exprs, false), s.Zone, Encoder(columns, s.Zone)
	result.Keep("the materialized view", "write it to a table with INSERT INTO")
	key := result.Key
	rows := transforms.Map(result.Rows(key), func(kv plan.Pair) model.KV[string, Record] {
		parts := make([]string, len(key))
		for i, c := range key {
			if parts[i] = value.Literal(columns[c].Type, kv.Key.Get(i)); len(key) == 1 && !kv.Key.Get(0).Null && parts[0] != "'NULL'" && !strings.HasPrefix(parts[0], "'''") {
				parts[i] = value.Format(columns[c].Type, kv.Key.Get(0), zone)
			}
		}
		return model.KVOf(strings.Join(parts, ","), encode(kv.Value))
	}, model.Name(name+"/records"))
	rows = plan.WithLogic(rows, append(slices.Clone(q.Names), zone.String())...)
	if !result.HasKey {
		counts := transforms.Count(plan.AsTable(rows, name+"/table"), model.Name(name+"/count"))
		rows = transforms.Do(counts, func(_ context.Context, e model.Element[model.KV[model.KV[string, Record], int64]], out transforms.Output[model.KV[string, Record]]) error {
			for i := range e.Value.Value {
				out.Emit(model.KVOf(fmt.Sprint(e.Value.Key.Value, " ", i+1), e.Value.Key.Value))
			}
			return nil
		}, model.Name(name+"/number"))
	}
	queries.Publish(rows, name, model.Name(name+"/publish"))
	result.DescribeOutput("materialized view "+name, "")
}

// Explain returns the plan of a statement, without running it.
func (s *Session) Explain(statement syntax.Statement) string {
	var p model.Pipeline
	query, _ := statement.(*syntax.Query)
	switch st := statement.(type) {
	case *syntax.Insert:
		t, result := s.insertion(&p, st, true)
		target := t.target(st, result)
		text := result.Plan
		if t.storesRows(target, result) {
			text += result.ExplainSink(t.sinkRows(target, result))
		}
		if warning := keyWarning(target, result); warning != "" {
			text += "warning: " + warning + "\n"
		}
		return text + result.Executor()
	case *syntax.CreateView:
		query = st.Query
	case *syntax.Copy:
		query = st.Query
	}
	if query == nil {
		statement.Fail("EXPLAIN needs a query, INSERT INTO or CREATE VIEW")
	}
	q, _ := s.Select(query)
	result := q.Build(&p, "query", q.Exprs, true)
	return result.Plan + result.Executor()
}
