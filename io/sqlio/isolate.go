package sqlio

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/io/internal/commitbuffer"
)

// This file isolates the rows that the database rejects; see package rejection. After a transaction has failed because
// of a row, another one writes ranges of rows under a savepoint. It halves a range that fails, and doubles the next one
// after a success, so the cost is a few statements per rejected row.

// An isolation selects the rejected rows that a transaction looks for.
type isolation uint8

const (
	isolateNothing isolation = iota
	// isolateInvalid finds the rows with invalid values. The transaction fails if other rows conflict, because those may be
	// accepted once they are written together, or with their intermediate changes.
	isolateInvalid
	isolateAll
)

// A rowID identifies an element of a batch. A net change has the ID of the last change that it includes.
type rowID struct {
	batch string
	index int
}

func (id rowID) String() string { return id.batch + "-" + strconv.Itoa(id.index) }

// A rowError is the failure of an [Apply] because of one of its rows.
type rowError struct {
	error
	cause cause
}

func (e rowError) Unwrap() error { return e.error }

func isRowError(err error) bool { return errors.As(err, new(rowError)) }

// writeAroundRejected writes the chunks after a row has failed them. The net chunks may be nil.
func (d *database[T]) writeAroundRejected(ctx context.Context, c *commitRun, net, parts []batchChunk) error {
	preferred := net
	if net == nil {
		preferred = parts
	}
	err := d.writeChunks(ctx, c, preferred, isolateInvalid)
	if !isRowError(err) {
		return err
	}

	// The invalid rows are now in quarantine, so the others may succeed together.
	err = d.writeNetOrAll(ctx, c, net, parts)
	if !isRowError(err) {
		return err
	}

	// The change that resolves a conflict may be in any chunk, so they share a transaction.
	c.maxRows = unlimitedRows
	return d.writeChunks(ctx, c, parts, isolateAll)
}

// A rowWriter passes the rows of one transaction to the sink's [Apply].
type rowWriter[T any] struct {
	*database[T]
	tx         *sql.Tx
	isolation  isolation
	quarantine rejection.Quarantine
	netting    netting[T]
	attempt    *applyAttempt

	// span is the number of rows of the next range.
	span int
	// rejected has the rows that are not in quarantine yet.
	rejected []rejection.Row
	// conflict is the first error that isolateInvalid has passed over.
	conflict error

	// keys reads the rows of a built-in Apply while the writer isolates rows, and is otherwise nil.
	keys              *upsertBatch
	postponed         changeQueue[T]
	warnedOfCollision bool
}

func (d *database[T]) newRowWriter(ctx context.Context, tx *sql.Tx, mode isolation) *rowWriter[T] {
	w := &rowWriter[T]{
		database: d, tx: tx, isolation: mode, quarantine: rejection.QuarantineOf(ctx), netting: nettingOf(d.apply),
		attempt: &applyAttempt{isIsolating: mode != isolateNothing}, span: maxTransactionRows,
	}
	if mode != isolateNothing && w.netting.upserter != nil {
		w.keys = w.netting.upserter.keyReader()
	}
	return w
}

// writeRows writes the rows of p in the range [from, to), except those in quarantine.
func (w *rowWriter[T]) writeRows(ctx context.Context, p batchChunk, from, to int) error {
	for from < to {
		start, end, err := w.skipBlocked(p, from, min(from+w.span, to))
		if err != nil {
			return err
		}
		from = start
		rows, err := w.decode(p, from, end)
		if err != nil {
			return err
		}
		err = w.tryRows(ctx, rows)
		failure, isCausedByRow := errors.AsType[rowError](err)
		switch {
		case err == nil:
			w.span = min(2*w.span, maxTransactionRows)
			from = end
		case !isCausedByRow || w.isolation == isolateNothing:
			return err
		case end-from > 1:
			w.warnIfKeysCollide(ctx, failure)
			w.span = (end - from) / 2
		default:
			if err := w.postponeOrReject(ctx, p.idOf(from), &rows[0], failure); err != nil {
				return err
			}
			w.span = 1
			from = end
		}
	}
	return nil
}

// warnIfKeysCollide reports rows that fail only in one statement. Written separately, the later one replaces the other.
func (w *rowWriter[T]) warnIfKeysCollide(ctx context.Context, failure rowError) {
	if failure.cause == collidingKeys && !w.warnedOfCollision {
		w.warnedOfCollision = true
		ctxlog.FromContext(ctx).Warn("sqlio: rows with different keys may have the same key in the database, which keeps only the last; "+
			"round or lowercase the key as its column does", "sink", w.name, "error", failure.error)
	}
}

// decode returns the rows of p in the range [from, to). It replaces a quarantined row with its remainder, if any.
func (w *rowWriter[T]) decode(p batchChunk, from, to int) ([]T, error) {
	rows := make([]T, to-from)
	mayBeHeld := !w.quarantine.IsEmpty()
	n := 0
	for i := from; i < to; i++ {
		if err := w.codec.Decode(p.rows[i], &rows[n]); err != nil {
			return nil, err
		}
		isKept := true
		if mayBeHeld && w.quarantine.Holds(p.idOf(i).String()) {
			rows[n], isKept = w.remainderOf(&rows[n])
		}
		if isKept {
			n++
		}
	}
	return rows[:n], nil
}

// remainderOf returns the part of a rejected element that must still be applied, or the zero value and false.
func (w *rowWriter[T]) remainderOf(element *T) (remainder T, exists bool) {
	if w.netting.remainder == nil {
		return remainder, false
	}
	return w.netting.remainder(element)
}

const rowsSavepoint = "SAVEPOINT millrace_rows"

