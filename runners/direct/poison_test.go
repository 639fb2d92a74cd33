package direct_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

type (
	ints     = model.PCollection[int]
	keyedInt = model.KV[int, int]
)

// A quarantineRecord is one line of a file in the quarantine directory.
type quarantineRecord struct {
	Transform, Line, Error, Text, Timestamp, Window, Source, Split, Next string
	Panic                                                                bool
	Failures                                                             int
	Element, Key                                                         json.RawMessage
	Position                                                             *int64
	When                                                                 time.Time
}

// recordsIn returns the records in dir, which must not contain hidden files.
func recordsIn(t *testing.T, fs vfs.FS, dir string) (records []quarantineRecord) {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(names)
	for _, name := range names {
		f, err := fs.Open(fs.PathJoin(dir, name))
		if err != nil || !strings.HasSuffix(name, ".jsonl") {
			t.Fatalf("the directory contains %s: %v", name, err)
		}
		content, err := io.ReadAll(f)
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(content)) {
			var r quarantineRecord
			if err := json.Unmarshal([]byte(line), &r); err != nil {
				t.Fatalf("%s: %q: %v", name, line, err)
			}
			records = append(records, r)
		}
	}
	return records
}

// wantQuarantined checks that exactly these elements were quarantined.
func wantQuarantined(t *testing.T, fs vfs.FS, want ...string) []quarantineRecord {
	t.Helper()
	records := recordsIn(t, fs, "/state/set-aside")
	var got []string
	for _, r := range records {
		got = append(got, string(r.Element))
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Fatalf("quarantined %v, want %v", got, want)
	}
	return records
}

func quarantiningRunner(fs vfs.FS, n int) direct.Runner {
	r := checkpointingRunner(fs)
	r.QuarantineAfter, r.Restart = n, restart.ExponentialDelay{Attempts: 10}
	return r
}

// pipelineWithTransform returns a pipeline that applies the given transform to the numbers below 40, which arrive over four seconds.
func pipelineWithTransform(transform func(ints) ints, out *book) *model.Pipeline {
	var p model.Pipeline
	transforms.Write(transform(transforms.Read(&p, &counter{n: 40, pause: 100 * time.Millisecond}, model.Name("Counter"))), out)
	return &p
}

func (b *book) sorted() (all []int) {
	for _, elements := range b.committed {
		all = append(all, elements...)
	}
	slices.Sort(all)
	return all
}

func panicOnPoison(v int) int {
	if v == 17 {
		panic("it chokes")
	}
	return v
}

func failOnPoison(_ context.Context, v int) (int, error) {
	if v == 17 {
		return 0, errBroken
	}
	return v, nil
}

type panickingSum struct{}

func (panickingSum) New() int           { return 0 }
func (panickingSum) Add(a, v int) int   { return a + panicOnPoison(v) }
func (panickingSum) Merge(a, b int) int { return a + b }
func (panickingSum) Result(a int) int   { return a }

func byThree(c ints) model.PCollection[keyedInt] {
	return transforms.KeyBy(c, func(v int) int { return v % 3 })
}

func sumsIn(w model.WindowFn) func(ints) ints {
	return func(c ints) ints {
		keyed := byThree(transforms.Window(c, model.WindowingStrategy{Windows: w}))
		sums := transforms.CombinePerKey(keyed, func() model.Combiner[int, int, int] { return panickingSum{} })
		return transforms.Map(sums, func(kv keyedInt) int { return kv.Value })
	}
}

var tenEveryFive = windowing.Sliding{Size: 10 * micro, Every: 5 * micro}

type parcel struct {
	N    *int
	Tags map[string]int
}

