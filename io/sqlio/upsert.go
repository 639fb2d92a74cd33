package sqlio

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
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
// restart. An overwritten row is not restored when its successor leaves, and raises a data warning.
// If keys pass between rows in quick succession,
// use [Mirror], which keeps all rows of a key in state.
//
// The sink records an overwritten key in the table millrace_commits, so that the earlier row's deletion does not
// remove the later row. That record lasts for seven days after the last write. Unless the elements are [model.KV]s,
// the record does not survive a change of their type, and an old row that has only its key is always deleted.
//
// If no order of the net changes satisfies the constraints, the sink also writes the intermediate rows that it has
// received. It writes an intermediate deletion only if deleting and inserting equals an update: the sink writes all
// columns that are not generated, and the table has no trigger and no foreign key that refers to it. If a new parent
// takes a unique value and the children of a deleted one, and no order works, the sink updates the key of the stored
// row. That needs ON UPDATE CASCADE, or a foreign key to another column.
//
// Cost: a commit groups its keys in 16 MiB of memory and a temporary file, which is in TMPDIR without a state
// directory. It keeps 2 to 4 bytes per change. It also keeps the changes that wait because of a conflict, and the
// deleted keys of a table to which a sink refers, or whose keys the database may round or compare without case.
func UpsertChanges[T, R any](table string, row func(T) R, key ...string) Apply[transforms.Change[T]] {
	if row == nil {
		return nil // the sink reports a construction error
	}
	return upsertChanges(&upserter{table: table, keyColumns: slices.Clone(key), row: layoutOf[R](), warnsOfOverwrites: true}, row)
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
	arrivals   atomic.Uint64              // the number of rows that were written
	plan       atomic.Pointer[upsertPlan] // cleared after an error, because the table may have changed

	createStatement string                      // see [Target.CreateStatement]
	checkPending    func(context.Context) error // see [Target.Check]
	isChecked       atomic.Bool
	// warnsOfOverwrites is false for a mirror, which has its own warning.
	warnsOfOverwrites bool
}

// An upsertPlan holds the SQL fragments of the upsert statements for one table.
type upsertPlan struct {
	*relation
	keyFieldIndexes []int  // indexes in fields
	overriding      string // lets PostgreSQL write an identity key
	alias           string // of the table, for onConflict
	onConflict      string
	roundingTypes   map[string]string // see findRoundingTypes
}

func (p *upsertPlan) insertStatement(source string) string {
	return "INSERT INTO " + p.fromClause + p.alias + " (" + strings.Join(p.quotedFieldColumns, ", ") + ")" + p.overriding + " " + source + p.onConflict
}

func (u *upserter) apply(ctx context.Context, tx *sql.Tx, add func(*upsertBatch) error) (err error) {
	plan := u.plan.Load()
	if plan == nil {
		plan, err = u.buildPlan(ctx, tx)
	}
	if err == nil {
		b := u.newBatch(plan, tx)
		if err = add(b); err == nil {
			err = b.flush(ctx)
		}
	} else {
		plan = nil
	}
	if err == nil {
		u.plan.Store(plan)
		return nil
	}

	// The isolation of rejected rows expects many errors, and follows an attempt that has cleared the plan.
	if a := attemptOf(ctx); a != nil && a.isIsolating && causeOf(err) != notARow {
		u.plan.Store(plan)
	} else {
		u.plan.Store(nil)
	}
	if plan != nil {
		err = plan.exemptUnwrittenColumn(err)
	}
	return u.wrap(err)
}

func (u *upserter) wrap(err error) error {
	if u.inserts {
		return fmt.Errorf("inserting into %s: %w", u.table, err)
	}
	return fmt.Errorf("upserting into %s: %w", u.table, err)
}

func (u *upserter) newBatch(plan *upsertPlan, tx *sql.Tx) *upsertBatch {
	return &upsertBatch{
		upsertPlan: plan, tx: tx, bufferedKeys: map[string]bool{},
		arrivals: &u.arrivals, warnsOfOverwrites: u.warnsOfOverwrites,
	}
}

func (u *upserter) loadDialect(ctx context.Context, db *sql.DB) (dialect, error) {
	if plan := u.plan.Load(); plan != nil {
		return plan.dialect, nil
	}
	return detectDialect(ctx, db)
}

// loadPlan returns the cached plan, or else that of readPlan.
func (u *upserter) loadPlan(ctx context.Context, db *sql.DB) (*upsertPlan, error) {
	if plan := u.plan.Load(); plan != nil {
		return plan, nil
	}
	plan, err := u.readPlan(ctx, db)
	if err == nil {
		u.plan.Store(plan)
	}
	return plan, err
}

// readPlan builds the plan outside a transaction of the sink.
func (u *upserter) readPlan(ctx context.Context, db *sql.DB) (*upsertPlan, error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer tx.Rollback()
	return u.buildPlan(ctx, tx)
}

