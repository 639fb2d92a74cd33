package mirror

import "reflect"

// A KeyDeleter is a sink that may need only the key of a row to delete it. The state directory then keeps a key row and a
// digest in place of each row that the sink has received, and an upgrade retracts that key row.
type KeyDeleter interface {
	// KeyRows returns nil if a deletion needs the whole row. It does no I/O.
	KeyRows() *KeyRows
}

// KeyRows describes the key rows of a [KeyDeleter]: its rows, without the parts that a deletion ignores.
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

// KeyRowsOf returns nil unless s is a sink that deletes by key.
func KeyRowsOf(s any) *KeyRows {
	if d, ok := s.(KeyDeleter); ok {
		return d.KeyRows()
	}
	return nil
}

// A DynamicKeyDeleter is a [KeyDeleter] whose caller defines the layout of its rows.
type DynamicKeyDeleter interface{ UseKeyRows(*KeyRows) }

// A KeyFormatter is a sink that shows the key of a row or key row as its destination would receive it.
type KeyFormatter interface{ FormatKey(row any) string }
