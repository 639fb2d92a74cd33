package direct_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A disordered source emits the listed numbers in the given order. Its watermark is the highest timestamp so far.
type disordered []int

func (disordered) Bounded() bool { return true }
func (disordered) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "only", Size: 100}}, nil
}

func (d disordered) Open(context.Context, source.Split) (source.Reader[int], error) {
	return &disorderedReader{rest: d, watermark: model.MinTimestamp}, nil
}

type disorderedReader struct {
	rest      []int
	watermark model.Timestamp
}

func (r *disorderedReader) Read(_ context.Context, limit int, emit func(*int, model.Timestamp)) (source.Status, error) {
	for ; limit > 0 && len(r.rest) > 0; limit-- {
		v := r.rest[0]
		r.rest = r.rest[1:]
		emit(&v, model.Timestamp(v))
		r.watermark = max(r.watermark, model.Timestamp(v))
	}
	return source.Status{Done: len(r.rest) == 0}, nil
}

func (r *disorderedReader) Position() source.Split     { return source.Split{ID: "only"} }
func (r *disorderedReader) Watermark() model.Timestamp { return r.watermark }
func (r *disorderedReader) Progress() source.Progress {
	return source.Progress{Done: int64(100 - len(r.rest)), Total: 100}
}
func (r *disorderedReader) Close() error { return nil }

func TestTheReportCounts(t *testing.T) {
	strategy := model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * micro}, Lateness: 10 * micro, Panes: model.Discarding}
	var p model.Pipeline
	//                    on time   late      dropped
	events := disordered{1, 2, 3, 12, 4, 15, 25, 5, 33, 6, 7}
	c := transforms.Read(&p, events, model.Name("Events"))
	counts := transforms.CombinePerKey(transforms.KeyBy(transforms.Window(c, strategy), func(int) int { return 0 }), transforms.Counting, model.Name("Count"))
	transforms.Write(transforms.Map(counts, func(kv model.KV[int, int64]) int { return int(kv.Value) }), &recordingSink{}, model.Name("Books"))
	var progress []runners.Report
	// Use one task. With two, the task without a split would hold the watermark until it was first scheduled.
	runner := direct.Runner{Parallelism: 1, SourceBatch: 1, Progress: func(r runners.Report) { progress = append(progress, r) }}
	report, err := runner.Run(t.Context(), &p)
	if err != nil {
		t.Fatal(err)
	}
	g := report.Grouping("Count")
	// Element 4 arrives when the watermark is at 12, after its window ended at 10. Elements 5, 6 and 7 arrive at
	// watermarks 25 and 33, and are dropped.
	want := runners.GroupingReport{Name: "Count", OnTime: 7, Late: 1, Dropped: 3, Panes: 5, Watermark: model.MaxTimestamp}
	if g != want || report.Dropped() != 3 {
		t.Errorf("the aggregation's report is\n%+v, want\n%+v", g, want)
	}
	if diff := cmp.Diff(runners.SourceReport{Name: "Events", Elements: 11, Done: 100, Total: 100, Watermark: model.MaxTimestamp}, report.Sources[0]); diff != "" {
		t.Errorf("the source's report (-want +got):\n%s", diff)
	}
	if s := report.Sinks[0]; s != (runners.SinkReport{Name: "Books", Elements: 5}) {
		t.Errorf("the sink's report is %+v", s)
	}
	if s := report.String(); !strings.Contains(s, "Events: 11 elements, 100%") || !strings.Contains(s, "3 dropped as too late") {
		t.Errorf("the report reads %q", s)
	}
	if n := len(progress); n == 0 || progress[n-1].Grouping("Count") != want {
		t.Errorf("the last of %d calls of Progress is not the report", n)
	}
	if report.Grouping("none of the kind") != (runners.GroupingReport{}) {
		t.Error("got a report for a nonexistent aggregation")
	}
}

func TestProgressIsReportedPeriodically(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stop := make(chan struct{})
		var elements []int64
		var totals []int64
		src := &numbers{n: 10, unbounded: true, promises: true}
		var p model.Pipeline
		transforms.Write(src.read(&p), &recordingSink{})
		time.AfterFunc(10*time.Second+1, func() { close(stop) })
		runner := direct.Runner{Parallelism: 2, Stop: stop, ProgressEvery: 3 * time.Second, Progress: func(r runners.Report) {
			elements = append(elements, r.Sources[0].Elements)
			totals = append(totals, r.Sources[0].Total)
		}}
		if _, err := runner.Run(t.Context(), &p); err != runners.ErrStopped {
			t.Fatal(err)
		}
		if len(elements) != 4 { // after 3, 6 and 9 s, and at the end
			t.Errorf("Progress was called %d times in 10 s, want every 3 and at the end", len(elements))
		}
		for i := range elements {
			if elements[i] != 10 || totals[i] != 10 {
				t.Errorf("call %d reported %d of %d elements, want 10 of 10", i, elements[i], totals[i])
			}
		}
	})
}

func TestProgressIncludesUnassignedSplits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		waited := false
		src := &numbers{n: 1000, splits: 10, onRead: func(_ context.Context, next int) (*source.Status, error) {
			if next == 300 && !waited {
				waited = true
				return &source.Status{ResumeAfter: longFakeDelay}, nil
			}
			return nil, nil
		}}
		var seen []source.Progress
		var p model.Pipeline
		transforms.Write(src.read(&p), &recordingSink{})
		runner := direct.Runner{Parallelism: 1, ProgressEvery: longFakeDelay * 3 / 4, Progress: func(r runners.Report) {
			seen = append(seen, source.Progress{Done: r.Sources[0].Done, Total: r.Sources[0].Total})
		}}
		if _, err := runner.Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		want := []source.Progress{{Done: 300, Total: 1000}, {Done: 1000, Total: 1000}}
		if !slices.Equal(seen, want) {
			t.Errorf("the progress is %v, want %v", seen, want)
		}
	})
}

