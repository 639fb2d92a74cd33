package sqlio

import (
	"context"
	"fmt"
	"math/bits"
	"slices"
	"strings"
)

// delete buffers the deletion of a row's key, after the buffered upserts.
func (b *upsertBatch) delete(ctx context.Context, row any) error {
	err := b.flushUpserts(ctx)
	b.deletions = append(b.deletions, row)
	return err
}

func (b *upsertBatch) flushDeletions(ctx context.Context) (err error) {
	rows := b.deletions
	b.deletions = nil
	for chunk := range slices.Chunk(rows, b.keysPerCondition()) {
		if b.guard != nil {
			if chunk, err = b.guard(ctx, b, chunk); err != nil {
				return err
			}
		}
		if len(chunk) == 0 {
			continue
		}
		p := statementArgs{dialect: b.dialect}
		where := b.whereKeyIn(&p, chunk)
		if _, err := b.tx.ExecContext(ctx, "DELETE"+where, p.args...); err != nil {
			return err
		}
	}
	return nil
}

// keysPerCondition is the most rows to pass to whereKeyIn.
func (b *upsertBatch) keysPerCondition() int {
	if len(b.keyFieldIndexes) == 1 {
		return maxParameters
	}
	return keysPerLookup
}

// whereKeyIn returns the FROM and WHERE clauses that select the keys of rows.
func (b *upsertBatch) whereKeyIn(p *statementArgs, rows []any) string {
	from := " FROM " + b.fromClause + " WHERE "
	if b.dialect == postgres {
		// Drivers cache prepared statements by their text. PostgreSQL would keep the sequential scan that it chose while
		// the table was nearly empty, which makes a first load quadratic. The text therefore changes as the table doubles.
		from = fmt.Sprintf(" /* %d */%s", bits.Len64(b.arrivals.Load()), from)
	}

	terms := make([]string, len(rows))
	if len(b.keyFieldIndexes) > 1 {
		for i, row := range rows {
			terms[i] = b.keyCondition(p, row)
		}
		return from + strings.Join(terms, " OR ")
	}
	key := b.keyFieldIndexes[0]
	for i, row := range rows {
		terms[i] = b.bindKey(p, row, key)
	}
	return from + b.quotedFieldColumns[key] + " IN (" + strings.Join(terms, ", ") + ")"
}
