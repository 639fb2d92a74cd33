package payload

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/sourcecontract/rowcheck"
)

// unavailableValuePlaceholder is the default of Debezium's unavailable.value.placeholder.
const unavailableValuePlaceholder = "__debezium_unavailable_value"

var (
	// placeholderUUID is the only element of an unavailable uuid[] column: the version 3 UUID of the placeholder.
	placeholderUUID = func() [16]byte {
		id := md5.Sum([]byte(unavailableValuePlaceholder))
		id[6], id[8] = id[6]&0x0f|0x30, id[8]&0x3f|0x80
		return id
	}()
	// placeholderTexts lists how Debezium's placeholder can appear in a string or byte column: as plain text, as binary
	// data in each binary.handling.mode, as an hstore in JSON, and as an element of a uuid[] column.
	placeholderTexts = []string{
		unavailableValuePlaceholder, base64.StdEncoding.EncodeToString([]byte(unavailableValuePlaceholder)), hex.EncodeToString([]byte(unavailableValuePlaceholder)),
		fmt.Sprintf("{%q:%q}", unavailableValuePlaceholder, unavailableValuePlaceholder),
		fmt.Sprintf("%x-%x-%x-%x-%x", placeholderUUID[:4], placeholderUUID[4:6], placeholderUUID[6:8], placeholderUUID[8:10], placeholderUUID[10:]),
	}
)

// placeholderColumns lists the fields of a row type that can hold a placeholder. It is empty for a row type that is a map.
type placeholderColumns []reflect.StructField

func placeholderColumnsOf(row reflect.Type) (c placeholderColumns) {
	for row.Kind() == reflect.Pointer {
		row = row.Elem()
	}
	if row.Kind() != reflect.Struct {
		return nil
	}
	for _, f := range reflect.VisibleFields(row) {
		t := f.Type
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		switch k := t.Kind(); {
		case !f.IsExported(), k == reflect.Struct && f.Anonymous: // VisibleFields lists an embedded struct's fields separately
		case k == reflect.String, k == reflect.Slice, k == reflect.Map, k == reflect.Interface, k == reflect.Struct:
			c = append(c, f)
		}
	}
	return c
}

func unchangedColumnError(column string) error {
	return fmt.Errorf("column %s has Debezium's placeholder %s for an unchanged TOAST or LOB value; use payload.DebeziumPartialRow instead of DebeziumRow, "+
		"and replace the placeholder with payload.DebeziumTable or your own code", column, unavailableValuePlaceholder)
}

// placeholderCheckFor returns a check that rejects rows of type t that contain a placeholder.
func placeholderCheckFor(t reflect.Type) rowcheck.Func {
	columns := placeholderColumnsOf(t)
	return func(row any) error {
		column := columns.fillFromStoredRow(reflect.ValueOf(row), reflect.Value{}) // without a stored row, nothing is modified
		if column == "" {
			return nil
		}
		return failJob(fmt.Errorf("column %s has Debezium's placeholder %s for an unchanged TOAST or LOB value, and the table has no earlier value; "+
			"set REPLICA IDENTITY FULL on the source table and read a new snapshot, or pass payload.AllowPlaceholders() to payload.DebeziumTable", column, unavailableValuePlaceholder))
	}
}

// fillFromStoredRow replaces the placeholders in row with the columns of stored, which may be a nil pointer.
// It returns the name of a column that still has a placeholder, or "".
func (c placeholderColumns) fillFromStoredRow(row, stored reflect.Value) string {
	return c.replacePlaceholders(row, stored, true)
}

// fillFromBeforeImage is like fillFromStoredRow, but takes the values from the change event's Before row. It treats an
// empty column there as unknown, because that row may contain only the key columns, and a value that Debezium omitted
// for its size (TOAST) cannot be empty.
func (c placeholderColumns) fillFromBeforeImage(row, before reflect.Value) string {
	return c.replacePlaceholders(row, before, false)
}