// poisonedTransforms lists transforms that fail on element 17.
var poisonedTransforms = []struct {
	name, element string
	panics        bool
	transform     func(ints) ints
}{
	{"Map", "17", true, func(c ints) ints { return transforms.Map(c, panicOnPoison) }},
	{"TryMap", "17", false, func(c ints) ints { return transforms.TryMap(c, failOnPoison) }},
	{"after a shuffle", "17", true, func(c ints) ints { return transforms.Map(transforms.Reshuffle(c), panicOnPoison) }},
	{"Do in sliding windows, after it has emitted", "17", false, func(c ints) ints {
		c = transforms.Window(c, model.WindowingStrategy{Windows: tenEveryFive})
		return transforms.Do(c, func(ctx context.Context, e model.Element[int], out transforms.Output[int]) error {
			out.Emit(e.Value)
			_, err := failOnPoison(ctx, e.Value)
			return err
		})
	}},
	{"ForEach", "17", false, func(c ints) ints {
		transforms.ForEachElement(c, func(ctx context.Context, e model.Element[int]) error {
			_, err := failOnPoison(ctx, e.Value)
			return err
		})
		return without17(c)
	}},
	{"Add before the shuffle", `{"Key":2,"Value":17}`, true, sumsIn(tenEveryFive)},
	{"Add after the shuffle", `{"Key":2,"Value":17}`, true, sumsIn(windowing.Sessions{Gap: 4 * micro})},
	{"DoKeyed", `{"Key":2,"Value":17}`, false, func(c ints) ints {
		return transforms.DoKeyed(byThree(c), nil, func(ctx context.Context, e *transforms.Keyed[int, int], out transforms.Output[int]) error {
			v, err := failOnPoison(ctx, e.Value)
			out.Emit(v)
			return err
		})
	}},
	{"Async, with the element in a checkpoint", "17", true, func(c ints) ints {
		return transforms.Async(c, transforms.Calls{AtOnce: 100}, func(_ context.Context, v int) (int, error) {
			time.Sleep(1520 * time.Millisecond)
			return panicOnPoison(v), nil
		})
	}},
	{"AsyncBatches", "17", false, func(c ints) ints {
		return transforms.AsyncBatches(c, transforms.Calls{AtOnce: 1}, 10, func(_ context.Context, vs []int) ([]int, error) {
			if time.Sleep(730 * time.Millisecond); slices.Contains(vs, 17) {
				return nil, errBroken
			}
			return vs, nil
		})
	}},
	{"pointers", `{"N":17,"Tags":{"a":1,"b":2,"c":3}}`, true, func(c ints) ints {
		parcels := transforms.Map(c, func(v int) *parcel { return &parcel{&v, map[string]int{"a": 1, "b": 2, "c": 3}} })
		return transforms.Map(parcels, func(p *parcel) int { return panicOnPoison(*p.N) })
	}},
	{"a group", `{"Key":17,"Value":[17]}`, true, func(c ints) ints {
		groups := transforms.GroupByKey(transforms.KeyBy(c, func(v int) int { return v }))
		return transforms.Map(groups, func(g model.KV[int, iter.Seq[int]]) int { return panicOnPoison(g.Key) })
	}},
}

func without17(c ints) ints { return transforms.Filter(c, func(v int) bool { return v != 17 }) }

func TestResultsMatchAJobWithoutThePoisonElement(t *testing.T) {
	for _, c := range poisonedTransforms {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				want, got, fs, log := &book{}, &book{}, vfs.NewMem(), newCapturingLogger()
				if _, err := checkpointingRunner(vfs.NewMem()).Run(t.Context(), pipelineWithTransform(func(in ints) ints { return c.transform(without17(in)) }, want)); err != nil {
					t.Fatal(err)
				}
				r := quarantiningRunner(fs, 3)
				r.Logger = log.Logger
				job := r.Start(t.Context(), pipelineWithTransform(c.transform, got))
				report, err := job.Wait()
				if err != nil {
					t.Fatal(err)
				}
				if len(want.sorted()) == 0 || !slices.Equal(got.sorted(), want.sorted()) {
					t.Errorf("got %v\nwant %v", got.sorted(), want.sorted())
				}
				record := wantQuarantined(t, fs, c.element)[0]
				if record.Panic != c.panics || record.Failures != 3 || report.Restart.Restarts != 3 || !strings.Contains(record.Line, "poison_test.go:") {
					t.Errorf("after %d restarts, the record is %+v", report.Restart.Restarts, record)
				}
				if n, transform, at := direct.QuarantineStats(job); n != 1 || transform != record.Transform || at.IsZero() || log.count("an element is quarantined") != 1 {
					t.Errorf("the job counts %d, the last in %q at %v; its log:\n%s", n, transform, at, log.lines.String())
				}
			})
		})
	}
}

