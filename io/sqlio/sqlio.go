// Package sqlio reads and writes SQL databases through [database/sql]. It imports no driver.
//
// # Reading
//
// [Read] reads a table or query once, [Poll] follows it by an increasing column, and [Lookup] reloads it periodically
// as a side input. They support PostgreSQL, MySQL, MariaDB and SQLite, as do [Mirror], [Upsert] and [UpsertChanges].
//
// A row is a struct. Each exported field, including those of embedded structs, maps to the column with its name,
// ignoring case and underscores. The tag `db:"name"` selects another column, and `db:"-"` skips the field. A field
// without a column is an error; a column without a field is ignored. Values are converted by [sql.Rows.Scan].
//
// # Writing
//
// [Write] works with any driver. The rows written between two checkpoints are stored in the checkpoint. Once it is
// durable, one transaction writes the rows and records a commit token (a unique ID) for them in a table.
//
// Invariant: rows and their token are committed in the same transaction, so each row takes effect exactly once, even
// if the process crashes.
package sqlio

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/io/internal/dbcatalog"
	"github.com/millrace/millrace/io/internal/dberror"
	"github.com/millrace/millrace/io/internal/dbtx"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// An Apply writes rows to the database in order. It must use only tx, and must not commit it or roll it back. After
// an error, tx is rolled back and the rows are retried. An Apply must therefore return every statement error
// immediately, unless it rolls back to its own savepoint.
type Apply[T any] func(ctx context.Context, tx *sql.Tx, rows []T) error

// WriteOptions configure an SQL sink.
type WriteOptions struct {
	// MaxRows is the maximum number of rows per [Apply] call. Databases limit the parameters of a statement: SQL
	// Server to 2,100, SQLite to 32,766, Postgres and MySQL to 65,535. 0 means 1000, or 100 for SQL Server.
	MaxRows int
}

// Write writes rows to a database, as [Sink] describes.
func Write[T any](c model.PCollection[T], db *sql.DB, name string, apply Apply[T], opts WriteOptions, transformOpts ...model.Option) {
	transforms.Write(c, Sink(db, name, apply, opts), transformOpts...)
}

// Sink returns a sink that passes rows to apply in the order in which they were written. The rows between two
// checkpoints are written in one transaction once the checkpoint is durable, so they appear with a delay of up to
// one checkpoint interval. For a function that does not come from this package, more than 100,000 rows are split across
// several transactions.
//
// Changes to a key stay in order, provided that they are partitioned by that key upstream of the sink and do not pass
// through [transforms.Reshuffle]. Writing the output of [transforms.Changes] therefore keeps a database table in sync
// with a table in the pipeline.
//
// Each transaction records a commit token, together with the sink's name argument, in the table millrace_commits. The
// sink creates that table if necessary. Pipelines that write to the same database must use different names.
//
// A failed transaction is retried twice, because the database may have aborted it in a conflict. After that, the
// commit fails. With a state directory, the checkpoint is still durable, and the rows are written with the next
// checkpoint or after a restore.
//
// If the database rejects a row, as for a value that is too long or a violated constraint, the error names that row.
// With -quarantine-after, the direct and Kafka runners quarantine the row instead, and the sink commits the others. The sink
// finds the row by calling apply with fewer rows under a savepoint. To reject a row itself, apply wraps its error in
// [transforms.Permanent].
//
// Finding one rejected row takes up to about 20 attempts, and one attempt per row if all are rejected. These rules
// apply:
//   - A row that violates a unique index or a foreign key is quarantined only after the job's other sinks have
//     committed, because they may write the row that it refers to. The Kafka runner retries such a row, and never
//     quarantines it.
//   - A duplicate from a sink that only appends, or from your own function, is quarantined at once on every runner,
//     because the sink cannot move a later change before it.
//   - Nothing is quarantined for a deferred constraint of SQLite or behind your own function, a missing partition, a
//     deletion that the database ignores, rows whose keys it treats as equal, or a NOT NULL column that [Upsert],
//     [UpsertChanges] or [Mirror] does not write. Alter the table instead.
//   - A trigger's error counts only if it has the code of a constraint, as with RAISE check_violation in PostgreSQL.
//
// In MySQL, each transaction uses a new connection. A table without transactions is an error.
//
// Cost: the rows between two checkpoints are encoded and stored in the checkpoint. While a
// transaction is in progress, the sink applies backpressure above 32 MiB of new rows. Without a state directory, all
// rows are buffered and written at the end of the input.
func Sink[T any](db *sql.DB, name string, apply Apply[T], opts WriteOptions) sink.Sink[T] {
	return newSink(db, name, apply, opts)
}

func newSink[T any](db *sql.DB, name string, apply Apply[T], opts WriteOptions) *typedSink[T] {
	codec, err := commitbuffer.NewCodec[T]()
	d := &database{WriteOptions: opts, builtin: builtinOf(apply), codec: codec, db: db, name: name, err: err}
	d.elements.typ = reflect.TypeFor[T]()
	d.elements.decode = func(encoded []byte) (any, error) {
		element := new(T)
		return element, codec.Decode(encoded, element)
	}
	if d.upserter == nil {
		d.rowOf = func(element any, _ side) tableRow { return tableRow{value: element} }
	}
	if apply != nil {
		d.elements.apply = func(ctx context.Context, tx *sql.Tx, changes []rowChange) error {
			rows := make([]T, len(changes))
			for i, c := range changes {
				rows[i] = *c.value.(*T)
			}
			return commitbuffer.CallWithRecover("the function that writes rows", func() error { return apply(ctx, tx, rows) })
		}
	}
	return &typedSink[T]{d}
}

