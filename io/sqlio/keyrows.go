package sqlio

import (
	"encoding"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
)

// This file lets the state directory omit the other columns from its record of a mirror's rows.

// formatKey shows the key columns of a mirror's row.
func (d *database) formatKey(row any) string {
	reader, _ := d.upserter.keyReader() // the mirror has checked it
	isKey := func(field int) bool { return slices.Contains(reader.keyFieldIndexes, field) }
	return string(reader.jsonOf(d.tableRowOf(row), isKey))
}

// keyRowsOf returns the key rows of a struct type, or nil if they would have all its fields.
func keyRowsOf(row reflect.Type, keys *upsertPlan) *mirror.KeyRows {
	var omitted [][]int
	for i, f := range keys.fields {
		isKVKey := isKV(row) && f.index[0] == 0
		if !isKVKey && !slices.Contains(keys.keyFieldIndexes, i) && mayBeZero(row, f.index) {
			omitted = append(omitted, f.index)
		}
	}
	if omitted == nil {
		return nil
	}

	return &mirror.KeyRows{Type: row, Copy: func(to, from any) {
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
