package sqlio

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/io/internal/dberror"
	"github.com/millrace/millrace/io/internal/grouping"
)

// This file isolates the rows that the database rejects; see package rejection. After a transaction has failed because
// of a row, another one writes ranges of rows under a savepoint. It halves a range that fails, and doubles the next one
// after a success, so the cost is a few statements per rejected row.

// A rowError is the failure of an [Apply] because of one of its rows.
type rowError struct {
	error
	cause dberror.Cause
}

func (e rowError) Unwrap() error { return e.error }

// errUndo makes underSavepoint roll back.
var errUndo = rowError{error: errors.New("the statements are undone")}

func isRowError(err error) bool { return errors.As(err, new(rowError)) }

// asRowError returns err as a [rowError] if a row has caused it.
func asRowError(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil || isVerdictOnRows(err) {
		return err
	}
	if c := causeOf(err); c != dberror.NotARow {
		return rowError{err, c}
	}
	return err
}

// A tableWriter writes the changes of one sink in a transaction.
type tableWriter struct {
	*tableCommit
	x *transaction
	// previous is the result of previousToken.
	previous string
	cleansUp bool

	// span is the number of rows of the next range.
	span      int
	postponed changeQueue
	deleted   deletedKeys
	// newKeys has the index and the key of each change that adds a key, by its stored key.
	newKeys          *grouping.Buffer
	checksOverwrites bool
	// keyChanges describes the new keys of this commit, and earlierKeyChanges those of earlier ones.
	keyChanges, earlierKeyChanges keyChange
	// rejected has the rows that are not in quarantine yet.
	rejected []rejection.Row
}

func (w *tableWriter) writeRows(ctx context.Context) error {
	if w.x.strategy >= withStuckSteps && len(w.stuckKeys) > 0 {
		return w.writeAll(ctx, netWrite|stepWrite)
	}
	return w.writeAll(ctx, netWrite)
}

// writeAll writes the changes with the given roles.
func (w *tableWriter) writeAll(ctx context.Context, roles role) error {
	return w.eachGroup(roles, func(changes []rowChange) error {
		first := changes[0].id
		last := changes[len(changes)-1].id
		err := w.writeGroup(ctx, slices.DeleteFunc(changes, w.isNeedlessStep))
		if irreversible := w.traits.Load().checkReversible(ctx, w.x.tx); irreversible != nil {
			return irreversible
		}
		if err == nil && w.upserter == nil {
			err = w.verifyTransaction(ctx, w.x.tx, w.chunks[0].token())
		}
		if err != nil && !isVerdictOnRows(err) {
			return fmt.Errorf("writing rows %d to %d of %d: %w", first.index+1, last.index+1, first.batch.rows, err)
		}
		return err
	})
}

func (w *tableWriter) writeGroup(ctx context.Context, changes []rowChange) error {
	for len(changes) > 0 {
		n := min(w.span, len(changes))
		err := w.try(ctx, changes[:n])
		failure, isCausedByRow := errors.AsType[rowError](err)
		switch {
		case err == nil:
			w.span = min(2*w.span, maxChunkRows)
			changes = changes[n:]
		case !isCausedByRow || w.x.strategy == inBulk:
			return err
		case n > 1:
			w.span = n / 2
		default:
			if err := w.postponeOrReject(ctx, changes[0], failure); err != nil {
				return err
			}
			w.span = 1
			changes = changes[1:]
		}
	}
	return nil
}

// try writes changes. Unless the strategy is inBulk, a [rowError] leaves the transaction as it was.
func (w *tableWriter) try(ctx context.Context, changes []rowChange) error {
	if w.x.strategy == inBulk {
		return w.execute(ctx, changes)
	}
	err := w.x.underSavepoint(ctx, func() error { return w.execute(ctx, changes) })
	if err == nil {
		w.postponed.removeSuperseded(w.table, changes)
	}
	return err
}

func (w *tableWriter) execute(ctx context.Context, changes []rowChange) error {
	err := asRowError(ctx, w.send(ctx, w.x.tx, changes, w.guardDeletions))
	if err == nil {
		err = w.recordNewKeys(ctx, changes)
	}
	if err == nil || isRowError(err) {
		stalls.ReportProgress(ctx)
	}
	return err
}

// postponeOrReject handles a change that has failed on its own. The rows of a user's own Apply have no known keys, so their
// order cannot change.
func (w *tableWriter) postponeOrReject(ctx context.Context, c rowChange, failure rowError) error {
	if w.table == nil || !w.mayBeResolved(failure) {
		return w.reject(ctx, c, failure)
	}
	w.postponed.add(&postponedChange{rowChange: c, key: w.table.keyOrEmpty(c.row), conflict: failure})
	return nil
}

// mayBeResolved reports whether other changes could make the database accept a row. A duplicate stays one unless the sink
// can move an update or a deletion before it.
func (w *tableWriter) mayBeResolved(failure rowError) bool {
	reordersUpdates := w.upserter != nil && !w.upserter.inserts
	return failure.cause == dberror.BrokenReference || failure.cause == dberror.DuplicateValue && reordersUpdates
}

// reject quarantines a change, or returns the error that names it.
func (w *tableWriter) reject(ctx context.Context, c rowChange, failure rowError) error {
	if c.role == stepWrite { // the result does not have the row
		return nil
	}
	row := rejection.Row{ID: c.quarantineID(), Reason: failure.error, Conflicts: w.mayBeResolved(failure)}
	w.describe(&row, c)
	if err := w.quarantine.Check(row); err != nil {
		return err
	}

	c.isHeld = true
	if w.mustAdopt(&c) {
		if err := w.execute(ctx, []rowChange{c}); err != nil {
			return err
		}
	}
	w.rejected = append(w.rejected, row)
	w.x.hasRejected = true
	if len(w.rejected) < rejection.GroupSize {
		return nil
	}
	return w.quarantineRejected(ctx)
}

func (w *tableWriter) quarantineRejected(context.Context) error {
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

// describe sets the element, key and effect of a rejected row. It shows the columns, unless the Apply is a user's own.
func (w *tableWriter) describe(r *rejection.Row, c rowChange) {
	keys := w.table
	if keys == nil {
		r.SetElement(reflect.ValueOf(c.value).Elem().Interface())
		r.Effect = rejection.NotApplied
		return
	}

	r.Element = keys.jsonOf(c.row, everyField)
	if len(keys.keyFieldIndexes) == 0 {
		r.Effect = rejection.Missing
		return
	}
	r.Key = keys.jsonOf(c.row, func(i int) bool { return slices.Contains(keys.keyFieldIndexes, i) })
	r.Effect = rejection.Stale
	if c.deletes() {
		r.Effect = rejection.NotDeleted
	}
}

func everyField(int) bool { return true }

// jsonOf returns a JSON object with the selected fields of a row.
func (p *upsertPlan) jsonOf(row any, isSelected func(field int) bool) json.RawMessage {
	object := []byte("{")
	for i, f := range p.fields {
		if !isSelected(i) {
			continue
		}
		if len(object) > 1 {
			object = append(object, ',')
		}
		v := p.driverValue(row, i)
		value, err := json.Marshal(v)
		if err != nil { // such as NaN
			value, _ = json.Marshal(fmt.Sprint(v))
		}
		name, _ := json.Marshal(f.column) // cannot fail for a string
		object = fmt.Appendf(object, "%s:%s", name, value)
	}
	return append(object, '}')
}
