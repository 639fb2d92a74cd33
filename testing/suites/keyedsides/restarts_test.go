package keyedsides

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func TestCrashesAndRescalingChangeNoResult(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	events := func(n int) (list []simulate.Timed[pair]) {
		for i := range n {
			list = append(list, simulate.At(second(i+random.IntN(8)), kv(fmt.Sprint("k", random.IntN(7)), i)))
		}
		return list
	}
	amounts, limits := events(70), events(90)
	for name, windows := range map[string]model.WindowFn{"fixed": tenSeconds, "global": windowing.Global{}} {
		t.Run(name, func(t *testing.T) {
			simulate.Run(t, func(p *model.Pipeline) {
				side := inWindows(transforms.Read(p, simulate.Stream[pair]{Events: limits, Ends: true, Partitions: 1}), windows)
				f := limitedBy(transforms.CombinePerKey(side, transforms.Sum[int]))
				f.noTimer = true // its output depends on the order of arrival
				sums, log := f.apply(inWindows(transforms.Read(p, simulate.Stream[pair]{Events: amounts}), tenSeconds))
				simulate.Output(transforms.Keys(transforms.Count(sums)))
				simulate.Output(log)
			}, simulate.Seeds(thorough.Size(20, 200)))
		})
	}
}

// A topic has the same rows in each run, at second 1. It delivers nothing for the first delay of a run.
type topic struct {
	rows      []pair
	watermark model.Timestamp
	delay     time.Duration
}

func (topic) Bounded() bool { return false }

func (topic) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "0", Position: []byte{0}}}, nil
}

func (t topic) Open(_ context.Context, s source.Split) (source.Reader[pair], error) {
	return &topicReader{t, int(s.Position[0]), time.Now().Add(t.delay)}, nil
}

type topicReader struct {
	topic
	next  int
	start time.Time
}

func (r *topicReader) Read(_ context.Context, limit int, emit func(*pair, model.Timestamp)) (source.Status, error) {
	for ; limit > 0 && r.next < len(r.rows) && !time.Now().Before(r.start); limit-- {
		r.next++
		emit(&r.rows[r.next-1], second(1))
	}
	return source.Status{ResumeAfter: time.Second}, nil
}

func (r *topicReader) CaughtUp() (time.Duration, bool) { return 0, r.next == len(r.rows) }
func (r *topicReader) Watermark() model.Timestamp      { return r.watermark }
func (r *topicReader) Close() error                    { return nil }

func (r *topicReader) Position() source.Split {
	return source.Split{ID: "0", Position: []byte{byte(r.next)}}
}

func (r *topicReader) Progress() source.Progress {
	return source.Progress{Done: int64(r.next), Total: int64(len(r.rows))}
}

func (t topic) table(p *model.Pipeline) model.PCollection[pair] {
	return transforms.Table(transforms.Read(p, t, model.Name("limits")), model.Name("table"))
}

// A job keeps its state directory between runs, and has another task in each.
type job struct{ direct.Runner }

func newJob(t *testing.T) *job {
	// A listening control socket would stop the simulated clock. Without a temporary directory, the job runs without one.
	dir := t.TempDir()
	t.Setenv("TMPDIR", filepath.Join(dir, "missing"))
	t.Setenv("TMP", filepath.Join(dir, "missing"))
	return &job{direct.Runner{Logger: slog.New(slog.DiscardHandler), Checkpoints: direct.Checkpoints{Dir: dir, Every: 5 * time.Second}}}
}