func (c placeholderColumns) replacePlaceholders(row, old reflect.Value, complete bool) (unresolved string) {
	target := row.Elem()
	for target.Kind() == reflect.Pointer {
		target = target.Elem()
	}
	row, old = indirect(row), indirect(old)
	known := func(v reflect.Value) bool { return v.IsValid() && !isPlaceholder(v) && (complete || !isEmpty(v)) }
	if row.Kind() == reflect.Map {
		for name, column := range row.Seq2() {
			switch {
			case !isPlaceholder(column):
			case old.Kind() == reflect.Map && known(old.MapIndex(name)):
				row = cloneMap(row) // other consumers may share the map
				row.SetMapIndex(name, old.MapIndex(name))
				target.Set(row)
			default:
				unresolved = fmt.Sprint(name)
			}
		}
	}
	if row.Kind() != reflect.Struct {
		return unresolved
	}
	for i := range c {
		column, err := row.FieldByIndexErr(c[i].Index)
		if err != nil || !isPlaceholder(column) {
			continue
		}
		var value reflect.Value
		if old.IsValid() {
			value, _ = old.FieldByIndexErr(c[i].Index)
		}
		if known(value) {
			column.Set(value)
		} else {
			unresolved = c[i].Name
		}
	}
	return unresolved
}

func cloneMap(m reflect.Value) reflect.Value {
	clone := reflect.MakeMapWithSize(m.Type(), m.Len())
	for key, value := range m.Seq2() {
		clone.SetMapIndex(key, value)
	}
	return clone
}

// indirect follows pointers and interfaces. It returns the zero Value for nil.
func indirect(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	return v
}

func isEmpty(v reflect.Value) bool {
	switch v = indirect(v); {
	case !v.IsValid():
		return true
	case isBytes(v): // possibly a json.RawMessage
		return slices.Contains([]string{"", "null", `""`, "[]", "{}"}, string(v.Bytes()))
	case v.Kind() == reflect.Slice, v.Kind() == reflect.Map:
		return v.Len() == 0
	}
	return v.IsZero()
}

func isBytes(v reflect.Value) bool {
	return v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8
}

// isPlaceholder reports whether a column has the placeholder, in the form that Debezium uses for the column's type.
func isPlaceholder(v reflect.Value) bool {
	switch v = indirect(v); v.Kind() {
	case reflect.String:
		return slices.Contains(placeholderTexts, v.String())
	case reflect.Array:
		return v.Len() == len(placeholderUUID) && elementsEqualBytes(v, string(placeholderUUID[:]))
	case reflect.Slice:
		if isBytes(v) {
			return isPlaceholderBytes(v.Bytes())
		}
		// In an integer array, the placeholder is one element per byte of its text. In other arrays, it is a single
		// element.
		return v.Len() == 1 && isPlaceholder(v.Index(0)) || v.Len() == len(unavailableValuePlaceholder) && elementsEqualBytes(v, unavailableValuePlaceholder)
	case reflect.Map: // hstore
		if v.Len() == 1 {
			for key := range v.Seq() {
				return isPlaceholder(key)
			}
		}
	case reflect.Struct: // a wrapper such as sql.NullString
		for i := range v.NumField() {
			if f := v.Field(i); (f.CanInterface() || f.Kind() == reflect.String) && f.Kind() != reflect.Pointer && isPlaceholder(f) {
				return true
			}
		}
	}
	return false
}

// isPlaceholderBytes also recognizes the JSON text of a placeholder, as in a json.RawMessage.
func isPlaceholderBytes(b []byte) bool {
	if len(b) < len(unavailableValuePlaceholder) || len(b) > 8*len(unavailableValuePlaceholder) {
		return false
	}
	if slices.ContainsFunc(placeholderTexts, func(text string) bool { return text == string(b) }) {
		return true
	}
	if !bytes.Contains(b, []byte(unavailableValuePlaceholder)) && b[0] != '[' && b[0] != '"' {
		return false
	}
	var v any
	return json.Unmarshal(b, &v) == nil && isPlaceholder(reflect.ValueOf(v))
}

// elementsEqualBytes reports whether the elements of list are numbers that equal the bytes of want.
func elementsEqualBytes(list reflect.Value, want string) bool {
	for i := range len(want) {
		switch n, c := indirect(list.Index(i)), want[i]; {
		case n.CanInt() && n.Int() == int64(c), n.CanUint() && n.Uint() == uint64(c), n.CanFloat() && n.Float() == float64(c):
		default:
			return false
		}
	}
	return true
}
