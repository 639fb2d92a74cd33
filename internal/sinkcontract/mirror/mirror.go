// Package mirror describes the external table that a sink keeps equal to a table of the pipeline. Connectors provide
// the description. Runners use it to detect that a mirror has moved, and to compare the destination with the result.
//
// Invariant: a row that the job has not written is deleted only from a destination that is declared [Exclusive].
package mirror

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/model"
)

// A Sink is a sink that may maintain an external table by key.
type Sink interface {
	// MirrorDestination returns nil if the sink is not configured as a mirror. It does no I/O.
	MirrorDestination() *Destination
}

// A UniqueKeySink is a mirror of a changelog that can do without the transform that stores the rows of each key.
type UniqueKeySink interface {
	// AssumeUniqueKeys declares that each key has at most one row whenever the writer prepares, and that each retraction
	// equals its row. The changes of different rows with one key may then arrive in any order. Only the barriers of the
	// direct runner give a writer such a consistent input.
	AssumeUniqueKeys()
	AssumesUniqueKeys() bool
}

// A Destination is the external table of a mirror.
type Destination struct {
	// Location names the table, as in "table revenue". Server distinguishes tables with the same name, or is "" if the
	// server is unknown. Checkpoints store both, so they must not contain secrets.
	Location, Server string
	// Key lists the key columns. It is empty if the key has no columns, like that of a Kafka record.
	Key []string
	// Columns has the column of each field of a row, in their order. It is empty if rows name their own columns.
	Columns []string

	Ownership Ownership
	// DeclareExclusive and DeclareShared are the settings that select an Ownership, for messages. They are empty if the
	// connector has no such settings.
	DeclareExclusive, DeclareShared string

	// IsEmpty reports whether the table is known to have no rows.
	IsEmpty func(context.Context) (bool, error)
	// Open returns a reader for rows of type Row. It is nil if the table's keys cannot be read.
	Open func(context.Context) (Reader, error)
	Row  reflect.Type
	// FormatKey, if set, shows the key of such a row as the table would receive it.
	FormatKey func(row any) string
	// KeyRows is nil if a deletion needs the whole row.
	KeyRows *KeyRows
	// Validate, if set, returns an error if the description does not fit its sink.
	Validate func(sink any) error
	// TakeDoubt, if set, reports whether a commit since its last call may have overwritten the row of another key.
	TakeDoubt func() bool
}

// Ownership declares whether a destination has other writers.
type Ownership uint8

const (
	// Undeclared means that rows which the result lacks stop the job.
	Undeclared Ownership = iota
	// Exclusive means that such rows are deleted.
	Exclusive
	// Shared means that such rows are expected, so the destination is not compared.
	Shared
)

// A Reader reads and deletes the keys of a destination. The sink does not commit while a Reader is open.
//
// Only the destination can match a row with a stored key, because it may round numbers or ignore case. All keys are
// therefore in the stored form.
type Reader interface {
	// Find calls found with the stored key of each of the rows, which are pointers. It returns the number of rows
	// whose key is not stored.
	Find(ctx context.Context, rows []any, found func(Key)) (missing int, err error)
	// Scan calls visit with each stored key.
	Scan(ctx context.Context, visit func(Key)) error
	// Delete deletes the rows with the given keys, and returns their number.
	Delete(ctx context.Context, keys []Key) (int64, error)
	Close()
}

// A Key is the stored key of a row.
type Key struct {
	// Text is readable, and is equal for equal keys.
	Text string
	// Values has a value for each key column.
	Values []any
}

// Of returns the destination of a transform, or nil unless the transform is the sink of a mirror.
func Of(n *model.Node) *Destination {
	spec, ok := n.Spec.(interface{ Writes() any })
	if !ok {
		return nil
	}
	d := OfSink(spec.Writes())
	if d == nil || !slices.ContainsFunc(n.Functions, declaresShared) {
		return d
	}
	shared := *d
	shared.Ownership = Shared
	return &shared
}

// declaresShared reports whether an object of a transform is the annotation of transforms.SharedDestination.
func declaresShared(object any) bool {
	_, ok := object.(interface{ SharesDestination() })
	return ok
}

// OfSink returns the destination of a sink, or nil unless the sink is a mirror.
func OfSink(s any) *Destination {
	m, ok := s.(Sink)
	if !ok {
		return nil
	}
	return m.MirrorDestination()
}

// A TableWriter is a sink that may know the database table that it writes to. It need not be a mirror.
type TableWriter interface {
	// WrittenTable returns the name of the table, or "" if it is unknown. It does no I/O.
	WrittenTable() string
}

// MayShareTable reports whether two sinks may write to the same table. Only the database can resolve a name, and a
// server has many addresses, so the comparison ignores case, quotes, schemas and servers.
func MayShareTable(a, b *model.Node) bool {
	name := bareTableName(a)
	return name != "" && strings.EqualFold(name, bareTableName(b))
}

// bareTableName returns the unqualified name of the table that n writes to, or "".
func bareTableName(n *model.Node) string {
	spec, ok := n.Spec.(interface{ Writes() any })
	if !ok {
		return ""
	}
	if w, ok := spec.Writes().(TableWriter); ok {
		name := w.WrittenTable()
		return strings.Trim(name[strings.LastIndexByte(name, '.')+1:], "\"`[] ")
	}
	if d := Of(n); d != nil {
		return d.Location
	}
	return ""
}

// Describe returns a location with its key columns, for messages.
func Describe(location string, key []string) string {
	if len(key) == 0 {
		return location
	}
	return fmt.Sprintf("%s with key (%s)", location, strings.Join(key, ", "))
}