// run runs a pipeline for a minute, and checks the distinct results.
func (j *job) run(t *testing.T, amounts topic, build func(model.PCollection[pair]) model.PCollection[string], want ...string) {
	t.Helper()
	var p model.Pipeline
	var mu sync.Mutex
	var got []string
	transforms.ForEach(build(transforms.Read(&p, amounts, model.Name("amounts"))), func(s string) {
		mu.Lock()
		defer mu.Unlock()
		got = append(got, s)
	})
	stop := make(chan struct{})
	time.AfterFunc(time.Minute, func() { close(stop) })
	j.Stop = stop
	j.Parallelism++
	if _, err := j.Run(t.Context(), &p); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	if slices.Sort(got); !slices.Equal(slices.Compact(got), want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestTimersWaitForASideInputThatAnUpgradeAdds(t *testing.T) {
	for timer, byClock := range map[string]bool{"timer": false, "clock": true} {
		synctest.Test(t, func(t *testing.T) {
			version := func(limits *topic) func(model.PCollection[pair]) model.PCollection[string] {
				return func(amounts model.PCollection[pair]) model.PCollection[string] {
					var f summer
					if limits != nil {
						f = limitedBy(limits.table(amounts.Pipeline()))
					}
					f.byClock = byClock
					sums, _ := f.apply(amounts)
					return sums
				}
			}
			j, amounts := newJob(t), topic{rows: []pair{kv("a", 1), kv("b", 2)}}
			j.run(t, amounts, version(nil))

			time.Sleep(2 * time.Hour)
			amounts.watermark = second(100)
			limits := topic{rows: []pair{kv("a", 10), kv("b", 20)}, delay: time.Hour}
			j.run(t, amounts, version(&limits))

			if byClock { // this element waits, and must not postpone the overdue timer
				amounts.rows = append(amounts.rows, kv("a", 4))
			}
			limits.delay = 20 * time.Second
			j.run(t, amounts, version(&limits), timer+" a 1/10", timer+" b 2/20")
		})
	}
}

func TestRebuildingASideInputKeepsTheState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		version := func(factor int) func(model.PCollection[pair]) model.PCollection[string] {
			return func(amounts model.PCollection[pair]) model.PCollection[string] {
				limits := topic{rows: []pair{kv("a", 10)}}.table(amounts.Pipeline())
				scaled := transforms.Map(limits, func(l pair) pair { return kv(l.Key, factor*l.Value) }, model.Revision(fmt.Sprint(factor)))
				sums, _ := limitedBy(scaled).apply(amounts)
				return sums
			}
		}
		j, amounts := newJob(t), topic{rows: []pair{kv("a", 1)}}
		j.run(t, amounts, version(1))
		amounts.watermark = second(100)
		j.run(t, amounts, version(3), "timer a 1/30")
	})
}

func TestAnElementThatHasWaitedCanBeQuarantined(t *testing.T) {
	for _, isStateful := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			j := newJob(t)
			j.QuarantineAfter, j.Restart = 1, restart.Default()
			j.run(t, topic{rows: []pair{kv("a", -1), kv("a", 1)}}, func(amounts model.PCollection[pair]) model.PCollection[string] {
				f := limitedBy(topic{rows: []pair{kv("a", 10)}, delay: 12 * time.Second}.table(amounts.Pipeline()))
				if isStateful {
					_, log := f.apply(amounts)
					return log
				}
				return transforms.MapWith(amounts, *f.limits, func(a pair, _ transforms.MapView[string, int]) string {
					return []string{"", "a 1/10"}[a.Value]
				})
			}, "a 1/10")
		})
	}
}

func TestASideInputWaitsForTheFilesThatItNames(t *testing.T) {
	path := filepath.Join(t.TempDir(), "limits")
	if err := os.WriteFile(path, []byte("a\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		newJob(t).run(t, topic{rows: []pair{kv("a", 1)}}, func(amounts model.PCollection[pair]) model.PCollection[string] {
			p := amounts.Pipeline()
			lines := transforms.Values(textio.ReadAll(transforms.Keys(transforms.Read(p, topic{rows: []pair{kv(path, 0)}})), textio.Options{}))
			limits := transforms.Flatten(transforms.Map(lines, func(key string) pair { return kv(key, 10) }), transforms.Read(p, topic{rows: []pair{kv("b", 0)}}))
			_, log := limitedBy(transforms.Table(limits)).apply(amounts)
			return log
		}, "a 1/10")
	})
}
