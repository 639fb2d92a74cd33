// Package mirrorsink lets a sink in another module declare that it maintains an external table by key. A runner then
// writes all rows again if the table or its key changes, and stops if a new destination already has rows, unless the
// write has the option transforms.SharedDestination. The job fails if different rows keep sharing a key.
//
// Invariant: such a sink needs no internal package, so it builds with later versions of this module.
package mirrorsink

import (
	"context"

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
