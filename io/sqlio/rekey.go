package sqlio

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/util/lists"
)

// This file handles a parent whose key changes, which a changelog shows as a deletion and an insertion. The new row needs a
// unique value of the old one, whose deletion waits for children, which in turn need the new row.

// resolveKeyChanges updates the keys of such rows in place. It reports whether it has changed any.
func (w *tableWriter) resolveKeyChanges(ctx context.Context, duplicates []*postponedChange, indexes []uniqueIndex) (isChanged bool, _ error) {
	awaitsChildren := w.deletionsAwaitChildren()
	if !awaitsChildren && slices.ContainsFunc(w.referrers, w.refersToKey) { // the children are meant to keep the old key
		return false, nil
	}

	var blocked *postponedChange
	for _, index := range indexes {
		holders := map[string]*postponedChange{}
		for _, c := range w.postponed.remaining(deletions) {
			holders[index.valueOf(w.keys, cmp.Or(c.old, c.row))] = c
		}
		for _, c := range duplicates {
			holder := holders[index.valueOf(w.keys, c.row)]
			if holder == nil || holder.isDone {
				continue
			}
			err := w.x.underSavepoint(ctx, func() error { return asRowError(ctx, w.replaceRow(ctx, holder, c)) })
			switch {
			case err == nil: // retrying c then finds its row unchanged
				holder.isDone = true
				w.postponed.removeSuperseded(w.keys, []rowChange{holder.rowChange})
				isChanged = true
			case !isRowError(err):
				return false, err
			case !index.isDeferrable && (c.old != nil || causeOf(err) == brokenReference):
				blocked = c
			}
		}
	}
	if !isChanged && blocked != nil && awaitsChildren {
		return false, w.failExchange(blocked)
	}
	return isChanged, nil
}

// deletionsAwaitChildren reports whether rows that refer to the table lack their new parents.
func (w *tableWriter) deletionsAwaitChildren() bool {
	lacksParent := func(c *postponedChange) bool { return c.conflict.cause == brokenReference }
	return slices.ContainsFunc(w.referrers, func(r referrer) bool {
		return slices.ContainsFunc(w.x.writerOf(r.child).postponed.remaining(netWrite), lacksParent)
	})
}

func (w *tableWriter) refersToKey(r referrer) bool {
	return slices.ContainsFunc(r.path[0].parentColumns, func(column string) bool {
		return slices.Contains(w.keys.keyFieldIndexes, indexOfColumn(w.keys.fields, column))
	})
}

func (w *tableWriter) replaceRow(ctx context.Context, deletion, insertion *postponedChange) error {
	if w.keys.overriding != "" {
		return causedError{errors.New("an identity column cannot be updated"), brokenReference}
	}
	all := make([]int, len(w.keys.fields))
	for i := range all {
		all[i] = i
	}
	return w.newBatch().update(ctx, deletion.row, insertion.row, all)
}

// update gives the stored row with the key of old the given fields of another row.
func (b *upsertBatch) update(ctx context.Context, old, now any, fields []int) error {
	p := statementArgs{dialect: b.dialect}
	assignments := lists.Map(fields, func(i int) string { return b.quotedFieldColumns[i] + " = " + p.bind(b.fieldValue(now, i)) })
	statement := "UPDATE " + b.fromClause + " SET " + strings.Join(assignments, ", ") + " WHERE " + b.keyCondition(&p, old)
	_, err := b.tx.ExecContext(ctx, statement, p.args...)
	return err
}
