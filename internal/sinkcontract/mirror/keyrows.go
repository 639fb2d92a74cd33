package mirror

import (
	"encoding"
	"reflect"
	"strings"

	"github.com/millrace/millrace/model"
)

// KeyRows describes the key rows of a sink that deletes by key: its rows, without the parts that a deletion ignores. The state
// directory keeps a key row and a digest in place of each row that such a sink has received, and an upgrade retracts that
// key row.
type KeyRows struct {
	// Type is the type of a row. For a sink of changes, that is one side of a change.
	Type reflect.Type
	// Copy sets *to to the key row of *row. It may reuse the memory of *to, which is zero or an earlier key row. It must keep
	// the key of a model.KV, and the key row must be encodable if the row is.
	Copy func(to, row any)
}

// NewKeyRows returns the description of rows of type T.
func NewKeyRows[T any](copyKeyRow func(to, row *T)) *KeyRows {
	return &KeyRows{Type: reflect.TypeFor[T](), Copy: func(to, row any) { copyKeyRow(to.(*T), row.(*T)) }}
}

// KeyRowsOf returns nil unless s is a sink that deletes by key, or stands in for one with a method KeyRows.
func KeyRowsOf(s any) *KeyRows {
	if standIn, ok := s.(interface{ KeyRows() *KeyRows }); ok {
		return standIn.KeyRows()
	}
	if d := OfSink(s); d != nil {
		return d.KeyRows
	}
	return nil
}

// A Field is a field of a struct row, with the column that stores it.
type Field struct {
	// Column identifies the column. Checkpoints store it.
	Column string
	// Index is the field's argument of [reflect.Value.FieldByIndex].
	Index []int
	// IsKey is set for the columns of the key.
	IsKey bool
}

// SetFields sets the Columns and the KeyRows of a sink that deletes struct rows by their key columns.
func (d *Destination) SetFields(row reflect.Type, fields []Field) {
	d.Columns = nil
	var omitted [][]int
	for _, f := range fields {
		d.Columns = append(d.Columns, f.Column)
		isKVKey := IsKV(row) && f.Index[0] == 0
		if !isKVKey && !f.IsKey && mayBeZero(row, f.Index) {
			omitted = append(omitted, f.Index)
		}
	}
	d.KeyRows = keyRowsWithout(row, omitted)
}

// keyRowsWithout returns the key rows of a struct type, or nil if they would have all its fields.
func keyRowsWithout(row reflect.Type, omitted [][]int) *KeyRows {
	if omitted == nil {
		return nil
	}
	return &KeyRows{Type: row, Copy: func(to, from any) {
		keyRow := reflect.ValueOf(to).Elem()
		keyRow.Set(reflect.ValueOf(from).Elem())
		for _, index := range omitted {
			keyRow.FieldByIndex(index).SetZero()
		}
	}}
}

// mayBeZero reports whether a row can still be encoded and decoded once a field is zero. A type's own methods may reject
// that value.
func mayBeZero(t reflect.Type, index []int) bool {
	switch {
	case reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.BinaryUnmarshaler]()):
		return false
	case len(index) > 0:
		return t.Kind() == reflect.Struct && mayBeZero(t.Field(index[0]).Type, index[1:])
	case t.Kind() == reflect.Array:
		return mayBeZero(t.Elem(), nil)
	}
	return t.Kind() != reflect.Struct
}

// IsKV reports whether a row is a [model.KV].
func IsKV(row reflect.Type) bool {
	return row.PkgPath() == reflect.TypeFor[model.KV[int, int]]().PkgPath() && strings.HasPrefix(row.Name(), "KV[")
}