// elementFuncs are the functions of a commit that depend on the type of elements.
type elementFuncs struct {
	typ reflect.Type
	// decode returns a pointer to an element.
	decode func(encoded []byte) (any, error)
	// apply calls a user's own function.
	apply func(ctx context.Context, tx *sql.Tx, changes []rowChange) error
}

// database is the part of the sink that does not depend on the type of elements.
type database struct {
	WriteOptions
	builtin
	codec    commitbuffer.Codec
	elements elementFuncs
	db       *sql.DB
	name     string
	err      error
	// isMirror is set by [Mirror], whose rows need no conversion. For the other fields, see [mirror.RowKeys].
	isMirror, isKVKey, hasDistinctRows bool
	// hasBoundedResult is set if the rows are those of a bounded result, none of which may replace another.
	hasBoundedResult bool
	// addToIndex and lastChanges are nil unless the elements are changes of model.KV rows; see settle.go.
	addToIndex  func(x *keyIndex, element any)
	lastChanges func(changes [][]byte) ([][]byte, error)
	// hasUniqueKeys is set by AssumeUniqueKeys.
	hasUniqueKeys bool
	// destination is nil unless the sink mirrors a table.
	destination *mirror.Destination

	// hasDoubt is set if a new key has selected a stored row that may belong to another key.
	hasDoubt atomic.Bool

	watchdog dbtx.Watchdog
	// useSingleTransaction is set if the job cannot be restored. The sink then writes all rows in a single transaction.
	useSingleTransaction atomic.Bool
	// traits describes the database. It is nil until the table of commit tokens is known to exist.
	traits atomic.Pointer[serverTraits]

	// location is the *tableLocation from the last call of locateTable, and peers is the []*database of the last call of Links.
	// Either may be unset. Each atomic.Pointer here adds eight functions to a program.
	location, peers atomic.Value
	slowLookups     dbcatalog.SlowLookups
	// lastCleanup is when old tokens were last removed, in Unix nanoseconds. It is only an optimization.
	lastCleanup atomic.Int64

	mu sync.Mutex
	// commitDone is closed when the Commit in progress ends. It is nil if there is none.
	commitDone chan struct{}
	// recentCommits has the last commits of this process, oldest first.
	recentCommits []acknowledgedCommit
}

// safeNamePattern matches names that need no escaping in a statement.
var safeNamePattern = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,100}$`)

// Validate implements [sink.Validator].
func (d *database) Validate() error {
	errs := []error{d.err}
	if d.db == nil {
		errs = append(errs, errors.New("the database is nil; open it with sql.Open"))
	}
	if !safeNamePattern.MatchString(d.name) {
		errs = append(errs, fmt.Errorf("the name is %.120q; it must have 1 to 100 letters, digits, dots, dashes and underscores", d.name))
	}
	if d.elements.apply == nil {
		errs = append(errs, errors.New("the function that writes rows is nil"))
	}
	if d.MaxRows < 0 {
		errs = append(errs, fmt.Errorf("MaxRows is %d; it must be at least 1, and 0 means 1000", d.MaxRows))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("sqlio: %w", err)
	}
	return nil
}

func (d *database) String() string { return d.name }

// Describe implements [sink.Described].
func (d *database) Describe() string { return "sql: " + d.name }

// SinkName returns the name that identifies the sink across upgrades.
func (d *database) SinkName() string { return d.name }

// Shards implements [sink.Sharded]. It returns 1, which preserves the order of each key's changes on every runner. More
// shards would not help, because a single transaction writes all rows.
func (*database) Shards() int { return 1 }

// Mirrors implements [sink.Mirroring]. It marks the sink as one that applies a table's changes by key.
func (*database) Mirrors() {}

// tracksOwners reports whether the sink itself must tell apart the elements that pass through a key; see [keyOwners].
func (d *database) tracksOwners() bool { return d.isChangelog && d.destination == nil }

// deletesOwnRows reports whether each row of the table is in the result until the sink deletes it.
func (d *database) deletesOwnRows() bool {
	return d.destination != nil && d.destination.Ownership != mirror.Shared
}

func (d *database) rowsPerCall() int { return cmp.Or(d.MaxRows, d.traits.Load().defaultMaxRows) }

// A sinkError has the name of its sink.
type sinkError struct{ error }

func (e sinkError) Unwrap() error { return e.error }

// wrap adds the sink's name to an error, unless it is nil or names a sink of the same commit.
func (d *database) wrap(err error) error {
	if err == nil || errors.As(err, new(sinkError)) {
		return err
	}
	if state := dberror.SQLState(err); state == "42P05" || state == "26000" { // a prepared statement exists already, or is missing
		err = fmt.Errorf("%w; behind a pooler such as PgBouncer, add default_query_exec_mode=cache_describe to the URL of pgx", err)
	}
	origin := "sqlio"
	if d.isMirror {
		origin = "sqlio.Mirror"
	}
	return sinkError{fmt.Errorf("%s: %s: %w", origin, d.name, err)}
}

func (d *database) open(ctx context.Context, shard sink.Shard) error {
	if err := d.Validate(); err != nil {
		return err
	}
	if err := d.whileServerAnswers(ctx, d.ensureTokenTable); err != nil {
		return d.wrap(err)
	}
	if err := d.whileServerAnswers(ctx, d.checkTable); err != nil {
		return d.wrap(err)
	}
	d.useSingleTransaction.Store(shard.Owner == "")
	return nil
}

// connectOnce replaces open in a restored job, which commits before it opens a writer, possibly to a new database.
func (d *database) connectOnce(ctx context.Context) error {
	if d.traits.Load() == nil {
		if err := d.ensureTokenTable(ctx); err != nil {
			return err
		}
	}
	return d.checkTable(ctx)
}

// Abort implements [sink.Sink]. It does nothing, because the rows exist only in the committables.
func (*database) Abort(context.Context, []sink.Committable) error { return nil }
