package upgrades

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

func wantText(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("missing %q in:\n%s", part, text)
		}
	}
}

// wantRefused checks that both the plan diff and the job reject a new executable.
func (w *world) wantRefused(build func(*model.Pipeline), parts ...string) {
	w.t.Helper()
	w.redeploy()
	_, err := w.run(build)
	for _, err := range []error{err, w.diff(build).Err(w.runner.Checkpoints.AllowDropped)} {
		if err == nil {
			w.t.Fatalf("the upgrade is accepted:\n%s", w.diff(build))
		}
		wantText(w.t.(*testing.T), err.Error(), parts...)
	}
}

// wantUnchanged checks that a version needs no rebuild and writes nothing.
func (w *world) wantUnchanged(build func(*model.Pipeline)) {
	w.t.Helper()
	if diff := w.diff(build); slices.ContainsFunc(diff.Changes, func(c runners.PlanChange) bool { return c.Verdict == runners.Rebuilt || c.Corrected }) {
		w.t.Fatalf("unexpected rebuild:\n%s", diff)
	}
	w.mustRun(build)
	for _, db := range w.dbs {
		db.wantWritten()
	}
}

func (d *database) wantWritten(want ...write) {
	d.world.t.Helper()
	if !slices.Equal(d.written, want) {
		d.world.t.Fatalf("%s received %v, want %v", d.name, d.written, want)
	}
}

func above(c rows, limit int64) rows {
	return transforms.Filter(c, func(r row) bool { return r.Value > limit })
}

func TestANewSumIncludesTheExistingRows(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 100, 2, 50)
	w.mustRun(func(p *model.Pipeline) { w.table(p, "orders") })

	v2 := func(p *model.Pipeline) { w.upsert(total(w.table(p, "orders"), "sum"), "sums") }
	wantText(t, w.diff(v2).String(), "rebuild state   sum/windows", "it is new", "filled from orders table/Rows (2 rows)", "new     sink    Write", "sums is filled from")
	w.mustRun(v2)
	w.db("sums").wantWritten(write{Row: row{Value: 150}})
	wantText(t, w.log.String(), "the upgrade is complete")

	w.add("orders", 3, 5)
	w.mustRun(v2)
	w.db("sums").want(0, 155)
	w.add("orders", 1, 60)
	w.mustRun(v2)
	w.db("sums").want(0, 115)
	w.wantUnchanged(v2)
}

func TestASinkReceivesOnlyTheDifferences(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20, 3, 30, 4, 40)
	version := func(limit, maximum int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			capped := mapRows(above(w.table(p, "orders"), limit), func(r row) row { return model.KVOf(r.Key, min(r.Value, maximum)) }, transforms.KeepsKeys())
			w.mirror(capped, "database")
			w.upsert(capped, "topic")
		}
	}
	w.mustRun(version(5, 100))
	w.wantUnchanged(version(9, 40)) // the functions are equivalent for these rows

	w.mustRun(version(15, 35))
	for _, name := range []string{"database", "topic"} {
		w.db(name).wantWritten(write{model.KVOf[int64, int64](1, 10), true}, write{Row: model.KVOf[int64, int64](4, 35)})
	}
}

// weighted is a sum whose Add has a constant. The accumulator does not show a change of that constant.
type weighted struct{ weight int64 }

func (weighted) New() int64                  { return 0 }
func (c weighted) Add(a, v int64) int64      { return a + c.weight*v }
func (c weighted) Subtract(a, v int64) int64 { return a - c.weight*v }
func (weighted) Merge(a, b int64) int64      { return a + b }
func (weighted) Result(a int64) int64        { return a }

