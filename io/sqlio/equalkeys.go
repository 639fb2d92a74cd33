package sqlio

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/io/internal/dbcatalog"
)

// This file handles keys that differ in the pipeline, and are equal in the database, such as Ann and ann:
//
//	Ann is deleted, and ann is new    the row stays, and gets the new key
//	Ann stays, and ann is new         the commit fails, because the table cannot have both rows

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
		if c.role&transient == 0 || w.table.isExact(c.row, m) {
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

// eachMatch visits the rows with the given roles whose keys are in the table.
func (w *tableWriter) eachMatch(ctx context.Context, roles role, visit func(rowChange, keyMatch) error) error {
	return w.lookUpRows(ctx, roles, func(changes []rowChange) error {
		matches, err := w.table.matchKeys(ctx, w.x.tx, rowsOfChanges(changes))
		for i, m := range matches {
			if m.Text != "" && err == nil {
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

// recordNewKeys follows the writing of changes. It records the stored key of each new one, for checkNewKeys.
func (w *tableWriter) recordNewKeys(ctx context.Context, changes []rowChange) error {
	var added []rowChange
	for _, c := range changes {
		if c.role&newKey != 0 && !c.isHeld {
			added = append(added, c)
		}
	}
	if len(added) == 0 {
		return nil
	}
	matches, err := w.table.matchKeys(ctx, w.x.tx, rowsOfChanges(added))
	if err != nil {
		return err
	}
	var record []byte
	for i, m := range matches {
		c := added[i]
		if m.Text == "" {
			return fmt.Errorf("the table lacks the key of the row %s after its insertion; remove the trigger, or the condition of the view, that hides the row "+
				"or changes its key, or convert the key in the job as its column does", w.table.jsonOf(c.row, everyField))
		}

		// Most tables store their keys exactly, and need no lookup before the writes.
		if !w.checksOverwrites && !w.table.isExact(c.row, m) {
			w.upserter.changesKeys.Store(true)
			return errStartOver
		}
		w.hasRoundedKeys = w.hasRoundedKeys || m.isRounded
		record = binary.BigEndian.AppendUint64(record[:0], uint64(c.index))
		record = append(record, w.table.keyOrEmpty(c.row)...)
		if err := w.newKeys.Add([]byte(m.Text), record); err != nil {
			return err
		}
	}
	return nil
}

// checkNewKeys returns an error if two new keys of the commit have the same stored key.
func (w *tableWriter) checkNewKeys(context.Context) error {
	var pair []int
	err := w.newKeys.Each(func(records [][]byte) {
		if i := slices.IndexFunc(records, func(r []byte) bool { return !bytes.Equal(r[8:], records[0][8:]) }); i > 0 && pair == nil {
			pair = []int{int(binary.BigEndian.Uint64(records[0])), int(binary.BigEndian.Uint64(records[i]))}
		}
	})
	if err != nil || pair == nil {
		return err
	}

	var rows []any
	err = w.eachGroup(newKey, func(changes []rowChange) error {
		rows = append(rows, rowsOfChanges(slices.DeleteFunc(changes, func(c rowChange) bool { return !slices.Contains(pair, c.index) }))...)
		return nil
	})
	if err != nil || len(rows) < 2 { // one of them is in quarantine
		return err
	}
	return w.sharedKeyError(rows[1], "the row "+string(w.table.jsonOf(rows[0], everyField)))
}

// checkOverwrites returns an error if a new key would overwrite the row of another key from an earlier commit. A row may
// also be in the table because the job repeats its input after a restore. Its key then has the same spelling. Rounding
// leaves no such trace, so a new key of a table with rounded keys may select only an equal row.
func (w *tableWriter) checkOverwrites(ctx context.Context) error {
	if !w.checksOverwrites {
		return nil
	}
	return w.eachMatch(ctx, newKey, func(c rowChange, m keyMatch) error {
		row := c.row
		if w.deleted.rewritten[m.Text] || w.table.isExact(row, m) && !w.hadRoundedKeys {
			return nil
		}
		differs := !w.table.isSpelledAs(row, m.Key)
		err := w.x.underSavepoint(ctx, func() error {
			statement, args := w.table.insertStatement(w.table.written, w.table.valuesOf(row))
			if result, err := w.x.tx.ExecContext(ctx, statement+w.table.onConflict, args...); err == nil {
				changed, _ := result.RowsAffected()
				differs = differs || changed > 0
			}
			return errUndo // the write reports an error again
		})
		if !errors.Is(err, errUndo) {
			return err
		}
		if !differs {
			return nil
		}

		where, args := w.table.whereKeyIn([]any{row})
		stored, err := dbcatalog.QueryTexts(ctx, w.x.tx, "SELECT "+w.table.columnList(w.table.written)+where, args...)
		if err != nil {
			return err
		}
		return w.sharedKeyError(row, fmt.Sprintf("the stored row %q", slices.Concat(stored...)))
	})
}

// roundingToken returns the token whose presence shows that the sink has written a rounded key.
func (d *database) roundingToken() string {
	return fmt.Sprintf("rounded:%.16x", sha256.Sum256([]byte(d.name)))
}

// sharedKeyError rejects a row that is never quarantined, because its later deletion would remove the other row.
func (w *tableWriter) sharedKeyError(row any, other string) error {
	reason := fmt.Errorf("the database rounds or folds its key to that of %s, and can hold only one of them; change the type or collation of the key, "+
		"or delete a stored row that the result no longer has, and restart; or else start with new state, and give the sink a longer key, "+
		"or round or lowercase the key in the job and keep one row of each, as with DISTINCT ON", other)
	return rejection.Refuse(rejection.Row{Element: w.table.jsonOf(row, everyField), Reason: reason})
}
