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
	"time"

	"github.com/millrace/millrace/internal/util/usercode"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// TextSource is like [Source] for columns that are known only at run time. A row has the text of each given column.
// Times are in ISO 8601, and have an offset only if the database stores one. A char(n) has no padding.
func TextSource(db *sql.DB, opts ReadOptions, columns []string) source.Source[[]sql.NullString] {
	s := Source[[]sql.NullString](db, opts).(*rangeSource[[]sql.NullString])
	s.row.columns = append([]string{}, columns...)
	return s
}

// TextPollSource is like [PollSource], with the rows of [TextSource].
func TextPollSource(db *sql.DB, opts PollOptions, columns []string) source.Source[[]sql.NullString] {
	s := PollSource[[]sql.NullString](db, opts).(*pollSource[[]sql.NullString])
	s.row.columns = append([]string{}, columns...)
	return s
}

// A textScanner scans a column into a row of texts, which the first column allocates.
type textScanner struct {
	row      *[]sql.NullString
	i, width int
	typeName string
}

func (s textScanner) Scan(v any) error {
	if s.i == 0 {
		*s.row = make([]sql.NullString, s.width)
	}
	switch t := v.(type) {
	case string:
		if s.typeName == "BPCHAR" { // PostgreSQL also removes the padding when it converts a char(n) to text
			v = strings.TrimRight(t, " ")
		}
	case float64:
		v = strconv.FormatFloat(t, 'f', -1, 64) // without an exponent, so that a whole number is a valid integer
	case time.Time:
		switch s.typeName {
		case "DATE":
			v = t.Format(time.DateOnly)
		case "TIMESTAMPTZ":
			v = t.UTC().Format(time.RFC3339Nano)
		default:
			v = t.Format("2006-01-02 15:04:05.999999")
		}
	}
	return (*s.row)[s.i].Scan(v)
}

// A Target is a table whose columns are known only at run time.
type Target[T any] struct {
	Table string
	// Columns match the table's columns exactly, or else ignoring case and underscores.
	Columns []string
	// Key lists the columns of the primary key or of a unique index. Without it, rows are only inserted.
	Key []string
	// Values returns the value of each of Columns.
	Values func(T) []driver.Value
	// Ownership declares whether the table has other writers. Only [Target.MirrorSink] uses it.
	Ownership Ownership
	// Database optionally identifies the database, so that a job detects when the table of [Target.MirrorSink] has moved
	// to another one. Checkpoints store it, so it must not contain a password.
	Database string
	// CreateStatement is an optional statement that creates a suitable table. It is never executed. If it is set, a sink
	// checks the table, its columns and its key when the job starts, and an error includes the statement.
	CreateStatement string
	// Check, if set, is called before rows become part of a checkpoint. An error fails the job.
	Check func(context.Context) error
	// CheckRow, if set, is called before a sink inserts or updates a row. It rejects the row with an error that is wrapped
	// in [transforms.Permanent].
	CheckRow func(context.Context, T) error
}

func (t Target[T]) upserter() *upserter {
	row := rowLayout{reflect.TypeFor[[]driver.Value](), append([]string{}, t.Columns...)}
	u := &upserter{table: t.Table, keyColumns: slices.Clone(t.Key), row: row, createStatement: t.CreateStatement, checkPending: t.Check}
	if t.CheckRow != nil {
		u.checkRow = func(ctx context.Context, value any) error { return t.CheckRow(ctx, *value.(*T)) }
	}
	return u
}

func (t Target[T]) row(v T) []driver.Value {
	values := t.Values(v)
	if len(values) != len(t.Columns) {
		panic(fmt.Sprintf("Target.Values returned %d values for %d columns", len(values), len(t.Columns)))
	}
	return values
}

// Apply returns an [Apply] that inserts each row. With a Key, it is like [Upsert].
func (t Target[T]) Apply() Apply[T] {
	u := t.upserter()
	u.inserts = len(t.Key) == 0
	return upsertRows(u, func(v *T) any { return new(t.row(*v)) })
}

// catchFailure recovers the error with which the conversion of a row fails a commit.
func catchFailure(err *error) {
	switch recovered := recover().(type) {
	case nil:
	case usercode.Failure:
		*err = misuseError{recovered.Err}
	default:
		panic(recovered)
	}
}

// ApplyChanges is like [UpsertChanges]. It needs a Key.
func (t Target[T]) ApplyChanges() Apply[transforms.Change[T]] {
	return upsertChanges(t.upserter(), t.row)
}

// UniqueSink returns a [Sink] for [Target.Apply] whose rows are expected to have distinct keys. The job fails if two
// rows of a bounded input share a key. It needs a Key.
func (t Target[T]) UniqueSink(db *sql.DB, name string) sink.Sink[T] {
	s := newSink(db, name, t.Apply(), WriteOptions{})
	d := s.database
	d.err = errors.Join(d.err, t.checkKey())
	d.hasDistinctRows = true
	return s
}

// MirrorSink returns a [Sink] for [Target.ApplyChanges]. As with [Mirror], the job fails if rows keep sharing a key, and
// compares the table with the result. The input must be the [transforms.Changes] of [model.KV] rows whose keys
// correspond to Key. Messages name the options of the SQL connector.
func (t Target[T]) MirrorSink(db *sql.DB, name string) sink.Sink[transforms.Change[T]] {
	s := newSink(db, name, t.ApplyChanges(), WriteOptions{})
	d := s.database
	d.err = errors.Join(d.err, t.checkKey(), t.Ownership.validate())
	d.isKVKey = true
	d.hasDistinctRows = true
	if _, ok := any(new(T)).(keyed); ok {
		d.addToIndex = func(x *keyIndex, element any) {
			c := element.(*transforms.Change[T])
			x.add(c.Kind, &c.Old, &c.New)
		}
		d.lastChanges = func(changes [][]byte) ([][]byte, error) { return lastChanges[T](d.codec, changes) }
	}

	table := mirroredTable{db: db, upserter: t.upserter(), tableRow: func(v any) any { return new(t.row(*v.(*T))) }, sink: d}
	d.destination = table.describe(reflect.TypeFor[T](), t.Ownership)
	d.destination.Server = t.Database
	d.destination.DeclareExclusive = "the table option ownership = 'exclusive'"
	d.destination.DeclareShared = "the table option ownership = 'shared'"
	return s
}

func (t Target[T]) checkKey() error {
	if len(t.Key) == 0 {
		return errors.New("Target.Key is empty; set the columns of the table's primary key")
	}
	for _, column := range t.Key {
		if !slices.Contains(t.Columns, column) {
			return fmt.Errorf("the key column %q is not in Target.Columns; add it", column)
		}
	}
	return nil
}
