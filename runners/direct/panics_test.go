package direct_test

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// User code that is called outside element processing may also panic. The job then fails with an error that names the
// transform, and releases all its resources.

func TestPanicInCommitIsAnErrorOfTheJob(t *testing.T) {
	var p model.Pipeline
	src := &numbers{n: 10}
	first, second := &recordingSink{panicAt: "Commit"}, &recordingSink{}
	c := src.read(&p)
	transforms.Write(c, first, model.Name("First"))
	transforms.Write(c, second, model.Name("Second"))
	_, err := direct.Runner{Parallelism: 2}.Run(t.Context(), &p)
	if err == nil || !strings.Contains(err.Error(), "First: committing: panic: the sink's Commit went wrong") {
		t.Errorf("the job returned %v", err)
	}
	wantResourcesReleased(t, src, second)
	if len(second.aborts) == 0 {
		t.Error("what the other sink had prepared was neither committed nor aborted")
	}
}

func TestAPanicInAbortHidesNoError(t *testing.T) {
	var p model.Pipeline
	src := &numbers{n: 10}
	first, second := &recordingSink{panicAt: "Abort"}, &recordingSink{prepareErr: errSink}
	c := src.read(&p)
	transforms.Write(c, first, model.Name("First"))
	transforms.Write(c, second)
	_, err := direct.Runner{Parallelism: 2}.Run(t.Context(), &p)
	if !errors.Is(err, errSink) || !strings.Contains(err.Error(), "First: removing uncommitted output: panic: the sink's Abort went wrong") {
		t.Errorf("the job returned %v", err)
	}
}

func TestPanicInProgressIsAnErrorOfTheJob(t *testing.T) {
	var p model.Pipeline
	src, out := &numbers{n: 10, panicAt: "Progress"}, &recordingSink{}
	transforms.Write(src.read(&p), out)
	_, err := direct.Runner{Parallelism: 2}.Run(t.Context(), &p)
	var e *model.UserError
	if !errors.As(err, &e) || !e.Panic || e.Transform != "Numbers" {
		t.Errorf("the job returned %v, want a panic in Numbers", err)
	}
	wantResourcesReleased(t, src, out)
}

type brokenInstance struct{}

func (brokenInstance) Instance() transforms.DoFn[int, int] { panic("no instance") }
func (brokenInstance) Process(context.Context, model.Element[int], transforms.Output[int]) error {
	return nil
}

func TestPanicWhileTasksAreMadeIsAnErrorOfTheJob(t *testing.T) {
	var p model.Pipeline
	src, out := &numbers{n: 10}, &recordingSink{}
	transforms.Write(src.read2(&p), out)
	c := transforms.ParDo(src.read(&p), brokenInstance{}, model.Name("Broken"))
	transforms.CombineGlobally(c, transforms.Counting)
	_, err := direct.Runner{Parallelism: 2}.Run(t.Context(), &p)
	var e *model.UserError
	if !errors.As(err, &e) || !e.Panic || e.Transform != "Broken" {
		t.Errorf("the job returned %v, want a panic in Broken", err)
	}
	wantResourcesReleased(t, src, out)
}

// Calling t.FailNow in user code terminates the calling goroutine, which here is a worker.
func TestFunctionThatEndsItsGoroutineFailsTheJob(t *testing.T) {
	for _, parallelism := range []int{1, 3} {
		var p model.Pipeline
		src, out := &numbers{n: 1000, splits: 4}, &recordingSink{}
		transforms.Write(transforms.Map(src.read(&p), func(v int) int {
			if v == 437 {
				runtime.Goexit()
			}
			return v
		}, model.Name("Test")), out)
		_, err := direct.Runner{Parallelism: parallelism}.Run(t.Context(), &p)
		var e *model.UserError
		if !errors.As(err, &e) || e.Transform != "Test" || e.Element != "437" || !strings.Contains(err.Error(), "runtime.Goexit") {
			t.Errorf("with %d workers, the job returned %v", parallelism, err)
		}
		wantResourcesReleased(t, src, out)
	}
}

type nothing struct{ numbers }

func (*nothing) Open(context.Context, source.Split) (source.Reader[int], error) { return nil, nil }

type nowhere struct{ recordingSink }

func (*nowhere) Open(context.Context, sink.Shard) (sink.Writer[int], error) { return nil, nil }

func TestConnectorThatReturnsNilIsReported(t *testing.T) {
	var p model.Pipeline
	transforms.Read(&p, &nothing{numbers{n: 10}})
	_, err := direct.Runner{}.Run(t.Context(), &p)
	const reader = "Read: reading split 0: opening: the source returned neither a reader nor an error"
	if err == nil || !strings.HasSuffix(err.Error(), reader) {
		t.Errorf("the job returned %v, want ... %s", err, reader)
	}
	var q model.Pipeline
	transforms.Write(transforms.Create(&q, 1), &nowhere{})
	_, err = direct.Runner{Parallelism: 1}.Run(t.Context(), &q)
	const writer = "Write: opening shard 0 of 1: the sink returned neither a writer nor an error"
	if err == nil || !strings.HasSuffix(err.Error(), writer) {
		t.Errorf("the job returned %v, want ... %s", err, writer)
	}
}

func TestPanicInTheProgressFunctionIsAnErrorOfTheJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, at := range []string{"while it runs", "at its end"} {
			var p model.Pipeline
			src, calls := &numbers{n: 10, unbounded: at == "while it runs"}, 0
			src.read(&p)
			runner := direct.Runner{Parallelism: 2, ProgressEvery: time.Hour, Progress: func(runners.Report) {
				if calls++; calls == 1 {
					panic("no progress")
				}
			}}
			_, err := runner.Run(t.Context(), &p)
			if err == nil || !strings.Contains(err.Error(), "calling Runner.Progress: panic: no progress") {
				t.Errorf("%s: the job returned %v", at, err)
			}
		}
	})
}
