package mirrorsink

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/model/sink"
)

// WithKeyRows adds to a declaration that the sink deletes a retracted row by its key alone. The state directory then keeps a
// digest and a key row in place of each row, and an upgrade retracts the key row. The sink must accept [sink.Upserts] of T.
//
// copyKeyRow sets *to to *row without the parts that a deletion ignores. It may reuse the memory of *to, which is zero or an
// earlier key row. It must keep the key of a model.KV, and the key row must be encodable if the row is. The job fails if the
// first key rows have other keys than their rows.
func WithKeyRows[T any](d Declaration, copyKeyRow func(to, row *T)) Declaration {
	return withRows[T](d, func(destination *mirror.Destination) error {
		if copyKeyRow == nil {
			return errors.New("the function of WithKeyRows is nil")
		}
		destination.KeyRows = mirror.NewKeyRows(copyKeyRow)
		return nil
	})
}

// A Field is a field of a struct row, with the column that stores it.
type Field struct {
	// Column identifies the column. Checkpoints store it.
	Column string
	// Index is the field's argument of [reflect.Value.FieldByIndex]. It must not pass through a pointer.
	Index []int
	// IsKey is set for the columns of the key.
	IsKey bool
}

// WithFields is like [WithKeyRows] for a struct T, whose fields outside the key may be zero in a key row. A runner also writes
// all rows again if the columns of the fields change.
func WithFields[T any](d Declaration, fields []Field) Declaration {
	row := reflect.TypeFor[T]()
	return withRows[T](d, func(destination *mirror.Destination) error {
		converted := make([]mirror.Field, len(fields))
		for i, f := range fields {
			if !hasExportedField(row, f.Index) {
				return fmt.Errorf("the Index %v of the column %s is not that of an exported field of the struct %v", f.Index, f.Column, row)
			}
			converted[i] = mirror.Field(f)
		}
		destination.SetFields(row, converted)
		return nil
	})
}

// withRows returns a copy of a declaration that describe has completed. Its errors appear when the sink is added to a pipeline.
func withRows[T any](d Declaration, describe func(*mirror.Destination) error) Declaration {
	if d.destination == nil {
		return d
	}
	destination := *d.destination
	err := describe(&destination)
	destination.Validate = func(s any) error {
		if err != nil {
			return fmt.Errorf("mirrorsink: %w", err)
		}
		if _, isKeyed := s.(sink.Keyed[T]); !isKeyed || !acceptsUpserts(s) {
			return fmt.Errorf("mirrorsink: the sink declares key rows of the type %v, but does not accept upserts of that type; "+
				"pass the type of its elements, and implement sink.Changing and sink.Keyed, or declare no key rows", reflect.TypeFor[T]())
		}
		return nil
	}
	return Declaration{declaration{&destination}}
}

func acceptsUpserts(s any) bool {
	changing, ok := s.(sink.Changing)
	if !ok {
		return false
	}
	changelog, _ := changing.Changelog()
	return changelog == sink.Upserts
}

// hasExportedField reports whether an index leads to a field that reflection can set.
func hasExportedField(t reflect.Type, index []int) bool {
	if t.Kind() != reflect.Struct || len(index) == 0 || index[0] < 0 || index[0] >= t.NumField() {
		return false
	}
	f := t.Field(index[0])
	if len(index) == 1 {
		return f.IsExported()
	}
	return (f.IsExported() || f.Anonymous) && hasExportedField(f.Type, index[1:])
}