func TestQuarantineRecordHasTheSourcePosition(t *testing.T) {
	dir := t.TempDir()
	long := strings.Repeat("bad ", 100)
	if err := os.WriteFile(filepath.Join(dir, "in.txt"), []byte("one\ntwo\n"+long+"\nfour\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	run := func(state, restore, out string) {
		var p model.Pipeline
		lines := textio.Read(&p, filepath.Join(dir, "in.txt"), textio.Options{}, model.Name("Lines"))
		lines = transforms.Map(lines, func(s string) string { return strings.ReplaceAll(s, " ", "\n") })
		textio.Write(lines, filepath.Join(dir, out), textio.WriteOptions{}, model.Name("Out"))
		r := direct.Runner{Parallelism: 1, Logger: silentLogger, QuarantineAfter: 1, Checkpoints: direct.Checkpoints{Dir: filepath.Join(dir, state), Restore: restore}}
		if _, err := r.Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
	}
	run("state", "", "out.txt")
	run("state", "", "out.txt") // a state directory that contains quarantined records can be reopened and copied
	run("copy", filepath.Join(dir, "state"), "out.txt")
	records := recordsIn(t, vfs.Default, filepath.Join(dir, "state", "set-aside"))
	if len(records) != 1 {
		t.Fatalf("the records are %+v", records)
	}
	r := records[0]
	if r.Transform != "Out" || len(r.Element) < len(long) || r.Source != "Lines" || !strings.Contains(r.Split, "in.txt") ||
		r.Position == nil || *r.Position != 8 || !strings.Contains(r.Next, `"offset":409`) || r.When.IsZero() {
		t.Errorf("the record is %+v", r)
	}
}

func TestManyPoisonElementsDoNotExhaustRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		fs, out := vfs.NewMem(), &book{}
		spread := transforms.Reshuffle(transforms.Read(&p, &counter{n: 130}))
		transforms.Write(transforms.TryMap(spread, func(_ context.Context, v int) (int, error) {
			if v >= 100 {
				return 0, errBroken
			}
			return v, nil
		}), out)
		r := quarantiningRunner(fs, 3)
		r.Parallelism = 4
		if _, err := r.Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		out.want(t, 100)
		var want []string
		for v := 100; v < 130; v++ {
			want = append(want, fmt.Sprint(v))
		}
		wantQuarantined(t, fs, want...)
	})
}

func TestJobCommitsThoughPoisonComesMoreOftenThanCheckpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reads := 0
		in := &counter{n: 40, pause: 100 * time.Millisecond, onRead: func(context.Context, int) error { reads++; return nil }}
		r := quarantiningRunner(vfs.NewMem(), 1)
		r.Checkpoints.Every = time.Hour
		report, err := r.Run(t.Context(), copyPipeline(in, failOnNumbers(map[int]int{5: 1, 15: 1, 25: 1, 35: 1}), &book{}))
		if err != nil || reads > 2*in.n {
			t.Errorf("%v, after %d restarts and %d reads", err, report.Restart.Restarts, reads)
		}
	})
}

func TestTheSameElementsAreLateWhileARuleIsArmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run := func(r direct.Runner, step func(ints) ints) []int {
			var p model.Pipeline
			out := &book{}
			c := step(transforms.Read(&p, sawtooth{&counter{n: 40}}))
			c = transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: 2 * micro}})
			transforms.Write(transforms.Map(transforms.Count(c), func(kv model.KV[int, int64]) int { return kv.Key }), out)
			r.Parallelism, r.SourceBatch = 1, 15
			if _, err := r.Run(t.Context(), &p); err != nil {
				t.Fatal(err)
			}
			return out.sorted()
		}
		want := run(checkpointingRunner(vfs.NewMem()), func(c ints) ints { return transforms.Filter(c, func(v int) bool { return v != 39 }) })
		got := run(quarantiningRunner(vfs.NewMem(), 1), func(c ints) ints { return transforms.TryMap(c, failOnNumbers(map[int]int{39: 1})) })
		if len(want) >= 39 || !slices.Equal(got, want) {
			t.Errorf("got %v\nwant %v, without the late ones", got, want)
		}
	})
}