func TestARebuildCanBeRequested(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10)
	version := func(weight int64, opts ...model.Option) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			combiner := func() model.Combiner[int64, int64, int64] { return weighted{weight} }
			w.upsert(transforms.CombinePerKey(w.table(p, "orders"), combiner, append(opts, model.Name("score"))...), "scores", model.Name("out"))
		}
	}
	w.mustRun(version(1))

	w.mustRun(version(2, model.Revision("2")))
	w.db("scores").want(1, 20)
	w.wantUnchanged(version(2, model.Revision("2")))

	w.runner.Checkpoints.Rebuild = "score"
	w.mustRun(version(3, model.Revision("2")))
	w.db("scores").want(1, 30)

	w.runner.Checkpoints.Rebuild = "out"
	w.mustRun(version(3, model.Revision("2")))
	w.db("scores").wantWritten(write{Row: model.KVOf[int64, int64](1, 30)})

	for _, name := range []string{"scroe", "orders table"} {
		w.runner.Checkpoints.Rebuild = name
		w.wantRefused(version(3, model.Revision("2")), "-rebuild names no transform that is computed from a table", `["score" "out"]`)
	}
}

func TestARenamedCombinerIsFilled(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 100, 2, 50)
	w.mustRun(func(p *model.Pipeline) { w.upsert(total(w.table(p, "orders"), "sum"), "sums") })
	w.runner.Checkpoints.AllowDropped = true
	w.add("orders", 1, 60)
	w.mustRun(func(p *model.Pipeline) { w.upsert(total(w.table(p, "orders"), "other sum"), "sums") })
	w.db("sums").want(0, 110)
}

func TestRebuildsCanBeForbidden(t *testing.T) {
	w := newWorld(t)
	w.runner.Checkpoints.ForbidRebuild = true
	w.add("orders", 1, 10, 2, 20)
	version := func(limit int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) { w.upsert(total(above(w.table(p, "orders"), limit), "sum"), "sums") }
	}
	w.mustRun(version(0))
	w.wantRefused(version(10), "state sum/windows: the functions that feed it now give other rows, so it must be rebuilt from orders table/Rows (2 rows)", "start without -forbid-rebuild")
	w.wantUnchanged(version(0))
}

func TestANewSideInputHasTheExistingRows(t *testing.T) {
	w := newWorld(t)
	w.add("prices", 1, 10, 2, 20)
	w.mustRun(func(p *model.Pipeline) { w.table(p, "prices") })
	version := func(tax int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			prices := mapRows(w.table(p, "prices"), func(r row) row { return model.KVOf(r.Key, r.Value+tax) })
			w.count(transforms.MapWith(w.stream(p, "sales"), transforms.AsMap(prices), func(r row, prices transforms.MapView[int64, int64]) row {
				price, _ := prices.Get(r.Key)
				return model.KVOf(r.Key, r.Value*price)
			}, model.Name("priced")), "priced")
		}
	}
	w.mustRun(version(0))
	w.add("sales", 2, 3)
	w.ended = true
	w.mustRun(version(1))
	w.db("priced").want(2, 63)
}

// A window that an upgrade has filled from a table fires when the job starts, without further input.
func TestARebuiltTriggerFiresInTheJob(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 100, 2, 50)
	w.mustRun(func(p *model.Pipeline) { w.table(p, "orders") })
	var p model.Pipeline
	sums := make(chan int64, 1)
	strategy := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}, Lateness: time.Hour, Trigger: triggers.Always{}, Panes: model.Retracting}
	events := transforms.Read(&p, &feed{events: w.events["orders"], read: make(chan struct{}, 1)}, model.Name("orders"))
	transforms.ForEach(total(transforms.Window(upsertTable(events, "orders table"), strategy), "sum"), func(r row) { sums <- r.Value }, model.WithRetractions())
	job := w.runner.Start(t.Context(), &p)
	select {
	case got := <-sums:
		if got != 150 {
			t.Errorf("the sum is %d, want 150", got)
		}
	case <-job.Done():
	}
	job.Stop()
	if _, err := job.Wait(); err != runners.ErrStopped {
		t.Fatal(err)
	}
}

