package script

import (
	"slices"
	"strings"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
)

// This file lets a connector store a table itself; see Connector.ReadTable. A row is then stored once, and a table without
// a column list has only the columns that the script uses.
//
// Invariant: an edit of queries never replaces a table, because the state downstream may be impossible to rebuild. A table
// stays stored once or twice, as it has started, and keeps the names of its transforms when it gains a column.

// A storage describes the state of a table.
type storage struct {
	layout
	// used is the final value of Table.Used.
	used []bool
	// hasVersions is set if a temporal join reads the table.
	hasVersions bool
	// unstoredJoinColumns has the columns that such joins use, and that the job has not stored so far.
	unstoredJoinColumns []string
}

// widenedForJoin lets an upgrade refuse the temporal joins that need the past values of new columns.
type widenedForJoin struct {
	stages.Annotation
	columns []string
}

func (w widenedForJoin) UnstoredJoinColumns() []string { return w.columns }

// chooseStorages plans the script once, to learn how it uses its tables. The job is zero if it is unknown.
func (r *resolver) chooseStorages(job resolved.StoredJob) {
	s := r.session
	if !slices.ContainsFunc(r.statements, s.declaresStorableTable) || !s.Version.StoresTablesOnce() {
		return
	}
	trial, err := r.plan(s.schemas)
	if err != nil { // executing the script reports the mistake
		return
	}

	var record resolved.Record
	if job.Read != nil {
		record, err = job.Read()
		syntax.Pos{}.Check(err)
	}

	s.storages = map[string]*storage{}
	for name, t := range trial.tables {
		if t.connector.ReadTable == nil || t.Key == nil || !t.isRead || t.needsAllColumns() {
			continue
		}
		l, isStoredOnce := t.startingLayout(record)
		if !isStoredOnce {
			continue
		}
		s.storages[name] = &storage{
			layout:              l.widenedFor(t.Table),
			used:                t.Used,
			hasVersions:         t.queried.JoinedAsOf != nil,
			unstoredJoinColumns: t.joinedColumnsOutside(l),
		}
		s.schemas[name] = t.schema // the server's columns may change meanwhile
	}
}

// startingLayout returns the layout of the state with which a table of the trial plan starts.
func (t *declaredTable) startingLayout(job resolved.Record) (_ layout, isStoredOnce bool) {
	hasSource := func(signature string) bool {
		return slices.ContainsFunc(job.Names, func(name string) bool { return strings.Contains("/"+name, "/"+t.Name+" "+signature) })
	}

	// Only a new plan version converts a table that is stored twice, as all tables of the trial plan are.
	if job.PlanVersion >= plan.TablesVersion && hasSource(t.signature) {
		return layout{}, false
	}

	var saved resolved.Schema
	if i := slices.IndexFunc(job.Schemas, func(s resolved.Schema) bool { return s.Table == t.Name }); i >= 0 && t.Inferred {
		saved = job.Schemas[i]
	}
	if l := t.savedLayout(saved); l.fits(t.Table) && hasSource(l.signature(t.Table)) {
		return l, true
	}

	// A declared table saves no layout, because it stores all its columns.
	l := t.newLayout(saved.Stored)
	return l, !t.queried.NeedsHistory || hasSource(l.signature(t.Table))
}

// joinedColumnsOutside returns the columns that temporal joins use and that l lacks.
func (t *declaredTable) joinedColumnsOutside(l layout) (names []string) {
	for i, isJoined := range t.queried.JoinedAsOf {
		if isJoined && fieldIndex(l.stored, t.Columns[i]) < 0 {
			names = append(names, t.Columns[i].Name)
		}
	}
	return names
}

func (s *Session) declaresStorableTable(statement syntax.Statement) bool {
	c, ok := statement.(*syntax.CreateTable)
	if !ok {
		return false
	}
	name, _ := s.connectorOf(c)
	return s.Connectors[name] != nil && s.Connectors[name].ReadTable != nil
}

// checkStorage verifies that the script uses the table as it did when the storage was chosen.
func (t *declaredTable) checkStorage() {
	if t.storage == nil {
		return
	}
	for i, isUsed := range t.Used {
		if isUsed && !t.storage.used[i] || t.queried.JoinedAsOf != nil && !t.storage.hasVersions {
			t.Fail("connector", "internal error: the state of %s lacks what a query needs; add SET plan_version = 1 to the script", t.Name)
		}
	}
}

// narrowed returns the table with only its stored columns.
func (t *declaredTable) narrowed() *Table {
	narrow := *t.Table
	narrow.Columns = slices.Clone(t.storage.stored)
	narrow.Key = t.keyIn(narrow.Columns)
	narrow.NotNull = make([]bool, len(narrow.Columns))
	narrow.Used = make([]bool, len(narrow.Columns))
	for position, c := range narrow.Columns {
		if i := fieldIndex(t.Columns, c); i >= 0 {
			narrow.NotNull[position] = t.NotNull[i]
			narrow.Used[position] = t.storage.used[i]
		}

		// The job ignores a migration of an unused column, whose larger values a later edit may need.
		if t.Inferred && c.Type.Kind.IsInteger() && !narrow.Used[position] {
			narrow.Columns[position].Type = value.BigInt.Type()
		}
	}
	return &narrow
}

// readStored adds the source and the state of the table.
func (t *declaredTable) readStored(p *model.Pipeline, name string) (plan.Input, error) {
	narrow := t.narrowed()
	labels := lists.Map(narrow.Columns, func(c value.Field) string { return value.Label(c.Name, c.Type) })
	showColumns := func(d *model.Definition) {
		d.KeyColumns = lists.Map(narrow.Key, func(i int) string { return labels[i] })
		d.ValueColumns = labels
	}
	first := logical.Schema{Name: t.Name, Columns: t.storage.firstColumns, Key: t.keyIn(t.storage.firstColumns)}
	firstNode := len(p.Nodes())
	rows, versions, err := t.connector.ReadTable(p, narrow, StoredUse{
		Name:          name,
		Options:       []model.Option{naming.TableRows(first, t.signature), showColumns},
		IsWidened:     t.storage.isWidened(),
		NeedsVersions: t.storage.hasVersions,
	})
	if err != nil {
		return plan.Input{}, err
	}
	t.attachSchema(p)
	if columns := t.storage.unstoredJoinColumns; columns != nil {
		for _, n := range p.Nodes()[firstNode:] {
			stages.Annotate(n, widenedForJoin{columns: columns})
		}
	}

	stored := &plan.StoredTable{Rows: rows, Versions: versions, Columns: narrow.Columns, MinWidth: t.storage.firstWidth}
	return stored.Input(t.Columns), nil
}
