package sqlio

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/internal/dbcatalog"
	"github.com/millrace/millrace/io/internal/dberror"
)

const (
	// maxParameters is the number of parameters at which a buffered multi-row statement is executed. It is far below the
	// limits of MySQL and SQLite, because binding parameters takes quadratic time in some SQLite drivers.
	maxParameters = 1000
	// A statement for PostgreSQL has arrays, which need a parameter per value at worst. It must stay far below 1 GB.
	maxArrayRows, maxArrayValues, maxStatementBytes = 1000, 60_000, 16 << 20
)

// An upsertBatch combines consecutive upserts, and consecutive deletions, into multi-row statements. Rows are passed as pointers to structs.
type upsertBatch struct {
	*upsertPlan
	tx           *sql.Tx
	values       []any               // the fields of the buffered rows
	bytes        int                 // of the long ones among those values
	bufferedKeys map[string]bool     // keys of the buffered rows
	writes       []keyWrite          // the buffered rows of UpsertChanges
	deletions    []any               // precede the buffered rows
	guard        deletionGuard       // may be nil
	owners       map[string]keyOwner // of the keys that UpsertChanges has written
	// hasTakeovers caches whether the token table has any takeover, if checkedTakeovers is set.
	hasTakeovers, checkedTakeovers bool
}

// keyOf returns a text that identifies the key of a row.
func (p *upsertPlan) keyOf(row any) (string, error) {
	text := make([]byte, 0, 64)
	for _, i := range p.keyFieldIndexes {
		v := p.comparableValue(row, i)
		if v == nil {
			return "", causedError{fmt.Errorf("the key field %s is NULL, which matches no row; filter such rows upstream of the sink", p.fields[i].name), dberror.InvalidValue}
		}
		switch v := v.(type) { // the common cases of %#v, on which stored takeovers depend
		case int64:
			text = strconv.AppendInt(text, v, 10)
		case string:
			text = strconv.AppendQuote(text, v)
		default:
			text = append(text, fmt.Sprintf("%#v", v)...)
		}
		text = append(text, ',')
	}
	return string(text), nil
}

// keyOrEmpty returns "" for a nil row, and for an invalid key, which fails when its row is written.
func (p *upsertPlan) keyOrEmpty(row any) (key string) {
	if row != nil {
		key, _ = p.keyOf(row)
	}
	return key
}

func (b *upsertBatch) upsert(ctx context.Context, row any) error {
	key, err := b.keyOf(row)
	// PostgreSQL rejects a statement that affects a row twice.
	if err == nil && (b.dialect == dbcatalog.Postgres && key != "" && b.bufferedKeys[key] || b.isFull()) {
		err = b.flush(ctx)
	}
	if err != nil {
		return err
	}
	for i := range b.fields {
		v := b.fieldValue(row, i)
		switch long := v.(type) {
		case string:
			b.bytes += len(long)
		case []byte:
			b.bytes += len(long)
		}
		b.values = append(b.values, v)
	}
	if key != "" {
		b.bufferedKeys[key] = true
	}
	return nil
}

func (b *upsertBatch) isFull() bool {
	if b.dialect == dbcatalog.Postgres {
		return len(b.values) >= min(maxArrayRows*len(b.fields), maxArrayValues) || b.bytes >= maxStatementBytes
	}
	return len(b.values) >= maxParameters
}

// insertStatement returns the statement that inserts rows, given their values one after another.
func (p *upsertPlan) insertStatement(columns []dbcatalog.Column, values []any) (statement string, args []any) {
	a := statementArgs{dialect: p.dialect}
	width := len(columns)
	names := p.columnList(columns)
	if p.dialect == dbcatalog.Postgres {
		arrays := a.bindArrays(columns, len(values)/width, func(row, column int) any { return values[row*width+column] })
		casts := castArrays(columns, func(c dbcatalog.Column) string { return c.SQLType })
		return fmt.Sprintf("INSERT INTO %s AS stored (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM %s", p.fromClause, names, casts, arrays), a.args
	}

	var tuples []string
	for row := range slices.Chunk(values, width) {
		tuples = append(tuples, "("+strings.Join(lists.Map(row, a.bind), ", ")+")")
	}
	alias := ""
	if p.dialect == dbcatalog.SQLite {
		alias = " AS stored"
	}
	return fmt.Sprintf("INSERT INTO %s%s (%s) VALUES %s", p.fromClause, alias, names, strings.Join(tuples, ", ")), a.args
}

func (b *upsertBatch) flush(ctx context.Context) error {
	if err := b.flushUpserts(ctx); err != nil {
		return err
	}
	return b.flushDeletions(ctx)
}

// flushUpserts writes the buffered rows, if there are any, after the deletions that precede them.
func (b *upsertBatch) flushUpserts(ctx context.Context) error {
	if len(b.values) == 0 {
		return nil
	}
	if err := b.flushDeletions(ctx); err != nil {
		return err
	}
	if err := b.recordTakeovers(ctx); err != nil {
		return err
	}
	statement, args := b.insertStatement(b.written, b.values)
	_, err := b.tx.ExecContext(ctx, statement+b.onConflict, args...)
	b.arrivals.Add(uint64(len(b.values) / len(b.fields)))
	b.values = b.values[:0]
	b.bytes = 0
	b.writes = nil
	clear(b.bufferedKeys)
	return b.refineCause(err)
}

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
			if chunk, err = b.guard(ctx, chunk); err != nil {
				return err
			}
		}
		if len(chunk) == 0 {
			continue
		}
		where, args := b.whereKeyIn(chunk)
		if _, err := b.deleteRows(ctx, b.tx, where, args, len(chunk)); err != nil {
			return err
		}
	}
	return nil
}

// deleteRows deletes the rows that some keys select. A policy or a trigger can skip a deletion without an error.
func (p *upsertPlan) deleteRows(ctx context.Context, q dbcatalog.Executor, where string, args []any, keys int) (deleted int64, _ error) {
	result, err := q.ExecContext(ctx, "DELETE"+where, args...)
	if err == nil {
		deleted, err = result.RowsAffected()
	}
	if err != nil || deleted >= int64(keys) {
		return deleted, err
	}

	remaining, err := p.queryKeys(ctx, q, where+" LIMIT 1", args)
	for key := range remaining {
		err = errors.New("the database has ignored the deletion of the key " + key + "; add a row-level security policy that lets this user " +
			"DELETE the row, or remove the trigger or rule that keeps it")
	}
	return deleted, err
}