// tryRows calls the Apply. While the writer isolates rows, a [rowError] leaves the transaction as it was.
func (w *rowWriter[T]) tryRows(ctx context.Context, rows []T) error {
	if len(rows) == 0 {
		return nil
	}
	if w.isolation == isolateNothing {
		return w.callApply(ctx, rows)
	}

	if _, err := w.tx.ExecContext(ctx, rowsSavepoint); err != nil {
		return fmt.Errorf("setting a savepoint to find the row that the database rejects: %w", err)
	}
	mark := len(w.attempt.replacedOwners)
	failure := w.callApply(ctx, rows)
	if failure != nil && !isRowError(failure) {
		return failure
	}
	if failure != nil {
		w.attempt.restoreOwners(mark)
		if _, err := w.tx.ExecContext(ctx, "ROLLBACK TO "+rowsSavepoint); err != nil {
			return fmt.Errorf("rolling back to a savepoint after the error %q: %w", failure, err)
		}
	}
	if _, err := w.tx.ExecContext(ctx, "RELEASE "+rowsSavepoint); err != nil {
		return fmt.Errorf("releasing a savepoint: %w", err)
	}
	return failure
}

func (w *rowWriter[T]) callApply(ctx context.Context, rows []T) error {
	err := commitbuffer.CallWithRecover("the function that writes rows", func() error { return w.apply(withAttempt(ctx, w.attempt), w.tx, rows) })
	if err == nil || ctx.Err() != nil {
		return err
	}
	if c := causeOf(err); c != notARow {
		return rowError{err, c}
	}
	return err
}

// reject handles a row that has failed on its own.
func (w *rowWriter[T]) reject(ctx context.Context, id rowID, element *T, failure rowError) error {
	conflicts := failure.cause == conflictingRow
	if conflicts && w.isolation == isolateInvalid {
		if w.conflict == nil {
			w.conflict = failure
		}
		return nil
	}
	if w.quarantine.Holds(id.String()) { // the remainder has failed too
		return nil
	}

	row := rejection.Row{ID: id.String(), Reason: failure.error, Conflicts: conflicts, Effect: rejection.Missing}
	err := commitbuffer.CallWithRecover("the function that converts rows", func() error {
		w.describe(&row, element)
		return nil
	})
	if err != nil {
		return err
	}
	if err := w.quarantine.Check(row); err != nil {
		return err
	}

	if remainder, exists := w.remainderOf(element); exists {
		err := w.tryRows(ctx, []T{remainder})
		if isRowError(err) {
			row.Effect += rejection.Effect("; it also keeps any row of the previous key, whose deletion failed: " + err.Error())
		} else if err != nil {
			return err
		}
	}
	w.rejected = append(w.rejected, row)
	if len(w.rejected) < rejection.GroupSize {
		return nil
	}
	stalls.ReportProgress(ctx)
	return w.quarantineRejected()
}

func (w *rowWriter[T]) quarantineRejected() error {
	err := w.quarantine.Add(w.rejected...)
	w.rejected = nil
	if err != nil {
		return quarantineError{err}
	}
	return nil
}

// A quarantineError ends the commit. Another attempt could omit rows whose records are not durable.
type quarantineError struct{ error }

func (e quarantineError) Unwrap() error { return e.error }

// finish returns nil if the transaction may commit.
func (w *rowWriter[T]) finish(ctx context.Context) error {
	if err := w.writePostponed(ctx); err != nil {
		return err
	}
	if err := w.quarantineRejected(); err != nil {
		return err
	}
	return w.conflict
}

// describe sets the element, key and effect of a rejected row. It shows the columns, unless the Apply is a user's own.
func (w *rowWriter[T]) describe(r *rejection.Row, element *T) {
	keys := w.keys
	if keys == nil {
		r.SetElement(*element)
		r.Effect = rejection.NotApplied
		return
	}

	var row any
	if w.netting.rows == nil {
		row = w.netting.row(element)
	} else if old, now := w.netting.rows(element); now != nil {
		row = now
	} else {
		row = old
		r.Effect = rejection.NotDeleted
	}
	r.Element = keys.jsonOf(row, func(int) bool { return true })
	if len(keys.keyFieldIndexes) == 0 {
		return
	}
	r.Key = keys.jsonOf(row, func(i int) bool { return slices.Contains(keys.keyFieldIndexes, i) })
	if r.Effect == rejection.Missing {
		r.Effect = rejection.Stale
	}
}

// keyReader returns a batch that only reads the fields and keys of rows, or nil if a key column has no field. It needs
// no database.
func (u *upserter) keyReader() *upsertBatch {
	fields, err := u.row.fields()
	if err != nil {
		return nil
	}
	plan := &upsertPlan{relation: &relation{fields: fields}}
	for _, column := range u.keyColumns {
		i := indexOfColumn(fields, column)
		if i < 0 {
			return nil
		}
		plan.keyFieldIndexes = append(plan.keyFieldIndexes, i)
	}
	return &upsertBatch{upsertPlan: plan}
}

// jsonOf returns a JSON object with the selected fields of a row.
func (b *upsertBatch) jsonOf(row any, isSelected func(field int) bool) json.RawMessage {
	object := []byte("{")
	for i, f := range b.fields {
		if !isSelected(i) {
			continue
		}
		if len(object) > 1 {
			object = append(object, ',')
		}
		v := b.driverValue(row, i)
		value, err := json.Marshal(v)
		if err != nil { // such as NaN
			value, _ = json.Marshal(fmt.Sprint(v))
		}
		name, _ := json.Marshal(f.column) // cannot fail for a string
		object = fmt.Appendf(object, "%s:%s", name, value)
	}
	return append(object, '}')
}
