package transforms_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func ExampleAsyncBatches() {
	ask := func(_ context.Context, cities []string) ([]int, error) { // one query for all cities in the batch
		sizes := make([]int, len(cities))
		for i, city := range cities {
			sizes[i] = len(city)
		}
		return sizes, nil
	}
	var p model.Pipeline
	cities := transforms.Create(&p, "Lima", "Oslo", "Quito")
	sizes := transforms.AsyncBatches(cities, transforms.Calls{AtOnce: 4, Timeout: time.Second, Attempts: 3}, 100, ask)

	printAll(sizes)
	// Unordered output:
	// 4
	// 4
	// 5
}

func ExampleDeadLetters_asyncBatches() {
	ask := func(_ context.Context, cities []string) ([]int, error) {
		sizes := make([]int, len(cities))
		for i, city := range cities {
			if city == "Atlantis" {
				return nil, errors.New("no such city")
			}
			sizes[i] = len(city)
		}
		return sizes, nil
	}
	var p model.Pipeline
	var bad transforms.DeadLetters[string]
	sizes := transforms.AsyncBatches(transforms.Create(&p, "Lima", "Atlantis", "Quito"), transforms.Calls{AtOnce: 4}, 100, ask, bad.To())
	transforms.ForEach(sizes, func(n int) { fmt.Println(n) })
	transforms.ForEach(bad.Collection(), func(d transforms.DeadLetter[string]) { fmt.Println(d.Element, "-", d.Cause) })
	if _, err := (direct.Runner{Parallelism: 1}).Run(context.Background(), &p); err != nil {
		fmt.Println(err)
	}
	// Unordered output:
	// 4
	// 5
	// Atlantis - no such city
}

// One number arrives per second, and calls take 10.3 seconds and run one at a time. The first number is sent
// immediately. Numbers that arrive during a call are batched into the next one.
func TestCallTakesAllWaitingElements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		begun := time.Now()
		var calls []string
		numbers := transforms.GenerateSequence(&p, source.Sequence{To: 40, Count: 1, Per: time.Second, Start: begun})
		transforms.AsyncBatches(numbers, transforms.Calls{AtOnce: 1}, 100, func(_ context.Context, ns []int64) ([]int64, error) {
			calls = append(calls, fmt.Sprintf("%d to %d after %v", ns[0], ns[len(ns)-1], time.Since(begun)))
			time.Sleep(10300 * time.Millisecond)
			return ns, nil
		})
		if _, err := (direct.Runner{Parallelism: 1}).Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		if want := []string{"0 to 0 after 0s", "1 to 10 after 10.3s", "11 to 20 after 20.6s", "21 to 30 after 30.9s", "31 to 39 after 41.2s"}; !slices.Equal(calls, want) {
			t.Errorf("the calls are %q, want %q", calls, want)
		}
	})
}

// recordArrivalOrder records the numbers in arrival order. The job must have a single task.
func recordArrivalOrder(c model.PCollection[int64], came *[]int64) model.PCollection[int64] {
	return transforms.Map(c, func(n int64) int64 {
		*came = append(*came, n)
		return n
	})
}

// All numbers are available from the start. The calls reach the concurrency limit, and every batch except the first and
// last is full.
func TestCallsUnderLoadTakeManyElements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		var now, most, calls atomic.Int64
		var came, got []int64
		numbers := recordArrivalOrder(transforms.GenerateSequence(&p, source.Sequence{To: 1000}), &came)
		squares := transforms.AsyncBatches(numbers, transforms.Calls{AtOnce: 4}, 50, func(_ context.Context, ns []int64) ([]int64, error) {
			calls.Add(1)
			most.Store(max(most.Load(), now.Add(1)))
			defer now.Add(-1)
			time.Sleep(time.Second)
			for i, n := range ns { // the function may modify the slice
				ns[i] = n * n
			}
			return ns, nil
		})
		transforms.ForEach(squares, func(n int64) { got = append(got, n) })
		begun := time.Now()
		if _, err := (direct.Runner{Parallelism: 1}).Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begun); took > 6*time.Second || calls.Load() > 21 || most.Load() != 4 {
			t.Errorf("%d calls, %d at a time, in %v; want at most 21, 4 at a time, in 6 s", calls.Load(), most.Load(), took)
		}
		for i, n := range came {
			came[i] = n * n
		}
		if len(got) != 1000 || !slices.Equal(got, came) {
			t.Errorf("got %d, want %d", got, came)
		}
	})
}

