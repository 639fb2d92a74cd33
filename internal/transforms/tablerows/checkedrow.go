package tablerows

import (
	"reflect"
	"sync"

	"github.com/millrace/millrace/model/coder"
)

// A checkedRow is an element of a [DistinctKeyCheck]. Until it is serialized, it also has the original row, so that a row
// that stays in its process need not be decoded.
type checkedRow struct {
	encoded  writtenRow
	original reflect.Value // a pointer to the row, or invalid
}

// CheckedRow is the exported name of a stored type.
type CheckedRow = checkedRow

var writtenRowCoder = sync.OnceValue(func() *coder.Untyped {
	c, _ := coder.ForType(reflect.TypeFor[writtenRow]()) // cannot fail for this type
	return c
})

// MarshalBinary omits the original row.
func (r checkedRow) MarshalBinary() ([]byte, error) { return writtenRowCoder().Append(nil, &r.encoded) }

// UnmarshalBinary reverses MarshalBinary.
func (r *checkedRow) UnmarshalBinary(data []byte) error {
	*r = checkedRow{}
	_, err := writtenRowCoder().Decode(data, &r.encoded)
	return err
}

// DecodeRow stores the row of an output element in the variable that to points to.
func (d DistinctKeyCheck) DecodeRow(r *checkedRow, to any) error {
	if r.original.IsValid() {
		reflect.ValueOf(to).Elem().Set(r.original.Elem())
		return nil
	}
	_, err := d.rowCoder.Decode(r.encoded.Row, to)
	return err
}
