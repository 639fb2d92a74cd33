package sqlio

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// MirrorOptions configure [Mirror].
type MirrorOptions struct {
	// Table is the name of the database table, which must exist.
	Table string
	// Key lists the columns of the table's primary key or of a unique index. Each must have a field in the row type.
	Key []string
	// Name is the name of the [Sink]. The default is Table.
	Name string
	// Ownership declares whether the table has other writers.
	Ownership Ownership
}

// Mirror keeps a database table equal to a table in the pipeline, by inserting, updating and deleting rows:
// PCollection[T] -> nothing. T is a struct with a field per column.
//
//	sqlio.Mirror(rows, db, sqlio.MirrorOptions{Table: "revenue", Key: []string{"category", "bucket"}})
//
// It writes [transforms.Changes] with [UpsertChanges], and has the guarantees of [Sink].
//
// If Table, Key or the columns of T change, the direct runner writes all rows again. When the mirror is new, or has been
// changed, corrected or restored, the runner compares the table's keys with the result once the input has loaded. If the
// table has rows that the result lacks, the job stops until [Ownership] is declared. A new mirror that cannot be compared
// needs a table that is empty or [Shared].
//
// Rows may share a key for a while, as when a key passes from one row to another. The database then holds one of them,
// and another takes its place when it leaves. The job fails if different rows share a key for a minute, or at the end of
// a bounded input. The error shows both rows.
//
// State: the current rows of a table, or of open windows with Retracting panes. There is none if the rows are [model.KV]s
// with unique keys and Key is the column of their Key field. The rows of a bounded, append-only input are stored too.
func Mirror[T any](rows model.PCollection[T], db *sql.DB, opts MirrorOptions, transformOpts ...model.Option) {
	apply := upsertChanges(&upserter{table: opts.Table, keyColumns: slices.Clone(opts.Key), row: layoutOf[T]()}, func(row T) T { return row })
	s := newSink(db, cmp.Or(opts.Name, opts.Table), apply, WriteOptions{})
	if err := configureMirror(s.database, rows.Collection(), layoutOf[T](), opts); err != nil {
		rows.Pipeline().Fail(model.UserSite(), "sqlio.Mirror", err)
		return
	}
	transforms.Write(transforms.Changes(rows), s, transformOpts...)
}

// configureMirror is the untyped part of [Mirror]. The collection c is nil after a construction error.
func configureMirror(d *database, c *model.Collection, row rowLayout, opts MirrorOptions) error {
	d.isMirror = true
	d.hasDistinctRows = true
	keys, err := opts.keyReader(d.upserter)
	if err == nil {
		err = errors.Unwrap(d.Validate()) // without the package name
	}
	if err == nil && c != nil && c.Windowing.Several != nil {
		err = fmt.Errorf("input may have several panes per result (%v, set at %v) that do not retract earlier panes; set Panes to model.Retracting there", c.Windowing.Several.Strategy, c.Windowing.Several.Site)
	}
	if err != nil {
		return err
	}
	d.isKVKey = mirror.IsKV(row.Type) && slices.Equal(keys.keyFieldIndexes, []int{0})

	table := mirroredTable{
		db: d.db, upserter: &upserter{table: opts.Table, keyColumns: slices.Clone(opts.Key), row: row},
		tableRow: func(v any) any { return v }, sink: d,
	}
	d.destination = table.describe(row.Type, opts.Ownership)
	d.destination.SetFields(row.Type, mirroredFields(keys))
	d.destination.DeclareExclusive = "MirrorOptions.Ownership to sqlio.Exclusive"
	d.destination.DeclareShared = "MirrorOptions.Ownership to sqlio.Shared"
	return nil
}

// keyReader returns the reader of the keys of u. It reports the mistakes that would otherwise appear only at the first commit.
func (o MirrorOptions) keyReader(u *upserter) (*upsertPlan, error) {
	if o.Table == "" || len(o.Key) == 0 {
		return nil, errors.New("MirrorOptions.Table or Key is empty; set the table's name and the columns of its primary key")
	}
	if o.Name == "" && !safeNamePattern.MatchString(o.Table) {
		return nil, fmt.Errorf("the table name %q is not a valid sink name; set MirrorOptions.Name", o.Table)
	}
	if err := o.Ownership.validate(); err != nil {
		return nil, err
	}
	return u.keyReader()
}