func TestWhatCannotBeRebuiltIsRejected(t *testing.T) {
	// A transform with a side input passes retractions on, but stores no rows.
	version := func(w *world, suffix string, summed bool) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			orders := w.table(p, "orders")
			factor := transforms.AsSingleton(transforms.CreateList(p, []int64{2}, model.Name("factor"+suffix)))
			scaled := transforms.MapWith(orders, factor, func(r row, f int64) row { return model.KVOf(r.Key, r.Value*f) }, model.Name("scaled"+suffix))
			if summed {
				w.upsert(total(scaled, "sum"), "sums")
			}
		}
	}
	w := newWorld(t)
	w.add("orders", 1, 100, 2, 50)
	w.mustRun(version(w, "", false))
	w.wantRefused(version(w, "", true), "state sum/windows: it is new, but it cannot be rebuilt: scaled does not store the rows that it has emitted", `-allow-partial "sum"`)

	w.runner.Checkpoints.AllowPartial = "sum"
	wantText(t, w.diff(version(w, "", true)).String(), "partial:")

	w.runner.Checkpoints.AllowPartial, w.runner.Checkpoints.AllowDropped, w.ended = "", true, true
	w.add("orders", 1, 60)
	w.mustRun(version(w, " again", true))
	w.db("sums").want(0, 220)
}

func TestAJoinWithAStreamIsNotRebuilt(t *testing.T) {
	w := newWorld(t)
	w.add("prices", 1, 10)
	w.add("sales", 1, 3)
	version := func(limit int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			sales := transforms.Window(w.stream(p, "sales"), tableWindows)
			w.count(transforms.Join(above(w.table(p, "prices"), limit), sales, func(k, a, b int64) row { return model.KVOf(k, a*b) }, model.Name("join")), "joined")
		}
	}
	w.mustRun(version(0))
	w.wantRefused(version(10), "it also holds elements", "undo the change")
	w.runner.Checkpoints.AllowPartial = "join"
	w.mustRun(version(10))
	wantText(t, w.log.String(), "exempt from the rebuild")
	w.runner.Checkpoints.AllowPartial = ""
	w.wantUnchanged(version(10))
}

func TestANewWindowOnAStreamIsPartial(t *testing.T) {
	for _, withhold := range []bool{false, true} {
		w := newWorld(t)
		w.runner.Checkpoints.EmitPartial = !withhold
		for range 13 { // the watermark is at 2 s, and the last element at 12 s
			w.add("clicks", 0, 1)
		}
		w.mustRun(func(p *model.Pipeline) { w.stream(p, "clicks") })
		v2 := func(p *model.Pipeline) {
			w.count(sum(transforms.Window(w.stream(p, "clicks"), model.WindowingStrategy{Windows: windowing.Fixed{Size: 5 * time.Second}}), "clicks per window"), "counts")
		}
		wantText(t, w.diff(v2).String(), "partial: its results are complete", "windows that start after "+seconds(12).String())
		w.mustRun(v2)
		wantText(t, w.log.String(), "a transform starts without its earlier input")

		for range 7 {
			w.add("clicks", 0, 1)
		}
		w.runner.Checkpoints.EmitPartial, w.ended = false, true
		report := w.mustRun(v2)
		if len(report.Partial) != 1 || report.Partial[0].Name != "clicks per window" || (report.Partial[0].Withheld == 1) != withhold {
			t.Errorf("the report has %+v", report.Partial)
		}
		if withhold {
			w.db("counts").want(0, 5)
		} else {
			w.db("counts").want(0, 2, 0, 5)
		}
	}
}

// A window that the existing aggregation has not emitted yet reaches the new one whole.
func TestANewAggregationOfWholeWindowsWithholdsNothing(t *testing.T) {
	w := newWorld(t)
	for range 13 {
		w.add("clicks", 0, 1)
	}
	version := func(extended bool) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			windows := transforms.Window(w.stream(p, "clicks"), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
			if perUser := sum(windows, "per user"); extended {
				w.count(total(perUser, "all"), "all")
			}
		}
	}
	w.mustRun(version(false))
	w.ended = true
	w.mustRun(version(true))
	w.db("all").want(0, 13)
}

