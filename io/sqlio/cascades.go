package sqlio

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/util/lists"
)

// This file guards the deletions from a table to which tables of the same commit refer. They follow all writes, and could
// remove a row of the result in two ways:
//
//   - The deletion cascades to a row that has not moved to another parent. It then fails, as it would without ON DELETE.
//   - The database rounds keys or ignores their case, so a deleted key equals one that was just written. It is then omitted.
//
// Only the database can compare keys, so all keys here are in the form that it returns.

// lateDeletions describes the deletions from such a table.
type lateDeletions struct {
	// keys has the rows that the commit deletes.
	keys keySet
	// rewritten has the rows that it deletes under one form of their keys, and writes under another.
	rewritten keySet
}

type keySet map[string]bool

// A deletionGuard returns those of the rows that may be deleted.
type deletionGuard func(ctx context.Context, b *upsertBatch, rows []any) ([]any, error)

func (x *transaction) writerOf(t *tableCommit) *tableWriter {
	return x.writers[slices.IndexFunc(x.writers, func(w *tableWriter) bool { return w.tableCommit == t })]
}

// findDeletedKeys sets w.late.
func (w *tableWriter) findDeletedKeys(ctx context.Context) error {
	if !w.deletesLate() {
		return nil
	}
	b := w.newBatch()
	w.late = lateDeletions{keys: keySet{}, rewritten: keySet{}}
	err := w.lookUpRows(ctx, deletions, func(rows []any) error {
		keys, err := b.readStoredKeys(ctx, rows)
		maps.Copy(w.late.keys, keys)
		return err
	})
	if err != nil || len(w.late.keys) == 0 {
		return err
	}

	return w.lookUpRows(ctx, netWrite, func(rows []any) error {
		rewritten, _, err := b.partitionByStoredKey(ctx, rows, w.late.keys)
		if err != nil {
			return err
		}
		for _, row := range rewritten {
			if err := w.keepRewrittenRow(ctx, b, row); err != nil {
				return err
			}
		}
		return nil
	})
}

// lookUpRows calls query with the rows of the given roles. It omits a row whose key the database rejects as a parameter.
func (w *tableWriter) lookUpRows(ctx context.Context, roles role, query func(rows []any) error) error {
	var try func(rows []any) error
	try = func(rows []any) error {
		if w.x.strategy == inBulk {
			return asRowError(ctx, query(rows))
		}
		err := w.x.underSavepoint(ctx, func() error { return asRowError(ctx, query(rows)) })
		switch {
		case !isRowError(err):
			return err
		case len(rows) == 1:
			return nil
		}
		if err := try(rows[:len(rows)/2]); err != nil {
			return err
		}
		return try(rows[len(rows)/2:])
	}
	return w.eachGroup(roles, func(changes []rowChange) error {
		for part := range slices.Chunk(changes, w.keys.keysPerCondition()) {
			if err := try(lists.Map(part, func(c rowChange) any { return c.row })); err != nil {
				return err
			}
		}
		return nil
	})
}

// keepRewrittenRow exempts a row from its deletion, and gives it the new form of its key, which an upsert does not write.
func (w *tableWriter) keepRewrittenRow(ctx context.Context, b *upsertBatch, row any) error {
	exempt := func() error {
		keys, err := b.readStoredKeys(ctx, []any{row})
		for key := range keys {
			delete(w.late.keys, key)
			w.late.rewritten[key] = true
		}
		return err
	}
	if err := exempt(); err != nil { // a foreign key may reject the update
		return err
	}

	p := statementArgs{dialect: b.dialect}
	assignments := lists.Map(b.keyFieldIndexes, func(i int) string { return b.quotedFieldColumns[i] + " = " + p.bind(b.fieldValue(row, i)) })
	update := "UPDATE " + b.fromClause + " SET " + strings.Join(assignments, ", ") + " WHERE " + b.keyCondition(&p, row)
	if _, err := b.tx.ExecContext(ctx, update, p.args...); err != nil {
		return err
	}
	return exempt()
}

