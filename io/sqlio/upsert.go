package sqlio

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/util/usercode"
	"github.com/millrace/millrace/transforms"
)

// Upsert returns an [Apply] that inserts each row into a table, or updates the row with the same key, in order. The
// key columns must be the table's primary key or a unique index, and fields of T. Columns without a field keep their
// values or defaults. A row that equals the stored one is not written again.
//
// A conflict with the row of another key in a second unique index is an error.
//
// Upsert can write a GENERATED ALWAYS AS IDENTITY key, but does not advance its sequence.
//
// A field may have any type that the driver converts. A [Sink] fails for any other value before a checkpoint has it.
//
// The database itself detects an unchanged row, so that a job which restores an earlier checkpoint corrects a table
// that is ahead. BEFORE INSERT triggers and column defaults run for such a row, as for every upsert. MySQL also runs
// its UPDATE triggers.
func Upsert[T any](table string, key ...string) Apply[T] {
	u := &upserter{table: table, keyColumns: slices.Clone(key), row: layoutOf[T]()}
	return upsertRows(u, func(row *T) any { return row })
}

// upsertRows returns the Apply for elements that are not changes. The function row returns a pointer to a table row.
func upsertRows[T any](u *upserter, row func(*T) any) Apply[T] {
	rowOf := func(element any, _ side) tableRow { return tableRow{row(element.(*T)), element} }
	return register(builtin{upserter: u, rowOf: rowOf}, func(ctx context.Context, tx *sql.Tx, rows []T) error {
		return u.apply(ctx, tx, func(b *upsertBatch) error {
			for i := range rows {
				if err := b.upsert(ctx, row(&rows[i])); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// UpsertChanges is like [Upsert] for the output of [transforms.Changes], and also applies deletions. Its function
// argument converts each changed value to a table row. An update that changes the key columns deletes the old row.
// A [Sink] writes only the net change of each key in a commit, so a key that is deleted and inserted again is updated.
//
// Rows may exchange their keys: a deletion is skipped if another row has since been written to its key, also after a
// restart. After [transforms.Changes] of a table, the job also stores the rows of each key, and fails if rows keep
// sharing one, as [Mirror] does.
//
// The sink records an overwritten key in the table millrace_commits, so that the earlier row's deletion does not
// remove the later row. That record lasts for seven days after the last write. Unless the elements are [model.KV]s,
// the record does not survive a change of their type, and an old row that has only its key is always deleted.
//
// If no order of the net changes satisfies the constraints, the sink also writes the intermediate rows that it has
// received. Otherwise it deletes the rows that exchange unique values, and inserts them again with all their columns,
// unless other rows refer to them. If a new parent takes a unique value and the children of a deleted one, and no order
// works, the sink updates the key of the stored row. That needs ON UPDATE CASCADE, or a foreign key to another column.
//
// Cost: a commit groups its keys in 16 MiB of memory and a temporary file, which is in TMPDIR without a state
// directory. It keeps 2 to 4 bytes per change. It also keeps the changes that wait because of a conflict, and the
// deleted keys if it adds keys or a sink refers to the table.
func UpsertChanges[T, R any](table string, row func(T) R, key ...string) Apply[transforms.Change[T]] {
	if row == nil {
		return nil // the sink reports a construction error
	}
	return upsertChanges(&upserter{table: table, keyColumns: slices.Clone(key), row: layoutOf[R]()}, row)
}

func upsertChanges[T, R any](u *upserter, row func(T) R) Apply[transforms.Change[T]] {
	rowOf := func(element any, s side) tableRow {
		c := element.(*transforms.Change[T])
		switch {
		case !hasSide(c.Kind, s):
			return tableRow{}
		case s == oldSide:
			return tableRow{new(row(c.Old)), &c.Old}
		}
		return tableRow{new(row(c.New)), &c.New}
	}
	return register(builtin{upserter: u, isChangelog: true, rowOf: rowOf}, func(ctx context.Context, tx *sql.Tx, changes []transforms.Change[T]) error {
		return u.apply(ctx, tx, func(b *upsertBatch) (err error) {
			defer catchFailure(&err)
			for i := range changes {
				if err := u.owners.apply(ctx, b, rowOf(&changes[i], oldSide), rowOf(&changes[i], newSide)); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// hasSide reports whether a change has a row on the given side. It passes an invalid kind to catchFailure.
func hasSide(kind transforms.ChangeKind, s side) bool {
	switch kind {
	case transforms.Insert:
		return s == newSide
	case transforms.Delete:
		return s == oldSide
	case transforms.Update:
		return true
	}
	panic(usercode.Failure{Err: fmt.Errorf("invalid change kind %v; use transforms.Insert, Update or Delete", kind)})
}

type upserter struct {
	table      string
	keyColumns []string
	row        rowLayout
	inserts    bool // the table has no key
	owners     keyOwners
	arrivals   atomic.Uint64 // the number of rows that were written
	dialect    atomic.Value  // unset until it has been detected

	createStatement string                                     // see [Target.CreateStatement]
	checkPending    func(context.Context) error                // see [Target.Check]
	checkRow        func(ctx context.Context, value any) error // see [Target.CheckRow]; may be nil
	isChecked       atomic.Bool
	// changesKeys is set once the table has had a new key in another form; see checkOverwrites.
	changesKeys atomic.Bool
	// convertibleTypes is a *sync.Map with the reflect.Type that the driver has converted for a field, by index. A field of
	// that type would add the generic code of sync.Map to each package that writes rows. See convertibleTypesOf.
	convertibleTypes atomic.Value
}

// convertibleTypesOf returns u.convertibleTypes, and creates it on first use.
func convertibleTypesOf(u *upserter) *sync.Map {
	if u.convertibleTypes.Load() == nil {
		u.convertibleTypes.CompareAndSwap(nil, new(sync.Map))
	}
	return u.convertibleTypes.Load().(*sync.Map)
}

// apply implements the Apply for a caller other than the sink.
func (u *upserter) apply(ctx context.Context, tx *sql.Tx, add func(*upsertBatch) error) error {
	plan, err := u.readPlan(ctx, tx)
	if err != nil {
		return u.wrap(err)
	}
	return u.applyWith(ctx, plan, tx, add)
}

func (u *upserter) applyWith(ctx context.Context, plan *upsertPlan, tx *sql.Tx, add func(*upsertBatch) error) error {
	b := &upsertBatch{upsertPlan: plan, tx: tx, bufferedKeys: map[string]bool{}, owners: map[string]keyOwner{}}
	err := add(b)
	if err == nil {
		err = b.flush(ctx)
	}
	if err == nil {
		u.owners.publish(b.owners)
	}
	return u.wrap(err)
}

func (u *upserter) wrap(err error) error {
	switch {
	case err == nil:
		return nil
	case u.inserts:
		return fmt.Errorf("inserting into %s: %w", u.table, err)
	}
	return fmt.Errorf("upserting into %s: %w", u.table, err)
}