func TestALaterStartCanEndTheWithholding(t *testing.T) {
	w := newWorld(t)
	w.add("clicks", 0, 1)
	w.mustRun(func(p *model.Pipeline) { w.stream(p, "clicks") })
	v2 := func(p *model.Pipeline) {
		w.count(sum(transforms.Window(w.stream(p, "clicks"), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}), "per minute"), "counts")
	}
	w.add("clicks", 0, 2)
	w.mustRun(v2)
	w.runner.Checkpoints.AllowPartial = "per minute"
	w.ended = true
	w.mustRun(v2)
	w.db("counts").want(0, 2)
}

// The open windows of a retracting aggregation fill its new consumers, which would otherwise receive unmatched retractions.
func TestOpenWindowsFillNewConsumers(t *testing.T) {
	w := newWorld(t)
	w.add("clicks", 1, 1, 1, 1, 2, 1)
	version := func(extended bool) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			hourly := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}, Trigger: triggers.Always{}, Panes: model.Retracting}
			if perUser := sum(transforms.Window(w.stream(p, "clicks"), hourly), "per user"); extended {
				w.count(perUser, "users")
				w.count(total(perUser, "all"), "all")
			}
		}
	}
	w.mustRun(version(false))
	w.add("clicks", 1, 1)
	w.ended = true
	w.mustRun(version(true))
	w.db("users").want(1, 3, 2, 1)
	w.db("all").want(0, 4)
}

// failing is a sink whose commits fail, so that its output stays in the checkpoint.
type failing struct{ rowSink }

func (failing) Commit(context.Context, []sink.Committable) error { return errKilled }

func TestAnInsertedSinkDoesNotReceiveTheOutputOfAnother(t *testing.T) {
	w := newWorld(t)
	w.add("events", 1, 10)
	if _, err := w.run(func(p *model.Pipeline) {
		transforms.Write(w.stream(p, "events"), sink.Sink[row](failing{rowSink{w.db("billing"), sink.Appends}}))
	}); !errors.Is(err, errKilled) {
		t.Fatal(err)
	}
	w.runner.Checkpoints.AllowChangedIO = true
	w.wantRefused(func(p *model.Pipeline) { w.count(w.stream(p, "events"), "audit") }, "its prepared but uncommitted output")

	w.runner.Checkpoints.AllowChangedIO = false
	w.mustRun(func(p *model.Pipeline) {
		events := w.stream(p, "events")
		w.count(events, "audit")
		w.count(events, "billing")
	})
	w.db("audit").want()
	w.db("billing").want(1, 10)
}

func TestAnInsertedForEachIsFilledAlone(t *testing.T) {
	w := newWorld(t)
	w.add("a", 1, 10)
	w.add("b", 2, 20)
	var mu sync.Mutex
	var seen []row
	observe := func(c rows) {
		transforms.ForEach(c, func(r row) {
			mu.Lock()
			defer mu.Unlock()
			seen = append(seen, r)
		}, model.WithRetractions())
	}
	w.mustRun(func(p *model.Pipeline) { w.table(p, "a"); observe(w.table(p, "b")) })
	seen = nil
	w.mustRun(func(p *model.Pipeline) { observe(w.table(p, "a")); observe(w.table(p, "b")) })
	if !slices.Equal(seen, w.events["a"]) {
		t.Errorf("the functions received %v", seen)
	}
}

func TestAFunctionThatIsNotDeterministicCausesNoRebuild(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10)
	var calls atomic.Int64
	version := func(p *model.Pipeline) {
		w.upsert(mapRows(w.table(p, "orders"), func(r row) row { return model.KVOf(r.Key, calls.Add(1)) }, transforms.KeepsKeys()), "stamped")
	}
	w.mustRun(version)
	w.wantUnchanged(version)
	wantText(t, w.log.String(), "is not deterministic")
}

func TestAReplayIsNotCountedInUserMetrics(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10)
	version := func(p *model.Pipeline) {
		seen := metric.NewCounter(p, "seen")
		sum(mapRows(w.table(p, "orders"), func(r row) row { seen.Add(1); return r }), "sum")
	}
	w.mustRun(version)
	if got := w.mustRun(version).Metrics[0].Value; got != 0 {
		t.Errorf("the counter is %d after a restart without input", got)
	}
}

