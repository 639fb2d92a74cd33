package direct_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// longFakeDelay is longer than any test waits in real time. Only the fake clock of a synctest bubble advances that far.
const longFakeDelay = time.Hour

// In a synctest bubble, a leaked goroutine fails the test.

func TestCancellationEndsAJobThatIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(context.Background())
		src := &numbers{n: 1 << 40, onRead: func(_ context.Context, next int) (*source.Status, error) {
			if next > 100_000 {
				cancel()
			}
			return nil, nil
		}}
		var p model.Pipeline
		out := &recordingSink{}
		transforms.Write(src.read(&p), out)
		_, err := direct.Runner{Parallelism: 2}.Run(ctx, &p)
		if err != context.Canceled {
			t.Errorf("the job returned %v, want context.Canceled", err)
		}
		if err := out.left(); err != nil {
			t.Error("after a cancelled job", err)
		}
		if src.opened.Load() != src.closed.Load() {
			t.Errorf("%d readers were opened and %d closed", src.opened.Load(), src.closed.Load())
		}
	})
}

func TestCancellationEndsAJobThatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		why := errors.New("the operator pulled the plug")
		ctx, cancel := context.WithCancelCause(context.Background())
		src := &numbers{n: 10, unbounded: true}
		var p model.Pipeline
		out := &recordingSink{}
		transforms.Write(src.read(&p), out)
		go func() {
			synctest.Wait() // until the source is idle and nothing is left to do
			cancel(why)
		}()
		begun := time.Now()
		_, err := direct.Runner{Parallelism: 2}.Run(ctx, &p)
		if !errors.Is(err, why) {
			t.Errorf("the job returned %v, want the cause", err)
		}
		if waited := time.Since(begun); waited != 0 {
			t.Errorf("the job ended %v after it was cancelled", waited)
		}
		if err := out.left(); err != nil {
			t.Error("after a cancelled job", err)
		}
	})
}

// Two jobs share an errgroup, and one is stopped. The group cancels the other job with ErrStopped as the cause. That is
// not a graceful stop, because only some of the job's tasks have prepared their output.
func TestJobCanceledByAStoppedJobCommitsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(context.Background())
		src := &numbers{n: 10, splits: 1, unbounded: true}
		var p model.Pipeline
		ended, endless := &recordingSink{}, &recordingSink{}
		transforms.Write(transforms.Create(&p, 1, 2, 3), ended)
		transforms.Write(src.read(&p), endless)
		go func() {
			synctest.Wait()
			cancel(runners.ErrStopped)
		}()
		report, err := direct.Runner{Parallelism: 2}.Run(ctx, &p)
		if report.State != runners.Failed || !errors.Is(err, context.Canceled) || errors.Is(err, runners.ErrStopped) {
			t.Errorf("the job is %v, with: %v", report.State, err)
		}
		if err := errors.Join(ended.left(), endless.left()); err != nil {
			t.Error("after a cancelled job", err)
		}
	})
}

// A source that is cancelled in the middle of a Read returns an error of its own. The job must return the cause of the
// cancellation.
func TestCancellationReportsItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		why := errors.New("the operator pulled the plug")
		ctx, cancel := context.WithCancelCause(context.Background())
		src := &numbers{n: 10, onRead: func(ctx context.Context, _ int) (*source.Status, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		var p model.Pipeline
		transforms.Write(src.read(&p), &recordingSink{})
		go func() {
			synctest.Wait()
			cancel(why)
		}()
		if err := direct.Run(ctx, &p); !errors.Is(err, why) {
			t.Errorf("the job returned %v, want the cause", err)
		}
	})
}

func TestJobThatIsCancelledBeforehandDoesNothing(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	src := &numbers{n: 10, onRead: func(context.Context, int) (*source.Status, error) {
		t.Error("the source is read")
		return nil, nil
	}}
	var p model.Pipeline
	out := &recordingSink{}
	transforms.Write(src.read(&p), out)
	if err := direct.Run(ctx, &p); err != context.Canceled {
		t.Errorf("the job returned %v, want context.Canceled", err)
	}
	if len(out.open) > 0 {
		t.Error("the sink was opened")
	}
}

// cancelOnSplitsSource is a source that cancels the job while its splits are being listed.
type cancelOnSplitsSource struct {
	*numbers
	cancel func()
}

func (c cancelOnSplitsSource) Splits(ctx context.Context, hint int) ([]source.Split, error) {
	c.cancel()
	return c.numbers.Splits(ctx, hint)
}

func TestJobThatIsCancelledWhileItIsBuiltIsNotStarted(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	src := cancelOnSplitsSource{&numbers{n: 10, onRead: func(context.Context, int) (*source.Status, error) {
		t.Error("the source is read")
		return nil, nil
	}}, cancel}
	var p model.Pipeline
	out := &recordingSink{}
	transforms.Write(transforms.Read(&p, src), out)
	if err := direct.Run(ctx, &p); err != context.Canceled {
		t.Errorf("the job returned %v, want context.Canceled", err)
	}
	if err := out.left(); err != nil {
		t.Error("after a cancelled job", err)
	}
}
