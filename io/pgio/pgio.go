// Package pgio reads a PostgreSQL table by change data capture: a snapshot of its rows, then every later change,
// through logical replication. [Changes] returns change events, [Upserts] the input of a temporal join, and [Table]
// a table. [ShareSlot] reads several tables, and keeps transactions whole. See docs/connectors/postgresql.md.
//
// The row type is a struct with the columns that you need. An exported field matches the column in its `db` tag, or
// else the column with its name, ignoring case and underscores; the tag `db:"-"` excludes a field. Field types are
// those that pgx can scan. Use a pointer for a nullable column.
//
// A domain is read as its base type, and times are in UTC. A JSON null makes a pointer field nil, and infinity needs a
// string field.
//
// Invariant: each committed change is either reflected in a snapshot row or emitted as a change, never both. The source
// has one split, so all snapshot rows precede all changes. An MVCC snapshot does not survive a restart, so a restored
// reader reads the remaining keys in a new MVCC snapshot, which may contain newer rows. The checkpointed position
// records the MVCC snapshot in which each key range was read. The reader skips a change if its transaction was visible
// in the MVCC snapshot of the changed key, because the emitted row already reflects that change.
//
// All sources except [Changes] store their table. If changes may have been missed, or DDL may have changed values, they
// read the table again and emit the differences.
package pgio

import (
	"errors"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// Options configure the capture of one table.
type Options struct {
	// URL is a connection URL or keyword/value string, as for libpq. Required.
	URL string
	// Table is the table's name as in SQL, optionally with a schema. If that finds no table, the name keeps its case.
	// Required, except by [ShareSlot].
	//
	// A column of its primary key cannot be generated from columns outside the key.
	Table string
	// Slot names the replication slot, which is created if it is missing. Each source needs its own. The default is
	// "millrace_" followed by the table's name.
	Slot string
	// Publication names the publication, which is created if it is missing. The default is the slot's name.
	//
	// Your own publication must publish all changes of the table, and the columns of the key and of all fields. It must
	// include a partitioned table itself, without publish_via_partition_root, with which PostgreSQL omits the truncation
	// of a partition.
	//
	// From PostgreSQL 18, a table with REPLICA IDENTITY FULL must publish its generated columns. Virtual columns are never
	// published. Stored ones need publish_generated_columns = stored, which the source sets on publications that it
	// creates.
	//
	// If such a table has an unpublished generated column, PostgreSQL rejects its updates and deletes while the
	// publication exists.
	Publication string
	// SnapshotConnections is the number of key ranges that are read in parallel. The default is 2.
	SnapshotConnections int
	// WarnRetainedBytes is the amount of WAL retained by the slot above which a warning is logged, once a minute.
	// The default is 1 GiB.
	WarnRetainedBytes int64
	// PartialUpdates lets [Changes] emit an update that lacks large (TOAST) values, with their columns listed in
	// [Change.Missing]. By default, such an update fails the job. PostgreSQL omits unchanged TOAST values unless the
	// table has REPLICA IDENTITY FULL. [Upserts] and [Table] restore them from state and ignore this option.
	PartialUpdates bool
	// ExcludeChildren reads only the table's own rows, like ONLY in SQL. By default, a table with inheritance children
	// is rejected, because their rows are not captured.
	ExcludeChildren bool
	// AcceptMigrations lists, separated by spaces, the IDs of migrations that kept every value. PostgreSQL does not
	// replicate values that DDL changes, so [Changes] fails after DDL that may have done so, with an error that has the
	// migration's ID. The other sources read the table again unless the ID is listed. An ID applies to one migration,
	// and can be removed after the next checkpoint. The errors for other events that may be harmless have such an ID too.
	//
	// Altering a field's column can also count as a rewrite if, between the same two catalog checks or while the job is
	// stopped, the table is truncated or rewritten for another column.
	AcceptMigrations string
	// Reread is an operator's command to read the table again and emit the differences. Any text, such as a date,
	// causes one reread when the job restarts with it, and can then stay or be removed. On a shared slot, it applies to
	// every table. [Changes] stores no rows to compare, and rejects it.
	Reread string
}

// An Op is the kind of a [Change].
type Op string

// The kinds of change. An update of the primary key is a Delete followed by an Insert.
const (
	Snapshot Op = "snapshot" // a row of the initial snapshot
	Insert   Op = "insert"
	Update   Op = "update"
	Delete   Op = "delete"
	Truncate Op = "truncate" // all rows were deleted
)

// A Change is a change event. Its event time is the commit time, or the Unix epoch for the initial snapshot.
type Change[T any] struct {
	Op Op
	// Row is the new row, or the deleted row of a Delete. It is zero for a Truncate.
	Row T
	// Before is the old row of an Update. It is nil unless the table has REPLICA IDENTITY FULL.
	Before *T
	// Missing lists the fields of Row, by Go name, that are zero because PostgreSQL did not send them. Without
	// REPLICA IDENTITY FULL, a Delete has only the primary key; see also [Options.PartialUpdates]. A field of an embedded
	// struct that Go does not promote is listed by its path, such as "Home.City".
	Missing []string
	// LSN is the position of the transaction's commit record, or 0 for the initial snapshot.
	LSN uint64
	// KeyHash is a hash of the primary key that is the same in every process.
	KeyHash uint32
}

// Changes reads the rows of a table, and then its changes in commit order: -> PCollection[Change[T]].
//
// Changes stores no rows, so it cannot read the table again. It fails after these events:
//   - The slot is dropped or ahead of the checkpoint, or the publication is dropped.
//   - The table is recreated, replaced by renaming, or removed from the publication.
//   - A restore or a failover has lost changes that the job has read, or would make it skip new ones.
//   - A table with rows is attached as a partition, or a partition is detached, dropped or truncated.
//
// It also fails after these events, unless [Options.AcceptMigrations] has the ID from the error:
//   - A migration rewrites a field's column, even to a wider integer type, or changes its values.
//   - The column of a pointer field is renamed. If the column is dropped, the field is nil in later changes.
//   - The publication is altered more than once between two catalog checks, which can hide a restricted publish option.
//   - ALTER TABLE rewrites a partition, or a table that the publication does not name, as with FOR ALL TABLES. That can
//     hide a period in which the table was unlogged.
//   - The server has restarted, and the slot does not show that it still has the rows that were read.
//
// VACUUM FULL, CLUSTER, TRUNCATE and a new owner of the publication do not fail it. If all columns have a fixed width, it
// detects an unlogged period only while the table has rows that SET LOGGED has written.
//
// An added field or column has its value only in later changes. A row that moves to another partition is a Delete and
// an Insert. Truncating a partitioned table emits a Truncate with a warning, and fails the job if a partition is added
// before the source has read the truncation. If the table is truncated, altered or given another primary key while its
// snapshot is interrupted, the snapshot restarts after a Truncate.
//
// State: the LSN, and one primary key for each time that the initial snapshot was resumed. The keys are dropped once
// the change stream has passed all transactions that the snapshot includes.
func Changes[T any](p *model.Pipeline, o Options, opts ...model.Option) model.PCollection[Change[T]] {
	return transforms.Read(p, NewSource[T](o), opts...)
}

// NewSource returns the source that [Changes] reads.
func NewSource[T any](o Options) source.Source[Change[T]] {
	c := newCapture[T](o)
	if o.Reread != "" {
		c.configErr = errors.New("pgio: Options.Reread needs stored rows to compare, and Changes has none; remove the option, or use Table or Upserts")
	}
	return &cdcSource[T]{capture: c}
}
