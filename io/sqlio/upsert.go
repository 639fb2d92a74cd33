package sqlio

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/transforms"
)

// Upsert returns an [Apply] that inserts each row into a table, or updates the row with the same key, in order. The
// key columns must be the table's primary key or a unique index, and fields of T. Columns without a field keep their
// values or defaults.
//
// A conflict with the row of another key in a second unique index is an error.
func Upsert[T any](table string, key ...string) Apply[T] {
	u := &upserter{table: table, keyColumns: slices.Clone(key), row: layoutOf[T]()}
	return netting[T]{upserter: u, row: func(row *T) any { return row }}.attachTo(func(ctx context.Context, tx *sql.Tx, rows []T) error {
		return u.apply(ctx, tx, func(b *upsertBatch) error {
			for i := range rows {
				if err := b.upsert(ctx, &rows[i]); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// UpsertChanges is like [Upsert] for the output of [transforms.Changes], and also applies deletions. Its function
// argument converts each changed value to a table row. An update that changes the key columns deletes the old row.
// Of a key's consecutive updates within a checkpoint, the sink usually writes only the last.
//
// Rows may exchange their keys: a deletion is skipped if another row has since been written to its key, also after a
// restart. An overwritten row is not restored when its successor leaves, and the first one is logged.
// If keys pass between rows in quick succession,
// use [Mirror], which keeps all rows of a key in state.
func UpsertChanges[T, R any](table string, row func(T) R, key ...string) Apply[transforms.Change[T]] {
	if row == nil {
		return nil // the sink reports a construction error
	}
	return upsertChanges(&upserter{table: table, keyColumns: slices.Clone(key), row: layoutOf[R](), overwriteWarning: new(sync.Once)}, row)
}

// rejectedUpdate is the kind of an update whose new row is in quarantine. It is never stored.
const rejectedUpdate transforms.ChangeKind = 100

func upsertChanges[T, R any](u *upserter, row func(T) R) Apply[transforms.Change[T]] {
	n := netting[transforms.Change[T]]{upserter: u, rows: func(c *transforms.Change[T]) (old, now any) {
		if c.Kind == transforms.Update || c.Kind == transforms.Delete || c.Kind == rejectedUpdate {
			old = new(row(c.Old))
		}
		if c.Kind == transforms.Update || c.Kind == transforms.Insert {
			now = new(row(c.New))
		}
		return old, now
	}}
	n.remainder = func(c *transforms.Change[T]) (transforms.Change[T], bool) {
		if c.Kind != transforms.Update {
			return transforms.Change[T]{}, false
		}
		return transforms.Change[T]{Kind: rejectedUpdate, Old: c.Old, New: c.New}, true
	}
	n.merge = func(first, next *transforms.Change[T]) transforms.Change[T] {
		switch {
		case first.Kind == transforms.Insert && next.Kind == transforms.Delete:
			return *next
		case first.Kind == transforms.Insert:
			return transforms.Change[T]{Kind: transforms.Insert, New: next.New}
		case next.Kind == transforms.Delete:
			return transforms.Change[T]{Kind: transforms.Delete, Old: first.Old}
		}
		return transforms.Change[T]{Kind: transforms.Update, Old: first.Old, New: next.New}
	}
	return n.attachTo(func(ctx context.Context, tx *sql.Tx, changes []transforms.Change[T]) error {
		return u.apply(ctx, tx, func(b *upsertBatch) (err error) {
			for i := range changes {
				switch c := &changes[i]; c.Kind {
				case transforms.Insert:
					err = u.owners.apply(ctx, b, nil, new(row(c.New)), nil, &c.New)
				case transforms.Update:
					err = u.owners.apply(ctx, b, new(row(c.Old)), new(row(c.New)), &c.Old, &c.New)
				case transforms.Delete:
					err = u.owners.apply(ctx, b, new(row(c.Old)), nil, &c.Old, nil)
				case rejectedUpdate:
					err = u.owners.skipUpdate(ctx, b, new(row(c.Old)), new(row(c.New)), &c.Old, &c.New)
				default:
					err = fmt.Errorf("invalid change kind %v; use transforms.Insert, Update or Delete", c.Kind)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	})
}

type upserter struct {
	table      string
	keyColumns []string
	row        rowLayout
	inserts    bool // the table has no key
	owners     keyOwners
	arrivals   atomic.Uint64              // the number of rows that were written with a new key
	plan       atomic.Pointer[upsertPlan] // cleared after an error, because the table may have changed

	createStatement string                      // see [Target.CreateStatement]
	checkPending    func(context.Context) error // see [Target.Check]
	isChecked       atomic.Bool
	// overwriteWarning is nil for a mirror, which has its own warning.
	overwriteWarning *sync.Once
}

// An upsertPlan holds the SQL fragments of the upsert statements for one table.
type upsertPlan struct {
	*relation
	keyFieldIndexes   []int  // indexes in fields
	overriding        string // lets PostgreSQL write an identity key
	onConflict        string
	roundingTypes     map[string]string // see findRoundingTypes
	isSelfReferencing bool
}

func (p *upsertPlan) insertStatement(tuples string) string {
	return "INSERT INTO " + p.fromClause + " (" + strings.Join(p.quotedFieldColumns, ", ") + ")" + p.overriding + " VALUES " + tuples + p.onConflict
}

func (u *upserter) apply(ctx context.Context, tx *sql.Tx, add func(*upsertBatch) error) (err error) {
	plan := u.plan.Load()
	if plan == nil {
		plan, err = u.buildPlan(ctx, tx)
	}
	if err == nil {
		b := &upsertBatch{upsertPlan: plan, tx: tx, arrivals: &u.arrivals, params: statementArgs{dialect: plan.dialect}, bufferedKeys: map[string]bool{}}
		b.overwriteWarning = u.overwriteWarning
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
	return fmt.Errorf("%s into %s: %w", map[bool]string{false: "upserting", true: "inserting"}[u.inserts], u.table, err)
}

// loadPlan returns the plan outside a transaction of the sink.
func (u *upserter) loadPlan(ctx context.Context, db *sql.DB) (*upsertPlan, error) {
	if plan := u.plan.Load(); plan != nil {
		return plan, nil
	}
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
	if p.isSelfReferencing, err = r.referencesItself(ctx, tx, u.table); err != nil {
		return nil, fmt.Errorf("listing the foreign keys: %w", err)
	}
	var key, updates []string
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
	action := "UPDATE SET " + strings.Join(updates, ", ")
	if p.overriding != "" && len(key) == len(r.fields) { // an identity column cannot be updated
		action = "NOTHING"
	}
	p.onConflict = " ON CONFLICT (" + strings.Join(key, ", ") + ") DO " + action
	return p, err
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

// maxParameters is the number of parameters at which a buffered multi-row statement is executed. It is far below the
// limits of PostgreSQL, MySQL and SQLite, because binding parameters takes quadratic time in some SQLite drivers.
const maxParameters = 1000

// An upsertBatch combines consecutive upserts, and consecutive deletions, into multi-row statements. Rows are passed as pointers to structs.
type upsertBatch struct {
	*upsertPlan
	tx               *sql.Tx
	params           statementArgs
	tuples           []string
	bufferedKeys     map[string]bool // keys of the buffered rows
	writes           []keyWrite      // the buffered rows of UpsertChanges
	deletions        []any           // precede the buffered rows
	arrivals         *atomic.Uint64  // that of the upserter
	overwriteWarning *sync.Once      // that of the upserter
	// hasTakeovers caches whether the token table has any takeover, if checkedTakeovers is set.
	hasTakeovers, checkedTakeovers bool
}

func (b *upsertBatch) fieldValue(row any, field int) any {
	v := b.fields[field].of(row)
	if valuer, ok := v.Addr().Interface().(driver.Valuer); ok {
		v = reflect.ValueOf(valuer)
	}
	if b.dialect == sqlite {
		// Drivers may store Time.String, which cannot be parsed if the zone has no name, as after a checkpoint.
		converted, _ := driver.DefaultParameterConverter.ConvertValue(v.Interface())
		if t, ok := converted.(time.Time); ok {
			if _, isTarget := row.(*[]driver.Value); isTarget {
				return t.Format("2006-01-02 15:04:05.999999Z07:00") // a form that SQLite's functions accept
			}
			name, offset := t.Zone()
			if _, err := time.Parse("MST", name); err != nil {
				return t.In(time.FixedZone("LOC", offset))
			}
		}
	}
	return v.Interface()
}

// driverValue returns the value of a field without pointers.
func (b *upsertBatch) driverValue(row any, field int) any {
	v, err := driver.DefaultParameterConverter.ConvertValue(b.fieldValue(row, field))
	if err != nil { // use the raw value, whose type the driver itself may support
		return b.fieldValue(row, field)
	}
	return v
}

// comparableValue returns the value of a field without pointers and time zones.
func (b *upsertBatch) comparableValue(row any, field int) any {
	v := b.driverValue(row, field)
	if t, ok := v.(time.Time); ok {
		return t.UnixMicro()
	}
	return v
}

// keyOf returns a text that identifies the key of a row.
func (b *upsertBatch) keyOf(row any) (string, error) {
	var text []byte
	for _, i := range b.keyFieldIndexes {
		v := b.comparableValue(row, i)
		if v == nil {
			return "", causedError{fmt.Errorf("the key field %s is NULL, which matches no row; filter such rows upstream of the sink", b.fields[i].name), invalidValue}
		}
		switch v := v.(type) { // the common cases of %#v, on which stored takeovers depend
		case int64:
			text = strconv.AppendInt(text, v, 10)
		case string:
			text = strconv.AppendQuote(text, v)
		default:
			text = fmt.Appendf(text, "%#v", v)
		}
		text = append(text, ',')
	}
	return string(text), nil
}

func (b *upsertBatch) upsert(ctx context.Context, row any) error {
	key, err := b.keyOf(row)
	// PostgreSQL rejects a statement that affects a row twice.
	if err == nil && (b.dialect == postgres && key != "" && b.bufferedKeys[key] || len(b.params.args) >= maxParameters) {
		err = b.flush(ctx)
	}
	if err != nil {
		return err
	}
	placeholders := make([]string, len(b.fields))
	for i := range b.fields {
		placeholders[i] = b.params.bind(b.fieldValue(row, i))
	}
	b.bufferedKeys[key], b.tuples = true, append(b.tuples, "("+strings.Join(placeholders, ", ")+")")
	return nil
}

func (b *upsertBatch) flush(ctx context.Context) error {
	if err := b.flushUpserts(ctx); err != nil {
		return err
	}
	return b.flushDeletions(ctx)
}

// flushUpserts writes the buffered rows, if there are any, after the deletions that precede them.
func (b *upsertBatch) flushUpserts(ctx context.Context) error {
	if len(b.tuples) == 0 {
		return nil
	}
	if err := b.flushDeletions(ctx); err != nil {
		return err
	}
	if err := b.recordTakeovers(ctx); err != nil {
		return err
	}
	_, err := b.tx.ExecContext(ctx, b.insertStatement(strings.Join(b.tuples, ", ")), b.params.args...)
	if err == nil {
		b.recordWrittenRows(ctx)
	}
	b.params.args, b.tuples, b.writes = nil, nil, nil
	clear(b.bufferedKeys)
	if err != nil && b.dialect == mysql && strings.Contains(strings.NewReplacer("(", "", ")", "").Replace(err.Error()), "~0 + ") { // the guard in onConflict
		return causedError{errors.New("a row conflicts with the row of another key in a unique index that differs from the key; use the columns of that index as the key, drop the index, or correct the stored row"), conflictingRow}
	}
	return err
}
