package sourcetest

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// The checks handle elements as values of type any, so only this file is compiled for each element type.

// An untypedSource is a [source.Source] without Open.
type untypedSource interface {
	Bounded() bool
	Splits(ctx context.Context, hint int) ([]source.Split, error)
}

// An untypedReader is a [source.Reader] without Read.
type untypedReader interface {
	Position() source.Split
	Watermark() model.Timestamp
	Progress() source.Progress
	Close() error
}

// An openedReader is a [source.Reader] with untyped read functions.
type openedReader struct {
	untypedReader
	Read        readFunc
	newFillFunc func(room int) readFunc // nil unless the reader is a [source.Filler]
}

// An untypedOpenFunc is a source's Open method with untyped elements.
type untypedOpenFunc func(source.Split) (openedReader, error)

func untypedOpenFuncOf[T any](src source.Source[T]) untypedOpenFunc {
	return func(s source.Split) (openedReader, error) {
		r, err := src.Open(ctx, s)
		if err != nil {
			return openedReader{}, err
		}
		o := openedReader{untypedReader: r}
		o.Read = func(ctx context.Context, max int, emit func(any, model.Timestamp)) (source.Status, error) {
			return r.Read(ctx, max, func(v *T, at model.Timestamp) { emit(*v, at) })
		}
		if f, ok := r.(source.Filler[T]); ok {
			o.newFillFunc = func(bufferSize int) readFunc { return readWithFill(f, bufferSize) }
		}
		return o, nil
	}
}

// readWithFill returns a readFunc that calls Fill. Like a runner, it reuses the buffer without clearing it.
func readWithFill[T any](f source.Filler[T], bufferSize int) readFunc {
	vs, times := make([]T, bufferSize), make([]model.Timestamp, bufferSize)
	return func(ctx context.Context, _ int, emit func(any, model.Timestamp)) (source.Status, error) {
		for i := range times {
			times[i] = model.MaxTimestamp - 1 // sentinel that exposes timestamps that Fill does not set
		}
		n, status, err := f.Fill(ctx, vs, times)
		if n < 0 || n > bufferSize {
			return status, fmt.Errorf("Fill returned an invalid element count %d", n)
		}
		for i := range n {
			emit(vs[i], times[i])
		}
		return status, err
	}
}

func toAnySlice[T any](values []T) []any {
	all := make([]any, len(values))
	for i, v := range values {
		all[i] = v
	}
	return all
}
