package direct_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func secondsOf(v int) model.Timestamp { return model.Timestamp(0).Add(time.Duration(v) * time.Second) }

// timedCounter reads the numbers below 40 over four seconds, with the given event-time function and out-of-orderness
// bound.
func timedCounter(p *model.Pipeline, at func(int) model.Timestamp, slack time.Duration) ints {
	src := source.WithEventTime(&counter{n: 40, pause: 100 * time.Millisecond}, at, source.BoundedOutOfOrderness(slack))
	return transforms.Read(p, src, model.Name("Counter"))
}

func TestAPanicInAnEventTimeFunctionIsQuarantined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		out, fs := &book{}, vfs.NewMem()
		transforms.Write(timedCounter(&p, func(v int) model.Timestamp { return secondsOf(panicOnPoison(v)) }, 0), out)
		if _, err := quarantiningRunner(fs, 2).Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		if got := out.sorted(); len(got) != 39 || slices.Contains(got, 17) {
			t.Errorf("got %v", got)
		}
		if r := wantQuarantined(t, fs, "17")[0]; r.Transform != "Counter" || r.Split != "all" || !r.Panic {
			t.Errorf("the record is %+v", r)
		}
	})
}

func TestAPanicInTheEventTimeOfAFileIsQuarantined(t *testing.T) {
	for name, follow := range map[string]*files.Follow{"finite": nil, "followed": {Every: 10 * time.Millisecond}} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "in.txt"), []byte("17\n1\n2\n"), 0o666); err != nil {
				t.Fatal(err)
			}
			number := func(line string) int { n, _ := strconv.Atoi(line); return n }
			var p model.Pipeline
			lines := textio.Read(&p, filepath.Join(dir, "in.txt"), textio.Options{Follow: follow, EventTime: func(line string) model.Timestamp {
				return model.TimestampOf(time.Date(2024, 3, 1, 0, 0, panicOnPoison(number(line)), 0, time.UTC))
			}})
			out, fs, stop := &book{}, vfs.NewMem(), make(chan struct{})
			transforms.Write(transforms.Map(lines, func(line string) int {
				if line == "2" && follow != nil {
					close(stop)
				}
				return number(line)
			}), out)
			r := quarantiningRunner(fs, 1)
			r.Stop, r.Restart = stop, restart.FixedDelay{Attempts: 1, Delay: time.Millisecond}
			if _, err := r.Run(t.Context(), &p); err != nil && !errors.Is(err, runners.ErrStopped) {
				t.Fatal(err)
			}
			if wantQuarantined(t, fs, `"17"`); !slices.Equal(out.sorted(), []int{1, 2}) {
				t.Errorf("got %v", out.sorted())
			}
		})
	}
}

func TestAPanicInCombineOverIsQuarantined(t *testing.T) {
	for name, c := range map[string]struct {
		over  transforms.Preceding
		slack time.Duration
		at    func(int) model.Timestamp
	}{
		"by time":                  {transforms.Preceding{Time: 7 * time.Second}, 0, secondsOf},
		"buffered in a checkpoint": {transforms.Preceding{Time: 7 * time.Second}, 15 * time.Second, secondsOf},
		"by window":                {transforms.Preceding{Window: windowing.Fixed{Size: 8 * time.Second}}, 15 * time.Second, secondsOf},
		"equal timestamps":         {transforms.Preceding{Time: time.Minute}, 15 * time.Second, func(v int) model.Timestamp { return secondsOf(v / 9 * 9) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				run := func(r direct.Runner, first func(ints) ints) []int {
					var p model.Pipeline
					out := &book{}
					sums := transforms.CombineOver(byThree(first(timedCounter(&p, c.at, c.slack))), c.over, func() model.Combiner[int, int, int] { return panickingSum{} })
					transforms.Write(transforms.Map(sums, func(kv model.KV[int, transforms.Pair[int, int]]) int { return kv.Value.B }), out)
					if _, err := r.Run(t.Context(), &p); err != nil {
						t.Fatal(err)
					}
					return out.sorted()
				}
				fs := vfs.NewMem()
				got, want := run(quarantiningRunner(fs, 2), func(c ints) ints { return c }), run(checkpointingRunner(vfs.NewMem()), without17)
				if wantQuarantined(t, fs, `{"Key":2,"Value":17}`); !slices.Equal(got, want) {
					t.Errorf("got %v\nwant %v", got, want)
				}
			})
		})
	}
}

// summedTable returns a pipeline in which each number v replaces row v%10 of a table. It applies fn to the rows and
// sums the results. The final rows are 30 to 39. If stop is not nil, the source closes it before reading 22.
func summedTable(fn func(int) int, sum *atomic.Int64, stop chan struct{}) *model.Pipeline {
	var p model.Pipeline
	numbers := transforms.Read(&p, source.WithEventTime(&counter{n: 40, pause: 100 * time.Millisecond, onRead: func(_ context.Context, next int) error {
		if next == 22 && stop != nil {
			close(stop)
			stop = nil
		}
		return nil
	}}, secondsOf, source.BoundedOutOfOrderness(0)))
	table := transforms.Table(transforms.KeyBy(numbers, func(v int) int { return v % 10 }))
	mapped := transforms.Map(table, func(kv keyedInt) keyedInt { return model.KVOf(0, fn(kv.Value)) })
	transforms.ForEachElement(transforms.Changes(transforms.CombinePerKey(mapped, transforms.Sum)), func(_ context.Context, e model.Element[transforms.Change[keyedInt]]) error {
		sum.Store(int64(e.Value.New.Value))
		return nil
	})
	return &p
}