// One number arrives per second, and an element waits for up to two calls of 5.3 seconds each. Each number is still
// counted in its own ten-second window.
func TestSlowCallsForBatchesMakeNothingLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		begun := time.Now()
		numbers := transforms.GenerateSequence(&p, source.Sequence{To: 100, Count: 1, Per: time.Second, Start: begun})
		same := transforms.AsyncBatches(numbers, transforms.Calls{AtOnce: 1}, 20, func(_ context.Context, ns []int64) ([]int64, error) {
			time.Sleep(5300 * time.Millisecond)
			return ns, nil
		})
		windows := transforms.Window(same, model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second, Offset: time.Duration(begun.UnixNano()) % (10 * time.Second)}})
		counts := 0
		transforms.ForEach(transforms.CombineGlobally(windows, transforms.Counting), func(n int64) {
			counts++
			if after := time.Since(begun); n != 10 || after > time.Duration(10*counts+12)*time.Second {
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

// Calls take a random time, and every seventh number makes its call fail. For any limits, each number is emitted
// exactly once, as a result or as a dead letter, and in order if requested.
func TestOnlyBadElementsOfABatchBecomeDeadLetters(t *testing.T) {
	const all = 300
	for _, atOnce := range []int{1, 3} {
		for _, n := range []int{1, 2, 25, 1000} {
			for _, unordered := range []bool{false, true} {
				synctest.Test(t, func(t *testing.T) {
					var p model.Pipeline
					var came, good, bad []int64
					var random atomic.Uint64
					calls := transforms.Calls{AtOnce: atOnce, Attempts: 2, Pause: time.Second, Unordered: unordered}
					numbers := recordArrivalOrder(transforms.GenerateSequence(&p, source.Sequence{To: all}), &came)
					var letters transforms.DeadLetters[int64]
					same := transforms.AsyncBatches(numbers, calls, n, func(_ context.Context, ns []int64) ([]int64, error) {
						time.Sleep(time.Duration(rand.New(rand.NewPCG(1, random.Add(1))).Int64N(int64(time.Second))))
						if i := slices.IndexFunc(ns, func(n int64) bool { return n%7 == 0 }); i >= 0 {
							return nil, fmt.Errorf("%d is bad", ns[i])
						}
						return ns, nil
					}, letters.To())
					transforms.ForEach(same, func(n int64) { good = append(good, n) })
					transforms.ForEach(letters.Collection(), func(d transforms.DeadLetter[int64]) {
						bad = append(bad, d.Element)
						if want := fmt.Sprintf("attempt 2: %d is bad", d.Element); d.Cause != want || d.Attempts < 2 || n == 1 && d.Attempts > 2 {
							t.Errorf("%d has the cause %q after %d attempts, want %q", d.Element, d.Cause, d.Attempts, want)
						}
					})
					if _, err := (direct.Runner{Parallelism: 1}).Run(t.Context(), &p); err != nil {
						t.Fatal(err)
					}
					if unordered {
						slices.Sort(came)
						slices.Sort(good)
						slices.Sort(bad)
					}
					var wantGood, wantBad []int64
					for _, n := range came {
						if n%7 == 0 {
							wantBad = append(wantBad, n)
						} else {
							wantGood = append(wantGood, n)
						}
					}
					if len(came) != all || !slices.Equal(good, wantGood) || !slices.Equal(bad, wantBad) {
						t.Errorf("%d at once, up to %d elements, unordered %t: got %v and the dead letters %v", atOnce, n, unordered, good, bad)
					}
				})
			}
		}
	}
}

func TestCheckpointsHaveTheResultsOfBatches(t *testing.T) {
	sum := sumAfterStops(t, func(numbers model.PCollection[int64]) model.PCollection[int64] {
		return transforms.AsyncBatches(numbers, transforms.Calls{AtOnce: 2}, 4, func(_ context.Context, ns []int64) ([]int64, error) {
			runtime.Gosched()
			return ns, nil
		})
	})
	if sum != sumOfAll {
		t.Errorf("the sum is %d, want %d", sum, sumOfAll)
	}
}

func TestBatchesThatFailTheJob(t *testing.T) {
	for name, c := range map[string]struct {
		fn    func([]int) ([]int, error)
		want  []string
		calls int
	}{
		"too few results": {
			func(ns []int) ([]int, error) { return ns[1:], nil },
			[]string{"the function returned 1 result for 2 elements", "one result per element"},
			1, // a retry would not help
		},
		"an error that makes no dead letter": {
			func([]int) ([]int, error) { return nil, transforms.NoDeadLetter(errors.New("it does not answer")) },
			[]string{"in a batch of 2 elements starting with this one", "attempt 3: it does not answer"},
			3,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p model.Pipeline
			calls := 0
			var letters transforms.DeadLetters[int]
			same := transforms.AsyncBatches(transforms.Create(&p, 7, 8), transforms.Calls{AtOnce: 1, Attempts: 3}, 10, func(_ context.Context, ns []int) ([]int, error) {
				calls++
				return c.fn(ns)
			}, letters.To())
			transforms.ForEach(same, func(int) { t.Errorf("%s: there is a result", name) })
			transforms.ForEach(letters.Collection(), func(transforms.DeadLetter[int]) { t.Errorf("%s: there is a dead letter", name) })
			_, err := (direct.Runner{Parallelism: 1}).Run(t.Context(), &p)
			if err == nil {
				t.Fatalf("%s: no error", name)
			}
			for _, want := range append(c.want, "element: 7", "asyncbatches_test.go") {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%s: %v; want %q in it", name, err, want)
				}
			}
			if calls != c.calls {
				t.Errorf("%s: the function was called %d times, want %d", name, calls, c.calls)
			}
		})
	}
}
