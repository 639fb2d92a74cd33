package sqlio

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/millrace/millrace/io/internal/dbkeys"
)

// A KeyQuery reads the rows of a table by key, for the SQL connector. It is safe for concurrent use.
//
// Not for users.
type KeyQuery struct {
	input   sourceInput
	opts    KeyQueryOptions
	current atomic.Pointer[keyedRelation] // nil until the table has been inspected
}

// KeyQueryOptions configure a [KeyQuery].
//
// Not for users.
type KeyQueryOptions struct {
	Table   string
	Columns []string
	Key     []dbkeys.Key
	// MaxRows is as in [LookupOptions], for one query.
	MaxRows int
	// Check is called before the first query, and after a column has changed its type.
	Check func(context.Context) error
}

// A keyedRelation is a table with the types that it had when it was inspected.
type keyedRelation struct {
	*relation
	key []dbkeys.Column
}

// NewKeyQuery returns a query without connecting to the database.
//
// Not for users.
func NewKeyQuery(db *sql.DB, opts KeyQueryOptions) *KeyQuery {
	q := &KeyQuery{input: newSourceInput[[]sql.NullString](db, opts.Table, ""), opts: opts}
	q.input.row.columns = opts.Columns
	return q
}

// Rows returns the rows of [TextSource] that the database finds for the keys; see package dbkeys.
//
// Not for users.
func (q *KeyQuery) Rows(ctx context.Context, keys [][]string) (rows [][]sql.NullString, err error) {
	err = q.input.run(ctx, func(ctx context.Context) error {
		r, err := q.inspect(ctx)
		if err != nil {
			return err
		}
		rows, err = q.query(ctx, r, keys)
		if err != nil && !errors.As(err, new(tooManyRowsError)) { // a migration may be the cause
			q.current.Store(nil)
		}
		return err
	})
	return rows, err
}

func (q *KeyQuery) inspect(ctx context.Context) (*keyedRelation, error) {
	if r := q.current.Load(); r != nil {
		return r, nil
	}
	inspected, err := inspectRelation(ctx, q.input.db, q.input.table, "", q.input.row)
	if err != nil {
		return nil, err
	}
	if err := q.opts.Check(ctx); err != nil {
		return nil, err
	}

	r := &keyedRelation{relation: inspected}
	for _, key := range q.opts.Key {
		c, err := r.findColumn(key.Name)
		if err != nil {
			return nil, err
		}
		column, isComparable := dbkeys.NewColumn(r.dialect, c, key.ReadAs)
		if !isComparable {
			return nil, misuseError{fmt.Errorf("cannot look up column %s as %s, because its type in the database is %q, and a query could miss rows with an equal value; "+
				"declare the database's type, name a view that casts the column in the option table, or remove lookup = 'by_key'", key.Name, key.TypeName, c.DatabaseTypeName())}
		}
		r.key = append(r.key, column)
	}
	q.current.Store(r)
	return r, nil
}

func (q *KeyQuery) query(ctx context.Context, r *keyedRelation, keys [][]string) (all [][]sql.NullString, err error) {
	condition, args := dbkeys.Condition(r.dialect, r.key, keys)
	if condition == "" { // the query still shows whether the types have changed
		condition = "1 = 0"
	}
	maxRows := maxLookupRows(q.opts.MaxRows)
	query := fmt.Sprintf("SELECT %s FROM %s t WHERE %s LIMIT %d", strings.Join(r.quotedFieldColumns, ", "), r.fromClause, condition, maxRows+1)
	rows, err := queryAfterMigrations(ctx, q.input.db, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	if err := r.checkTypes(rows); err != nil {
		return nil, err
	}

	var row []sql.NullString
	destinations := r.scanDestinations(&row)
	for rows.Next() {
		if len(all) == maxRows {
			return nil, tooManyRowsError{maxRows}
		}
		if err := rows.Scan(destinations...); err != nil {
			return nil, err
		}
		all = append(all, row)
	}
	return all, rows.Err()
}

// checkTypes returns an error if a query was built for the former types of its columns. A repetition then inspects them again.
func (r *keyedRelation) checkTypes(rows *sql.Rows) error {
	columns, err := rows.ColumnTypes()
	if err != nil {
		return err
	}
	for i, now := range columns {
		before, _ := r.findColumn(r.fields[i].column) // inspectRelation has found it
		if before.DatabaseTypeName() != now.DatabaseTypeName() {
			return fmt.Errorf("column %s has changed its type from %s to %s", now.Name(), before.DatabaseTypeName(), now.DatabaseTypeName())
		}
	}
	return nil
}

// A tooManyRowsError reaches the user only for a query of one key.
type tooManyRowsError struct{ limit int }

func (e tooManyRowsError) Error() string {
	return fmt.Sprintf("one key has more than %d rows; raise the option lookup_max_rows, or join on more columns", e.limit)
}

// TooManyRows asks the caller to repeat the query with fewer keys.
func (tooManyRowsError) TooManyRows() {}

// Permanent implements [model.PermanentError].
func (tooManyRowsError) Permanent() bool { return true }
