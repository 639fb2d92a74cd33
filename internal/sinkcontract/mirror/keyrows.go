package mirror

import "reflect"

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
