package service

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
)

// A ServerColumn is a column as a database describes it.
type ServerColumn struct {
	Name, Type string
	InKey      bool
	Generated  bool
}

// PostgresColumnsQuery lists the fields of each ServerColumn of the table whose name in SQL is its parameter. A domain has
// its base type, and each enum has the type "enum".
const PostgresColumnsQuery = `SELECT attname::text,
		(WITH RECURSIVE base(id, modifier) AS (SELECT atttypid, atttypmod UNION SELECT typbasetype, typtypmod FROM pg_type, base WHERE oid = id AND typtype = 'd')
			SELECT CASE WHEN t.typtype = 'e' THEN 'enum' WHEN element.typtype = 'e' THEN 'enum[]' ELSE format_type(id, modifier) END
			FROM base JOIN pg_type t ON t.oid = id LEFT JOIN pg_type element ON element.oid = t.typelem WHERE t.typtype <> 'd'),
		EXISTS (SELECT FROM pg_constraint WHERE conrelid = attrelid AND contype = 'p' AND attnum = ANY (conkey)), attgenerated <> ''
	FROM pg_attribute WHERE attrelid = coalesce(to_regclass($1), to_regclass(quote_ident($1))) AND attnum > 0 AND NOT attisdropped ORDER BY attnum`

// InferColumns returns the columns of a table that declares none, and sets its key. The function converts a type's name.
func InferColumns(t *script.Table, columns []ServerColumn, typeOf func(string) value.Type) ([]value.Field, error) {
	if len(columns) == 0 {
		return nil, fmt.Errorf("the database has no table %q; correct the option table, or the database in url", t.Text("table", t.Name))
	}
	var fields []value.Field
	for _, c := range columns {
		if element := strings.TrimSuffix(c.Type, "[]"); strings.HasSuffix(element, "citext") {
			// An added column would make * invalid, and thereby hide the other added columns.
			if isAdded := t.FormerColumns != nil && !slices.Contains(t.FormerColumns, c.Name); isAdded && !c.InKey {
				continue
			}
			t.CaseInsensitive = append(t.CaseInsensitive, c.Name)
			c.Type = "text" + strings.TrimPrefix(c.Type, element)
		}
		fields = append(fields, value.Field{Name: c.Name, Type: typeOf(c.Type)})
		if c.InKey {
			t.Key = append(t.Key, len(fields)-1)
		}
	}
	return fields, nil
}

var postgresTypes = map[string]value.Type{
	"boolean": value.Bool.Type(), "smallint": value.SmallInt.Type(), "integer": value.Int.Type(), "bigint": value.BigInt.Type(),
	"numeric": value.Numeric.Type(), "real": value.Real.Type(), "double precision": value.Double.Type(),
	"date": value.Date.Type(), "timestamp without time zone": value.Timestamp.Type(), "timestamp with time zone": value.TimestampTZ.Type(),
	"interval": value.Interval.Type(), "time without time zone": value.TimeOfDay.Type(),
	"text": value.Text.Type(), "name": value.Text.Type(), "character varying": value.Text.Type(), "character": value.Char.Type(), "bpchar": value.Char.Type(),
	"enum": value.Enum.Type(), "uuid": value.UUID.Type(), "bytea": value.Bytea.Type(), "json": value.JSON.Type(), "jsonb": value.JSON.Type(),
}

var modifiersPattern = regexp.MustCompile(`\s*\((\d+)(?:,\s*(-?\d+))?\)`)

// SplitModifiers returns the name of a type without its length or precision, and those numbers, which are 0 if omitted.
func SplitModifiers(name string) (bare string, precision, scale int) {
	if m := modifiersPattern.FindStringSubmatch(name); m != nil {
		precision, _ = strconv.Atoi(m[1])
		scale, _ = strconv.Atoi(m[2])
	}
	return modifiersPattern.ReplaceAllString(name, ""), precision, scale
}

// PostgresType converts a result of format_type. It omits the length of a text, which the database enforces.
func PostgresType(name string) value.Type {
	if element, isArray := strings.CutSuffix(name, "[]"); isArray {
		return value.ArrayOf(PostgresType(element))
	}
	bare, precision, scale := SplitModifiers(name)
	t, known := postgresTypes[bare]
	if !known {
		return value.Opaque.Type()
	}
	if t.Kind == value.Numeric && 0 <= scale && scale <= precision && precision <= value.MaxScale {
		t.Precision = precision
		t.Scale = scale
	}
	return t
}
