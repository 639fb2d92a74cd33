// Package tablesink is the Iceberg sink for encoded rows (rows.go). Package icebergio encodes Go structs for it, and
// package icebergtable the rows of SQL.
//
// Invariant: a row that could fail a commit is rejected before its checkpoint.
package tablesink

import (
	"context"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"

	"github.com/millrace/millrace/io/mirrorsink"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// Options has the fields of icebergio.WriteOptions, which documents them.
type Options struct {
	Catalog        catalog.Catalog
	Table          string
	Key            []string
	PartitionBy    []string
	Properties     map[string]string
	AddColumns     bool
	CommitInterval time.Duration
}

// A Format converts elements to rows.
type Format[T any] struct {
	// Columns has the field ID 0 for each column that is matched by name.
	Columns *iceberg.StructType
	// AppendRow encodes all columns, and AppendKey those of Options.Key in that order.
	AppendRow, AppendKey func(dst []byte, v *T) ([]byte, error)
	// DescribeRows adds the key rows to the declaration of a mirror. It is not called without a key.
	DescribeRows func(mirrorsink.Declaration) mirrorsink.Declaration
	// Err is a construction error that the sink reports. If it is set, the other fields are unused.
	Err error
}

// New returns a sink.
func New[T any](opts Options, f Format[T]) sink.Sink[T] {
	d := newDestination(opts, f.Columns, f.Err)
	if len(opts.Key) > 0 && f.Err == nil {
		d.Declaration = f.DescribeRows(d.Declaration)
	}
	return &typedSink[T]{d, f}
}

type typedSink[T any] struct {
	*destination
	format Format[T]
}

func (s *typedSink[T]) AppendKey(dst []byte, v *T) []byte {
	dst, _ = s.format.AppendKey(dst, v) // Write reports the error
	return dst
}

func (s *typedSink[T]) Open(ctx context.Context, shard sink.Shard) (sink.Writer[T], error) {
	w, err := s.open(ctx, shard)
	if err != nil {
		return nil, s.wrap(err)
	}
	return &typedWriter[T]{writer: w, sink: s}, nil
}

type typedWriter[T any] struct {
	*writer
	sink     *typedSink[T]
	key, row []byte
}

func (w *typedWriter[T]) Write(_ context.Context, v *T, m *model.Meta) error {
	err := w.encode(v, m)
	if err == nil {
		err = w.write(w.key, w.row)
	}
	return w.sink.wrap(err)
}

// encode sets w.key and w.row.
func (w *typedWriter[T]) encode(v *T, m *model.Meta) (err error) {
	w.row = w.row[:0]
	keyed := len(w.sink.opts.Key) > 0
	if keyed {
		w.key, err = w.sink.format.AppendKey(w.key[:0], v)
	}
	if err == nil && !(keyed && m.Pane.Retraction) {
		w.row, err = w.sink.format.AppendRow(w.row, v)
	}
	return err
}
