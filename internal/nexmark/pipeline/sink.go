package pipeline

import (
	"context"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/testing/nexmark"
)

// totalling is a sink that sums its elements, and subtracts retractions. Each writer keeps its own sums and adds them to
// the totals in Prepare.
type totalling[T any] struct {
	totals *totals
	add    func(*nexmark.Result, *T)
}

func (s totalling[T]) Open(context.Context, sink.Shard) (sink.Writer[T], error) {
	return &totalsWriter[T]{sink: s}, nil
}

func (totalling[T]) Commit(context.Context, []sink.Committable) error { return nil }
func (totalling[T]) Abort(context.Context, []sink.Committable) error  { return nil }

type totalsWriter[T any] struct {
	sink          totalling[T]
	sum           nexmark.Result
	retracted     nexmark.Result
	recentResults [1024]T // every result is written to memory, as in package loop
	nextIndex     int
}

func (w *totalsWriter[T]) sumFor(pane *model.Pane) *nexmark.Result {
	if pane.Retraction {
		return &w.retracted
	}
	return &w.sum
}

func (w *totalsWriter[T]) Write(_ context.Context, v *T, m *model.Meta) error {
	w.recentResults[w.nextIndex&1023] = *v
	w.nextIndex++
	w.sink.add(w.sumFor(&m.Pane), v)
	return nil
}

// WriteAll adds a batch of elements to the sums. It implements [sink.AllWriter].
func (w *totalsWriter[T]) WriteAll(_ context.Context, vs []T, m *sink.Metas) error {
	sum := w.sumFor(&m.Pane)
	for m.At = range vs {
		v := &vs[m.At]
		w.recentResults[w.nextIndex&1023] = *v
		w.nextIndex++
		w.sink.add(sum, v)
	}
	return nil
}

func (w *totalsWriter[T]) Prepare(context.Context) ([]byte, error) {
	// Only the queries of addRowsToTotals have retractions, and they use only these fields.
	w.sum.Count -= w.retracted.Count
	w.sum.SumRows -= w.retracted.SumRows
	w.sink.totals.add(w.sum)
	w.retracted = nexmark.Result{}
	w.sum = nexmark.Result{}
	return nil, nil
}

func (w *totalsWriter[T]) Close() error { return nil }