func TestAQuarantinedRowIsNotRetracted(t *testing.T) {
	const want = 345
	t.Run("in the same job", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var sum atomic.Int64
			fs := vfs.NewMem()
			if _, err := quarantiningRunner(fs, 2).Run(t.Context(), summedTable(panicOnPoison, &sum, nil)); err != nil || sum.Load() != want {
				t.Fatalf("the sum is %d: %v", sum.Load(), err)
			}
			wantQuarantined(t, fs, `{"Key":7,"Value":17}`)
		})
	})
	t.Run("after the code was fixed and the option removed", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var sum atomic.Int64
			fs, stop := vfs.NewMem(), make(chan struct{})
			r := quarantiningRunner(fs, 2)
			r.Stop = stop
			if _, err := r.Run(t.Context(), summedTable(panicOnPoison, &sum, stop)); !errors.Is(err, runners.ErrStopped) {
				t.Fatal(err)
			}
			wantQuarantined(t, fs, `{"Key":7,"Value":17}`)
			if _, err := checkpointingRunner(fs).Run(t.Context(), summedTable(func(v int) int { return v }, &sum, nil)); err != nil || sum.Load() != want {
				t.Fatalf("the sum is %d: %v", sum.Load(), err)
			}
		})
	})
}

func TestARetractionWhoseRowHasPassedIsNotQuarantined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sum atomic.Int64
		fs, stop := vfs.NewMem(), make(chan struct{})
		r := checkpointingRunner(fs)
		r.Stop = stop
		if _, err := r.Run(t.Context(), summedTable(func(v int) int { return v }, &sum, stop)); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		if _, err := quarantiningRunner(fs, 2).Run(t.Context(), summedTable(panicOnPoison, &sum, nil)); err == nil || !strings.Contains(err.Error(), "would leave that result downstream") {
			t.Fatal(err)
		}
	})
}

func TestDroppedElementsAreCountedAcrossRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, stop, failed := vfs.NewMem(), make(chan struct{}), false
		run := func(stopAt int) runners.Report {
			var p model.Pipeline
			src := source.WithEventTime(&counter{n: 40, pause: 100 * time.Millisecond, onRead: func(_ context.Context, next int) error {
				if next == stopAt {
					stopAt = -1
					close(stop)
				}
				if next == 37 && !failed {
					failed = true
					return errBroken
				}
				return nil
			}}, func(v int) model.Timestamp {
				if v%10 == 5 {
					return secondsOf(0)
				}
				return secondsOf(v)
			}, source.BoundedOutOfOrderness(0))
			transforms.Count(transforms.Window(transforms.Read(&p, src), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}}))
			r := checkpointingRunner(fs)
			if r.Restart = (restart.FixedDelay{Attempts: 1, Delay: time.Second}); stopAt >= 0 {
				r.Stop = stop
			}
			report, err := r.Run(t.Context(), &p)
			if err != nil && !errors.Is(err, runners.ErrStopped) {
				t.Fatal(err)
			}
			return report
		}
		if first, second := run(22).Dropped(), run(-1).Dropped(); first != 2 || second != 4 {
			t.Errorf("%d were dropped before the stop, and %d in all; want 2 and 4", first, second)
		}
	})
}

func TestIndistinguishableTransformsNeedNames(t *testing.T) {
	counts := func(named bool, divisors ...int) *model.Pipeline {
		var p model.Pipeline
		numbers := timedCounter(&p, secondsOf, 0)
		for _, d := range divisors {
			var opts []model.Option
			if named {
				opts = append(opts, model.Name("count "+strconv.Itoa(d)))
			}
			counted := transforms.Count(transforms.Filter(numbers, func(v int) bool { return v%d == 0 }), opts...)
			transforms.Write(transforms.Map(counted, func(kv model.KV[int, int64]) int { return kv.Key }), &book{}, model.Name("multiples of "+strconv.Itoa(d)))
		}
		return &p
	}
	for _, named := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			fs, log, stop := vfs.NewMem(), newCapturingLogger(), make(chan struct{})
			r := checkpointingRunner(fs)
			r.Logger, r.Stop = log.Logger, stop
			time.AfterFunc(2*time.Second, func() { close(stop) })
			if _, err := r.Run(t.Context(), counts(named, 2, 3)); !errors.Is(err, runners.ErrStopped) {
				t.Fatal(err)
			}
			if warned := log.count("need names") == 1; warned == named {
				t.Errorf("named: %v; the log:\n%s", named, log.text())
			}
			_, err := checkpointingRunner(fs).Run(t.Context(), counts(named, 3, 2))
			if named && err != nil || !named && (err == nil || !strings.Contains(err.Error(), `model.FormerName("Count#2")`)) {
				t.Errorf("named: %v; after the swap: %v", named, err)
			}
			if !named {
				if _, err := checkpointingRunner(fs).Run(t.Context(), counts(named, 2, 3)); err != nil {
					t.Errorf("the unchanged pipeline: %v", err)
				}
			}
		})
	}
}
