package direct_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// sideEffects counts how often each number was processed.
type sideEffects struct {
	mu     sync.Mutex
	counts map[int]int
	total  int
	// reached is closed by side effect number stopAt.
	reached chan struct{}
	stopAt  int
}

func newSideEffects(stopAt int) *sideEffects {
	return &sideEffects{counts: map[int]int{}, reached: make(chan struct{}), stopAt: stopAt}
}

func (s *sideEffects) record(v int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts[v]++
	if s.total++; s.total == s.stopAt {
		close(s.reached)
	}
}

func (s *sideEffects) recordSlowly(v int) {
	s.record(v)
	time.Sleep(10 * time.Millisecond)
}

// call takes a varying time, so that calls finish out of order.
func (s *sideEffects) call(_ context.Context, v int) (int, error) {
	s.record(v)
	time.Sleep(time.Duration(1+v%7) * 100 * time.Millisecond)
	return v, nil
}

func (s *sideEffects) wantEachOnce(t *testing.T, n int) {
	t.Helper()
	if s.total != n || len(s.counts) != n {
		t.Errorf("%d side effects for %d numbers, want one for each of %d", s.total, len(s.counts), n)
	}
}

func TestNothingIsProcessedTwiceAfterAStop(t *testing.T) {
	const n = 1500
	type numbers = model.PCollection[int]
	calls := transforms.Calls{AtOnce: 8}
	atEnd := func(c numbers) numbers {
		keyed := transforms.Map(c, func(v int) model.KV[int64, int64] { return model.KVOf(int64(v), int64(1)) })
		return transforms.Map(emitAtEndTransforms["timers"](keyed), func(kv model.KV[int64, int64]) int { return int(kv.Key) })
	}
	for name, build := range map[string]func(numbers, *sideEffects){
		"ForEach":                 func(c numbers, s *sideEffects) { transforms.ForEach(c, s.recordSlowly) },
		"ForEach after a shuffle": func(c numbers, s *sideEffects) { transforms.ForEach(transforms.Reshuffle(c), s.recordSlowly) },
		"ForEach after timers":    func(c numbers, s *sideEffects) { transforms.ForEach(atEnd(c), s.recordSlowly) },
		"ForEach after LimitRate": func(c numbers, s *sideEffects) {
			transforms.ForEach(transforms.LimitRate(c, 100, time.Second), s.record)
		},
		"a sink that writes at once": func(c numbers, s *sideEffects) {
			transforms.Write(c, &book{onWrite: func(_ context.Context, v int) { s.recordSlowly(v) }})
		},
		"Async":                 func(c numbers, s *sideEffects) { transforms.Async(c, calls, s.call) },
		"Async after a shuffle": func(c numbers, s *sideEffects) { transforms.Async(transforms.Reshuffle(c), calls, s.call) },
		"Async with a backlog":  func(c numbers, s *sideEffects) { transforms.Async(atEnd(c), calls, s.call) },
		"Async before a slower one": func(c numbers, s *sideEffects) {
			transforms.Async(transforms.Reshuffle(transforms.Async(c, calls, s.call)), transforms.Calls{AtOnce: 2}, newSideEffects(0).call)
		},
	} {
		for _, savepoint := range []string{"", "last"} {
			t.Run(fmt.Sprintf("%s, savepoint %q", name, savepoint), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s, r := newSideEffects(100), checkpointingRunner(vfs.NewMem())
					r.Checkpoints.Memory = 1 << 17
					pipeline := func() *model.Pipeline {
						var p model.Pipeline
						build(transforms.Read(&p, &counter{n: n}), s)
						// The slow commit gives the tasks time to run after the last barrier.
						transforms.Write(transforms.Create(&p, 1), &book{onCommit: func() error { time.Sleep(time.Second); return nil }})
						return &p
					}
					r.Checkpoints.Every = time.Hour
					job := r.Start(t.Context(), pipeline())
					if <-s.reached; savepoint == "" {
						job.Stop()
					} else if _, err := job.StopWithSavepoint(t.Context(), savepoint, false); err != nil {
						t.Fatal(err)
					}
					if _, err := job.Wait(); err != runners.ErrStopped {
						t.Fatalf("got %v, want ErrStopped", err)
					}
					if _, err := r.Run(t.Context(), pipeline()); err != nil {
						t.Fatal(err)
					}
					s.wantEachOnce(t, n)
				})
			})
		}
	}
}

func TestAShortInputStopsInsteadOfFinishing(t *testing.T) {
	s, r := newSideEffects(5), checkpointingRunner(vfs.NewMem())
	pipeline := func() *model.Pipeline {
		var p model.Pipeline
		transforms.ForEach(transforms.Read(&p, &counter{n: 20}), s.record)
		return &p
	}
	r.Stop, r.SourceBatch = s.reached, 1
	if _, err := r.Run(t.Context(), pipeline()); err != runners.ErrStopped || s.total != 5 {
		t.Fatalf("got %v after %d numbers, want ErrStopped after 5", err, s.total)
	}
	r.Stop = nil
	if _, err := r.Run(t.Context(), pipeline()); err != nil {
		t.Fatal(err)
	}
	s.wantEachOnce(t, 20)
}

func TestAStopWaitsForCallsForHalfItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, r, log := newSideEffects(1), checkpointingRunner(vfs.NewMem()), newCapturingLogger()
		r.Stop, r.StopTimeout, r.Logger = s.reached, time.Minute, log.Logger
		var p model.Pipeline
		transforms.Async(transforms.Read(&p, &counter{n: 100}), transforms.Calls{AtOnce: 2}, func(ctx context.Context, v int) (int, error) {
			s.record(v)
			<-ctx.Done()
			return 0, ctx.Err()
		})
		begun := time.Now()
		if _, err := r.Run(t.Context(), &p); err != runners.ErrStopped || time.Since(begun) != 30*time.Second {
			t.Errorf("got %v after %v, want ErrStopped after 30s", err, time.Since(begun))
		}
		wantIn(t, "the log", log.lines.String(), "the next start repeats", "Async", "-stop-timeout")
	})
}

// If the savepoint fails, the job continues with the sources and calls that the stop had suspended.
func TestAJobContinuesAfterAFailedStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, r := newSideEffects(20), checkpointingRunner(vfs.NewMem())
		r.Checkpoints.Every, r.Checkpoints.Tolerate = time.Hour, 1
		failure := errBroken
		out := &book{onCommit: func() (err error) { err, failure = failure, nil; return err }}
		var p model.Pipeline
		transforms.Write(transforms.Async(transforms.Read(&p, &counter{n: 200}), transforms.Calls{AtOnce: 8}, s.call), out)
		job := r.Start(t.Context(), &p)
		<-s.reached
		if _, err := job.StopWithSavepoint(t.Context(), "last", false); !errors.Is(err, errBroken) {
			t.Fatalf("got %v, want %v", err, errBroken)
		}
		if _, err := job.Wait(); err != nil {
			t.Fatal(err)
		}
		s.wantEachOnce(t, 200)
		out.want(t, 200)
	})
}
