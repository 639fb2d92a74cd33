package sqlio

import (
	"context"
	"errors"
)

// Only the database knows when two rows conflict, because an index can have expressions, collations and several columns.
// This file asks it whether changes would succeed together, by deleting their rows and writing the new ones.
//
// Invariant: each trial is rolled back.

// maxExchangeTrials limits the cost of a long chain of rows that wait for a duplicate, of which each trial excludes one.
const maxExchangeTrials = 8

// tryExchange returns those of the updates that succeed only together. A foreign key or a trigger can prevent the trial, which
// then decides nothing.
func (w *tableWriter) tryExchange(ctx context.Context, updates []*postponedChange) (_ []*postponedChange, isDecided bool, _ error) {
	for range maxExchangeTrials {
		if len(updates) < 2 {
			return nil, true, nil
		}
		const savepoint = "SAVEPOINT millrace_exchange"
		if _, err := w.x.tx.ExecContext(ctx, savepoint); err != nil {
			return nil, false, err
		}
		written, failure := w.replaceTogether(ctx, updates)
		if _, err := w.x.tx.ExecContext(ctx, "ROLLBACK TO "+savepoint); err != nil || failure != nil {
			return nil, false, err
		}
		if len(written) == len(updates) {
			return written, true, nil
		}
		updates = written
	}
	return nil, false, nil
}

// replaceTogether returns the updates whose new rows have no duplicates once all old rows are deleted.
func (w *tableWriter) replaceTogether(ctx context.Context, updates []*postponedChange) (written []*postponedChange, _ error) {
	b := w.newBatch()
	for _, c := range updates {
		b.deletions = append(b.deletions, c.row)
	}
	if err := b.flush(ctx); err != nil {
		return nil, err
	}
	for _, c := range updates {
		err := w.x.underSavepoint(ctx, func() error { return asRowError(ctx, errors.Join(b.upsert(ctx, c.row), b.flush(ctx))) })
		if err == nil {
			written = append(written, c)
		} else if causeOf(err) != duplicateValue {
			return nil, err
		}
	}
	return written, nil
}
