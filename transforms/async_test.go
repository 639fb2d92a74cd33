package transforms_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func ExampleAsync() {
	ask := func(ctx context.Context, city string) (int, error) { // a slow service
		select {
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		case <-time.After(10 * time.Millisecond):
			return len(city), nil
		}
	}
	var p model.Pipeline
	cities := transforms.Create(&p, "Lima", "Oslo", "Quito")
	sizes := transforms.Async(cities, transforms.Calls{AtOnce: 50, Timeout: time.Second, Attempts: 3}, ask)

	printAll(sizes)
	// Unordered output:
	// 4
	// 4
	// 5
}

// A call takes a second, and 50 are in progress at a time.
func TestCallsRunConcurrently(t *testing.T) {
	for _, unordered := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var p model.Pipeline
			var now, most atomic.Int64
			numbers := transforms.GenerateSequence(&p, source.Sequence{To: 1000})
			squares := transforms.Async(numbers, transforms.Calls{AtOnce: 50, Unordered: unordered}, func(_ context.Context, n int64) (int64, error) {
				most.Store(max(most.Load(), now.Add(1)))
				defer now.Add(-1)
				time.Sleep(time.Second)
				return n * n, nil
			})
			var sum int64
			transforms.ForEach(transforms.CombineGlobally(squares, transforms.Sum), func(s int64) { sum = s })
			begun := time.Now()
			if _, err := (direct.Runner{Parallelism: 2}).Run(t.Context(), &p); err != nil { // the two tasks share the limit of 50 concurrent calls
				t.Fatal(err)
			}
			if took := time.Since(begun); sum != 332_833_500 || most.Load() > 50 || took > 30*time.Second {
				t.Errorf("unordered %t: the sum is %d after %v, with %d calls at a time", unordered, sum, took, most.Load())
			}
		})
	}
}

// The first call takes longest. Ordered results wait for it.
func TestOrderedAndUnorderedResults(t *testing.T) {
	for _, c := range []struct {
		unordered bool
		want      []int
	}{{false, []int{3, 2, 1}}, {true, []int{1, 2, 3}}} {
		synctest.Test(t, func(t *testing.T) {
			var p model.Pipeline
			var got []int
			slept := transforms.Async(transforms.Create(&p, 3, 2, 1), transforms.Calls{AtOnce: 3, Unordered: c.unordered}, func(_ context.Context, n int) (int, error) {
				time.Sleep(time.Duration(n) * time.Second)
				return n, nil
			})
			transforms.ForEach(slept, func(n int) { got = append(got, n) })
			if _, err := (direct.Runner{Parallelism: 1}).Run(t.Context(), &p); err != nil || !slices.Equal(got, c.want) {
				t.Errorf("got %v, want %v; %v", got, c.want, err)
			}
		})
	}
}

// One number arrives per second, and a call takes five seconds. Pending calls hold the watermark, which still advances
// even though some call is always in progress. Each number is therefore counted in its own ten-second window.
func TestSlowCallsMakeNothingLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		begun := time.Now()
		numbers := transforms.GenerateSequence(&p, source.Sequence{To: 100, Count: 1, Per: time.Second, Start: begun})
		same := transforms.Async(numbers, transforms.Calls{AtOnce: 20}, func(_ context.Context, n int64) (int64, error) {
			time.Sleep(5 * time.Second)
			return n, nil
		})
		windows := transforms.Window(same, model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second, Offset: time.Duration(begun.UnixNano()) % (10 * time.Second)}})
		counts := 0
		transforms.ForEach(transforms.CombineGlobally(windows, transforms.Counting), func(n int64) {
			counts++
			if after := time.Since(begun); n != 10 || after > time.Duration(10*counts+7)*time.Second {
				t.Errorf("window %d has %d numbers, after %v", counts, n, after)
			}
		})
		report, err := direct.Runner{Parallelism: 1}.Run(t.Context(), &p)
		if err != nil {
			t.Fatal(err)
		}
		if g := report.Groupings[0]; counts != 10 || g.Late+g.Dropped > 0 {
			t.Errorf("%d windows, %+v", counts, g)
		}
	})
}

// Each result is counted exactly once, even though the job is repeatedly stopped while calls are in progress.
func TestCheckpointsHaveTheResultsOfCalls(t *testing.T) {
	sum := sumAfterStops(t, func(numbers model.PCollection[int64]) model.PCollection[int64] {
		return transforms.Async(numbers, transforms.Calls{AtOnce: 8}, func(_ context.Context, n int64) (int64, error) {
			runtime.Gosched()
			return n, nil
		})
	})
	if sum != sumOfAll {
		t.Errorf("the sum is %d, want %d", sum, sumOfAll)
	}
}

const sumOfAll = 500 * 499 / 2

