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
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/util/lists"
)

// maxParameters is the number of parameters at which a buffered multi-row statement is executed. It is far below the
// limits of PostgreSQL, MySQL and SQLite, because binding parameters takes quadratic time in some SQLite drivers.
const maxParameters = 1000

// An upsertBatch combines consecutive upserts, and consecutive deletions, into multi-row statements. Rows are passed as pointers to structs.
type upsertBatch struct {
	*upsertPlan
	tx                *sql.Tx
	values            []any           // the fields of the buffered rows
	bufferedKeys      map[string]bool // keys of the buffered rows
	writes            []keyWrite      // the buffered rows of UpsertChanges
	deletions         []any           // precede the buffered rows
	guard             deletionGuard   // may be nil
	arrivals          *atomic.Uint64  // that of the upserter
	warnsOfOverwrites bool            // that of the upserter
	// hasTakeovers caches whether the token table has any takeover, if checkedTakeovers is set.
	hasTakeovers, checkedTakeovers bool
}

func (b *upsertBatch) fieldValue(row any, field int) any {
	if values, isTarget := row.(*[]driver.Value); isTarget && b.dialect != sqlite {
		return (*values)[field]
	}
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
	text := make([]byte, 0, 64)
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
			text = append(text, fmt.Sprintf("%#v", v)...)
		}
		text = append(text, ',')
	}
	return string(text), nil
}

// keyOrEmpty returns "" for a nil row, and for an invalid key, which fails when its row is written.
func (b *upsertBatch) keyOrEmpty(row any) (key string) {
	if row != nil {
		key, _ = b.keyOf(row)
	}
	return key
}

func (b *upsertBatch) upsert(ctx context.Context, row any) error {
	key, err := b.keyOf(row)
	// PostgreSQL rejects a statement that affects a row twice.
	if err == nil && (b.dialect == postgres && key != "" && b.bufferedKeys[key] || b.isFull()) {
		err = b.flush(ctx)
	}
	if err != nil {
		return err
	}
	for i := range b.fields {
		b.values = append(b.values, b.fieldValue(row, i))
	}
	b.bufferedKeys[key] = true
	return nil
}

func (b *upsertBatch) bufferedRows() int { return len(b.values) / len(b.fields) }

func (b *upsertBatch) isFull() bool {
	if b.dialect == postgres {
		return b.bufferedRows() >= maxArrayRows
	}
	return len(b.values) >= maxParameters
}

// sendValues executes the statements for the buffered rows.
func (b *upsertBatch) sendValues(ctx context.Context) error {
	source, args, err := b.arraySource(ctx)
	if err != nil {
		return err
	}
	if source != "" {
		_, err := b.tx.ExecContext(ctx, b.insertStatement(source), args...)
		return err
	}

	width := len(b.fields)
	rowsPerStatement := (maxParameters + width - 1) / width
	for values := range slices.Chunk(b.values, rowsPerStatement*width) {
		p := statementArgs{dialect: b.dialect}
		var tuples []string
		for row := range slices.Chunk(values, width) {
			tuples = append(tuples, "("+strings.Join(lists.Map(row, p.bind), ", ")+")")
		}
		if _, err := b.tx.ExecContext(ctx, b.insertStatement("VALUES "+strings.Join(tuples, ", ")), p.args...); err != nil {
			return err
		}
	}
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
	if b.bufferedRows() == 0 {
		return nil
	}
	if err := b.flushDeletions(ctx); err != nil {
		return err
	}
	if err := b.recordTakeovers(ctx); err != nil {
		return err
	}
	err := b.sendValues(ctx)
	b.arrivals.Add(uint64(b.bufferedRows()))
	b.values = nil
	b.writes = nil
	clear(b.bufferedKeys)
	if err != nil && b.dialect == mysql && strings.Contains(strings.NewReplacer("(", "", ")", "").Replace(err.Error()), "~0 + ") { // the guard in onConflict
		return causedError{errors.New("a row conflicts with the row of another key in a unique index that differs from the key; use the columns of that index as the key, drop the index, or correct the stored row"), duplicateValue}
	}
	return err
}
