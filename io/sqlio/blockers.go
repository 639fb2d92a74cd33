package sqlio

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/internal/dbcatalog"
	"github.com/millrace/millrace/io/internal/dberror"
)

// This file finds the postponed changes that wait for each other. An index can have expressions, collations and operators, so
// the database selects the row that has the unique value of a change.

// findBlockers sets the stored key and the blockers of each change.
func (w *tableWriter) findBlockers(ctx context.Context, changes []*postponedChange) error {
	matches, err := w.table.matchKeys(ctx, w.x.tx, lists.Map(changes, func(c *postponedChange) any { return c.row }))
	if err != nil {
		return err
	}
	byStoredKey := map[string]*postponedChange{}
	for i, c := range changes {
		c.storedKey = matches[i].Text
		c.blockers = nil
		c.isExplained = false
		byStoredKey[c.storedKey] = c
	}

	duplicates, _ := lists.Partition(changes, func(c *postponedChange) bool { return c.conflict.cause == dberror.DuplicateValue })
	if len(duplicates) == 0 {
		return nil
	}
	indexes, err := w.table.dialect.UniqueIndexes(ctx, w.x.tx, w.upserter.table)
	for _, x := range slices.DeleteFunc(indexes, w.table.isKey) {
		for chunk := range slices.Chunk(duplicates, min(keysPerLookup, 1+maxParameters/len(w.table.fields))) {
			if err := w.findHolders(ctx, x, chunk, byStoredKey); err != nil {
				return err
			}
		}
	}
	return err
}

// findHolders adds the blockers in one index. It ignores an index that the database cannot evaluate outside the table.
func (w *tableWriter) findHolders(ctx context.Context, x dbcatalog.UniqueIndex, changes []*postponedChange, byStoredKey map[string]*postponedChange) error {
	a := &statementArgs{dialect: w.table.dialect}
	selects := make([]string, len(changes))
	for i, c := range changes {
		condition := w.table.conflictCondition(a, x, c.row)
		if condition == "" {
			return nil
		}
		selects[i] = fmt.Sprintf("SELECT %d, %s FROM %s WHERE %s", i, w.table.storedForms(), w.table.fromClause, condition)
	}
	_, err := w.x.tryQuery(ctx, strings.Join(selects, " UNION ALL "), a.args, func(values []any) {
		c := changes[asInt(values[0])]
		key := w.table.storedKey(values[1:]).Text
		if key == c.storedKey {
			return
		}
		c.isExplained = true
		if holder := byStoredKey[key]; holder != nil {
			c.blockers = append(c.blockers, holder)
			c.isDeferrable = x.IsDeferrable
		}
	})
	return err
}

// isKey reports whether an index consists of the columns of the sink's key.
func (p *upsertPlan) isKey(x dbcatalog.UniqueIndex) bool {
	indexed := lists.Map(x.Terms, func(t dbcatalog.IndexTerm) string { return t.Column })
	key := lists.Map(p.keyFieldIndexes, func(i int) string { return p.written[i].Name })
	slices.Sort(indexed)
	slices.Sort(key)
	return slices.Equal(indexed, key)
}

// conflictCondition returns an SQL condition for the stored rows that conflict with a row in an index, or "" if the
// index has nothing that the sink writes. It ignores the other columns.
func (p *upsertPlan) conflictCondition(a *statementArgs, x dbcatalog.UniqueIndex, row any) string {
	bindField := func(i int) string { return a.bindAs(p.written[i], p.fieldValue(row, i), roundedType(p.written[i])) }
	var terms []string
	for _, t := range x.Terms {
		if i := slices.IndexFunc(p.written, func(c dbcatalog.Column) bool { return c.Name == t.Column }); i >= 0 {
			terms = append(terms, fmt.Sprintf("%s %s %s", p.quotedFieldColumns[i], t.Operator, bindField(i)))
		}
		if t.Expression != "" {
			fields := lists.Map(p.allFields(), func(i int) string { return bindField(i) + " AS " + p.quotedFieldColumns[i] })
			terms = append(terms, fmt.Sprintf("(%s) %s (SELECT %[1]s FROM (SELECT %[3]s) sent)", t.Expression, t.Operator, strings.Join(fields, ", ")))
		}
	}
	if terms != nil && x.Predicate != "" {
		terms = append(terms, "("+x.Predicate+")")
	}
	return strings.Join(terms, " AND ")
}

// addTreeBlockers adds the blockers from the foreign keys of a table to itself. A new row waits for its parent, and a
// deletion for those of its children. The table lacks the new rows, so this compares values, and may miss some.
func (w *tableWriter) addTreeBlockers(changes []*postponedChange) {
	for _, r := range w.referrers {
		if r.child != w.tableCommit || len(r.path) > 1 {
			continue
		}
		parents := map[string]*postponedChange{}
		for _, c := range changes {
			parents[w.table.textOfColumns(c.row, r.last().ParentColumns)] = c
		}
		for _, c := range changes {
			switch parent := parents[w.table.textOfColumns(c.row, r.last().Columns)]; {
			case parent == nil:
			case parent.deletes():
				parent.blockers = append(parent.blockers, c)
			default:
				c.blockers = append(c.blockers, parent)
			}
		}
	}
}

// textOfColumns returns the values of a row in those of the columns that the sink writes.
func (p *upsertPlan) textOfColumns(row any, columns []string) (text string) {
	for _, column := range columns {
		if i := indexOfColumn(p.fields, column); i >= 0 {
			text += fmt.Sprintf("%#v,", p.comparableValue(row, i))
		}
	}
	return text
}

func blockersOf(c *postponedChange) []*postponedChange { return c.blockers }

// reach returns the unvisited changes that the edges lead to from the given ones, each after those that it leads to.
func reach(from []*postponedChange, edges func(*postponedChange) []*postponedChange, isVisited map[*postponedChange]bool) (ordered []*postponedChange) {
	var visit func(list []*postponedChange)
	visit = func(list []*postponedChange) {
		for _, c := range list {
			if !isVisited[c] {
				isVisited[c] = true
				visit(edges(c))
				ordered = append(ordered, c)
			}
		}
	}
	visit(from)
	return ordered
}

// findCycles returns the groups of changes that all wait for each other, by Kosaraju's algorithm.
func findCycles(changes []*postponedChange) (cycles [][]*postponedChange) {
	waiters := map[*postponedChange][]*postponedChange{}
	for _, c := range changes {
		for _, blocker := range c.blockers {
			waiters[blocker] = append(waiters[blocker], c)
		}
	}
	waitersOf := func(c *postponedChange) []*postponedChange { return waiters[c] }

	isVisited := map[*postponedChange]bool{}
	for _, c := range slices.Backward(reach(changes, waitersOf, map[*postponedChange]bool{})) {
		if group := reach([]*postponedChange{c}, blockersOf, isVisited); len(group) > 1 {
			cycles = append(cycles, group)
		}
	}
	return cycles
}
