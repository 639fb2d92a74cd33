package main

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// epoch makes timestamps as long as real ones when they are encoded.
const epoch model.Timestamp = 1_700_000_000_000_000

// A gate makes the reader wait before the element with the number limit. The reader then sends its position to arrivals.
type gate struct {
	limit    atomic.Int64
	arrivals chan int64
}

func (g *gate) awaitReader(job runners.Job) (int64, error) {
	select {
	case at := <-g.arrivals:
		return at, nil
	case <-job.Done():
		_, err := job.Wait()
		return 0, fmt.Errorf("the job ended early: %v", err)
	}
}

// read adds the source. The function generates element i, and returns its time, which must not decrease.
func read[T any](b *benchmark, generate func(i int64, v *T) model.Timestamp) model.PCollection[T] {
	return transforms.Read(&b.pipeline, feed[T]{gate: &b.gate, generate: generate})
}

// A feed is an unbounded source with one split.
type feed[T any] struct {
	gate     *gate
	generate func(i int64, v *T) model.Timestamp
}

func (feed[T]) Bounded() bool  { return false }
func (feed[T]) String() string { return "generated" }

func (feed[T]) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{splitAt(0)}, nil
}

func (f feed[T]) Open(_ context.Context, s source.Split) (source.Reader[T], error) {
	next, err := strconv.ParseInt(string(s.Position), 10, 64)
	return &feedReader[T]{feed: f, next: next, announced: -1}, err
}

func splitAt(i int64) source.Split {
	return source.Split{ID: "all", Position: strconv.AppendInt(nil, i, 10)}
}

type feedReader[T any] struct {
	feed[T]
	next, announced int64
	v               T
}

func (r *feedReader[T]) Read(_ context.Context, limit int, emit func(*T, model.Timestamp)) (source.Status, error) {
	stop := min(r.gate.limit.Load(), r.next+int64(limit))
	if r.next >= stop {
		if r.announced != r.next {
			r.announced = r.next
			r.gate.arrivals <- r.next
		}
		return source.Status{ResumeAfter: 50 * time.Millisecond}, nil
	}
	for ; r.next < stop; r.next++ {
		at := r.generate(r.next, &r.v)
		emit(&r.v, at)
	}
	return source.Status{}, nil
}

func (r *feedReader[T]) Position() source.Split     { return splitAt(r.next) }
func (r *feedReader[T]) Watermark() model.Timestamp { return r.generate(r.next, &r.v) }
func (r *feedReader[T]) Progress() source.Progress  { return source.Progress{Done: r.next} }
func (r *feedReader[T]) Close() error               { return nil }
