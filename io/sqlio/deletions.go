package sqlio

import (
	"context"
	"database/sql"
	"fmt"
	"math/bits"
	"slices"
	"strings"
)

// delete buffers the deletion of a row's key. No upsert may be buffered, so that the statements keep the order of the changes.
func (b *upsertBatch) delete(row any) { b.deletions = append(b.deletions, row) }

func (b *upsertBatch) flushDeletions(ctx context.Context) error {
	rows := b.deletions
	b.deletions = nil
	for chunk := range slices.Chunk(rows, b.keysPerCondition()) {
		chunk, err := b.withoutRewrittenRows(ctx, chunk)
		if err != nil {
			return err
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

// referencesItself reports whether the table has a foreign key to itself.
func (r *relation) referencesItself(ctx context.Context, tx *sql.Tx, qualified string) (found bool, err error) {
	schema, table := splitTableName(qualified)
	var row *sql.Row
	switch r.dialect {
	case postgres:
		row = tx.QueryRowContext(ctx, "SELECT COUNT(*) > 0 FROM pg_constraint WHERE conrelid = $1::text::regclass AND confrelid = conrelid", r.fromClause)
	case mysql:
		row = tx.QueryRowContext(ctx, `SELECT COUNT(*) > 0 FROM information_schema.key_column_usage
			WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ? AND referenced_table_name = table_name`, schema, table)
	default:
		row = tx.QueryRowContext(ctx, "SELECT COUNT(*) > 0 FROM pragma_foreign_key_list(?) WHERE `table` = ? COLLATE NOCASE", table, table)
	}
	err = row.Scan(&found)
	return found, err
}
