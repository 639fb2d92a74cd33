package sqlio

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"slices"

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
}

// Mirror keeps a database table equal to a table in the pipeline, by inserting, updating and deleting rows:
// PCollection[T] -> nothing. T is a struct with a field per column.
//
//	sqlio.Mirror(rows, db, sqlio.MirrorOptions{Table: "revenue", Key: []string{"category", "bucket"}})
//
// It is short for a [Write] of [transforms.Changes] with [UpsertChanges], and has their guarantees, limits and state.
// Database rows whose keys the pipeline never emits are left unchanged.
//
// Key must identify a row at all times, so include the window of a windowed result. If two rows share a key, even
// briefly, one overwrites the other and is not restored; [UpsertChanges] has the remedy.
func Mirror[T any](rows model.PCollection[T], db *sql.DB, opts MirrorOptions, transformOpts ...model.Option) {
	if err := opts.validate(reflect.TypeFor[T]()); err != nil {
		rows.Pipeline().Fail(model.UserSite(), "sqlio.Mirror", err)
		return
	}
	apply := UpsertChanges(opts.Table, func(row T) T { return row }, opts.Key...)
	Write(transforms.Changes(rows), db, cmp.Or(opts.Name, opts.Table), apply, WriteOptions{}, transformOpts...)
}

// validate reports the mistakes that would otherwise appear only at the first commit.
func (o MirrorOptions) validate(row reflect.Type) error {
	if o.Table == "" || len(o.Key) == 0 {
		return errors.New("MirrorOptions.Table or Key is empty; set the table's name and the columns of its primary key")
	}
	if o.Name == "" && !safeNamePattern.MatchString(o.Table) {
		return fmt.Errorf("the table name %q is not a valid sink name; set MirrorOptions.Name", o.Table)
	}
	fields, err := fieldsOf(row)
	if err != nil {
		return err
	}
	for _, column := range o.Key {
		if !slices.ContainsFunc(fields, func(f field) bool { return similarNames(f.column, column) }) {
			return fmt.Errorf("%v has no field for the key column %q; add one, or map the rows to a struct with a field per column", row, column)
		}
	}
	return nil
}
