package pipeline

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/transforms"
)

// A Pace runs a query at a fixed input rate and measures the latency of its results.
//
// Latency is measured from an event's scheduled time, not from when it was read, which avoids coordinated omission.
// For a window, the event is the first one after the window's end. The measurement ends when the sink receives the
// result.
type Pace struct {
	Rate   int64         // events per second
	Warmup time.Duration // results scheduled within this initial period are not timed
}

// Latency holds a job's latency percentiles. They are rounded up by less than 1%; Max is exact.
type Latency struct {
	Results             int64 // number of timed results
	P50, P99, P999, Max time.Duration
}

// PacedQueries returns the queries that a [Pace] runs.
func PacedQueries() []nexmark.Query { return []nexmark.Query{nexmark.Q1, nexmark.Q5, nexmark.Q8} }

// Run computes q on the direct runner. The state directory, if any, must not contain earlier state. The result
// covers all events, but windows that close only at the end of the input are not timed.
func (p Pace) Run(ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, Latency, error) {
	if err := c.Validate(); err != nil {
		return nexmark.Result{}, Latency{}, err
	}
	if p.Rate < 1 {
		return nexmark.Result{}, Latency{}, fmt.Errorf("rate of %d events per second, need at least 1", p.Rate)
	}
	s := &schedule{events: c.Events, rate: p.Rate}
	return p.run(ctx, q, c, s, paced{s})
}

// run is like Run, but its source emits events on the schedule s.
func (p Pace) run(ctx context.Context, q nexmark.Query, c nexmark.Config, s *schedule, from source.Source[nexmark.Event]) (nexmark.Result, Latency, error) {
	var pipeline model.Pipeline
	w := &latencyRecorder{schedule: s, warmup: p.Warmup, totals: &totals{sum: nexmark.Result{Query: q}}}
	switch events := transforms.Read(&pipeline, from, model.Name("Events")); q {
	case nexmark.Q1:
		timedQ1(events, w)
	case nexmark.Q5:
		timedQ5(events, w)
	case nexmark.Q8:
		timedQ8(events, w)
	default:
		return nexmark.Result{}, Latency{}, fmt.Errorf("latency is not supported for query %q; supported queries: %v", q, PacedQueries())
	}
	report, err := direct.Runner{
		Parallelism: c.Parallelism,
		Checkpoints: direct.Checkpoints{Dir: c.StateDir, Every: c.CheckpointEvery, Memory: c.StateMemoryMiB << 20},
		// Suppress the warning about unbounded input without a state directory; this input ends.
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
	}.Run(ctx, &pipeline)
	if err != nil {
		return nexmark.Result{}, Latency{}, err
	}
	if saved := report.Checkpoints; c.Saved != nil {
		*c.Saved = nexmark.Saved{Checkpoints: saved.Taken, LongestPause: saved.LongestPause, StateBytes: saved.Bytes}
	}
	latency, err := w.percentiles()
	return w.totals.result(), latency, err
}

func timedQ1(events model.PCollection[nexmark.Event], w *latencyRecorder) {
	transforms.Write(bidsInEuros(events), timing[nexmark.Event]{w, func(r *nexmark.Result, e *nexmark.Event, _ *model.Meta) int64 {
		r.Count++
		r.SumPrice += e.Price
		return e.Time
	}})
}

func timedQ5(events model.PCollection[nexmark.Event], w *latencyRecorder) {
	transforms.Write(mostBidAuctions(events), timing[[]bidCount]{w, func(r *nexmark.Result, top *[]bidCount, m *model.Meta) int64 {
		r.Count++
		r.SumCount += (*top)[0].Value
		r.SumAuction += (*top)[0].Key
		return timestampMillis(m.Window.End)
	}})
}

func timedQ8(events model.PCollection[nexmark.Event], w *latencyRecorder) {
	transforms.Write(newSellers(events), timing[int64]{w, func(r *nexmark.Result, id *int64, m *model.Meta) int64 {
		r.Count++
		r.SumID += *id
		return timestampMillis(m.Window.End)
	}})
}

// A latencyRecorder collects a job's results and their latencies.
type latencyRecorder struct {
	schedule *schedule
	warmup   time.Duration
	totals   *totals

	mu         sync.Mutex
	histograms []*histogram // one per writer; only that writer may access it until the job ends
}

// percentiles returns the latency percentiles over all writers. Call it after the job has ended.
func (w *latencyRecorder) percentiles() (Latency, error) {
	var all histogram
	for _, h := range w.histograms {
		all.merge(h)
	}
	if all.count == 0 {
		return Latency{}, fmt.Errorf("no result was due between the end of the warm-up, at %v, and the last event, at %v; use more events or a shorter warm-up",
			w.warmup, w.schedule.dueAt(w.schedule.lastEventTime()))
	}
	return Latency{Results: all.count, P50: all.quantile(500), P99: all.quantile(990), P999: all.quantile(999), Max: all.longest}, nil
}

// timing is a sink that sums its elements and records each one's latency. The add function returns the event time,
// in milliseconds, at which the element is due.
type timing[T any] struct {
	recorder *latencyRecorder
	add      func(*nexmark.Result, *T, *model.Meta) (due int64)
}

func (s timing[T]) Open(context.Context, sink.Shard) (sink.Writer[T], error) {
	w := &latencyWriter[T]{sink: s}
	s.recorder.mu.Lock()
	defer s.recorder.mu.Unlock()
	s.recorder.histograms = append(s.recorder.histograms, &w.latencies)
	return w, nil
}

func (timing[T]) Commit(context.Context, []sink.Committable) error { return nil }
func (timing[T]) Abort(context.Context, []sink.Committable) error  { return nil }

type latencyWriter[T any] struct {
	sink      timing[T]
	sum       nexmark.Result
	latencies histogram
}

func (w *latencyWriter[T]) Write(_ context.Context, v *T, m *model.Meta) error {
	watch := w.sink.recorder
	millis := w.sink.add(&w.sum, v, m)
	due := watch.schedule.dueAt(millis)
	if due < watch.warmup || millis > watch.schedule.lastEventTime() {
		return nil
	}
	latency := watch.schedule.elapsed() - due
	if latency < 0 {
		return fmt.Errorf("a result arrived %v before it was due, so this query's latency cannot be measured", -latency)
	}
	w.latencies.add(latency)
	return nil
}

func (w *latencyWriter[T]) Prepare(context.Context) ([]byte, error) {
	w.sink.recorder.totals.add(w.sum)
	w.sum = nexmark.Result{}
	return nil, nil
}

func (w *latencyWriter[T]) Close() error { return nil }