// A sawtooth is a counter source whose timestamps decrease within each group of ten numbers. Its watermark is the
// highest timestamp so far.
type sawtooth struct{ *counter }

func (s sawtooth) Open(ctx context.Context, split source.Split) (source.Reader[int], error) {
	r, err := s.counter.Open(ctx, split)
	return &sawtoothReader{r, model.MinTimestamp}, err
}

type sawtoothReader struct {
	source.Reader[int]
	highest model.Timestamp
}

func (r *sawtoothReader) Watermark() model.Timestamp { return r.highest }

func (r *sawtoothReader) Read(ctx context.Context, limit int, emit func(*int, model.Timestamp)) (source.Status, error) {
	return r.Reader.Read(ctx, limit, func(v *int, t model.Timestamp) {
		t += 9 - 2*(t%10)
		r.highest = max(r.highest, t)
		emit(v, t)
	})
}

func TestAlternatingPoisonElementsAreBothQuarantined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		var attempts atomic.Int64
		in := transforms.Read(&p, &counter{n: 2, onRead: func(_ context.Context, next int) error {
			attempts.Add(int64(1 - next))
			return nil
		}})
		transforms.Async(in, transforms.Calls{AtOnce: 4, Unordered: true}, func(_ context.Context, v int) (int, error) {
			time.Sleep(time.Duration(1+(int64(v)+attempts.Load())%2) * time.Millisecond)
			return 0, errBroken
		})
		fs := vfs.NewMem()
		r := quarantiningRunner(fs, 3)
		r.Restart = restart.FixedDelay{Attempts: 2, Delay: time.Second} // just enough attempts to quarantine one element
		if _, err := r.Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		wantQuarantined(t, fs, "0", "1")
	})
}

func TestEachOfEqualElementsHasARecord(t *testing.T) {
	var clock atomic.Int64
	for name, stamp := range map[string]func(int) model.Timestamp{
		"the same time":   func(int) model.Timestamp { return 100 },
		"their own times": func(v int) model.Timestamp { return model.Timestamp(v) },
		"the clock":       func(int) model.Timestamp { return model.Timestamp(100 + clock.Add(1)) },
	} {
		for n := 1; n <= 2; n++ {
			t.Run(fmt.Sprint(name, n), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fs, out := vfs.NewMem(), &book{}
					_, err := quarantiningRunner(fs, n).Run(t.Context(), pipelineWithTransform(func(c ints) ints {
						twins := transforms.Map(transforms.WithTimestamps(c, stamp), func(v int) int {
							if v == 18 || v == 38 {
								return 17
							}
							return v
						})
						return transforms.Map(twins, panicOnPoison)
					}, out))
					if err != nil || len(out.sorted()) != 37 {
						t.Fatalf("%v, with the results %v", err, out.sorted())
					}
					wantQuarantined(t, fs, "17", "17", "17")
				})
			})
		}
	}
}

func TestAnElementThatFailsLessOftenIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, out := vfs.NewMem(), &book{}
		if _, err := quarantiningRunner(fs, 3).Run(t.Context(), copyPipeline(&counter{n: 40, pause: 100 * time.Millisecond}, failOnNumbers(map[int]int{5: 2, 6: 2, 30: 2}), out)); err != nil {
			t.Fatal(err)
		}
		out.want(t, 40)
		wantQuarantined(t, fs)
	})
}

func TestPermanentErrorQuarantinesImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, began := vfs.NewMem(), time.Now()
		report, err := quarantiningRunner(fs, 5).Run(t.Context(), copyPipeline(&counter{n: 40}, func(ctx context.Context, v int) (int, error) {
			v, err := failOnPoison(ctx, v)
			return v, transforms.Permanent(err)
		}, &book{}))
		if err != nil || report.Restart.Restarts != 1 || time.Since(began) > 0 {
			t.Fatalf("%v, after %d restarts and %v", err, report.Restart.Restarts, time.Since(began))
		}
		if r := wantQuarantined(t, fs, "17")[0]; r.Source != "Counter" || r.Position != nil || r.Next != "18" || r.Error != errBroken.Error() || r.Window != "global" {
			t.Errorf("the record is %+v", r)
		}
	})
}

