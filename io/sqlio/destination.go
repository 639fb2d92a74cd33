package sqlio

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
)

// Ownership declares whether a mirrored table has other writers. It determines what happens to rows that the result
// lacks when the job compares the two; see [Mirror].
//
// The direct runner compares the table's keys with the result in these cases:
//   - The sink is new or renamed, or has a new state directory, and the table is not empty.
//   - The ownership has become Exclusive.
//   - The table or the key has changed. The job first writes all rows again, and leaves the former table as it is.
//   - An upgrade has corrected the sink, or -rebuild names it.
//   - The job starts with -restore. It then only reports the rows.
//
// The comparison waits until the sources have delivered the rows that they had at the start. It also waits for a
// followed file that cannot be read to its end, and for a polled row that keeps changing. A source that does not report
// its size must have caught up. A pending comparison survives a restart.
//
// A mirror cannot be compared in these cases:
//   - Its rows come from windows with retracting panes, or from a transform with a side input.
//   - A transform upstream is partial, or was exempted from a rebuild.
//   - A transform upstream may hold back the rows of an unbounded source. Examples are Suppress, windows, OrderByTime,
//     JoinAsOf, a join of expiring tables, and ParDoKeyed with timers.
//   - The job has no state directory, or runs on the Kafka runner.
//
// If such a mirror is new and its table is not empty, the job logs a warning, except on Flink. The direct runner also
// warns after -restore. A table that receives append-only input is never compared.
//
// Cost: the comparison looks up each key of the result, and scans the table's keys, except those of inheritance
// children. It uses a quarter of -state-memory, and takes several passes if it needs more. Checkpoints pause while it
// runs, for at most -checkpoint-timeout.
type Ownership uint8

const (
	// Undeclared logs a warning with the number of such rows.
	Undeclared = Ownership(mirror.Undeclared)
	// Exclusive declares that only this sink writes to the table. The job deletes such rows.
	Exclusive = Ownership(mirror.Exclusive)
	// Shared declares that other writers own such rows. The job does not look for them.
	Shared = Ownership(mirror.Shared)
)

func (o Ownership) validate() error {
	if o > Shared {
		return fmt.Errorf("the ownership is %d; it must be Undeclared, Exclusive or Shared", o)
	}
	return nil
}

// MirrorDestination implements [mirror.Sink].
func (d *database) MirrorDestination() *mirror.Destination { return d.destination }

// WritesNetChanges lets upstream aggregates emit once per checkpoint. A mirror promises only the last row of each key.
func (d *database) WritesNetChanges() bool { return d.destination != nil }

// AssumeUniqueKeys implements [mirror.UniqueKeySink], for the result of [Target.MirrorSink].
func (d *database) AssumeUniqueKeys() { d.hasUniqueKeys = true }

// AssumesUniqueKeys implements [mirror.UniqueKeySink].
func (d *database) AssumesUniqueKeys() bool { return d.hasUniqueKeys }

// WrittenTable implements [mirror.TableWriter]. The table of a user's own [Apply] function is unknown.
func (d *database) WrittenTable() string {
	if u := d.upserter; u != nil {
		return u.table
	}
	return ""
}

// A mirroredTable gives a runner access to the table of a mirror.
type mirroredTable struct {
	db       *sql.DB
	upserter *upserter
	// tableRow converts a pointer to a row of the result into a pointer to a row of the table.
	tableRow func(any) any
	sink     *database
}

// describe returns the destination for a result with rows of the given type.
func (t mirroredTable) describe(row reflect.Type, ownership Ownership) *mirror.Destination {
	return &mirror.Destination{
		Location: "table " + t.upserter.table, Key: t.upserter.keyColumns, Ownership: mirror.Ownership(ownership),
		IsEmpty: t.isEmpty, Open: t.open, Row: row,
	}
}

func (t mirroredTable) isEmpty(ctx context.Context) (bool, error) {
	dialect, err := detectDialect(ctx, t.db)
	if err != nil {
		return false, err
	}
	err = t.db.QueryRowContext(ctx, "SELECT 1 FROM "+dialect.quoteTable(t.upserter.table)+" LIMIT 1").Scan(new(int))
	if errors.Is(err, sql.ErrNoRows) {
		return true, nil
	}
	return false, err
}

func (t mirroredTable) open(ctx context.Context) (mirror.Reader, error) {
	plan, err := t.upserter.readPlan(ctx, t.db)
	if err != nil {
		return nil, err
	}
	ownRows, err := t.ownRowsClause(ctx, plan)
	if err != nil {
		return nil, err
	}

	// The reader applies the backpressure of a commit, because no checkpoint empties the writer during a comparison.
	r := &keyReader{mirroredTable: t, fromClause: ownRows, batch: &upsertBatch{upsertPlan: plan}, ended: t.sink.beginCommit()}
	for _, i := range plan.keyFieldIndexes {
		column := plan.quotedFieldColumns[i]
		r.columns = append(r.columns, column)
		r.storedForms = append(r.storedForms, plan.dialect.storedForm(column))
	}
	return r, nil
}

// ownRowsClause returns the table without its inheritance children, whose rows the sink has not written. It includes partitions.
func (t mirroredTable) ownRowsClause(ctx context.Context, plan *upsertPlan) (string, error) {
	if plan.dialect != postgres {
		return plan.fromClause, nil
	}
	var only string
	err := t.db.QueryRowContext(ctx, "SELECT CASE relkind WHEN 'r' THEN 'ONLY ' ELSE '' END FROM pg_class WHERE oid = $1::text::regclass", plan.fromClause).Scan(&only)
	return only + plan.fromClause, err
}

