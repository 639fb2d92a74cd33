package direct_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// buildLateDataPipeline builds a pipeline that counts numbers per window. The numbers 5, 6 and 7 arrive after their window has
// expired.
func buildLateDataPipeline(p *model.Pipeline, opts ...model.Option) {
	strategy := model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * micro}, Lateness: 10 * micro, Panes: model.Discarding}
	c := transforms.Read(p, disordered{1, 2, 3, 12, 4, 15, 25, 5, 33, 6, 7}, model.Name("Events"))
	transforms.CombineGlobally(transforms.Window(c, strategy), transforms.Counting, append(opts, model.Name("Total"))...)
}

// When a job without a Progress callback ends, it logs how many elements were dropped and by which transform.
func TestDroppedElementsAreLogged(t *testing.T) {
	log := newCapturingLogger()
	var p model.Pipeline
	buildLateDataPipeline(&p)
	if _, err := (direct.Runner{Parallelism: 1, SourceBatch: 1, Logger: log.Logger}).Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"level=WARN", "dropped as too late", "dropped=3 of=11", "transform=Total/CombinePerKey", "droppedlog_test.go:", "more Lateness", "model.LateData"} {
		if log.count(want) != 1 {
			t.Errorf("the log has %q %d times, want it once:\n%s", want, log.count(want), log.lines.String())
		}
	}
}

// endless is an unbounded source that emits out-of-order numbers and then stays idle.
type endless struct{ disordered }

func (endless) Bounded() bool { return false }
func (e endless) Open(ctx context.Context, s source.Split) (source.Reader[int], error) {
	r, err := e.disordered.Open(ctx, s)
	return endlessReader{r.(*disorderedReader)}, err
}

type endlessReader struct{ *disorderedReader }

func (r endlessReader) Read(ctx context.Context, _ int, emit func(*int, model.Timestamp)) (source.Status, error) {
	if len(r.rest) == 0 {
		return source.Status{ResumeAfter: longFakeDelay}, nil
	}
	_, err := r.disorderedReader.Read(ctx, 1, emit)
	return source.Status{ResumeAfter: 1900 * time.Millisecond}, err
}

// An unbounded job logs its dropped elements: soon after the first, and then whenever the count has doubled.
func TestUnboundedJobLogsDroppedElements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, stop := newCapturingLogger(), make(chan struct{})
		var p model.Pipeline
		strategy := model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * micro}}
		c := transforms.Read(&p, endless{disordered{100, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12}})
		transforms.CombineGlobally(transforms.Window(c, strategy), transforms.Counting)
		told := 0
		time.AfterFunc(time.Minute, func() {
			told = log.count("dropped as too late")
			close(stop)
		})
		if _, err := (direct.Runner{Parallelism: 1, Stop: stop, Logger: log.Logger}).Run(t.Context(), &p); err != runners.ErrStopped {
			t.Fatal(err)
		}
		// An element is dropped every 1.9 s. The job checks every 3 s, and logs the counts 1, 3, 6 and 12.
		if told != 4 || log.count("dropped as too late") != 4 || log.count("dropped=12 of=12") != 1 {
			t.Errorf("logged %d times in a minute:\n%s", told, log.lines.String())
		}
	})
}

func TestElementsCapturedByLateDataAreNotLogged(t *testing.T) {
	log := newCapturingLogger()
	var p model.Pipeline
	var late model.LateData[int]
	buildLateDataPipeline(&p, late.To())
	if _, err := (direct.Runner{Parallelism: 1, SourceBatch: 1, Logger: log.Logger}).Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}
	if log.count("dropped") != 0 {
		t.Errorf("the log has\n%s", log.lines.String())
	}
}

func TestReportReportsThatAWatermarkHasNotMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, promises := range []bool{false, true} {
			var p model.Pipeline
			stop := make(chan struct{})
			time.AfterFunc(time.Second, func() { close(stop) })
			transforms.Write((&numbers{n: 10, unbounded: true, promises: promises}).read(&p), &recordingSink{})
			report, err := direct.Runner{Parallelism: 1, Stop: stop, Logger: silentLogger}.Run(t.Context(), &p)
			if err != runners.ErrStopped {
				t.Fatal(err)
			}
			if s := report.String(); strings.Contains(s, "10 elements, 100%, watermark has not moved;") == promises || !strings.Contains(s, ", watermark ") {
				t.Errorf("advancing watermark=%v: the report is %q", promises, s)
			}
		}
	})
}

// sumDoFn is a stateful DoFn that emits output for each element without waiting for the window to close.
type sumDoFn struct{ sum state.Value[int] }

func (s sumDoFn) Cells() []state.Cell { return []state.Cell{s.sum} }
func (s sumDoFn) Process(_ context.Context, e *transforms.Keyed[int, int], out transforms.Output[int]) error {
	s.sum.Set(e, s.sum.Get(e)+e.Value)
	out.Emit(s.sum.Get(e))
	return nil
}

// asleepFor returns a read hook that delays the first read by d.
func asleepFor(d time.Duration) func(context.Context, int) (*source.Status, error) {
	asleep := false
	return func(context.Context, int) (*source.Status, error) {
		if asleep {
			return nil, nil
		}
		asleep = true
		return &source.Status{ResumeAfter: d}, nil
	}
}

