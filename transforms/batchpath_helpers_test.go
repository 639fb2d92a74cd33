package transforms_test

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
)

// A batchTrial is a pipeline over the numbers below n, with connectors that may support batches. It has one task per
// stage, and records its sinks' input.
type batchTrial struct {
	model.Pipeline
	inRuns bool
	n      int
	// fill, if set, overrides the result of Fill.
	fill func(next, n int) (int, error)
	// put, if set, is called with each element that a sink receives.
	put func(v any) error

	fills, runsWritten int
	written            []string
}

// trialTime returns the timestamp of number i. This is i milliseconds, except that every 13th number is up to two
// seconds earlier.
func trialTime(i int) model.Timestamp {
	if i%13 == 0 {
		i -= i * 7 % 2000
	}
	return model.Timestamp(0).Add(time.Duration(i) * time.Millisecond)
}

// run runs the pipeline with a frozen clock, so that SourceBatch alone determines which elements are late.
func (x *batchTrial) run(t *testing.T) (report runners.Report, err error) {
	synctest.Test(t, func(t *testing.T) {
		report, err = direct.Runner{Parallelism: 1, SourceBatch: 300, Logger: slog.New(slog.DiscardHandler)}.Run(t.Context(), &x.Pipeline)
	})
	return report, err
}

type trialSource struct{ x *batchTrial }

func (trialSource) Bounded() bool { return true }

func (trialSource) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "all", Position: []byte("0")}}, nil
}

func (s trialSource) Open(_ context.Context, at source.Split) (source.Reader[int], error) {
	next, err := strconv.Atoi(string(at.Position))
	r := &trialReader{s.x, next}
	if s.x.inRuns {
		return trialFiller{r}, err
	}
	return r, err
}

type trialReader struct {
	x    *batchTrial
	next int
}

func (r *trialReader) Read(_ context.Context, max int, emit func(*int, model.Timestamp)) (source.Status, error) {
	for end := min(r.next+max, r.x.n); r.next < end; r.next++ {
		emit(&r.next, trialTime(r.next))
	}
	return source.Status{Done: r.next == r.x.n}, nil
}

func (r *trialReader) Position() source.Split {
	return source.Split{ID: "all", Position: []byte(strconv.Itoa(r.next))}
}

func (r *trialReader) Watermark() model.Timestamp {
	return model.Timestamp(0).Add(time.Duration(r.next) * time.Millisecond)
}

func (r *trialReader) Progress() source.Progress { return source.Progress{Done: int64(r.next)} }
func (r *trialReader) Close() error              { return nil }

type trialFiller struct{ *trialReader }

func (r trialFiller) Fill(_ context.Context, vs []int, times []model.Timestamp) (n int, _ source.Status, err error) {
	r.x.fills++
	for ; n < len(vs) && r.next < r.x.n; n, r.next = n+1, r.next+1 {
		vs[n], times[n] = r.next, trialTime(r.next)
	}
	if r.x.fill != nil {
		n, err = r.x.fill(r.next, n)
	}
	return n, source.Status{Done: r.next == r.x.n}, err
}

// A trialSink is both a sink and its writer.
type trialSink[T any] struct {
	x *batchTrial
	// bulk prevents WriteAll from reporting the index of the element it is writing.
	bulk bool
}

func (s trialSink[T]) Open(context.Context, sink.Shard) (sink.Writer[T], error) {
	if s.x.inRuns {
		return trialAllWriter[T]{s}, nil
	}
	return s, nil
}

func (trialSink[T]) Commit(context.Context, []sink.Committable) error { return nil }
func (trialSink[T]) Abort(context.Context, []sink.Committable) error  { return nil }
func (trialSink[T]) Prepare(context.Context) ([]byte, error)          { return nil, nil }
func (trialSink[T]) Close() error                                     { return nil }

func (s trialSink[T]) Write(_ context.Context, v *T, m *model.Meta) error {
	if s.x.put != nil {
		if err := s.x.put(*v); err != nil {
			return err
		}
	}
	s.x.written = append(s.x.written, fmt.Sprintf("%v at %d in %d..%d %#v", *v, m.Timestamp, m.Window.Start, m.Window.End, m.Pane))
	return nil
}

type trialAllWriter[T any] struct{ trialSink[T] }

func (w trialAllWriter[T]) WriteAll(ctx context.Context, vs []T, m *sink.Metas) error {
	w.x.runsWritten++
	for i := range vs {
		if !w.bulk {
			m.At = i
		}
		if err := w.Write(ctx, &vs[i], &model.Meta{Timestamp: m.Times[i], Window: m.Window, Pane: m.Pane}); err != nil {
			return err
		}
	}
	return nil
}
