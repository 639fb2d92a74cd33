package sqlio

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/util/lists"
)

// A table with a foreign key to itself receives its deletions last. The database may round keys or ignore their case, so
// the deletion of a former key could remove the row that has just been written with the new one. This file prevents that.

// writtenRows describes the rows that a transaction has written to such a table.
type writtenRows struct {
	keys map[string]bool // see keyOf
	// storedKeys has the keys as the database returns them, except for the unread rows. Only a deletion needs them.
	storedKeys map[string]bool
	unread     []any
}

// recordWrittenRows records the buffered rows, once they are in the table.
func (b *upsertBatch) recordWrittenRows(ctx context.Context) {
	a := attemptOf(ctx)
	if a == nil || !b.isSelfReferencing {
		return
	}
	if a.written == nil {
		a.written = map[string]*writtenRows{}
	}
	written := a.written[b.fromClause]
	if written == nil {
		written = &writtenRows{keys: map[string]bool{}, storedKeys: map[string]bool{}}
		a.written[b.fromClause] = written
	}
	for _, w := range b.writes {
		written.keys[w.key] = true
		written.unread = append(written.unread, w.row)
	}
}

// withoutRewrittenRows omits the deletions of rows that the transaction has written under another form of their keys.
func (b *upsertBatch) withoutRewrittenRows(ctx context.Context, deletions []any) ([]any, error) {
	a := attemptOf(ctx)
	if a == nil || a.written[b.fromClause] == nil {
		return deletions, nil
	}
	written := a.written[b.fromClause]
	for chunk := range slices.Chunk(written.unread, b.keysPerCondition()) {
		keys, err := b.readStoredKeys(ctx, chunk)
		if err != nil {
			return nil, err
		}
		for _, key := range keys {
			written.storedKeys[key] = true
		}
	}
	written.unread = nil

	sameForm, others := lists.Partition(deletions, func(row any) bool { return written.keys[b.keyOrEmpty(row)] })
	others, err := b.withoutStoredKeys(ctx, others, written.storedKeys)
	return append(sameForm, others...), err
}

// withoutStoredKeys omits the rows that select an excluded key. That is rare, so it first tests all rows with one query.
func (b *upsertBatch) withoutStoredKeys(ctx context.Context, rows []any, excluded map[string]bool) ([]any, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	keys, err := b.readStoredKeys(ctx, rows)
	if err != nil || !slices.ContainsFunc(keys, func(key string) bool { return excluded[key] }) {
		return rows, err
	}
	if len(rows) == 1 {
		return nil, nil
	}
	first, err := b.withoutStoredKeys(ctx, rows[:len(rows)/2], excluded)
	if err != nil {
		return nil, err
	}
	second, err := b.withoutStoredKeys(ctx, rows[len(rows)/2:], excluded)
	return slices.Concat(first, second), err
}

// readStoredKeys returns a text for each key in the table that equals the key of one of the rows.
func (b *upsertBatch) readStoredKeys(ctx context.Context, rows []any) (keys []string, err error) {
	columns := lists.Map(b.keyFieldIndexes, func(i int) string { return b.quotedFieldColumns[i] })
	p := statementArgs{dialect: b.dialect}
	query := "SELECT " + strings.Join(columns, ", ") + b.whereKeyIn(&p, rows)
	found, err := b.tx.QueryContext(ctx, query, p.args...)
	if err != nil {
		return nil, err
	}
	defer found.Close()

	values := make([]string, len(columns))
	destinations := make([]any, len(columns))
	for i := range values {
		destinations[i] = &values[i]
	}
	for found.Next() {
		if err := found.Scan(destinations...); err != nil {
			return nil, err
		}
		keys = append(keys, fmt.Sprintf("%q", values))
	}
	return keys, found.Err()
}
