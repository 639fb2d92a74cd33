package simulate

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A Stream is a source for simulations. Its events are assigned to splits round-robin and keep their order within a
// split. Splits are read concurrently. Although a Stream ends, it is treated as unbounded, like a topic.
//
// A split's watermark is the earliest timestamp of its remaining events, so no event is late, regardless of order.
// For a heuristic watermark, wrap the Stream: source.WithWatermarks(stream, ...).
type Stream[T any] struct {
	Events []Timed[T]
	// Partitions is the number of splits. The default is 3.
	Partitions int
	// Ends marks the Stream as bounded, like a file.
	Ends bool
	// Idle is the timeout after which a split without elements stops holding back the watermark. Zero disables it.
	// Depending on the schedule, the split's subsequent elements may be late.
	Idle time.Duration
}

// A Timed is a value with its event time.
type Timed[T any] struct {
	At    model.Timestamp
	Value T
}

// At returns v at event time t.
func At[T any](t model.Timestamp, v T) Timed[T] { return Timed[T]{t, v} }

var _ interface {
	source.Source[int]
	source.Concurrent
	source.Idling
} = Stream[int]{}

// Bounded implements [source.Source].
func (s Stream[T]) Bounded() bool { return s.Ends }

// Concurrent makes the runner read all splits at once. It implements [source.Concurrent].
func (s Stream[T]) Concurrent() {}

// IdleAfter returns the idle timeout of a split. It implements [source.Idling].
func (s Stream[T]) IdleAfter() time.Duration { return s.Idle }

func (s Stream[T]) partitions() int {
	if s.Partitions <= 0 {
		return 3
	}
	return s.Partitions
}

// Splits implements [source.Source].
func (s Stream[T]) Splits(context.Context, int) ([]source.Split, error) {
	list := make([]source.Split, s.partitions())
	for i := range list {
		list[i] = s.splitAt(i, 0)
	}
	return list, nil
}

func (s Stream[T]) splitAt(split, n int) source.Split {
	return source.Split{ID: strconv.Itoa(split), Position: strconv.AppendInt(nil, int64(n), 10)}
}

// Open implements [source.Source].
func (s Stream[T]) Open(_ context.Context, split source.Split) (source.Reader[T], error) {
	i, err := strconv.Atoi(split.ID)
	n, perr := strconv.Atoi(string(split.Position))
	if err != nil || perr != nil || i < 0 || n < 0 || i >= s.partitions() {
		return nil, fmt.Errorf("simulate.Stream: the position %q of split %q is not a valid simulate.Stream position", split.Position, split.ID)
	}
	r := &streamReader[T]{stream: s, split: i, next: n}
	for j := i; j < len(s.Events); j += s.partitions() {
		r.events = append(r.events, s.Events[j])
	}
	if n > len(r.events) {
		return nil, fmt.Errorf("simulate.Stream: position %d of split %d is beyond its %d events", n, i, len(r.events))
	}
	r.minRemainingTimes = make([]model.Timestamp, len(r.events)+1)
	low := model.MaxTimestamp
	for j := len(r.events); j >= 0; j-- {
		if j < len(r.events) {
			low = min(low, r.events[j].At)
		}
		r.minRemainingTimes[j] = low
	}
	return r, nil
}

// A streamReader reads one split of a [Stream].
type streamReader[T any] struct {
	stream            Stream[T]
	split             int
	events            []Timed[T]
	minRemainingTimes []model.Timestamp // element i is the earliest timestamp in events[i:]
	next              int
}

// Read implements [source.Reader]. The simulation may pause a split temporarily.
func (r *streamReader[T]) Read(ctx context.Context, limit int, emit func(*T, model.Timestamp)) (source.Status, error) {
	if l, ok := env.DriverFromContext(ctx).(*process); ok {
		if d := l.pauseRemaining(r.split); d > 0 {
			return source.Status{ResumeAfter: d}, nil
		}
	}
	for ; limit > 0 && r.next < len(r.events); limit-- {
		e := r.events[r.next] // a copy, so that the pipeline cannot change the stream
		r.next++
		emit(&e.Value, e.At)
	}
	return source.Status{Done: r.next == len(r.events)}, nil
}

// Position implements [source.Reader].
func (r *streamReader[T]) Position() source.Split { return r.stream.splitAt(r.split, r.next) }

// Watermark implements [source.Reader].
func (r *streamReader[T]) Watermark() model.Timestamp { return r.minRemainingTimes[r.next] }

// Progress implements [source.Reader].
func (r *streamReader[T]) Progress() source.Progress {
	return source.Progress{Done: int64(r.next), Total: int64(len(r.events))}
}

// Close implements [source.Reader].
func (r *streamReader[T]) Close() error { return nil }
