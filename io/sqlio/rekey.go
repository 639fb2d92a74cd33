package sqlio

import (
	"context"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/internal/dbcatalog"
	"github.com/millrace/millrace/io/internal/dberror"
)

// This file handles a parent whose key changes, which a changelog shows as a deletion and an insertion. The new row needs a
// unique value of the old one, whose deletion waits for children, which in turn need the new row.

// resolveKeyChanges updates the keys of such rows in place. It reports whether it has changed any.
func (w *tableWriter) resolveKeyChanges(ctx context.Context, duplicates []*postponedChange) (isChanged bool, _ error) {
	awaitsChildren := w.deletionsAwaitChildren()
	if !awaitsChildren && slices.ContainsFunc(w.referrers, w.refersToKey) { // the children are meant to keep the old key
		return false, nil
	}

	var blocked *postponedChange
	for _, c := range duplicates {
		i := slices.IndexFunc(c.blockers, func(holder *postponedChange) bool { return holder.deletes() && !holder.isDone })
		if i < 0 {
			continue
		}
		holder := c.blockers[i]
		err := w.x.underSavepoint(ctx, func() error {
			return asRowError(ctx, w.table.update(ctx, w.x.tx, holder.row, c.row, w.table.allFields()))
		})
		switch {
		case err == nil: // retrying c then finds its row unchanged
			w.postponed.removeSuperseded(w.table, []rowChange{holder.rowChange})
			isChanged = true
		case !isRowError(err):
			return false, err
		case !c.isDeferrable && (c.storedKey != "" || causeOf(err) == dberror.BrokenReference):
			blocked = c
		}
	}
	if !isChanged && blocked != nil && awaitsChildren {
		return false, w.failExchange(blocked)
	}
	return isChanged, nil
}

// deletionsAwaitChildren reports whether rows that refer to the table lack their new parents.
func (w *tableWriter) deletionsAwaitChildren() bool {
	lacksParent := func(c *postponedChange) bool { return c.conflict.cause == dberror.BrokenReference }
	return slices.ContainsFunc(w.referrers, func(r referrer) bool {
		return slices.ContainsFunc(w.x.writerOf(r.child).postponed.remaining(netWrite), lacksParent)
	})
}

func (w *tableWriter) refersToKey(r referrer) bool {
	return slices.ContainsFunc(r.path[0].ParentColumns, func(column string) bool {
		return slices.Contains(w.table.keyFieldIndexes, indexOfColumn(w.table.fields, column))
	})
}

// update gives the stored row with the key of old the given fields of another row.
func (p *upsertPlan) update(ctx context.Context, q dbcatalog.Executor, old, now any, fields []int) error {
	a := &statementArgs{dialect: p.dialect}
	assignments := lists.Map(fields, func(i int) string {
		return p.quotedFieldColumns[i] + " = " + a.bindAs(p.written[i], p.fieldValue(now, i), p.written[i].SQLType)
	})
	statement := "UPDATE " + p.fromClause + " SET " + strings.Join(assignments, ", ") + " WHERE " + p.keyCondition(a, old, roundedType)
	_, err := q.ExecContext(ctx, statement, a.args...)
	if dberror.SQLState(err) == "428C9" { // an identity column cannot be updated
		return causedError{err, dberror.BrokenReference}
	}
	return err
}
