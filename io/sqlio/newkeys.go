package sqlio

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/io/internal/dbcatalog"
)

// This file checks that each new key of a commit gets a row of its own, although the database may treat it as equal to
// another key.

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
		change := w.table.changeOfKey(c.row, m)
		if change != 0 && !w.checksOverwrites {
			w.upserter.changesKeys.Store(true)
			return errStartOver
		}
		w.keyChanges |= change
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
// leaves no such trace, so a new key of a table with rounded keys may select only an equal row. The runner decides the other cases.
func (w *tableWriter) checkOverwrites(ctx context.Context) error {
	if !w.checksOverwrites {
		return nil
	}
	return w.eachMatch(ctx, newKey, func(c rowChange, m keyMatch) error {
		row := c.row
		if m.Text == "" || w.deleted.rewritten[m.Text] {
			return nil
		}
		change := w.table.changeOfKey(row, m) | w.earlierKeyChanges
		if change != 0 {
			w.hasDoubt.Store(true)
		}
		if change&(rounded|respelled) == 0 {
			return nil
		}
		if change&respelled == 0 { // the write reports a failure of the trial again
			if trial, err := w.tryUpsert(ctx, row); err != nil || trial.changedRows == 0 {
				return err
			}
		}

		where, args := w.table.whereKeyIn([]any{row})
		stored, err := dbcatalog.QueryTexts(ctx, w.x.tx, "SELECT "+w.table.columnList(w.table.written)+where, args...)
		if err != nil {
			return err
		}
		return w.sharedKeyError(row, fmt.Sprintf("the stored row %q", slices.Concat(stored...)))
	})
}

// keyMarks returns the tokens whose presence shows that a table has changed keys of the sink.
func (d *database) keyMarks() map[keyChange]string {
	sum := sha256.Sum256([]byte(d.name))
	return map[keyChange]string{rounded: fmt.Sprintf("rounded:%.12x", sum), converted: fmt.Sprintf("converted:%.12x", sum)}
}

func (w *tableWriter) readKeyMarks(ctx context.Context) error {
	if !w.hasBoundedResult && (w.net == nil || !w.net.has(newKey)) {
		return nil
	}
	for change, token := range w.keyMarks() {
		at, err := lookUpCommitTime(ctx, w.x.tx, token)
		if err != nil {
			return err
		}
		if at != "" {
			w.earlierKeyChanges |= change
		}
	}
	w.checksOverwrites = w.earlierKeyChanges != 0 || w.upserter.changesKeys.Load()
	return nil
}

// sharedKeyError rejects a row that is never quarantined, because its later deletion would remove the other row.
func (w *tableWriter) sharedKeyError(row any, other string) error {
	reason := fmt.Errorf("the database rounds or folds its key to that of %s, and can hold only one of them; change the type or collation of the key, "+
		"or delete a stored row that the result no longer has, and restart; or else start with new state, and give the sink a longer key, "+
		"or round or lowercase the key in the job and keep one row of each, as with DISTINCT ON", other)
	rejected := rejection.Row{Reason: reason}
	w.describe(&rejected, rowChange{row: row})
	return rejection.Refuse(rejected)
}
