package direct_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A blocked sink backpressures the source, which advances only until the buffers between them are full.
func TestSlowSinkBackpressuresTheSource(t *testing.T) {
	for _, parallelism := range []int{1, 2, 4} {
		synctest.Test(t, func(t *testing.T) {
			const sourceBatch = 2048
			open := make(chan struct{})
			src := &numbers{n: 300_000, splits: 64}
			out := &recordingSink{onWrite: func(context.Context, int) { <-open }}
			var read atomic.Int64
			var p model.Pipeline
			counting := transforms.Map(src.read(&p), func(v int) int { read.Add(1); return v })
			transforms.Write(transforms.Reshuffle(counting), out)
			go func() {
				synctest.Wait()
				// Each sink task holds the messages of one scheduling step. A source task is scheduled while no mailbox is
				// full, and one step may exceed the mailbox limit: the task buffers one batch per sink task, and also sends the
				// batch that it reads.
				inHand := parallelism * direct.StepMessages
				mailboxes := parallelism * direct.MailboxLimit
				most := (inHand+mailboxes+parallelism*parallelism)*direct.BatchSize + parallelism*sourceBatch
				if n := read.Load(); n > int64(most) || n == 0 {
					t.Errorf("parallelism %d: %d elements were read before the sink took one; the bound is %d", parallelism, n, most)
				}
				close(open)
			}()
			_, err := direct.Runner{Parallelism: parallelism, SourceBatch: sourceBatch}.Run(t.Context(), &p)
			if got := out.results(); err != nil || len(got) != 300_000 {
				t.Errorf("%d elements were written, and Run returned %v", len(got), err)
			}
		})
	}
}

// An idle source is polled again at the time that it requested. Its elements do not wait for a full batch.
func TestIdleSourceIsPolledInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		var asked []time.Duration
		src := &numbers{n: 3, unbounded: true, onRead: func(context.Context, int) (*source.Status, error) {
			asked = append(asked, time.Since(begun))
			return nil, nil
		}}
		stop := make(chan struct{})
		var written []time.Duration
		out := &recordingSink{onWrite: func(context.Context, int) { written = append(written, time.Since(begun)) }}
		var p model.Pipeline
		transforms.Write(transforms.Reshuffle(src.read(&p)), out)
		time.AfterFunc(2*longFakeDelay+1, func() { close(stop) })
		if _, err := (direct.Runner{Parallelism: 1, Stop: stop}).Run(t.Context(), &p); err != runners.ErrStopped {
			t.Fatal(err)
		}
		if len(asked) != 3 || asked[0] != 0 || asked[1] != longFakeDelay || asked[2] != 2*longFakeDelay {
			t.Errorf("the source was read at %v, want every %v", asked, longFakeDelay)
		}
		if len(written) != 3 || written[2] != 0 {
			t.Errorf("elements were written at %v, want 3 at once", written)
		}
	})
}

// threeSplits is a source with three splits that one task reads: one finishes immediately, one is idle and one is
// active.
type threeSplits struct{ *numbers }

func (s threeSplits) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "idle", Position: []byte("0 0")}, {ID: "brief", Position: []byte("0 1")}, {ID: "busy", Position: []byte("10 20")}}, nil
}

func (s threeSplits) Open(ctx context.Context, split source.Split) (source.Reader[int], error) {
	r, err := s.numbers.Open(ctx, split)
	if split.ID == "brief" {
		r.(*numbersReader).numbers = &numbers{} // makes this split end after its last number
	}
	return r, err
}

// An idle split does not block the other splits of the same task.
func TestIdleSplitDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		stop := make(chan struct{})
		var p model.Pipeline
		out := &recordingSink{onWrite: func(_ context.Context, v int) {
			if waited := time.Since(begun); waited > 0 {
				t.Errorf("%d was written after %v", v, waited)
			}
		}}
		transforms.Write(transforms.Read(&p, threeSplits{&numbers{unbounded: true}}), out)
		time.AfterFunc(2*longFakeDelay, func() { close(stop) })
		if _, err := (direct.Runner{Parallelism: 1, Stop: stop}).Run(t.Context(), &p); err != runners.ErrStopped {
			t.Fatal(err)
		}
		if got := out.results(); len(got) != 11 {
			t.Errorf("%v were written, want 0 and 10 to 19", got)
		}
	})
}

// Two sources that always have data are read alternately, regardless of their order in the pipeline.
func TestSourcesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var read [2]int
		var p model.Pipeline
		for i := range read {
			src := &numbers{n: 1 << 40, onRead: func(context.Context, int) (*source.Status, error) {
				if read[i]++; read[i] > read[1-i]+2 {
					t.Errorf("source %d was read %d times, the other only %d times", i, read[i], read[1-i])
				}
				if t.Failed() || read[i] == 1000 {
					cancel()
				}
				return nil, nil
			}}
			transforms.Write(transforms.Reshuffle(transforms.Read(&p, src)), &recordingSink{})
		}
		if _, err := (direct.Runner{Parallelism: 1, SourceBatch: 100}).Run(ctx, &p); err != context.Canceled {
			t.Errorf("Run returned %v", err)
		}
	})
}

// A processing-time trigger fires on time even if no more elements arrive.
func TestProcessingTimePassesWhileNothingArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		stop := make(chan struct{})
		strategy := model.WindowingStrategy{
			Windows: windowing.Fixed{Size: longFakeDelay},
			Trigger: triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: time.Minute}},
			Panes:   model.Discarding,
		}
		var p model.Pipeline
		src := &numbers{n: 5, unbounded: true}
		counts := transforms.CombineGlobally(transforms.Window(src.read(&p), strategy), transforms.Counting)
		fired := 0
		transforms.ForEachElement(counts, func(_ context.Context, e model.Element[int64]) error {
			fired++
			if at := time.Since(begun); at < time.Minute || at > time.Minute+time.Millisecond || e.Value != 5 {
				t.Errorf("a pane of %d elements fired after %v, want 5 after a minute", e.Value, at)
			}
			return nil
		})
		time.AfterFunc(longFakeDelay/2, func() { close(stop) })
		if _, err := (direct.Runner{Parallelism: 2, Stop: stop}).Run(t.Context(), &p); err != runners.ErrStopped {
			t.Fatal(err)
		}
		if fired != 1 {
			t.Errorf("%d panes fired, want one", fired)
		}
	})
}
