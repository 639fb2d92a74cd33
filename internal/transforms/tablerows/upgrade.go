package tablerows

import (
	"fmt"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
)

// This file migrates encoded rows ([writtenRow]) when an upgrade changes their type.

// DeclareEncodedRows declares that cell contains encoded rows, with one type per input. It does nothing if a type has no
// coder, which is already a construction error.
func DeclareEncodedRows(cell state.Cell, rows ...*coder.Untyped) {
	var types []binding.EmbeddedType
	for i, rowCoder := range rows {
		if rowCoder == nil {
			return
		}
		row := binding.EmbeddedType{Role: fmt.Sprint("row", i), Coder: rowCoder}
		if KeyAppenderFor(rowCoder.Type()) != nil {
			row.Key = "Key"
		}
		types = append(types, row)
	}
	binding.DeclarationOf(cell).DeclareEmbeddedTypes(recodeRows, types...)
}

// recodeRows migrates the encoded rows in *v.
func recodeRows(v any, recoders []*binding.Recoder) (err error) {
	recode := func(rows []writtenRow, side int) {
		for i := 0; i < len(rows) && err == nil; i++ {
			err = recoders[side].Recode(&rows[i].Row)
		}
	}
	change := func(c *rowChange) {
		if c.Side < len(recoders) { // otherwise alignedJoinOutput reports the error
			recode(c.Old, c.Side)
			recode(c.New, c.Side)
		}
	}
	switch v := v.(type) {
	case *[]writtenRow:
		recode(*v, 0)
	case *[][]byte:
		for i := 0; i < len(*v) && err == nil; i++ {
			err = recoders[0].Recode(&(*v)[i])
		}
	case *[]rowChange:
		for i := range *v {
			change(&(*v)[i])
		}
	case *checkedRow: // this case and the next two migrate elements in flight between tasks
		err = recoders[0].Recode(&v.encoded.Row)
	case *rowChange:
		change(v)
	case *loggedChange:
		for _, row := range []*writtenRow{&v.Old, &v.New} {
			if row.Some && err == nil {
				err = recoders[0].Recode(&row.Row)
			}
		}
	case *string: // a key of RemainingRowEmitter.overflowRows
		if recoders[0].MayCollide() {
			return fmt.Errorf("more than %d rows have this key, so their state cannot be migrated after a field was removed from the row type; keep the field, and restore a savepoint from before the field was removed", maxOrderedRows)
		}
		row := []byte(*v)
		err = recoders[0].Recode(&row)
		*v = string(row)
	}
	return err
}