// sumAfterStops applies the given transform to the numbers below 500 and returns the sum of its output. The job is
// stopped four times, each after 50 more numbers, and resumes from its checkpoint.
func sumAfterStops(t *testing.T, transform func(model.PCollection[int64]) model.PCollection[int64]) int64 {
	dir := t.TempDir()
	sum := int64(-1) // declared outside the loop, because a stopped job may already have emitted the sum
	for runs := 1; ; runs++ {
		var p model.Pipeline
		var seen atomic.Int64
		stop := make(chan struct{})
		numbers := transforms.Map(transforms.GenerateSequence(&p, source.Sequence{To: 500}), func(n int64) int64 {
			if seen.Add(1) == 50 && runs < 5 {
				close(stop)
			}
			return n
		})
		transforms.ForEach(transforms.CombineGlobally(transform(numbers), transforms.Sum), func(n int64) { sum = n })
		_, err := direct.Runner{Stop: stop, SourceBatch: 10, Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Millisecond}}.Run(t.Context(), &p)
		switch {
		case errors.Is(err, runners.ErrStopped):
			continue
		case err != nil:
			t.Fatal(err)
		}
		return sum
	}
}

func ExampleDeadLetters_async() {
	ask := func(_ context.Context, city string) (int, error) {
		if city == "Atlantis" {
			return 0, errors.New("no such city")
		}
		return len(city), nil
	}
	var p model.Pipeline
	var bad transforms.DeadLetters[string]
	sizes := transforms.Async(transforms.Create(&p, "Lima", "Atlantis"), transforms.Calls{AtOnce: 50}, ask, bad.To())
	transforms.ForEach(sizes, func(n int) { fmt.Println(n) })
	transforms.ForEach(bad.Collection(), func(d transforms.DeadLetter[string]) { fmt.Println(d.Element, "-", d.Cause) })
	if err := direct.Run(context.Background(), &p); err != nil {
		fmt.Println(err)
	}
	// Unordered output:
	// 4
	// Atlantis - no such city
}

func TestCallsThatFail(t *testing.T) {
	for name, c := range map[string]struct {
		calls transforms.Calls
		fn    func(context.Context, int) (int, error)
		want  string
	}{
		"an error":        {transforms.Calls{}, func(context.Context, int) (int, error) { return 0, errors.New("no luck") }, "no luck"},
		"the last of two": {transforms.Calls{Attempts: 2, Pause: time.Hour}, func(context.Context, int) (int, error) { return 0, errors.New("no luck") }, "attempt 2: no luck"},
		"one that stays":  {transforms.Calls{Attempts: 9, Pause: time.Hour}, func(context.Context, int) (int, error) { return 0, transforms.Permanent(errors.New("no such page")) }, ": no such page"},
		"a panic":         {transforms.Calls{}, func(context.Context, int) (int, error) { panic("oh") }, "panic: oh"},
		"an exit":         {transforms.Calls{}, func(context.Context, int) (int, error) { runtime.Goexit(); return 0, nil }, "runtime.Goexit"},
		"a timeout": {transforms.Calls{Timeout: time.Minute}, func(ctx context.Context, _ int) (int, error) {
			<-ctx.Done()
			return 0, context.Cause(ctx)
		}, "timed out after 1m0s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p model.Pipeline
			c.calls.AtOnce = 4
			transforms.ForEach(transforms.Async(transforms.Create(&p, 7, 8), c.calls, c.fn), func(int) { t.Errorf("%s: there is a result", name) })
			err := direct.Run(t.Context(), &p)
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "async_test.go") {
				t.Errorf("%s: got %v", name, err)
			}
		})
	}
}

// The first eight attempts for each element fail. The backoff doubles up to a minute, and jitter shortens it by up to
// half, so no two retries happen at the same time.
func TestBackoffGrowsAndSpacesCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		var mu sync.Mutex
		tries, again := map[int][]time.Time{}, map[time.Time]bool{}
		transforms.Async(transforms.Create(&p, 0, 1, 2), transforms.Calls{AtOnce: 30, Attempts: 9, Pause: time.Second}, func(_ context.Context, n int) (int, error) {
			mu.Lock()
			defer mu.Unlock()
			now := time.Now()
			if tries[n] = append(tries[n], now); len(tries[n]) > 1 && again[now] {
				t.Errorf("two calls were retried at %v", now)
			}
			if again[now] = true; len(tries[n]) < 9 {
				return 0, errors.New("busy")
			}
			return n, nil
		})
		if err := direct.Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		for n, at := range tries {
			for i, seconds := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
				if pause, most := at[i+1].Sub(at[i]), seconds*time.Second; pause < most/2 || pause > most {
					t.Errorf("%d: pause %d took %v, want %v to %v", n, i, pause, most/2, most)
				}
			}
		}
	})
}

// The first two attempts of each element fail.
func TestCallsAreTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		var tries [3]atomic.Int64
		got := make(chan string, 3)
		begun := time.Now()
		transforms.ForEach(transforms.Async(transforms.Create(&p, 0, 1, 2), transforms.Calls{AtOnce: 30, Attempts: 3, Pause: time.Second}, func(_ context.Context, n int) (string, error) {
			if tries[n].Add(1) < 3 {
				return "", errors.New("busy")
			}
			if took := time.Since(begun); took < 1500*time.Millisecond || took > 3*time.Second {
				t.Errorf("%d succeeded after %v", n, took)
			}
			return fmt.Sprint(n), nil
		}), func(s string) { got <- s })
		if err := direct.Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		close(got)
		var all []string
		for s := range got {
			all = append(all, s)
		}
		if slices.Sort(all); !slices.Equal(all, []string{"0", "1", "2"}) {
			t.Errorf("got %q", all)
		}
	})
}
