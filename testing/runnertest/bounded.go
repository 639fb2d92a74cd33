package runnertest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/usercode"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// This file has the scenarios with bounded input.

var errInjected = errors.New("injected failure")

func sum(c rows) rows { return transforms.CombinePerKey(c, transforms.Sum[int]) }

func sumIn(windows model.WindowFn, c rows) rows {
	return sum(transforms.Window(c, model.WindowingStrategy{Windows: windows}))
}

func sumPerMinute(c rows) rows { return sumIn(windowing.Fixed{Size: time.Minute}, c) }

// failIf passes rows on, and fails for those that meet the condition.
func failIf(c rows, condition func(row) bool) rows {
	return transforms.Map(c, func(r row) row {
		if condition(r) {
			panic(errInjected)
		}
		return r
	})
}

// hundredDividedBy withholds the rows for which it fails, as SQL does.
func hundredDividedBy(table rows, opts ...model.Option) rows {
	quotients := transforms.FilterMap(table, func(in, out *row) bool {
		if in.Value == 0 {
			panic(usercode.Failure{Err: errors.New("division by zero")})
		}
		*out = model.KVOf(in.Key, 100/in.Value)
		return true
	}, opts...)
	plan.Annotate(quotients.Collection().Producer, plan.WithholdsFailures{})
	return quotients
}

// multiplyBy looks up the factor of each key in a side input.
func multiplyBy(c, factors rows) rows {
	return transforms.MapWith(c, transforms.AsMap(factors), func(r row, factors transforms.MapView[string, int]) row {
		factor, _ := factors.Get(r.Key) // a missed lookup shows as 0
		return model.KVOf(r.Key, r.Value*factor)
	})
}

func sumsByKey(t *trial) {
	out := write(sum(transforms.Flatten(t.read(boundedFeed("a=1 b=2 a=3")), t.read(boundedFeed("c=4", "a=5")))))
	t.run()
	t.wantRows(out, "a=9 b=2 c=4")
}

func windowsFire(t *trial) {
	in := t.read(boundedFeed().add(1, "a=1").add(59, "a=2").add(60, "a=4").add(121, "a=8"))
	fixed := write(sumPerMinute(in))
	sliding := write(sumIn(windowing.Sliding{Size: 2 * time.Minute, Every: time.Minute}, in))
	sessions := write(sumIn(windowing.Sessions{Gap: time.Minute}, in))
	t.run()
	t.wantRows(fixed, "a=3 a=4 a=8")
	t.wantRows(sliding, "a=12 a=3 a=7 a=8")
	t.wantRows(sessions, "a=7 a=8")
}

func triggersDoNotDelayTheEnd(t *trial) {
	hourly := triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: time.Hour}}
	strategy := model.WindowingStrategy{Windows: windowing.Global{}, Trigger: hourly, Panes: model.Retracting}
	out := write(sum(transforms.Window(t.read(boundedFeed("a=1 a=2 a=3")), strategy)))
	t.run()
	t.wantRows(out, "a=6")
}

// totalAtTimer emits the total of each key after the first minute.
type totalAtTimer struct {
	total state.Value[int]
	due   state.EventTimerFamily
}

func (d totalAtTimer) Cells() []state.Cell { return []state.Cell{d.total, d.due} }

func (d totalAtTimer) Process(_ context.Context, e *transforms.Keyed[string, int], _ transforms.Output[row]) error {
	d.total.Set(e, d.total.Get(e)+e.Value)
	d.due.Set(e, "minute", second(60))
	return nil
}

func (d totalAtTimer) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[row]) error {
	out.Emit(model.KVOf(f.Key, d.total.Get(f)))
	return nil
}

func stateAndTimers(t *trial) {
	fn := totalAtTimer{state.NewValue[int]("total"), state.NewEventTimerFamily("due")}
	out := write(transforms.ParDoKeyed(t.read(boundedFeed("a=1 b=2", "a=4")), fn))
	t.run()
	t.wantRows(out, "a=5 b=2")
}

func boundedSideInput(t *trial) {
	out := write(multiplyBy(t.read(boundedFeed("a=1 b=2")), sum(t.read(boundedFeed("a=4 b=100", "a=6")))))
	t.run()
	t.wantRows(out, "a=10 b=200")
}

// The table passes two more shuffles than the partners, so its changes usually find all of them, and are sent in parts.
func rowWithManyPartnersChanges(t *trial) {
	table := transforms.Reshuffle(transforms.Table(t.read(boundedFeed("a=2", "a=3"))))
	ones := t.read(boundedFeed(slices.Repeat([]string{strings.Repeat("a=1 ", 1000)}, 40)...))
	partners := transforms.Window(ones, table.Collection().Windowing.Strategy)
	out := write(sum(transforms.Join(partners, table, func(key string, a, b int) row { return model.KVOf(key, a*b) })))
	t.run()
	t.wantRows(out, "a=120000")
}

