package direct_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// A slowPipelineBuilder builds a pipeline from c to b whose user code takes up to a millisecond per element.
type slowPipelineBuilder func(c *counter, b *book) *model.Pipeline

func slowly(_ context.Context, v int) (int, error) {
	time.Sleep(time.Millisecond)
	return v, nil
}

// tenfold yields the ten numbers from 10v to 10v+9.
func tenfold(v int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := range 10 {
			if !yield(10*v + i) {
				return
			}
		}
	}
}

// slowStatefulFn is a DoFn that keeps state for every key, and takes 200 µs per element.
type slowStatefulFn struct{ seen state.Value[int] }

func (r *slowStatefulFn) Cells() []state.Cell { return []state.Cell{r.seen} }

func (r *slowStatefulFn) Process(_ context.Context, e *transforms.Keyed[int, int], out transforms.Output[int]) error {
	time.Sleep(200 * time.Microsecond)
	r.seen.Set(e, e.Value)
	out.Emit(e.Value)
	return nil
}

var slowPipelines = map[string]slowPipelineBuilder{
	"after the source": func(c *counter, b *book) *model.Pipeline { return copyPipeline(c, slowly, b) },
	"after a shuffle": func(c *counter, b *book) *model.Pipeline {
		var p model.Pipeline
		transforms.Write(transforms.TryMap(transforms.Reshuffle(transforms.Read(&p, c)), slowly), b)
		return &p
	},
	"after FlatMaps that emit more than they read": func(c *counter, b *book) *model.Pipeline {
		var p model.Pipeline
		many := transforms.FlatMap(transforms.Reshuffle(transforms.FlatMap(transforms.Read(&p, c), tenfold)), tenfold)
		transforms.Write(transforms.TryMap(transforms.Reshuffle(many), slowly), b)
		return &p
	},
	"in every stage": func(c *counter, b *book) *model.Pipeline {
		var p model.Pipeline
		out := transforms.TryMap(transforms.Read(&p, c), slowly)
		for range 3 {
			out = transforms.TryMap(transforms.Reshuffle(out), slowly)
		}
		transforms.Write(out, b)
		return &p
	},
	"with state": func(c *counter, b *book) *model.Pipeline {
		var p model.Pipeline
		keyed := transforms.KeyBy(transforms.Read(&p, c), func(v int) int { return v })
		transforms.Write(transforms.ParDoKeyed(keyed, &slowStatefulFn{state.NewValue[int]("seen")}), b)
		return &p
	},
}

// Checkpoints and stops are fast even with slow user code, because little data is queued upstream of it and scheduling
// steps are short.
func TestCheckpointsAndStopsCompleteUnderSlowCode(t *testing.T) {
	for name, pipeline := range slowPipelines {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := checkpointingRunner(vfs.NewMem())
				stop := make(chan struct{})
				r.Stop = stop
				var longest, asked time.Duration
				start := time.Now()
				r.ProgressEvery = 100 * time.Millisecond
				r.Progress = func(rep runners.Report) { longest = max(longest, rep.Checkpoints.Last) }
				seconds := thorough.Size[int64](3, 10)
				time.AfterFunc(time.Duration(seconds)*time.Second+time.Second/2, func() {
					asked = time.Since(start)
					close(stop)
				})
				report, err := r.Run(t.Context(), pipeline(&counter{n: 1 << 40}, &book{}))
				if !errors.Is(err, runners.ErrStopped) {
					t.Fatal(err)
				}
				took := time.Since(start) - asked
				c := report.Checkpoints
				t.Logf("%d checkpoints, of which the longest took %v; the longest pause was %v, the longest alignment %v; the stop took %v",
					c.Taken, longest, c.LongestPause, c.LongestAlignment, took)
				if c.Taken < seconds || longest > time.Second/2 || took > time.Second/2 {
					t.Errorf("%d checkpoints were taken, want one a second; the longest took %v, and the stop %v", c.Taken, longest, took)
				}
			})
		})
	}
}

// A stop without a state directory processes everything that was read.
func TestAStopCompletesUnderSlowCode(t *testing.T) {
	for name, pipeline := range slowPipelines {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stop := make(chan struct{})
				var asked time.Time
				time.AfterFunc(10*time.Second, func() {
					asked = time.Now()
					close(stop)
				})
				r := direct.Runner{Parallelism: 2, Logger: silentLogger, Stop: stop}
				if _, err := r.Run(t.Context(), pipeline(&counter{n: 1 << 40}, &book{})); !errors.Is(err, runners.ErrStopped) {
					t.Fatal(err)
				}
				if took := time.Since(asked); took > time.Second/2 {
					t.Errorf("the stop took %v", took)
				}
			})
		})
	}
}

// Messages left unprocessed by one scheduling step are processed in order by the next.
func TestSlowCodeLosesNothing(t *testing.T) {
	for name, pipeline := range slowPipelines {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				out, n := &book{}, thorough.Size(500, 2000)
				if _, err := checkpointingRunner(vfs.NewMem()).Run(t.Context(), pipeline(&counter{n: n}, out)); err != nil {
					t.Fatal(err)
				}
				if strings.Contains(name, "more") {
					n *= 100
				}
				out.want(t, n)
			})
		})
	}
}

// Before a slow checkpoint times out, the log warns about it and states what it is waiting for.
func TestCheckpointReportsWhatItWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newCapturingLogger()
		r := checkpointingRunner(vfs.NewMem())
		r.Logger = log.Logger
		r.Checkpoints.Timeout, r.Checkpoints.Tolerate = time.Minute, 1
		var slow atomic.Bool
		step := func(_ context.Context, v int) (int, error) {
			// Element 45 is read between the fourth and fifth checkpoints.
			if v == 45 && slow.CompareAndSwap(false, true) {
				time.Sleep(95 * time.Second)
			}
			return v, nil
		}
		report, err := r.Run(t.Context(), copyPipeline(&counter{n: 100, pause: 100 * time.Millisecond}, step, &book{}))
		if err != nil {
			t.Fatal(err)
		}
		waits := `"Counter > Step: 1 of 2 tasks, 1 in a step; Reshuffle > Book: 2 of 2 tasks"`
		for _, seconds := range []int{10, 30, 70, 90} {
			line := fmt.Sprintf(`msg="a checkpoint is slow" checkpoint=5 age=%v time-out=1m0s "waits for"=%s`, time.Duration(seconds)*time.Second, waits)
			if log.count(line) != 1 {
				t.Errorf("the log has no line\n%s", line)
			}
		}
		if c := report.Checkpoints; c.Failed != 1 || !strings.Contains(c.LastFailure, "timed out after 1m0s while waiting for "+strings.Trim(waits, `"`)) {
			t.Errorf("the failure is %v", c.LastFailure)
		}
		if t.Failed() {
			t.Log(log.lines.String())
		}
	})
}
