package script

import (
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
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
// Invariant: all state downstream of such a table can be rebuilt. An edit that needs another column, or the versions of
// rows, can therefore replace the table with one that is read again.

// A storage describes the state of a table.
type storage struct {
	// columns has the indexes of the stored columns, in ascending order.
	columns []int
	// used is the final value of Table.Used.
	used []bool
}

// chooseStorages plans the script once, to learn how it uses its tables.
func (r *resolver) chooseStorages() {
	s := r.session
	if !slices.ContainsFunc(r.statements, s.declaresStorableTable) || !s.Version.AtLeast(plan.TablesVersion) {
		return
	}
	trial, err := r.plan(s.schemas)
	if err != nil { // executing the script reports the mistake
		return
	}

	s.storages = map[string]*storage{}
	for name, t := range trial.tables {
		if t.connector.ReadTable == nil || t.Key == nil || !t.isRead || t.needsAllColumns() || t.queried.NeedsHistory {
			continue
		}
		chosen := &storage{used: t.Used}
		for i, c := range t.Columns {
			// A column stays after its last use, because removing it would read the table again.
			if !t.Inferred || t.Used[i] || slices.Contains(r.storedColumns[name], c.Name) {
				chosen.columns = append(chosen.columns, i)
			}
		}
		s.storages[name] = chosen
		s.schemas[name] = t.schema // the server's columns may change meanwhile
	}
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
		if isUsed && !t.storage.used[i] || t.queried.NeedsHistory {
			t.Fail("connector", "internal error: the state of %s lacks what a query needs; add SET plan_version = 1 to the script", t.Name)
		}
	}
}

// storedNames returns the value of [resolved.Schema.Stored].
func (t *declaredTable) storedNames() []string {
	if t.storage == nil {
		return nil
	}
	return lists.Map(t.storage.columns, func(i int) string { return t.Columns[i].Name })
}

// narrowed returns the table with only its stored columns.
func (t *declaredTable) narrowed() *Table {
	stored := t.storage.columns
	narrow := *t.Table
	narrow.Columns = lists.Map(stored, func(i int) value.Field { return t.Columns[i] })
	narrow.NotNull = lists.Map(stored, func(i int) bool { return t.NotNull[i] })
	narrow.Used = lists.Map(stored, func(i int) bool { return t.storage.used[i] })
	narrow.Key = lists.Map(t.Key, func(i int) int { return slices.Index(stored, i) })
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
	rows, err := t.connector.ReadTable(p, narrow, name, naming.TableRows(t.queried.Schema(), t.signature), showColumns)
	if err != nil {
		return plan.Input{}, err
	}
	t.attachSchema(p)

	evals := make([]expr.Eval, len(t.Columns))
	for position, i := range t.storage.columns {
		evals[i] = plan.RowColumn(unsafe.Offsetof(plan.Pair{}.Value), position, t.Columns[i].Type.Kind)
	}
	input := plan.InputOf(rows, plan.RejectingInvalid(evals, t.Columns))
	input.IsStored = true
	return input, nil
}
