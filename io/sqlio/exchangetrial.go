package sqlio

import (
	"context"
	"errors"
	"slices"
)

// Only the database knows when two rows conflict, because an index can have expressions, collations and several columns.
// This file asks it whether changes would succeed together, by deleting their rows and writing the new ones.
//
// Invariant: each trial is rolled back.

// maxExchangeTrials limits the cost of a long chain of rows that wait for a duplicate, of which each trial excludes one.
const maxExchangeTrials = 8

// tryExchange returns one of a set of changes that succeed only together, or nil. A foreign key or a trigger can prevent the
// trial, which then decides nothing.
func tryExchange[T any](ctx context.Context, b *upsertBatch, all []*postponedChange[T]) (_ *postponedChange[T], isDecided bool, _ error) {
	candidates := slices.DeleteFunc(slices.Clone(all), func(c *postponedChange[T]) bool {
		return c.old == nil || c.now == nil || c.conflict == nil || !uniqueViolation.MatchString(c.conflict.Error())
	})
	for range maxExchangeTrials {
		if len(candidates) < 2 {
			return nil, true, nil
		}
		const savepoint = "SAVEPOINT millrace_exchange"
		if _, err := b.tx.ExecContext(ctx, savepoint); err != nil {
			return nil, false, err
		}
		written, failure := replaceTogether(ctx, b, candidates)
		if _, err := b.tx.ExecContext(ctx, "ROLLBACK TO "+savepoint); err != nil || failure != nil {
			return nil, false, err
		}
		if len(written) == len(candidates) {
			return written[0], true, nil
		}
		candidates = written
	}
	return nil, false, nil
}

// replaceTogether returns the changes whose new rows violate no unique index once all old rows are deleted.
func replaceTogether[T any](ctx context.Context, b *upsertBatch, changes []*postponedChange[T]) (written []*postponedChange[T], _ error) {
	for _, c := range changes {
		p := statementArgs{dialect: b.dialect}
		deletion := "DELETE" + b.whereKeyIn(&p, []any{c.old})
		if _, err := b.tx.ExecContext(ctx, deletion, p.args...); err != nil {
			return nil, err
		}
	}
	for _, c := range changes {
		if _, err := b.tx.ExecContext(ctx, rowsSavepoint); err != nil {
			return nil, err
		}
		one := &upsertBatch{upsertPlan: b.upsertPlan, tx: b.tx, arrivals: b.arrivals, params: statementArgs{dialect: b.dialect}, bufferedKeys: map[string]bool{}}
		err := errors.Join(one.upsert(ctx, c.now), one.flush(ctx))
		if err == nil {
			written = append(written, c)
		} else if uniqueViolation.MatchString(err.Error()) {
			_, err = b.tx.ExecContext(ctx, "ROLLBACK TO "+rowsSavepoint)
		}
		if err == nil {
			_, err = b.tx.ExecContext(ctx, "RELEASE "+rowsSavepoint)
		}
		if err != nil {
			return nil, err
		}
	}
	return written, nil
}