// A large table is only sampled if the program is the same, and its corrections take several checkpoints.
func TestALargeTableIsCorrectedAcrossKills(t *testing.T) {
	thorough.SkipUnlessFull(t, "it needs a table of more than 100,000 rows")
	const n = 120_000
	w := newWorld(t)
	w.runner.Checkpoints.Memory = 4 << 20
	for k := range int64(n) {
		w.add("orders", k, 1)
	}
	var calls atomic.Int64
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			scaled := mapRows(w.table(p, "orders"), func(r row) row { calls.Add(1); return model.KVOf(r.Key, r.Value*factor) })
			w.count(sum(scaled, "per key"), "rows")
		}
	}
	w.mustRun(version(1))
	calls.Store(0)
	if w.mustRun(version(1)); calls.Load() > n/50 {
		t.Errorf("an unchanged restart replayed %d of %d rows", calls.Load(), n)
	}
	writes := 0
	for kills := 0; ; kills++ {
		w.killAfter.Store(n / 2)
		_, err := w.run(version(2))
		if writes += len(w.db("rows").written); err == nil && kills > 1 {
			break
		} else if !errors.Is(err, errKilled) || kills > 20 {
			t.Fatalf("after %d kills: %v", kills, err)
		}
	}
	got := w.db("rows").rows()
	if len(got) != n || slices.ContainsFunc(got, func(r row) bool { return r.Value != 2 }) || writes != 2*n {
		t.Errorf("the sink has %d rows such as %v, after %d writes; want %d rows with the value 2, after %d writes", len(got), got[0], writes, n, 2*n)
	}
}

// A table whose bounded input has ended is a common dimension table.
func TestTablesWhoseInputHasEnded(t *testing.T) {
	for name, table := range map[string]func(rows, string) rows{
		"Table":       func(events rows, name string) rows { return transforms.Table(events, model.Name(name)) },
		"UpsertTable": upsertTable,
		"delayed": func(events rows, name string) rows {
			s := tableWindows
			s.Trigger = triggers.Repeatedly{Trigger: triggers.AfterCount{N: 2}}
			return sum(transforms.Window(events, s), name)
		},
	} {
		w := newWorld(t)
		version := func(suffix string, joined bool) func(*model.Pipeline) {
			return func(p *model.Pipeline) {
				prices := table(transforms.CreateList(p, []row{{Key: 1, Value: 10}}, model.Name("prices"+suffix)), "prices table"+suffix)
				if orders := w.table(p, "orders"); joined {
					w.upsert(transforms.Join(orders, transforms.Window(prices, tableWindows), func(k, n, price int64) row { return model.KVOf(k, n*price) }), "costs")
				}
			}
		}
		w.add("orders", 1, 3)
		w.awaitEnd = "prices table"
		w.mustRun(version("", false))
		w.mustRun(version("", false))
		suffix := ""
		if name == "delayed" {
			w.wantRefused(version("", true), "released its rows when its input ended", "new names")
			suffix, w.runner.Checkpoints.AllowDropped = " again", true
		}
		w.ended = true
		w.mustRun(version(suffix, true))
		w.db("costs").want(1, 30)
	}
}

func TestRestoredRowsOutliveTheEndOfTheirInput(t *testing.T) {
	w := newWorld(t)
	w.add("prices", 1, 10, 2, 20)
	version := func(ends, summed bool) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			w.stream(p, "orders")
			prices := transforms.Read(p, source.Source[row](&feed{events: w.events["prices"], ends: ends}), model.Name("prices"))
			if table := transforms.Table(prices, model.Name("prices table")); summed {
				w.upsert(total(table, "sum"), "sums")
			}
		}
	}
	w.mustRun(version(false, false))
	w.awaitEnd = "prices table"
	w.mustRun(version(true, false))
	w.ended = true
	w.mustRun(version(true, true))
	w.db("sums").want(0, 30)
}
