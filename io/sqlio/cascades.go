package sqlio

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/internal/dbcatalog"
	"github.com/millrace/millrace/io/internal/dberror"
)

// This file guards the deletions of a commit, which could remove a row of the result in two ways:
//
//   - The deletion cascades to a row that has not moved to another parent. It then fails, as it would without ON DELETE.
//   - The deleted key equals one that the commit writes; see equalkeys.go. The deletion is then omitted.

// A deletionGuard returns those of the rows that may be deleted.
type deletionGuard func(ctx context.Context, rows []any) ([]any, error)

func (x *transaction) writerOf(t *tableCommit) *tableWriter {
	return x.writers[slices.IndexFunc(x.writers, func(w *tableWriter) bool { return w.tableCommit == t })]
}

// deleteEarly writes the deletions that need not wait for the rows of other tables.
func (w *tableWriter) deleteEarly(ctx context.Context) error {
	if w.net == nil || !w.net.has(deletions) {
		return nil
	}
	waits := w.deletesLate() && w.x.strategy == inBulk
	if w.net.has(newKey|transient) && (!waits || w.checksOverwrites) {
		if err := w.findDeletedKeys(ctx); err != nil {
			return err
		}
	}
	if waits {
		return nil
	}
	if !w.deletesLate() {
		return w.writeAll(ctx, deletions)
	}

	// New parents may need the unique values of the deleted ones, and would each fail on their own. deleteLate repeats these deletions.
	return w.lookUpRows(ctx, netDeletion, func(changes []rowChange) error {
		rows := rowsOfChanges(changes)
		for _, r := range w.referrers {
			if !w.canSelectChildren(r) {
				return nil
			}
			if children, err := w.readChildKeys(ctx, r, rows); err != nil || len(children) > 0 {
				return err
			}
		}
		b := upsertBatch{upsertPlan: w.table, tx: w.x.tx, guard: w.guardDeletions, deletions: rows}
		return b.flush(ctx)
	})
}

// prepareLateDeletions follows the writes, so that it also finds the rows that they have added.
func (w *tableWriter) prepareLateDeletions(ctx context.Context) error {
	if !w.deletesLate() {
		return nil
	}
	return w.findDeletedKeys(ctx)
}

func (w *tableWriter) deleteLate(ctx context.Context) error {
	if !w.deletesLate() {
		return nil
	}
	return w.writeAll(ctx, deletions)
}

// guardDeletions is the table's [deletionGuard].
func (w *tableWriter) guardDeletions(ctx context.Context, rows []any) ([]any, error) {
	if len(w.deleted.spared) > 0 {
		matches, err := w.table.matchKeys(ctx, w.x.tx, rows)
		if err != nil {
			return nil, err
		}
		var others []any
		for i, m := range matches {
			if !w.deleted.spared[m.Text] {
				others = append(others, rows[i])
			}
		}
		rows = others
	}
	if len(rows) == 0 {
		return nil, nil
	}
	for _, r := range w.referrers {
		if err := w.checkNoCascade(ctx, r, rows); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// canSelectChildren reports whether the children have keys, and no view hides the columns of the foreign key.
func (w *tableWriter) canSelectChildren(r referrer) bool {
	isVisible := !r.involvesView || w.table.hasColumns(r.path[0].ParentColumns) && r.child.table.hasColumns(r.last().Columns)
	return isVisible && !r.child.upserter.inserts
}

func (p *upsertPlan) hasColumns(names []string) bool {
	isHidden := func(name string) bool {
		return !slices.ContainsFunc(slices.Concat(p.written, p.unwritten), func(c dbcatalog.Column) bool { return c.Name == name })
	}
	return !slices.ContainsFunc(names, isHidden)
}

func (w *tableWriter) readChildKeys(ctx context.Context, r referrer, parents []any) (keySet, error) {
	where, args := w.table.whereKeyIn(parents)
	keys, err := r.child.table.queryKeys(ctx, w.x.tx, r.childrenOf(w.table.dialect, where), args)
	if err != nil {
		return nil, fmt.Errorf("looking for the rows of %s that refer to deleted rows: %w", r.child.upserter.table, err)
	}
	return keys, nil
}

// checkNoCascade returns an error if the deletion of rows would cascade to a row of a result.
func (w *tableWriter) checkNoCascade(ctx context.Context, r referrer, rows []any) error {
	child := w.x.writerOf(r.child)
	if !r.cascades() || !w.canSelectChildren(r) || !child.deletesOwnRows() && len(child.postponed.byKey) == 0 {
		return nil
	}
	affected, err := w.readChildKeys(ctx, r, rows)
	if err != nil || len(affected) == 0 {
		return err
	}
	if !child.deletesOwnRows() {
		return child.checkNoneIsPostponed(ctx, affected)
	}

	// A row that is deleted anyway may go with its parent, unless its own deletion could still be rejected.
	var exempt keySet
	if w.x.deletesAtOnce {
		exempt = child.deleted.keys
	} else if child == w {
		where, args := w.table.whereKeyIn(rows)
		if exempt, err = w.table.queryKeys(ctx, w.x.tx, where, args); err != nil {
			return err
		}
	}
	for _, key := range slices.Sorted(maps.Keys(affected)) {
		if !exempt[key] {
			return cascadeError("the row with the key "+key, child.database)
		}
	}
	return nil
}

func cascadeError(row string, child *database) error {
	return causedError{fmt.Errorf("the deletion would cascade to %s of table %s, which its sink has not deleted; "+
		"drop the foreign key or, if the cascade is intended, declare the ownership of that table as shared", row, child.upserter.table), dberror.BrokenReference}
}

// checkNoneIsPostponed guards a table whose user may rely on the cascade. That must still wait for the rows that are yet to move.
func (w *tableWriter) checkNoneIsPostponed(ctx context.Context, affected keySet) error {
	rows := lists.Map(w.postponed.remaining(netWrite), func(c *postponedChange) any { return c.row })
	matches, err := w.table.matchKeys(ctx, w.x.tx, rows)
	if slices.ContainsFunc(matches, func(m keyMatch) bool { return affected[m.Text] }) {
		return causedError{fmt.Errorf("the deletion would cascade to a row of table %s whose update is rejected", w.upserter.table), dberror.BrokenReference}
	}
	return err
}
