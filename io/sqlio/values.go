package sqlio

import (
	"context"
	"database/sql/driver"
	"encoding/hex"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/io/internal/dbcatalog"
)

// This file turns the fields of rows into the arguments of statements.
//
// PostgreSQL receives text, which it parses as the column's current type. A driver would convert the value to the type
// that the column had when the driver first saw the statement.

func (p *upsertPlan) fieldValue(row any, field int) any {
	if values, isTarget := row.(*[]driver.Value); isTarget && p.dialect != dbcatalog.SQLite {
		return (*values)[field]
	}
	v := p.fields[field].of(row)
	if valuer, ok := v.Addr().Interface().(driver.Valuer); ok {
		v = reflect.ValueOf(valuer)
	}
	if p.dialect == dbcatalog.SQLite {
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
func (p *upsertPlan) driverValue(row any, field int) any {
	v, err := driver.DefaultParameterConverter.ConvertValue(p.fieldValue(row, field))
	if err != nil { // use the raw value, whose type the driver itself may support
		return p.fieldValue(row, field)
	}
	return v
}

// comparableValue returns the value of a field without pointers and time zones.
func (p *upsertPlan) comparableValue(row any, field int) any {
	v := p.driverValue(row, field)
	if t, ok := v.(time.Time); ok {
		return t.UnixMicro()
	}
	return v
}

// plainValue returns v as a value that appendText accepts, or nil for NULL. It reports false if only the driver can convert
// the value, such as a slice or a [time.Duration].
func plainValue(c dbcatalog.Column, v any) (plain any, ok bool) {
	switch typed := v.(type) {
	case nil, string, int64, float64, bool:
		return v, true
	case []byte:
		if typed == nil {
			return nil, true
		}
		return v, c.SQLType == "bytea"
	case time.Time:
		return v, c.Category == dbcatalog.TimeCategory && typed.Year() > 0
	case *time.Time, driver.Valuer:
	default:
		if reflect.TypeOf(v).NumMethod() > 0 {
			return nil, false
		}
	}
	converted, err := driver.DefaultParameterConverter.ConvertValue(v)
	if err != nil || !driver.IsValue(converted) {
		return nil, false
	}
	return plainValue(c, converted)
}

func appendText(dst []byte, plain any) []byte {
	switch v := plain.(type) {
	case string:
		return append(dst, v...)
	case int64:
		return strconv.AppendInt(dst, v, 10)
	case float64:
		return strconv.AppendFloat(dst, v, 'f', -1, 64)
	case []byte:
		return hex.AppendEncode(append(dst, `\x`...), v)
	case time.Time:
		return v.AppendFormat(dst, "2006-01-02 15:04:05.999999Z07:00:00")
	}
	return fmt.Append(dst, plain)
}

// statementArgs collects the arguments of one statement.
type statementArgs struct {
	dialect dbcatalog.Dialect
	args    []any
}

// bind adds an argument and returns its placeholder.
func (p *statementArgs) bind(v any) string {
	p.args = append(p.args, v)
	if p.dialect == dbcatalog.Postgres {
		return "$" + strconv.Itoa(len(p.args))
	}
	return "?"
}

// bindAs returns an expression for a value of a column, cast to sqlType unless that is "".
func (a *statementArgs) bindAs(c dbcatalog.Column, v any, sqlType string) string {
	if a.dialect == dbcatalog.Postgres {
		if plain, ok := plainValue(c, v); ok && plain != nil {
			v = string(appendText(nil, plain))
		}
		return c.Cast(a.bind(v), sqlType)
	}

	// MySQL compares text with a number as floats, and version 9.6 casts the bare parameter '03:04:05.6' to the time 06:00:00.
	_, isText := v.(string)
	value := a.bind(v)
	if a.dialect == dbcatalog.MySQL && (c.Category == dbcatalog.TextCategory && !isText || strings.HasPrefix(c.RoundingType, "TIME(")) {
		value = "CONCAT(" + value + ")"
	}
	if sqlType == "" {
		return value
	}
	return "CAST(" + value + " AS " + sqlType + ")"
}

// bindArrays returns a FROM item for PostgreSQL with the given number of rows. It has the text columns v0, v1 and so on,
// and the row number n. With one array per column, neither the driver nor the server handles a parameter for each value.
func (a *statementArgs) bindArrays(columns []dbcatalog.Column, rows int, valueAt func(row, column int) any) string {
	var arrays, names []string
	for i, c := range columns {
		// The subquery hides the number of rows from the planner, which would scan a large table to match a thousand keys.
		arrays = append(arrays, "(SELECT "+a.bindArray(c, rows, func(row int) any { return valueAt(row, i) })+")")
		names = append(names, "v"+strconv.Itoa(i))
	}
	return "unnest(" + strings.Join(arrays, ", ") + ") WITH ORDINALITY millrace_rows (" + strings.Join(names, ", ") + ", n)"
}

// arrayBuffers has the *[]byte in which arrays are built. Growing a new one for each array would allocate thrice its size.
var arrayBuffers = sync.Pool{New: func() any { return new([]byte) }}

func (a *statementArgs) bindArray(c dbcatalog.Column, rows int, valueAt func(row int) any) string {
	buffer := arrayBuffers.Get().(*[]byte)
	defer arrayBuffers.Put(buffer)
	array := append((*buffer)[:0], '{')
	var text []byte
	for row := range rows {
		plain, ok := plainValue(c, valueAt(row))
		switch {
		case !ok:
			return a.bindElements(c, rows, valueAt)
		case plain == nil:
			array = append(array, "NULL"...)
		default:
			text = appendText(text[:0], plain)
			array = appendQuotedElement(array, text)
		}
		array = append(array, ',')
	}
	array[len(array)-1] = '}'
	*buffer = array
	return a.bind(string(array)) + "::text::text[]"
}

func appendQuotedElement(dst, text []byte) []byte {
	dst = append(dst, '"')
	copied := 0
	for i, c := range text {
		if c == '"' || c == '\\' {
			dst = append(dst, text[copied:i]...)
			dst = append(dst, '\\')
			copied = i
		}
	}
	dst = append(dst, text[copied:]...)
	return append(dst, '"')
}

// bindElements returns an array with a parameter for each value, so that the driver converts those without a text.
func (a *statementArgs) bindElements(c dbcatalog.Column, rows int, valueAt func(row int) any) string {
	elements := make([]string, rows)
	for row := range rows {
		elements[row] = a.bindAs(c, valueAt(row), c.SQLType) + "::text"
	}
	return "ARRAY[" + strings.Join(elements, ", ") + "]"
}

// castArrays returns the columns of bindArrays, each cast to a type.
func castArrays(columns []dbcatalog.Column, typeOf func(dbcatalog.Column) string) string {
	casts := make([]string, len(columns))
	for i, c := range columns {
		casts[i] = c.Cast("millrace_rows.v"+strconv.Itoa(i), typeOf(c))
	}
	return strings.Join(casts, ", ")
}

// checkConversion converts the new row of an element before a checkpoint has it. Afterwards, a row that cannot be
// converted would fail every commit, and no edit of the program could remove it.
//
// The function judge decides on a value of a field that the standard converter has rejected with the given error.
func (d *database) checkConversion(keys *upsertPlan, element any, judge func(field int, v any, standardErr error) error) (err error) {
	defer catchFailure(&err)
	row := d.rowOf(element, newSide).row
	for i := 0; row != nil && i < len(keys.fields); i++ {
		if f := keys.fields[i].of(row); f.CanInt() || f.CanFloat() || f.Kind() == reflect.String {
			if f.Addr().NumMethod() == 0 {
				continue
			}
		}
		v := keys.fieldValue(row, i)
		_, err := driver.DefaultParameterConverter.ConvertValue(v)
		if _, isValuer := v.(driver.Valuer); err != nil && !isValuer {
			err = judge(i, v, err)
		}
		if err != nil {
			return fmt.Errorf("converting the field %s: %w; convert it in the pipeline, give its type a Value method, or change the type of its column", keys.fields[i].name, err)
		}
	}
	return nil
}

// askDriver tests whether the driver can convert a value for its column. It skips a field that has passed with that type.
func (d *database) askDriver(ctx context.Context, field int, v any) error {
	u := d.upserter
	if known, _ := convertibleTypesOf(u).Load(field); known == reflect.TypeOf(v) {
		return nil
	}
	plan, err := u.readPlan(ctx, d.db)
	if err != nil {
		return err
	}
	args := statementArgs{dialect: plan.dialect}
	value := args.bindAs(plan.written[field], v, plan.written[field].SQLType)
	if _, err := dbcatalog.QueryTexts(ctx, d.db, "SELECT "+value+" IS NULL", args.args...); err != nil {
		return err
	}

	// A driver sends a nil slice or map as NULL, whatever its type.
	if !reflect.ValueOf(v).IsZero() || reflect.TypeOf(v).Kind() == reflect.Struct {
		convertibleTypesOf(u).Store(field, reflect.TypeOf(v))
	}
	return nil
}
