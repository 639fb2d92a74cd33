package sqlio

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/io/internal/dberror"
)

// This file keeps the deletion of a key from removing the row of another one that is equal in the database. If Ann is
// deleted and ann is new, the row stays, and gets the new key.

// deletedKeys describes the deletions from a table.
type deletedKeys struct {
	// keys has the rows that the commit deletes.
	keys keySet
	// spared has the rows that a deleted key selects, although they belong to another key. The commit writes those of rewritten.
	spared, rewritten keySet
}

// findDeletedKeys sets w.deleted.
func (w *tableWriter) findDeletedKeys(ctx context.Context) error {
	w.deleted = deletedKeys{keys: keySet{}, spared: keySet{}, rewritten: keySet{}}
	err := w.eachMatch(ctx, deletions, func(c rowChange, m keyMatch) error {
		if m.Text == "" {
			return nil
		}
		if w.ownsStoredRow(c, m) {
			w.deleted.keys[m.Text] = true
		}
		w.deleted.spared[m.Text] = !w.deleted.keys[m.Text]
		return nil
	})
	maps.DeleteFunc(w.deleted.spared, func(_ string, isSpared bool) bool { return !isSpared })
	if err != nil || len(w.deleted.keys) == 0 {
		return err
	}
	return w.eachMatch(ctx, netWrite, func(c rowChange, m keyMatch) error {
		if !w.deleted.keys[m.Text] {
			return nil
		}
		return w.keepRewrittenRow(ctx, c.row, m.Text)
	})
}

// ownsStoredRow reports whether a deletion may remove the row that its key selects. A key that was not in the result has
// a row only if the job repeats its input. A mirror leaves a doubtful row to the comparison.
func (w *tableWriter) ownsStoredRow(c rowChange, m keyMatch) bool {
	if c.role&transient == 0 {
		return true
	}
	change := w.table.changeOfKey(c.row, m)
	if change == 0 || w.destination == nil {
		return change&respelled == 0
	}
	w.hasDoubt.Store(true)
	return false
}

// checkHiddenRows returns an error if a policy may hide a row that the commit deletes. Only an upsert reveals such a row.
func (w *tableWriter) checkHiddenRows(ctx context.Context) error {
	if w.net == nil || !w.table.security.IsActive {
		return nil
	}
	mayBeQuarantined := w.quarantine.Scope != rejection.NoRows && !w.table.lacksPolicy()
	return w.eachMatch(ctx, deletions, func(c rowChange, m keyMatch) error {
		if m.Text != "" || c.role&transient != 0 || mayBeQuarantined {
			return nil
		}
		trial, err := w.tryUpsert(ctx, c.row)
		if err == nil && dberror.SQLState(trial.failure) == insufficientPrivilege {
			err = causedError{fmt.Errorf("row-level security may hide the deleted row %s; add a policy that lets this user select, write and delete it",
				w.table.jsonOf(c.row, everyField)), dberror.NotARow}
		}
		return err
	})
}

// An upsertTrial is the outcome of an upsert that was rolled back.
type upsertTrial struct {
	changedRows int64
	failure     error
}

func (w *tableWriter) tryUpsert(ctx context.Context, row any) (trial upsertTrial, _ error) {
	err := w.x.underSavepoint(ctx, func() error {
		statement, args := w.table.insertStatement(w.table.written, w.table.valuesOf(row))
		result, err := w.x.tx.ExecContext(ctx, statement+w.table.onConflict, args...)
		if err == nil {
			trial.changedRows, err = result.RowsAffected()
		}
		trial.failure = err
		return errUndo
	})
	if errors.Is(err, errUndo) {
		return trial, nil
	}
	return trial, err
}

// eachMatch visits the rows with the given roles, and their matches.
func (w *tableWriter) eachMatch(ctx context.Context, roles role, visit func(rowChange, keyMatch) error) error {
	return w.lookUpRows(ctx, roles, func(changes []rowChange) error {
		matches, err := w.table.matchKeys(ctx, w.x.tx, rowsOfChanges(changes))
		for i, m := range matches {
			if err == nil {
				err = visit(changes[i], m)
			}
		}
		return err
	})
}

// lookUpRows calls query with the rows of the given roles. It omits a row whose key the database rejects as a parameter.
func (w *tableWriter) lookUpRows(ctx context.Context, roles role, query func(rows []rowChange) error) error {
	var try func(rows []rowChange) error
	try = func(rows []rowChange) error {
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
		for part := range slices.Chunk(changes, w.table.keysPerCondition()) {
			if err := try(part); err != nil {
				return err
			}
			stalls.ReportProgress(ctx)
		}
		return nil
	})
}

func rowsOfChanges(changes []rowChange) []any {
	return lists.Map(changes, func(c rowChange) any { return c.row })
}

// keepRewrittenRow exempts a row from its deletion, and gives it the new form of its key, which an upsert does not write.
// If a foreign key rejects that update, the row keeps its equal key.
func (w *tableWriter) keepRewrittenRow(ctx context.Context, row any, stored string) error {
	delete(w.deleted.keys, stored)
	w.deleted.spared[stored] = true
	w.deleted.rewritten[stored] = true
	err := w.x.underSavepoint(ctx, func() error {
		if err := w.table.update(ctx, w.x.tx, row, row, w.table.keyFieldIndexes); err != nil {
			return asRowError(ctx, err)
		}
		matches, err := w.table.matchKeys(ctx, w.x.tx, []any{row})
		if err != nil {
			return err
		}
		if matches[0].Text == stored {
			return errUndo
		}
		w.deleted.spared[matches[0].Text] = true
		w.deleted.rewritten[matches[0].Text] = true
		return nil
	})
	if isRowError(err) {
		return nil
	}
	return err
}
