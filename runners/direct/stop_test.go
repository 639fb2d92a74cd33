package direct_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// stopAt returns a channel and a read hook that closes the channel once the source's position exceeds n.
func stopAt(n int) (stop chan struct{}, onRead func(context.Context, int) (*source.Status, error)) {
	stop = make(chan struct{})
	var once sync.Once // readers of several splits call the hook concurrently
	return stop, func(_ context.Context, next int) (*source.Status, error) {
		if next > n {
			once.Do(func() { close(stop) })
		}
		return nil, nil
	}
}

func TestStoppingABoundedInputDiscardsTheResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stop, onRead := stopAt(100_000)
		src := &numbers{n: 1 << 40, onRead: onRead}
		var p model.Pipeline
		out := &recordingSink{}
		transforms.Write(transforms.Reshuffle(src.read(&p)), out)
		_, err := direct.Runner{Parallelism: 2, Stop: stop}.Run(t.Context(), &p)
		if err != runners.ErrStopped {
			t.Errorf("Run returned %v, want ErrStopped", err)
		}
		wantResourcesReleased(t, src, out)
		if len(out.aborts) == 0 {
			t.Error("the prepared output was not aborted")
		}
	})
}

func TestStoppingAnUnboundedInputKeepsWhatWasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stop := make(chan struct{})
		src := &numbers{n: 1000, unbounded: true}
		var p model.Pipeline
		out := &recordingSink{}
		transforms.Write(transforms.Reshuffle(src.read(&p)), out)
		go func() {
			synctest.Wait() // wait until all input is read
			close(stop)
		}()
		report, err := direct.Runner{Parallelism: 2, Stop: stop}.Run(t.Context(), &p)
		if err != runners.ErrStopped {
			t.Errorf("Run returned %v, want ErrStopped", err)
		}
		if got := out.results(); len(got) != 1000 {
			t.Errorf("%d elements were committed, want the 1000 that were read", len(got))
		}
		if report.Sources[0].Elements != 1000 || report.Sinks[0].Elements != 1000 {
			t.Errorf("the report is %+v", report)
		}
		if src.opened.Load() != src.closed.Load() {
			t.Errorf("%d readers were opened and %d closed", src.opened.Load(), src.closed.Load())
		}
	})
}

// Stopping midway through a bounded input commits nothing, even if the pipeline also has an unbounded source.
func TestStoppingABoundedInputBesideAnUnboundedOneDiscardsTheResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stop, onRead := stopAt(100_000)
		bounded := &numbers{n: 1 << 40, onRead: onRead}
		endless := &numbers{n: 1000, unbounded: true}
		var p model.Pipeline
		out := &recordingSink{}
		transforms.Write(transforms.Flatten(bounded.read(&p), transforms.Read(&p, endless, model.Name("Endless"))), out)
		_, err := direct.Runner{Parallelism: 2, Stop: stop}.Run(t.Context(), &p)
		if err != runners.ErrStopped {
			t.Errorf("Run returned %v, want ErrStopped", err)
		}
		if got := out.results(); len(got) > 0 {
			t.Errorf("%d elements were committed", len(got))
		}
	})
}

// An open window does not fire, since more elements may belong to it.
func TestStoppingFiresNoOpenWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stop := make(chan struct{})
		src := &numbers{n: 25, unbounded: true, promises: true}
		var p model.Pipeline
		total := summed(transforms.CombineGlobally(transforms.Window(src.read(&p), windowsOfTen), transforms.Counting))
		go func() {
			synctest.Wait()
			close(stop)
		}()
		report, err := direct.Runner{Parallelism: 2, Stop: stop}.Run(t.Context(), &p)
		if err != runners.ErrStopped {
			t.Errorf("Run returned %v, want ErrStopped", err)
		}
		if total.Load() != 20 {
			t.Errorf("the fired windows contain %d elements, want 20 from the two closed windows", total.Load())
		}
		if w := report.Groupings[0].Watermark; w != 25 {
			t.Errorf("the watermark was left at %v, want 25 µs", w)
		}
	})
}

func TestStoppingAfterTheInputHasEndedChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stop := make(chan struct{})
		src := &numbers{n: 1000, splits: 3}
		var p model.Pipeline
		out := &recordingSink{}
		written := make(chan struct{})
		out.onWrite = func(_ context.Context, v int) {
			if v == 999 { // by now everything was read
				close(stop)
				<-written
			}
		}
		transforms.Write(transforms.Reshuffle(src.read(&p)), out)
		go func() {
			synctest.Wait() // wait until the job has noticed the stop request
			close(written)
		}()
		if _, err := (direct.Runner{Parallelism: 1, Stop: stop}).Run(t.Context(), &p); err != nil {
			t.Errorf("Run returned %v, but its input had been read to the end", err)
		}
		if got := out.results(); len(got) != 1000 {
			t.Errorf("%d elements were committed, want 1000", len(got))
		}
	})
}

func TestStoppingBeforehandReadsNothing(t *testing.T) {
	stop := make(chan struct{})
	close(stop)
	var p model.Pipeline
	src := &numbers{n: 1 << 40}
	out := &recordingSink{}
	transforms.Write(src.read(&p), out)
	if _, err := (direct.Runner{Stop: stop}).Run(t.Context(), &p); err != runners.ErrStopped {
		t.Errorf("Run returned %v, want ErrStopped", err)
	}
	wantResourcesReleased(t, src, out)
}

// An error that occurs while a job is stopping is returned, and prevents the commit.
func TestStoppingReportsErrors(t *testing.T) {
	for name, c := range map[string]struct {
		src *numbers
		out *recordingSink
	}{
		"closing a reader": {&numbers{n: 10, unbounded: true, closeErr: errBroken}, &recordingSink{}},
		"closing a writer": {&numbers{n: 10, unbounded: true}, &recordingSink{closeErr: errBroken}},
		"preparing":        {&numbers{n: 10, unbounded: true}, &recordingSink{prepareErr: errBroken}},
		"committing":       {&numbers{n: 10, unbounded: true}, &recordingSink{commitErr: errBroken}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stop := make(chan struct{})
				var p model.Pipeline
				transforms.Write(c.src.read(&p), c.out)
				go func() {
					synctest.Wait()
					close(stop)
				}()
				report, err := direct.Runner{Parallelism: 1, Stop: stop}.Run(t.Context(), &p)
				if !errors.Is(err, errBroken) {
					t.Errorf("Run returned %v, want %v", err, errBroken)
				}
				if errors.Is(err, runners.ErrStopped) || report.State != runners.Failed {
					t.Errorf("a stop that lost results is reported as graceful: %s, %v", report.State, err)
				}
				if len(c.out.committed) > 0 {
					t.Errorf("%d elements were committed", len(c.out.committed))
				}
			})
		})
	}
}

// A full mailbox backpressures the source. Stopping the job must still drain the mailbox.
func TestStoppingEndsAJobUnderBackpressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stop := make(chan struct{})
		open := make(chan struct{})
		src := &numbers{n: 1 << 40}
		out := &recordingSink{onWrite: func(context.Context, int) { <-open }}
		var p model.Pipeline
		transforms.Write(transforms.Reshuffle(src.read(&p)), out)
		go func() {
			synctest.Wait() // wait until the sink is blocked and the source is backpressured
			close(stop)
			synctest.Wait()
			close(open)
		}()
		if _, err := (direct.Runner{Parallelism: 3, Stop: stop}).Run(t.Context(), &p); err != runners.ErrStopped {
			t.Errorf("Run returned %v, want ErrStopped", err)
		}
		wantResourcesReleased(t, src, out)
	})
}
