package clickhouseio

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/io/internal/jsondecode"
)

// The server silently wraps integers and clamps times that are out of range, and old versions read NULL as 0. It
// reports other invalid values only after the checkpoint, when they block the job. This file therefore checks values
// when they are written.

type column struct {
	columnInfo
	member  string // the name as JSON, with a colon
	convert converter
}

// A converter checks a JSON value, and appends it in the form that its column accepts.
type converter func(dst, value []byte) ([]byte, error)

func newColumn(c columnInfo) *column { return &column{c, memberName(c.Name), converterFor(c.Type)} }

func memberName(name string) string {
	quoted, _ := json.Marshal(name) // cannot fail for a string
	return string(quoted) + ":"
}

func marshalObject[T any](v *T) ([]byte, error) {
	object, err := json.Marshal(v)
	if err == nil && object[0] != '{' {
		err = fmt.Errorf("the row %.40s is not a JSON object; write structs with a field per column", object)
	}
	return object, err
}

// appendKey appends the values of the key columns. It also returns a column that the object lacks, or "".
func appendKey(dst, object []byte, key []string) (_ []byte, missing string) {
	for _, column := range key {
		var found []byte
		for name, value := range jsondecode.Members(object) {
			if string(name) == column {
				found = value
				break
			} else if fold(string(name)) == fold(column) {
				found = value
			}
		}
		if dst = append(append(dst, found...), ','); found == nil {
			missing = column
		}
	}
	return dst, missing
}

// encodeRow returns the Members of a [record].
func (t *table) encodeRow(object []byte) (members []byte, err error) {
	members = make([]byte, 0, len(object)+16)
	for name, value := range jsondecode.Members(object) {
		c := t.columns[string(name)]
		if c == nil {
			c = t.columns[fold(string(name))]
		}
		if c == nil {
			return nil, fmt.Errorf("the row has the field %s, but the table has no column of that name that a row may set; add the column, or rename or omit the field", name)
		}
		if members, err = c.convert(append(members, c.member...), value); err != nil {
			return nil, fmt.Errorf("column %s of type %s cannot hold %.60s: %w", c.Name, c.Type, value, err)
		}
		members = append(members, ',')
	}
	if len(members) == 0 {
		return nil, errors.New("the row has no fields; export a field per column")
	}
	return members, nil
}

// encodeInsert returns the statement and the data that insert a batch. The statement lists the columns that the rows
// have, because old servers compute DEFAULT expressions only for the others.
func (t *table) encodeInsert(batch []record) (statement string, body []byte) {
	var names []string
	listed := map[string]bool{}
	for _, r := range batch {
		start := len(body)
		body = append(append(body, '{'), r.Members...)
		if t.version != "" {
			body = strconv.AppendUint(append(body, `"`+t.version+`":`...), r.Version, 10)
			if body = append(body, `,"`+t.deleted+`":0,`...); r.Deleted {
				body[len(body)-2] = '1'
			}
		}
		body = append(body[:len(body)-1], "}\n"...)
		for name := range jsondecode.Members(body[start:]) {
			if !listed[string(name)] {
				listed[string(name)], names = true, append(names, quoteName(string(name)))
			}
		}
	}
	return "INSERT INTO " + t.quotedName + " (" + strings.Join(names, ", ") + ") FORMAT JSONEachRow", body
}

// yearsByType has the first and last year that every supported server can store in each type, in any time zone.
var yearsByType = map[string][2]int{"Date": {1970, 2105}, "DateTime": {1970, 2105}, "Date32": {1900, 2299}, "DateTime64": {1900, 2299}}

func converterFor(typ string) converter {
	name, arguments, _ := strings.Cut(strings.TrimSuffix(typ, ")"), "(")
	convert := func(dst, value []byte) ([]byte, error) { return append(dst, value...), nil }
	null := "" // the replacement for null, if the type has one
	switch bits, err := strconv.Atoi(strings.TrimPrefix(strings.TrimPrefix(name, "U"), "Int")); {
	case name == "LowCardinality":
		return converterFor(arguments)
	case name == "SimpleAggregateFunction":
		_, inner, _ := strings.Cut(arguments, ", ")
		return converterFor(inner)
	case name == "Nullable":
		convert, null = converterFor(arguments), "null"
	case name == "Array":
		convert, null = arrayConverter(converterFor(arguments)), "[]"
	case name == "Map" || name == "JSON":
		null = "{}"
	case name == "Variant" || name == "Dynamic":
		null = "null"
	case err == nil && bits <= 64:
		convert = integerConverter(name[0] == 'U', bits)
	case yearsByType[name] != [2]int{}:
		convert = timeConverter(name)
	}
	return func(dst, value []byte) ([]byte, error) {
		if string(value) != "null" {
			return convert(dst, value)
		} else if null == "" {
			return nil, errors.New("the type is not Nullable; make it Nullable, or replace the value")
		}
		return append(dst, null...), nil
	}
}

func arrayConverter(element converter) converter {
	return func(dst, value []byte) (_ []byte, err error) {
		if value[0] != '[' {
			return nil, errors.New("the value is not an array; change the type of the column or the field")
		}
		dst = append(dst, '[')
		for _, v := range jsondecode.Members(value) {
			if dst, err = element(dst, v); err != nil {
				return nil, err
			}
			dst = append(dst, ',')
		}
		return append(bytes.TrimSuffix(dst, []byte(",")), ']'), nil
	}
}

func integerConverter(unsigned bool, bits int) converter {
	return func(dst, value []byte) (_ []byte, err error) {
		switch value = bytes.Trim(value, `"`); {
		case string(value) == "true":
			value = []byte("1")
		case string(value) == "false":
			value = []byte("0")
		case unsigned:
			_, err = strconv.ParseUint(string(value), 10, bits)
		default:
			_, err = strconv.ParseInt(string(value), 10, bits)
		}
		if err != nil {
			return nil, errors.New("the value is not an integer in its range; use a wider type")
		}
		return append(dst, value...), nil
	}
}

// timeConverter checks times and dates in ISO 8601. The server parses other values.
func timeConverter(typ string) converter {
	years, isDate := yearsByType[typ], slices.Contains([]string{"Date", "Date32"}, typ)
	return func(dst, value []byte) ([]byte, error) {
		text := string(bytes.Trim(value, `"`))
		date := text[:min(len(text), len(time.DateOnly))]
		at, err := time.Parse(time.DateOnly, date)
		if err != nil {
			return append(dst, value...), nil
		}
		if exact, err := time.Parse(time.RFC3339, text); err == nil && !isDate {
			at = exact.UTC()
		}
		if at.Year() < years[0] || at.Year() > years[1] {
			return nil, fmt.Errorf("the year is not between %d and %d; use a wider type, or NULL for a missing time", years[0], years[1])
		}
		if isDate {
			return strconv.AppendQuote(dst, date), nil
		}
		return append(dst, value...), nil
	}
}