// storedForm returns an expression for a column whose value no driver converts. The value of the expression selects
// the same row again when it is passed as a parameter.
func (d dialect) storedForm(column string) string {
	switch d {
	case postgres:
		return column + "::text"
	case mysql:
		return "CONCAT(" + column + ")"
	}
	return "+" + column // hides the declared type, by which SQLite drivers recognize times
}

// A keyReader implements [mirror.Reader].
type keyReader struct {
	mirroredTable
	batch                *upsertBatch // only builds conditions
	columns, storedForms []string     // of the key
	fromClause           string
	ended                func()
}

func (r *keyReader) Close() { r.ended() }

// Find implements [mirror.Reader].
func (r *keyReader) Find(ctx context.Context, rows []any, found func(mirror.Key)) (missing int, err error) {
	// Each row has its own SELECT, so that rows which share a stored key are all found.
	for chunk := range slices.Chunk(rows, keysPerLookup) {
		params := statementArgs{dialect: r.batch.dialect}
		var selects []string
		for _, row := range chunk {
			selects = append(selects, r.selectKeys()+" WHERE "+r.batch.keyCondition(&params, r.tableRow(row)))
		}
		matches := 0
		err := r.queryKeys(ctx, strings.Join(selects, " UNION ALL "), params.args, func(key mirror.Key) {
			matches++
			found(key)
		})
		if err != nil {
			return 0, fmt.Errorf("looking up the keys of the result: %w", err)
		}
		missing += max(len(chunk)-matches, 0)
	}
	return missing, nil
}

// Scan implements [mirror.Reader].
func (r *keyReader) Scan(ctx context.Context, visit func(mirror.Key)) error {
	if err := r.queryKeys(ctx, r.selectKeys(), nil, visit); err != nil {
		return fmt.Errorf("listing the keys: %w", err)
	}
	return nil
}

func (r *keyReader) selectKeys() string {
	return "SELECT " + strings.Join(r.storedForms, ", ") + " FROM " + r.fromClause
}

// queryKeys runs a query whose columns are the stored forms of the key.
func (r *keyReader) queryKeys(ctx context.Context, query string, args []any, visit func(mirror.Key)) error {
	rows, err := r.db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	pointers := make([]any, len(r.columns))
	for rows.Next() {
		values := make([]any, len(r.columns))
		for i := range values {
			pointers[i] = &values[i]
		}
		if err := rows.Scan(pointers...); err != nil {
			return err
		}
		visit(r.storedKey(values))
	}
	return rows.Err()
}

func (r *keyReader) storedKey(values []any) mirror.Key {
	texts := make([]string, len(values))
	for i, v := range values {
		// Some drivers return text as bytes. Only in SQLite are bytes a type of their own.
		if bytes, ok := v.([]byte); ok && r.batch.dialect != sqlite {
			values[i] = string(bytes)
		}
		texts[i] = "NULL"
		if v != nil {
			texts[i] = fmt.Sprintf("%#v", values[i])
		}
	}
	return mirror.Key{Text: strings.Join(texts, ", "), Values: values}
}

// Delete implements [mirror.Reader]. It needs no commit token, because a repeated comparison finds what remains.
func (r *keyReader) Delete(ctx context.Context, keys []mirror.Key) (deleted int64, err error) {
	var references []sinkReference
	if peers, ok := r.sink.peers.Load().([]*database); ok {
		if references, err = r.sink.referencesFrom(ctx, peers); err != nil {
			return 0, err
		}
	}
	for chunk := range slices.Chunk(keys, keysPerLookup) {
		params := statementArgs{dialect: r.batch.dialect}
		var conditions []string
		for _, key := range chunk {
			conditions = append(conditions, r.storedKeyCondition(&params, key))
		}
		selected := " FROM " + r.fromClause + " WHERE " + strings.Join(conditions, " OR ")
		if err := r.checkNoChildren(ctx, references, selected, params.args); err != nil {
			return deleted, err
		}
		result, err := r.db.ExecContext(ctx, "DELETE"+selected, params.args...)
		if err != nil {
			return deleted, fmt.Errorf("deleting the rows that the result lacks: %w", err)
		}
		n, err := result.RowsAffected()
		if err != nil {
			return deleted, err
		}
		deleted += n
	}
	return deleted, nil
}

// checkNoChildren returns an error if the deletion of the selected rows would cascade to another mirror.
func (r *keyReader) checkNoChildren(ctx context.Context, references []sinkReference, selected string, args []any) error {
	for _, ref := range references {
		if ref.sink == r.sink || !ref.cascades() || !ref.sink.deletesOwnRows() {
			continue
		}
		children, err := queryTexts(ctx, r.db, "SELECT 1"+ref.childrenOf(r.batch.dialect, selected)+" LIMIT 1", args...)
		if err != nil {
			return err
		}
		if children != nil {
			return cascadeError("a row", ref.sink)
		}
	}
	return nil
}

// storedKeyCondition returns an SQL condition that selects exactly a stored key.
func (r *keyReader) storedKeyCondition(params *statementArgs, key mirror.Key) string {
	var terms []string
	for i, v := range key.Values {
		if v == nil { // a unique index admits NULL
			terms = append(terms, r.columns[i]+" IS NULL")
			continue
		}

		// The first term uses the index. The second is exact even if the database compares text with a number as floats.
		terms = append(terms, r.columns[i]+" = "+params.bind(v))
		terms = append(terms, r.storedForms[i]+" = "+params.bind(v))
	}
	return strings.Join(terms, " AND ")
}