func TestReportShowsElementsWaitingForSideInputs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asleep := true
		late := &numbers{n: 1, onRead: func(context.Context, int) (*source.Status, error) {
			if asleep {
				asleep = false
				return &source.Status{ResumeAfter: longFakeDelay}, nil
			}
			return nil, nil
		}}
		var waiting []int64
		var told []string
		var p model.Pipeline
		sums := transforms.MapWith((&numbers{n: 10}).read(&p), transforms.AsSingleton(transforms.Read(&p, late)), func(a, b int) int { return a + b })
		transforms.Write(sums, &recordingSink{})
		runner := direct.Runner{Parallelism: 2, ProgressEvery: longFakeDelay * 3 / 4, Progress: func(r runners.Report) {
			waiting = append(waiting, r.Grouping("MapWith").Waiting)
			told = append(told, r.String())
		}}
		if _, err := runner.Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(waiting, []int64{10, 0}) {
			t.Errorf("%v elements wait, want 10 until the side input has arrived, then none", waiting)
		}
		if !strings.Contains(told[0], "; 10 wait for side inputs;") || strings.Contains(told[len(told)-1], "wait") {
			t.Errorf("the reports read %q", told)
		}
	})
}

// The report includes all work done before a failure, even in the last scheduling step.
func TestTheReportOfAFailure(t *testing.T) {
	var p model.Pipeline
	out := &recordingSink{}
	checked := transforms.TryMap((&numbers{n: 1000}).read(&p), func(_ context.Context, v int) (int, error) {
		if v == 700 {
			return 0, errBroken
		}
		return v, nil
	})
	transforms.Write(checked, out)
	report, err := direct.Runner{Parallelism: 1}.Run(t.Context(), &p)
	if !errors.Is(err, errBroken) {
		t.Fatal(err)
	}
	if n := report.Sinks[0].Elements; n != 700 {
		t.Errorf("the report counts %d elements written, want 700", n)
	}
}

// renameHookFS is a file system that calls a hook before a checkpoint is renamed to its final name.
type renameHookFS struct {
	vfs.FS
	before func()
}

func (r renameHookFS) Rename(from, to string) error {
	if strings.Contains(to, "/checkpoints/") {
		r.before()
	}
	return r.FS.Rename(from, to)
}

// A report is built while holding the scheduler lock. If it blocked on disk I/O, all tasks would block too.
func TestAReportDoesNotWaitForACheckpoint(t *testing.T) {
	jobs := make(chan runners.Job, 1)
	fs := renameHookFS{vfs.NewMem(), sync.OnceFunc(func() {
		job, reported := <-jobs, make(chan struct{})
		go func() {
			defer close(reported)
			job.Report()
		}()
		select {
		case <-reported:
		case <-time.After(20 * time.Second): // reached only if the test fails
			t.Error("there is no report before the checkpoint is written")
		}
	})}
	r := checkpointingRunner(fs)
	r.Checkpoints.Every = time.Millisecond
	job := r.Start(t.Context(), copyPipeline(&counter{n: 100, pause: time.Millisecond}, nil, &book{}))
	jobs <- job
	if _, err := job.Wait(); err != nil {
		t.Error(err)
	}
}

func TestCheckpointAtTheEndOfAJobIsTimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow = 3 * time.Second
		r := checkpointingRunner(renameHookFS{vfs.NewMem(), func() { time.Sleep(slow) }})
		r.Checkpoints.Every = time.Hour
		report, err := r.Run(t.Context(), copyPipeline(&counter{n: 10}, nil, &book{}))
		if c := report.Checkpoints; err != nil || c.Taken != 1 || c.Last < slow {
			t.Errorf("%d checkpoints, the last in %v; %v", c.Taken, c.Last, err)
		}
	})
}

// A blockAllTasksDriver is a driver that never lets a task run.
type blockAllTasksDriver struct{ lateCommitDriver }

func (*blockAllTasksDriver) Next(env.SchedulingChoices) (env.Action, error) {
	return env.Action{}, errQuit
}

func TestTheRowsOfARestoredTableAreReportedBeforeItsFirstStep(t *testing.T) {
	const rows = 50
	fs, stop := vfs.NewMem(), make(chan struct{})
	run := func(ctx context.Context, r direct.Runner) (runners.Report, error) {
		var p model.Pipeline
		numbers := transforms.Read(&p, &counter{n: rows + 1, pause: time.Microsecond, waits: func(next int) bool { return next == rows }})
		queries.Publish(transforms.Map(numbers, func(v int) model.KV[int64, int64] {
			if v == rows-1 {
				close(stop)
			}
			return model.KVOf(int64(v), int64(1))
		}), "rows")
		return r.Run(ctx, &p)
	}
	first := checkpointingRunner(fs)
	first.Stop = stop
	if _, err := run(t.Context(), first); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	report, err := run(env.WithDriver(t.Context(), &blockAllTasksDriver{lateCommitDriver{fs: &failingFS{FS: fs}, now: time.Now()}}), checkpointingRunner(fs))
	if !errors.Is(err, errQuit) || len(report.Tables) != 1 || report.Tables[0].Rows != rows {
		t.Errorf("%+v, %v", report.Tables, err)
	}
}