func (u *upserter) buildPlan(ctx context.Context, tx *sql.Tx) (*upsertPlan, error) {
	if u.table == "" || len(u.keyColumns) == 0 && !u.inserts {
		return nil, misuseError{errors.New("the table or key is missing; pass the table's name and the columns of its primary key")}
	}
	r, err := inspectRelation(ctx, tx, u.table, "", u.row)
	if err != nil {
		return nil, err
	}
	p := &upsertPlan{relation: r}
	if u.inserts {
		return p, nil
	}
	if p.roundingTypes, err = r.findRoundingTypes(ctx, tx); err != nil {
		return nil, fmt.Errorf("listing the types of the columns: %w", err)
	}
	var key, updated, updates []string
	for _, name := range u.keyColumns {
		c, err := r.findColumn(name)
		if err != nil {
			return nil, fmt.Errorf("finding the key column: %w", err)
		}
		i := slices.Index(r.quotedFieldColumns, r.dialect.quote(c.Name()))
		if i < 0 {
			return nil, fmt.Errorf("%v has no field for the key column %q; add one", u.row, c.Name())
		}
		p.keyFieldIndexes, key = append(p.keyFieldIndexes, i), append(key, r.quotedFieldColumns[i])
	}
	assignment := "%[1]s = excluded.%[1]s"
	if r.dialect == mysql {
		assignment = "%[1]s = VALUES(%[1]s)" // MariaDB lacks the row alias of MySQL 8
	}
	for _, column := range r.quotedFieldColumns {
		if !slices.Contains(key, column) || len(key) == len(r.quotedFieldColumns) { // the update list must not be empty, even if all columns are keys
			updated = append(updated, column)
			updates = append(updates, fmt.Sprintf(assignment, column))
		}
	}
	if r.dialect == mysql {
		// MySQL updates the row that conflicts in any unique index. If that row has another key, the sum overflows, which
		// is an error in every SQL mode.
		guard := fmt.Sprintf("%[1]s = IF(~0 + (NOT ((%s, 0) <=> (VALUES(%s), 0))) > 0, %[1]s, NULL)", key[0], strings.Join(key, ", "), strings.Join(key, "), VALUES("))
		p.onConflict = " ON DUPLICATE KEY UPDATE " + guard + ", " + strings.Join(updates, ", ")
		return p, checkKeyIsUnique(ctx, tx, u.table, key)
	}
	if r.dialect == postgres {
		err = tx.QueryRowContext(ctx, "SELECT COALESCE(MIN(' OVERRIDING SYSTEM VALUE'), '') FROM pg_attribute WHERE attrelid = $1::text::regclass AND attidentity = 'a'", r.fromClause).Scan(&p.overriding)
	}
	action := "UPDATE SET " + strings.Join(updates, ", ") + " WHERE " + r.dialect.differsFromStored(updated)
	p.alias = " AS stored"
	if p.overriding != "" && len(key) == len(r.fields) { // an identity column cannot be updated
		action = "NOTHING"
	}
	p.onConflict = " ON CONFLICT (" + strings.Join(key, ", ") + ") DO " + action
	return p, err
}

// differsFromStored returns the condition under which an upsert changes the given columns. It compares bytes, because values
// such as 1.0 and 1.00 are equal but not the same, and some types have no equality. MySQL makes this comparison itself.
func (d dialect) differsFromStored(columns []string) string {
	if d == postgres {
		return fmt.Sprintf("record_image_ne(ROW(stored.%s), ROW(excluded.%s))", strings.Join(columns, ", stored."), strings.Join(columns, ", excluded."))
	}
	return fmt.Sprintf("(stored.%s COLLATE BINARY) IS NOT (excluded.%s)", strings.Join(columns, " COLLATE BINARY, stored."), strings.Join(columns, ", excluded."))
}

// checkKeyIsUnique verifies that MySQL has a unique index on exactly the key columns. Otherwise it would silently insert
// duplicates.
func checkKeyIsUnique(ctx context.Context, tx *sql.Tx, table string, key []string) error {
	schema, name := splitTableName(table)
	args := []any{schema, name, len(key), len(key)}
	for _, column := range key {
		args = append(args, strings.ReplaceAll(column[1:len(column)-1], "``", "`"))
	}
	err := tx.QueryRowContext(ctx, `SELECT 1 FROM information_schema.statistics WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ? AND non_unique = 0
		GROUP BY index_name HAVING COUNT(*) = ? AND ? = SUM(sub_part IS NULL AND column_name IN (?`+strings.Repeat(", ?", len(key)-1)+"))", args...).Scan(new(int))
	if errors.Is(err, sql.ErrNoRows) {
		return fmt.Errorf("no primary key or unique index consists of %s; create one", strings.Join(key, ", "))
	}
	return err
}