// guardDeletions is the table's [deletionGuard].
func (w *tableWriter) guardDeletions(ctx context.Context, b *upsertBatch, rows []any) ([]any, error) {
	_, rows, err := b.partitionByStoredKey(ctx, rows, w.late.rewritten)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	for _, r := range w.referrers {
		if err := w.checkNoCascade(ctx, b, r, rows); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// checkNoCascade returns an error if the deletion of rows would cascade to a row of a result.
func (w *tableWriter) checkNoCascade(ctx context.Context, b *upsertBatch, r referrer, rows []any) error {
	// The user may rely on the cascade for rows that no sink deletes. It must still wait for the rows that are yet to move.
	child := w.x.writerOf(r.child)
	if !r.cascades || !child.deletesOwnRows() && len(child.postponed.byKey) == 0 {
		return nil
	}

	p := statementArgs{dialect: b.dialect}
	query := fmt.Sprintf("SELECT %s FROM %s WHERE (%s) IN (SELECT %s%s)",
		child.keys.keyColumnList(), child.keys.fromClause, strings.Join(r.columns, ", "), strings.Join(r.parentColumns, ", "), b.whereKeyIn(&p, rows))
	affected, err := queryKeySet(ctx, b.tx, query, p.args)
	if err != nil || len(affected) == 0 {
		return err
	}

	// A row that is deleted anyway may go with its parent, unless its own deletion could still be rejected.
	var exempt keySet
	if w.x.deletesAtOnce {
		exempt = child.late.keys
	} else if child == w {
		if exempt, err = b.readStoredKeys(ctx, rows); err != nil {
			return err
		}
	}
	if !child.deletesOwnRows() && child.postponed.remaining(netWrite) == nil {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(affected)) {
		if !exempt[key] {
			return causedError{fmt.Errorf("the deletion would cascade to the row with the key %s of table %s, which its sink has not deleted; "+
				"drop the foreign key or, if the cascade is intended, declare the ownership of that table as shared", key, child.upserter.table), brokenReference}
		}
	}
	return nil
}

// partitionByStoredKey separates the rows that select one of the keys. That is rare, so it first tests all rows with one query.
func (b *upsertBatch) partitionByStoredKey(ctx context.Context, rows []any, keys keySet) (matching, others []any, _ error) {
	if len(keys) == 0 {
		return nil, rows, nil
	}
	stored, err := b.readStoredKeys(ctx, rows)
	maps.DeleteFunc(stored, func(key string, _ bool) bool { return !keys[key] })
	switch {
	case err != nil, len(stored) == 0:
		return nil, rows, err
	case len(rows) == 1:
		return rows, nil, nil
	}
	for half := range slices.Chunk(rows, (len(rows)+1)/2) {
		found, rest, err := b.partitionByStoredKey(ctx, half, keys)
		if err != nil {
			return nil, nil, err
		}
		matching = append(matching, found...)
		others = append(others, rest...)
	}
	return matching, others, nil
}

// readStoredKeys returns the keys in the table that equal the key of one of the rows.
func (b *upsertBatch) readStoredKeys(ctx context.Context, rows []any) (keySet, error) {
	p := statementArgs{dialect: b.dialect}
	query := "SELECT " + b.keyColumnList() + b.whereKeyIn(&p, rows)
	return queryKeySet(ctx, b.tx, query, p.args)
}

func (p *upsertPlan) keyColumnList() string {
	return strings.Join(lists.Map(p.keyFieldIndexes, func(i int) string { return p.quotedFieldColumns[i] }), ", ")
}

func queryKeySet(ctx context.Context, tx *sql.Tx, query string, args []any) (keySet, error) {
	rows, err := queryTexts(ctx, tx, query, args...)
	keys := keySet{}
	for _, values := range rows {
		keys[fmt.Sprintf("%q", values)] = true
	}
	return keys, err
}