// If windows cannot fire because the watermark never advances, the job logs one warning within seconds. This also
// applies to side inputs. There is no warning for windows that fire or do not depend on the watermark.
func TestWindowsThatDoNotFireAreLogged(t *testing.T) {
	minutes := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}
	early := minutes
	early.Panes = model.Discarding
	early.Trigger = triggers.AfterWatermark{Early: triggers.AfterCount{N: 1}}
	onTime := minutes
	onTime.Panes = model.Discarding
	onTime.Trigger = triggers.AfterWatermark{}
	byKey := func(c model.PCollection[int]) model.PCollection[model.KV[int, int]] {
		return transforms.KeyBy(c, func(n int) int { return n % 2 })
	}
	for _, tc := range []struct {
		name  string
		src   *numbers
		build func(model.PCollection[int])
		where string // the transform named in the log, or "" if nothing should be logged
	}{
		{"Count in fixed windows", &numbers{n: 10, unbounded: true}, func(c model.PCollection[int]) {
			transforms.Count(transforms.Window(c, minutes), model.Name("Counts"))
		}, "Counts/CombinePerKey"},
		{"two aggregations", &numbers{n: 10, unbounded: true}, func(c model.PCollection[int]) {
			transforms.Count(transforms.Keys(transforms.Count(transforms.Window(c, minutes))), model.Name("Counts"))
		}, "Counts/CombinePerKey"},
		{"GroupByKey with a watermark trigger", &numbers{n: 10, unbounded: true}, func(c model.PCollection[int]) {
			transforms.GroupByKey(byKey(transforms.Window(c, onTime)), model.Name("Groups"))
		}, "Groups"},
		{"GroupByKey with AfterAll of count and watermark", &numbers{n: 10, unbounded: true}, func(c model.PCollection[int]) {
			all := onTime
			all.Trigger = triggers.Repeatedly{Trigger: triggers.AfterAll{triggers.AfterCount{N: 1}, triggers.AfterWatermark{}}}
			transforms.GroupByKey(byKey(transforms.Window(c, all)), model.Name("Groups"))
		}, "Groups"},
		{"GroupByKey with AfterAny of count and watermark", &numbers{n: 10, unbounded: true}, func(c model.PCollection[int]) {
			first := onTime
			first.Trigger = triggers.Repeatedly{Trigger: triggers.AfterAny{triggers.AfterCount{N: 1}, triggers.AfterWatermark{}}}
			transforms.GroupByKey(byKey(transforms.Window(c, first)), model.Name("Groups"))
		}, ""},
		{"Join with one advancing watermark", &numbers{n: 10, unbounded: true}, func(c model.PCollection[int]) {
			other := transforms.Window((&numbers{n: 10, unbounded: true, promises: true}).read(c.Pipeline()), minutes)
			transforms.Join(byKey(transforms.Window(c, minutes)), byKey(other), func(int, int, int) int { return 0 }, model.Name("Pairs"))
		}, "Pairs"},
		{"a side input", &numbers{n: 10, unbounded: true}, func(c model.PCollection[int]) {
			main := transforms.Window((&numbers{n: 10, unbounded: true, promises: true}).read(c.Pipeline()), minutes)
			transforms.MapWith(main, transforms.AsIterable(transforms.Window(c, minutes)), func(n int, _ []int) int { return n }, model.Name("Looked up"))
		}, "Looked up"},
		{"FullJoin", &numbers{n: 10, unbounded: true}, func(c model.PCollection[int]) {
			keyed := byKey(transforms.Window(c, minutes))
			transforms.FullJoin(keyed, keyed, func(int, int, int, bool, bool) int { return 0 }, model.Name("Pairs"))
		}, "Pairs"},
		{"JoinAsOf", &numbers{n: 10, unbounded: true}, func(c model.PCollection[int]) {
			transforms.JoinAsOf(byKey(c), byKey(c), func(int, int, int, bool) int { return 0 }, model.Name("Versions"))
		}, "Versions"},
		{"OrderByTime", &numbers{n: 10, unbounded: true}, func(c model.PCollection[int]) {
			transforms.OrderByTime(byKey(c), nil, model.Name("Ordered"))
		}, "Ordered"},
		{"GroupIntoSessions", &numbers{n: 10, unbounded: true}, func(c model.PCollection[int]) {
			transforms.GroupIntoSessions(byKey(c), time.Minute, nil, model.Name("Sessions"))
		}, "Sessions"},
		{"an advancing watermark", &numbers{n: 10, unbounded: true, promises: true}, func(c model.PCollection[int]) {
			transforms.Count(transforms.Window(c, minutes))
		}, ""},
		{"no elements", &numbers{unbounded: true}, func(c model.PCollection[int]) {
			transforms.Count(transforms.Window(c, minutes))
		}, ""},
		{"a count trigger", &numbers{n: 10, unbounded: true}, func(c model.PCollection[int]) {
			transforms.Count(transforms.Window(c, early))
		}, ""},
		{"transforms that do not wait for windows", &numbers{n: 10, unbounded: true}, func(c model.PCollection[int]) {
			transforms.Reshuffle(transforms.ParDoKeyed(byKey(transforms.Window(c, minutes)), sumDoFn{state.NewValue[int]("sum")}))
		}, ""},
		{"bounded input", &numbers{n: 10, onRead: asleepFor(20 * time.Second)}, func(c model.PCollection[int]) {
			transforms.Count(transforms.Window(c, minutes))
		}, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p model.Pipeline
				tc.build(transforms.Read(&p, tc.src, model.Name("Ticks")))
				log := newCapturingLogger()
				stop := make(chan struct{})
				var soon atomic.Int64
				time.AfterFunc(7*time.Second, func() { soon.Store(int64(log.count("a watermark that does not move"))) })
				time.AfterFunc(time.Minute, func() { close(stop) })
				_, err := direct.Runner{Parallelism: 2, Stop: stop, Logger: log.Logger}.Run(t.Context(), &p)
				if err != runners.ErrStopped && err != nil {
					t.Fatal(err)
				}
				want := 0
				if tc.where != "" {
					want = 1
				}
				if in, all := int(soon.Load()), log.count("a watermark that does not move"); in != want || all != want {
					t.Errorf("logged %d times in 7 s and %d times in a minute, want %d", in, all, want)
				}
				for _, part := range []string{"source=Ticks", tc.where + " (", "droppedlog_test.go:", "source.WithEventTime"} {
					if want == 1 && log.count(part) == 0 {
						t.Errorf("the log lacks %q:\n%s", part, log.lines.String())
					}
				}
			})
		})
	}
}
