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
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/internal/dbcatalog"
)

// Ownership declares whether a mirrored table has other writers. It determines what happens to rows that the result
// lacks when the job compares the two; see [Mirror].
//
// The direct runner compares the table's keys with the result in these cases:
//   - The sink is new or renamed, or the job has new state or none, and the table is not empty.
//   - The ownership has become Exclusive.
//   - The table or the key has changed. The job first writes all rows again, and leaves the former table as it is.
//   - An upgrade has corrected the sink, or -rebuild names it.
//   - A new key has selected a stored row, in a table that rounds or converts keys.
//   - The job starts with -restore. It then deletes nothing until -rebuild names the sink.
//
// The comparison waits until the sources have delivered the rows that they had at the start. It also waits for a
// followed file that cannot be read to its end, and for a polled row that keeps changing. A source that does not report
// its size must have caught up. A difference that the job may not remove stops the job at each start, with a remedy.
//
// A mirror cannot be compared in these cases:
//   - Its rows come from windows with retracting panes, or from a transform with a side input.
//   - A transform upstream is partial, or was exempted from a rebuild.
//   - A transform upstream may hold back the rows of an unbounded source. Examples are Suppress, windows, OrderByTime,
//     JoinAsOf, a join of expiring tables, and ParDoKeyed with timers.
//   - The job runs on the Kafka runner, Flink or Spark.
//
// If such a mirror is new, the job stops before it writes, unless the table is empty or Shared. A table that receives
// append-only input is never compared, and must be empty only if it is Exclusive.
//
// Cost: the comparison looks up each key of the result, and scans the table's keys, except those of inheritance
// children. It uses a quarter of -state-memory, and takes several passes if it needs more. Checkpoints pause while it
// runs, for at most -checkpoint-timeout. Without a state directory, the job keeps the rows in memory for the comparison.
type Ownership uint8

const (
	// Undeclared stops the job if the table has such rows. The error shows their number and one key.
	Undeclared = Ownership(mirror.Undeclared)
	// Exclusive declares that only this sink writes to the table. The job deletes such rows.
	Exclusive = Ownership(mirror.Exclusive)
	// Shared declares that the table may keep such rows, as those of other writers. The job does not look for them.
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
		IsEmpty: t.isEmpty, Open: t.open, Row: row, FormatKey: t.sink.formatKey,
		TakeDoubt: func() bool { return t.sink.hasDoubt.Swap(false) },
	}
}

func (t mirroredTable) isEmpty(ctx context.Context) (bool, error) {
	dialect, err := dbcatalog.Detect(ctx, t.db)
	if err != nil {
		return false, err
	}
	err = t.db.QueryRowContext(ctx, "SELECT 1 FROM "+dialect.QuoteTable(t.upserter.table)+" LIMIT 1").Scan(new(int))
	if errors.Is(err, sql.ErrNoRows) {
		return true, nil
	}
	return false, err
}

func (t mirroredTable) open(ctx context.Context) (mirror.Reader, error) {
	plan, err := t.upserter.readPlan(ctx, t.db)
	if err == nil && plan.dialect == dbcatalog.Postgres {
		// The sink has not written the rows of inheritance children, but those of partitions.
		const only = "SELECT CASE relkind WHEN 'r' THEN 'ONLY ' ELSE '' END || $1::text FROM pg_class WHERE oid = $1::text::regclass"
		err = t.db.QueryRowContext(ctx, only, plan.fromClause).Scan(&plan.fromClause)
	}
	if err != nil {
		return nil, err
	}

	// The reader applies the backpressure of a commit, because no checkpoint empties the writer during a comparison.
	return &keyReader{mirroredTable: t, plan: plan, ended: t.sink.beginCommit()}, nil
}

// A keyReader implements [mirror.Reader].
type keyReader struct {
	mirroredTable
	plan  *upsertPlan
	ended func()
}

func (r *keyReader) Close() { r.ended() }

// Find implements [mirror.Reader].
func (r *keyReader) Find(ctx context.Context, rows []any, found func(mirror.Key)) (missing int, err error) {
	matches, err := r.plan.matchKeys(ctx, r.db, lists.Map(rows, r.tableRow))
	for _, m := range matches {
		if m.Text == "" {
			missing++
			continue
		}
		found(m.Key)
	}
	return missing, err
}

// Scan implements [mirror.Reader].
func (r *keyReader) Scan(ctx context.Context, visit func(mirror.Key)) error {
	query := "SELECT " + r.plan.storedForms() + " FROM " + r.plan.fromClause
	if err := dbcatalog.EachRow(ctx, r.db, query, nil, func(values []any) { visit(r.plan.storedKey(values)) }); err != nil {
		return fmt.Errorf("listing the keys: %w", err)
	}
	return nil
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
		params := statementArgs{dialect: r.plan.dialect}
		var conditions []string
		for _, key := range chunk {
			conditions = append(conditions, r.storedKeyCondition(&params, key))
		}
		selected := " FROM " + r.plan.fromClause + " WHERE " + strings.Join(conditions, " OR ")
		if err := r.checkNoChildren(ctx, references, selected, params.args); err != nil {
			return deleted, err
		}
		n, err := r.plan.deleteRows(ctx, r.db, selected, params.args, len(chunk))
		deleted += n
		if err != nil {
			return deleted, fmt.Errorf("deleting the rows that the result lacks: %w", err)
		}
	}
	return deleted, nil
}

// checkNoChildren returns an error if the deletion of the selected rows would cascade to another mirror.
func (r *keyReader) checkNoChildren(ctx context.Context, references []sinkReference, selected string, args []any) error {
	for _, ref := range references {
		if ref.sink == r.sink || !ref.cascades() || !ref.sink.deletesOwnRows() {
			continue
		}
		children, err := dbcatalog.QueryTexts(ctx, r.db, "SELECT 1"+ref.childrenOf(r.plan.dialect, selected)+" LIMIT 1", args...)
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
		column := r.plan.quotedFieldColumns[r.plan.keyFieldIndexes[i]]
		if v == nil { // a unique index admits NULL
			terms = append(terms, column+" IS NULL")
			continue
		}

		// The first term uses the index. The second is exact even if the database compares text with a number as floats.
		terms = append(terms, column+" = "+params.bind(v))
		terms = append(terms, r.plan.storedForm(column)+" = "+params.bind(v))
	}
	return strings.Join(terms, " AND ")
}