func correctedRowDoesNotFail(t *trial) {
	out := write(hundredDividedBy(transforms.Table(t.read(boundedFeed("a=0", "a=4")))))
	t.run()
	t.wantRows(out, "a=25")
}

func uncorrectedRowFails(t *trial) {
	write(hundredDividedBy(transforms.Table(t.read(boundedFeed("a=4", "a=0")))))
	t.wantFailure("division by zero")
}

func failureEndsABoundedJob(t *trial) {
	out := write(sum(failIf(t.read(boundedFeed("a=1", "b=2")), func(r row) bool { return r.Key == "b" })))
	t.wantFailure(errInjected.Error())
	t.wantRows(out, "")
}

// A runner need not retry a task of a bounded job. If it does, the first attempt must have no effect.
func failedTaskIsRetriedOrEndsTheJob(t *trial) {
	var failed atomic.Bool
	table := transforms.Table(t.read(boundedFeed("a=1 b=2 c=3", "a=4", "b=5")))
	out := write(sum(failIf(table, func(r row) bool { return r.Value == 5 && !failed.Swap(true) })))
	switch _, err := t.start().Wait(); {
	case err == nil:
		t.wantRows(out, "a=4 b=5 c=3")
	case !strings.Contains(err.Error(), errInjected.Error()):
		t.Errorf("the job ended with %v, want success or %q", err, errInjected)
	}
}

func filesAreWrittenOnce(t *trial) {
	dir := t.TempDir()
	lines := transforms.Map(sum(t.read(boundedFeed("a=1 b=2 a=2", "c=1"))), formatRow)
	textio.Write(lines, filepath.Join(dir, "sharded"), textio.WriteOptions{})
	textio.Write(lines, filepath.Join(dir, "single"), textio.WriteOptions{Shards: 1})

	// A batch runner recomputes lost data instead of restoring a checkpoint, so it may have to repeat a commit.
	allowed := []runners.Level{runners.ExactlyOnce}
	if !t.runner().Capabilities().Has(runners.UnboundedInput) {
		allowed = append(allowed, runners.AtLeastOnce)
	}
	g := t.run().Guarantees
	if len(g) != 2 || !slices.Contains(allowed, g[0].Level) || !slices.Contains(allowed, g[1].Level) {
		t.Errorf("the guarantees are %v, want one of %v for both sinks", g, allowed)
	}

	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	got := map[string][]string{} // a temporary file that is left adds a key
	for _, file := range files {
		data, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if err != nil {
			t.Fatal(err)
		}
		prefix, _, _ := strings.Cut(file.Name(), "-")
		got[prefix] = append(got[prefix], strings.Fields(string(data))...)
		slices.Sort(got[prefix])
	}
	if want := "map[sharded:[a=3 b=2 c=1] single:[a=3 b=2 c=1]]"; fmt.Sprint(got) != want {
		t.Errorf("the files have %v, want %s", got, want)
	}
}

func finalReportHasCounts(t *trial) {
	total := metric.NewCounter(t.p, "total")
	length := metric.NewHistogram(t.p, "length", 1, 2)
	level := metric.NewGauge(t.p, "level")
	transforms.ForEach(sum(t.read(boundedFeed("a=1 bb=1 cc=1 dddd=1 a=2"))), func(r row) {
		total.Add(int64(r.Value))
		length.Observe(int64(len(r.Key)))
		level.Set(-3)
	})
	r := t.run()
	if len(r.Sources) != 1 || r.Sources[0].Elements != 5 {
		t.Errorf("the report has the sources %+v, want one with 5 elements", r.Sources)
	}
	h := r.Metric("length")
	if got, want := fmt.Sprint(r.Metric("total").Value, r.Metric("level").Value, h.Value, h.Counts), "6 -3 9 [1 2 1]"; got != want {
		t.Errorf("the counter, the gauge and the histogram are %s, want %s", got, want)
	}
}

func boundedInputIsAcknowledged(t *trial) {
	in := boundedFeed("a=1", "b=2")
	in.acknowledges = true
	write(t.read(in))
	t.run()
	if n := in.acknowledged.Load(); n != 2 {
		t.Errorf("%d batches are acknowledged, want 2", n)
	}
}

func mirrorDeletesSurplusRows(t *trial) {
	out := newStore()
	out.counts[model.KVOf("surplus", 1)] = 1
	writeTo(transforms.Table(t.read(boundedFeed("a=3 b=2"))), exclusiveMirror{out})
	t.run()
	t.wantRows(out, "a=3 b=2")
}

func rejectedRowIsSkipped(t *trial) {
	t.setup.QuarantineAfter = 1
	out := newStore()
	out.rejectedKey = "b"
	writeTo(t.read(boundedFeed("a=1 b=2 c=3")), databaseTable{out})
	if n := t.run().SetAside; n != 1 {
		t.Errorf("the report counts %d quarantined rows, want 1", n)
	}
	t.wantRows(out, "a=1 c=3")
}
