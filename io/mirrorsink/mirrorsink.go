// Package mirrorsink lets a sink in another module declare that it maintains an external table by key. A runner then
// writes all rows again if the table or its key changes, and stops if a new destination already has rows, unless the
// write has the option transforms.SharedDestination. The job fails if different rows keep sharing a key.
//
// Invariant: such a sink needs no internal package, so it builds with later versions of this module.
package mirrorsink

import (
	"context"
	"reflect"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
)

// A Declaration marks the sink that embeds it as a mirror. The zero value declares nothing.
type Declaration struct{ declaration }

type declaration struct{ destination *mirror.Destination }

// MirrorDestination implements [mirror.Sink]. Only runners call it.
func (d declaration) MirrorDestination() *mirror.Destination { return d.destination }

// Declare returns the declaration of a table with the given key columns. Checkpoints store the location, which names
// the table, so it must not contain secrets. isEmpty reports whether the table is known to have no rows.
func Declare(location string, key []string, isEmpty func(context.Context) (bool, error)) Declaration {
	return Declaration{declaration{&mirror.Destination{Location: location, Key: key, IsEmpty: isEmpty}}}
}

// WithKeyRows adds to the result of [Declare] that the sink's writer deletes a retracted row by its key alone. The state
// directory then keeps a digest and a key row in place of each row of type T, and an upgrade retracts the key row. For a
// sink of changes, T is the type of their Old and New rows.
//
// copyKeyRow sets *to to *row without the parts that a deletion ignores. It may reuse the memory of *to, which is zero or an
// earlier key row. It must keep the key of a model.KV, and the key row must be encodable if the row is.
func WithKeyRows[T any](d Declaration, copyKeyRow func(to, row *T)) Declaration {
	destination := *d.destination
	destination.KeyRows = mirror.NewKeyRows(copyKeyRow)
	return Declaration{declaration{&destination}}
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
	converted := make([]mirror.Field, len(fields))
	for i, f := range fields {
		converted[i] = mirror.Field(f)
	}
	destination := *d.destination
	destination.SetFields(reflect.TypeFor[T](), converted)
	return Declaration{declaration{&destination}}
}
