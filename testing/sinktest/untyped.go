package sinktest

import (
	"context"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// The checks handle elements as values of type any, so only this file is compiled for each element type.

// A untypedDestination is a [Place] with elements of type any.
type untypedDestination struct {
	newSink func() untypedOpener
	read    func() ([]any, error)
}

// An untypedOpener is a sink with an untyped Open function.
type untypedOpener struct {
	untypedSink
	open func(context.Context, sink.Shard) (writer, error)
}

// An untypedSink is a [sink.Sink] without Open.
type untypedSink interface {
	Commit(ctx context.Context, prepared []sink.Committable) error
	Abort(ctx context.Context, prepared []sink.Committable) error
}

// A writer is a [sink.Writer] with untyped write functions.
type writer struct {
	untypedWriter
	write func(context.Context, any, *model.Meta) error
	// writeAll is nil unless the writer is a [sink.AllWriter]. It returns the elements as they are after the call, so
	// that the caller can detect a sink that modifies them.
	writeAll func(context.Context, []any, *sink.Metas) ([]any, error)
}

// An untypedWriter is a [sink.Writer] without Write.
type untypedWriter interface {
	Prepare(ctx context.Context) ([]byte, error)
	Close() error
}

func toUntypedDestination[T any](p Place[T]) untypedDestination {
	return untypedDestination{
		newSink: func() untypedOpener {
			s := p.Sink()
			v := new(T) // reused, to detect writers that retain the pointer
			return untypedOpener{s, func(ctx context.Context, shard sink.Shard) (writer, error) {
				w, err := s.Open(ctx, shard)
				return writerOf(w, v), err
			}}
		},
		read: func() ([]any, error) {
			visible, err := p.Read()
			return toAnySlice(visible), err
		},
	}
}

// writerOf returns a writer that copies each element into *v and passes v to w.
func writerOf[T any](w sink.Writer[T], v *T) writer {
	u := writer{untypedWriter: w, write: func(ctx context.Context, element any, m *model.Meta) error {
		*v, _ = element.(T) // the assertion fails for a nil interface value
		return w.Write(ctx, v, m)
	}}
	if all, ok := w.(sink.AllWriter[T]); ok {
		u.writeAll = func(ctx context.Context, elements []any, m *sink.Metas) ([]any, error) {
			vs := make([]T, len(elements))
			defer clear(vs) // detects writers that retain the slice
			for i, element := range elements {
				vs[i], _ = element.(T)
			}
			err := all.WriteAll(ctx, vs, m)
			return toAnySlice(vs), err
		}
	}
	return u
}

func toAnySlice[T any](values []T) []any {
	all := make([]any, len(values))
	for i, v := range values {
		all[i] = v
	}
	return all
}