type panickingResult struct{ panickingSum }

func (panickingResult) Add(a, v int) int { return a + v }
func (panickingResult) Result(int) int   { panic("no result") }

type panickingMerge struct{ panickingResult }

func (panickingMerge) Merge(int, int) int { panic("no merge") }

func TestErrorExplainsWhyNothingWasQuarantined(t *testing.T) {
	var serial atomic.Int64
	failsWith := func(err error) func(ints) ints {
		return func(c ints) ints {
			return transforms.TryMap(c, func(context.Context, int) (int, error) { return 0, err })
		}
	}
	combined := func(by model.Combiner[int, int, int]) func(ints) ints {
		return func(c ints) ints {
			transforms.CombinePerKey(byThree(c), func() model.Combiner[int, int, int] { return by })
			return c
		}
	}
	for _, c := range []struct {
		why       string
		transform func(ints) ints
	}{
		{"not caused by an element", failsWith(transforms.NoDeadLetter(errBroken))},
		{"was cancelled", failsWith(context.Canceled)},
		{"a timer, a pane", combined(panickingResult{})},
		{"a timer, a pane", combined(panickingMerge{})},
		{"your code changes it", func(c ints) ints {
			return transforms.Map(transforms.Map(c, func(v int) *int { return &v }), func(v *int) int { *v += 100; return panicOnPoison(*v - 100) })
		}},
		{"different in each attempt", func(c ints) ints {
			return failsWith(transforms.Permanent(errBroken))(transforms.Map(c, func(int) int { return int(serial.Add(1)) }))
		}},
		{"the sink has not marked", func(c ints) ints { transforms.Write(c, fullDisk{&book{}}); return c }},
		{"no transform has failed", func(c ints) ints {
			transforms.Read(c.Pipeline(), &counter{n: 1, onRead: func(context.Context, int) error { return errBroken }})
			return c
		}},
	} {
		t.Run(c.why, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs, log := vfs.NewMem(), newCapturingLogger()
				r := quarantiningRunner(fs, 2)
				r.Logger, r.Restart = log.Logger, restart.FixedDelay{Attempts: 3, Delay: time.Second}
				_, err := r.Run(t.Context(), pipelineWithTransform(c.transform, &book{}))
				if !errors.As(err, new(*direct.RestartsError)) || strings.Count(err.Error(), c.why) != 1 || log.count(c.why) > 1 {
					t.Errorf("the message was logged %d times, and the error is %v", log.count(c.why), err)
				}
				wantQuarantined(t, fs)
			})
		})
	}
}

func TestTheSecondFailureAtAnElementMentionsTheOption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newCapturingLogger()
		r := checkpointingRunner(vfs.NewMem())
		r.Logger, r.Restart = log.Logger, restart.FixedDelay{Attempts: 3, Delay: time.Second}
		_, err := r.Run(t.Context(), copyPipeline(&counter{n: 40}, failOnNumbers(map[int]int{5: 1, 17: 9}), &book{}))
		if !errors.As(err, new(*model.UserError)) || !strings.Contains(err.Error(), "-quarantine-after") || log.count("-quarantine-after") != 1 {
			t.Errorf("the error is %v, and the log:\n%s", err, log.lines.String())
		}
	})
}

func TestQuarantinedIsRejectedWhereItCannotWork(t *testing.T) {
	never, readOnly := quarantiningRunner(vfs.NewMem(), 2), quarantiningRunner(vfs.Default, 2)
	never.Restart = nil
	readOnly.Checkpoints.Dir, readOnly.QuarantineDir = t.TempDir(), filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(readOnly.QuarantineDir, nil, 0o666); err != nil {
		t.Fatal(err)
	}
	for want, r := range map[string]direct.Runner{
		"is negative": {QuarantineAfter: -1}, "needs a state directory": {QuarantineAfter: 1}, "its strategy is none": never,
		"ends at failure 11": quarantiningRunner(vfs.NewMem(), 12), "-quarantine-dir": readOnly,
	} {
		if _, err := r.Run(t.Context(), copyPipeline(&counter{n: 1}, nil, &book{})); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q in %v", want, err)
		}
	}
}
