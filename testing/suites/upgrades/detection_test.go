package upgrades

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/savepoint"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// wantCorrectOrReported runs a version to the end of its input. The database must then have the given rows, unless the
// upgrade is rejected or marked as partial.
func (w *world) wantCorrectOrReported(build func(*model.Pipeline), db string, pairs ...int64) {
	w.t.Helper()
	w.redeploy()
	if diff := w.diff(build); diff.Err(w.runner.Checkpoints.AllowDropped) != nil || strings.Contains(diff.String(), "partial:") {
		w.t.Log(diff)
		return
	}
	w.ended = true
	w.mustRun(build)
	w.db(db).want(pairs...)
}

// upsertsOf converts the changelog of a table to the input of an UpsertTable or JoinAsOf.
func upsertsOf[T any](table model.PCollection[T], convert func(T) row, opts ...model.Option) model.PCollection[model.KV[int64, *int64]] {
	return transforms.Map(transforms.Changes(table), func(c transforms.Change[T]) model.KV[int64, *int64] {
		if c.Kind == transforms.Delete {
			return model.KV[int64, *int64]{Key: convert(c.Old).Key}
		}
		r := convert(c.New)
		return model.KVOf(r.Key, &r.Value)
	}, opts...)
}

// deltas converts each change of a table to the difference in its value, under the given key.
func deltas(table rows, key int64) rows {
	return transforms.Map(transforms.Changes(table), func(c transforms.Change[row]) row { return model.KVOf(key, c.New.Value-c.Old.Value) })
}

func runningSum(events rows, name string) rows {
	return sum(transforms.Window(events, tableWindows), name)
}

func scaled(c rows, factor int64) rows {
	return mapRows(c, func(r row) row { return model.KVOf(r.Key, r.Value*factor) })
}

// The function of Field selects the aggregated value, like a Map upstream of the aggregation.
func TestAChangedFieldFunctionIsRebuilt(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10)
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			cents := transforms.Field(func(v int64) int64 { return v * factor }, transforms.Sum[int64])
			w.upsert(transforms.CombinePerKey(w.table(p, "orders"), cents, model.Name("sum")), "sums")
		}
	}
	w.mustRun(version(1))
	w.add("orders", 1, 1)
	w.mustRun(version(100))
	w.db("sums").want(1, 100)
}

func TestACombinerThatIsReplacedInsideFieldIsRebuilt(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10)
	version := func(inner func() model.Combiner[int64, int64, int64]) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			w.upsert(transforms.CombinePerKey(w.table(p, "orders"), transforms.Field(func(v int64) int64 { return v }, inner), model.Name("result")), "results")
		}
	}
	w.mustRun(version(transforms.Sum[int64]))
	w.mustRun(version(transforms.Counting[int64]))
	w.db("results").want(1, 1)
}

var hourlyRetracting = model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}, Lateness: time.Hour, Trigger: triggers.Always{}, Panes: model.Retracting}

// A changed filter alone is rejected here. A second change must not hide it.
func TestAReplacedCombinerThatCannotBeRebuiltIsReported(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20)
	version := func(limit int64, combiner func() model.Combiner[int64, int64, int64]) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			w.count(transforms.CombinePerKey(transforms.Window(above(w.table(p, "orders"), limit), hourlyRetracting), combiner, model.Name("result")), "results")
		}
	}
	w.mustRun(version(0, transforms.Sum[int64]))
	w.wantCorrectOrReported(version(10, transforms.Counting[int64]), "results", 2, 1)
}

func joinedWithSales[T any](w *world, limit int64, convert func(int64) T) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		prices := transforms.Map(above(w.table(p, "prices"), limit), func(r row) model.KV[int64, T] { return model.KVOf(r.Key, convert(r.Value)) })
		sales := transforms.Window(w.stream(p, "sales"), tableWindows)
		w.count(transforms.Join(prices, sales, func(k int64, _ T, n int64) row { return model.KVOf(k, n) }, model.Name("join")), "joined")
	}
}

func TestANewFieldDoesNotHideAChangedFilter(t *testing.T) {
	type (
		narrow struct{ Cents int64 }
		wide   struct{ Cents, Tax int64 }
	)
	w := newWorld(t)
	w.add("prices", 1, 10, 2, 20)
	w.add("sales", 1, 3, 2, 4)
	w.mustRun(joinedWithSales(w, 0, func(v int64) narrow { return narrow{v} }))
	w.wantCorrectOrReported(joinedWithSales(w, 10, func(v int64) wide { return wide{Cents: v} }), "joined", 2, 4)
}

// The rows that a consumer has received from one table are never retracted through the path of another table.
func TestAChangelogCanBeInsertedBeforeAnother(t *testing.T) {
	w := newWorld(t)
	w.add("a", 1, 10)
	w.add("b", 1, 500)
	w.mustRun(func(p *model.Pipeline) {
		w.table(p, "b")
		w.upsert(runningSum(deltas(w.table(p, "a"), 1), "sum"), "sums")
	})
	w.mustRun(func(p *model.Pipeline) {
		w.upsert(runningSum(transforms.Flatten(deltas(w.table(p, "b"), 2), deltas(w.table(p, "a"), 1)), "sum"), "sums")
	})
	w.db("sums").want(1, 10, 2, 500)
}

// A correction that inserts a row is not older than the correction that deletes the previous row of its key.
func TestCorrectionsOfStructRowsReachAnUpsertTable(t *testing.T) {
	type order struct{ ID, Cents int64 }
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20)
	version := func(shift int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			orders := transforms.Map(w.table(p, "orders"), func(r row) order { return order{r.Key + shift, r.Value} })
			w.upsert(transforms.UpsertTable(upsertsOf(orders, func(o order) row { return model.KVOf(o.ID, o.Cents) }), time.Hour, model.Name("copy")), "rows")
		}
	}
	w.mustRun(version(0))
	w.mustRun(version(1))
	w.db("rows").want(2, 10, 3, 20)
}

// A correction that inserts a row is not older than a deletion that the consumer has received earlier.
func TestACorrectionRestoresARowThatWasDeletedLater(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20)
	version := func(limit int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			orders := w.table(p, "orders")
			joined := transforms.LeftJoin(orders, w.table(p, "refunds"), func(k, v, refund int64, _ bool) row { return model.KVOf(k, v+refund) }, model.Name("join"))
			w.upsert(transforms.UpsertTable(upsertsOf(above(joined, limit), func(r row) row { return r }), time.Hour, model.Name("copy")), "rows")
		}
	}
	w.add("refunds", 9, 0, 9, 1, 9, 2, 1, 100)
	w.mustRun(version(15))
	w.add("refunds", 1, deleted)
	w.mustRun(version(15))
	w.mustRun(version(0))
	w.db("rows").want(1, 10, 2, 20)
}

func TestARevisionDownstreamOfChangesReachesAnUpsertTable(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10)
	version := func(factor int64, opts ...model.Option) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			upserts := upsertsOf(w.table(p, "orders"), func(r row) row { return model.KVOf(r.Key, r.Value*factor) }, opts...)
			w.upsert(transforms.UpsertTable(upserts, time.Hour, model.Name("copy")), "rows")
		}
	}
	w.mustRun(version(1))
	w.wantCorrectOrReported(version(2, model.Revision("2")), "rows", 1, 20)
}

// multiplied sums the rows above a limit, each multiplied by the sum of a side input and by a factor.
func multiplied(w *world, limit, factor int64, opts ...model.Option) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		side := transforms.AsIterable(transforms.CreateList(p, []int64{2}, model.Name("factors")))
		products := transforms.MapWith(above(w.table(p, "orders"), limit), side, func(r row, factors []int64) row {
			var product int64
			for _, f := range factors {
				product += r.Value * f * factor
			}
			return model.KVOf(r.Key, product)
		}, append(opts, model.Name("multiplied"))...)
		w.upsert(total(products, "sum"), "sums")
	}
}

func TestACorrectionLeavesASideInputAsItIs(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20)
	w.mustRun(multiplied(w, 0, 1))
	w.mustRun(multiplied(w, 0, 1))
	w.db("sums").want(0, 60)
	w.mustRun(multiplied(w, 10, 1))
	w.db("sums").want(0, 40)
	w.add("orders", 3, 100)
	w.ended = true
	w.mustRun(multiplied(w, 10, 1))
	w.db("sums").want(0, 240)
}

func TestARevisionOfATransformWithASideInputHasAnEffect(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20)
	w.mustRun(multiplied(w, 0, 1))
	w.mustRun(multiplied(w, 0, 1))
	w.wantCorrectOrReported(multiplied(w, 0, 10, model.Revision("2")), "sums", 0, 600)
}

// The table no longer has the versions that a new source's old elements need.
func TestANewHistoricalLookupOfAnExistingTableIsPartial(t *testing.T) {
	w := newWorld(t)
	w.add("prices", 1, 10, 1, 20, 1, 30)
	w.mustRun(func(p *model.Pipeline) { w.table(p, "prices") })
	w.add("sales", 1, 1)
	w.wantCorrectOrReported(func(p *model.Pipeline) {
		prices := transforms.Window(upsertsOf(w.table(p, "prices"), func(r row) row { return r }), model.WindowingStrategy{Windows: windowing.Global{}})
		w.count(transforms.JoinAsOf(w.stream(p, "sales"), prices, func(k, n int64, price *int64, _ bool) row {
			if price == nil {
				return model.KVOf[int64, int64](k, 0)
			}
			return model.KVOf(k, n**price)
		}, model.Name("priced")), "priced")
	}, "priced", 1, 10)
}

func TestAQuarantinedRowDoesNotHideAChangedFunction(t *testing.T) {
	w := newWorld(t)
	w.runner.QuarantineAfter, w.runner.Restart = 1, restart.FixedDelay{Attempts: 3}
	w.runner.Parallelism = 1
	w.add("orders", 2, 13, 1, 10)
	var passed atomic.Bool
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			valid := transforms.TryMap(w.table(p, "orders"), func(_ context.Context, r row) (row, error) {
				if r.Value == 13 {
					return r, transforms.Permanent(errors.New("invalid order"))
				}
				passed.Store(true)
				return r, nil
			}, model.Name("validate"), model.WithRetractions())
			w.upsert(total(scaled(valid, factor), "sum"), "sums")
		}
	}
	var p model.Pipeline
	version(1)(&p)
	p.Nodes()[0].Spec.(interface{ Reads() any }).Reads().(*feed).read = make(chan struct{}, 4)
	job := w.runner.Start(t.Context(), &p)
	for !passed.Load() && job.Report().State != runners.Failed { // a stop would prevent the restart
		runtime.Gosched()
	}
	job.Stop()
	if _, err := job.Wait(); err != runners.ErrStopped {
		t.Fatal(err)
	}
	w.add("orders", 1, 1)
	w.mustRun(version(100))
	w.db("sums").want(0, 100)
}

func TestAnEndedTableDoesNotHideAChangedFunction(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 3)
	w.awaitEnd = "prices table"
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			prices := upsertTable(transforms.CreateList(p, []row{{Key: 1, Value: 10}}, model.Name("prices")), "prices table")
			all := transforms.Flatten(prices, scaled(w.table(p, "orders"), factor))
			w.upsert(total(all, "sum"), "sums")
		}
	}
	w.mustRun(version(1))
	w.mustRun(version(100))
	w.db("sums").want(0, 310)
}

func TestRollbacksUndoTheCorrections(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20)
	w.mustRun(filtered(w, 0))
	before := filepath.Join(t.TempDir(), "savepoint")
	if err := os.CopyFS(before, os.DirFS(w.runner.Checkpoints.Dir)); err != nil {
		t.Fatal(err)
	}
	w.mustRun(filtered(w, 10))
	w.mustRun(filtered(w, 0))
	w.db("rows").want(1, 10, 2, 20)

	// A savepoint does not know what the destination has received since.
	w.mustRun(filtered(w, 10))
	clear(w.db("rows").counts)
	w.runner.Checkpoints.Restore, w.runner.Checkpoints.Dir, w.runner.Checkpoints.Rebuild = before, t.TempDir(), "Write"
	w.mustRun(filtered(w, 0))
	w.db("rows").want(1, 10, 2, 20)
}

// A graceful stop does not start the calls that wait for their turn. They must not prevent an upgrade.
func TestAnAsyncConsumerIsCorrectedAfterAGracefulStop(t *testing.T) {
	w := newWorld(t)
	for k := range int64(40) {
		w.add("orders", k, 1)
	}
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			called := transforms.Async(deltas(scaled(w.table(p, "orders"), factor), 0), transforms.Calls{AtOnce: 1},
				func(_ context.Context, r row) (row, error) { return r, nil }, model.Name("call"))
			w.upsert(runningSum(called, "sum"), "sums")
		}
	}
	w.mustRun(version(1))
	w.ended = true
	w.mustRun(version(2))
	w.db("sums").want(0, 80)
}

func TestAnInsertedForEachOfTheSameTableIsFilled(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10)
	var mails, audits atomic.Int64
	version := func(audited bool, opts ...model.Option) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			changes := transforms.Changes(w.table(p, "orders"))
			observe := func(calls *atomic.Int64, opts ...model.Option) {
				transforms.ForEach(changes, func(transforms.Change[row]) { calls.Add(1) }, opts...)
			}
			if audited {
				observe(&audits, opts...)
			}
			observe(&mails)
		}
	}
	w.mustRun(version(false))
	w.wantRefused(version(true), "only the new one must receive the existing rows", "give the new one a name")
	w.mustRun(version(true, model.Name("audit")))
	if mails.Load() != 1 || audits.Load() != 1 {
		t.Errorf("the row caused %d mails and %d audits, want one of each", mails.Load(), audits.Load())
	}
}

func TestAChangelogFileReceivesCorrections(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	w.add("orders", 1, 10, 2, 20, 3, 30, 4, 40)
	version := func(limit int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			csvio.Write(above(w.table(p, "orders"), limit), filepath.Join(dir, "out"), csvio.WriteOptions{ChangeColumn: "change"})
		}
	}
	for i, limit := range []int64{0, 30, 10} {
		w.runner.Parallelism = 3 - i
		w.mustRun(version(limit))
	}
	w.add("orders", 2, 21)
	w.ended = true
	w.mustRun(version(10))
	counts := map[string]int{}
	files, _ := filepath.Glob(filepath.Join(dir, "out*"))
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range strings.Fields(string(text)) {
			change, r, _ := strings.Cut(line, ",")
			counts[r] += map[string]int{"insert": 1, "delete": -1}[change]
		}
	}
	for _, r := range []string{"2,21", "3,30", "4,40"} {
		counts[r]--
	}
	for r, n := range counts {
		if n != 0 {
			t.Errorf("the files have %+d copies of %s", n, r)
		}
	}
}

// A failure at any call of a function restarts the job, which then finishes the upgrade.
func TestAnUpgradeSurvivesARestartAfterAFailure(t *testing.T) {
	for failAt := range int64(8) {
		w := newWorld(t)
		w.add("orders", 1, 10, 2, 20)
		var calls atomic.Int64
		version := func(factor, failAt int64) func(*model.Pipeline) {
			return func(p *model.Pipeline) {
				flaky := transforms.TryMap(w.table(p, "orders"), func(_ context.Context, r row) (row, error) {
					if calls.Add(1) == failAt {
						return r, errors.New("transient failure")
					}
					return model.KVOf(r.Key, r.Value*factor), nil
				}, model.WithRetractions())
				w.count(total(flaky, "sum"), "sums")
			}
		}
		w.mustRun(version(1, 0))
		calls.Store(0)
		w.add("orders", 1, 30)
		w.runner.Restart, w.ended = restart.FixedDelay{Attempts: 1}, true
		w.mustRun(version(2, failAt+1))
		w.db("sums").want(0, 100)
	}
}

func TestARepairedSavepointKeepsItsLedgers(t *testing.T) {
	w := newWorld(t)
	w.add("clicks", 1, 10, 2, 20)
	version := func(limit int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) { w.count(above(runningSum(w.stream(p, "clicks"), "sum"), limit), "sums") }
	}
	w.mustRun(version(0))
	from, err := savepoint.Open(w.runner.Checkpoints.Dir)
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	to := savepoint.Target{Dir: filepath.Join(t.TempDir(), "repaired"), From: from, Transform: "sum"}
	err = savepoint.UpdateAccumulators(t.Context(), to, transforms.Add[int64], func(a savepoint.Accumulator[int64, int64]) (int64, error) { return a.Value, nil })
	if err != nil {
		t.Fatal(err)
	}
	w.runner.Checkpoints.Restore, w.runner.Checkpoints.Dir = to.Dir, t.TempDir()
	w.mustRun(version(10))
	w.db("sums").want(2, 20)
}

func TestRebuiltJoinsOfExpiringTablesExpire(t *testing.T) {
	w := newWorld(t)
	w.add("prices", 1, 10, 2, 20)
	w.add("stock", 1, 1, 2, 2)
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			table := func(name string) rows {
				return transforms.ExpiringTable(w.stream(p, name), 5*time.Second, model.Name(name+" table"))
			}
			w.count(transforms.Join(scaled(table("prices"), factor), table("stock"), func(k, a, b int64) row { return model.KVOf(k, a*b) }, model.Name("join")), "worth")
		}
	}
	w.mustRun(version(1))
	w.mustRun(version(2))
	w.db("worth").want(1, 20, 2, 80)
	for range 20 {
		w.add("prices", 3, 1)
		w.add("stock", 3, 1)
	}
	w.ended = true
	w.mustRun(version(2))
	w.db("worth").want(3, 2)
}

// A rebuilt side input must be saved in the form in which the job updates it.
func TestARebuiltSideInputSurvivesRestarts(t *testing.T) {
	w := newWorld(t)
	w.add("prices", 1, 10, 2, 20)
	w.mustRun(func(p *model.Pipeline) { w.table(p, "prices") })
	v2 := func(p *model.Pipeline) {
		w.count(transforms.MapWith(w.stream(p, "sales"), transforms.AsMap(w.table(p, "prices")), func(r row, prices transforms.MapView[int64, int64]) row {
			price, _ := prices.Get(r.Key)
			return model.KVOf(r.Key, r.Value*price)
		}, model.Name("priced")), "priced")
	}
	w.mustRun(v2)
	w.add("prices", 1, deleted, 2, 25)
	w.mustRun(v2)
	w.add("sales", 1, 1, 2, 1)
	w.ended = true
	w.mustRun(v2)
	w.db("priced").want(1, 0, 2, 25)
}

func TestRebuildingASideInputLeavesAnotherAsItIs(t *testing.T) {
	w := newWorld(t)
	w.add("prices", 1, 10)
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			sides := transforms.Both(transforms.AsMap(scaled(w.table(p, "prices"), factor)), transforms.AsIterable(transforms.CreateList(p, []int64{5}, model.Name("fees"))))
			w.count(transforms.MapWith(w.stream(p, "sales"), sides, func(r row, s transforms.Pair[transforms.MapView[int64, int64], []int64]) row {
				price, _ := s.A.Get(r.Key)
				for _, fee := range s.B {
					price += fee
				}
				return model.KVOf(r.Key, price)
			}, model.Name("priced")), "priced")
		}
	}
	w.mustRun(version(1))
	w.mustRun(version(1))
	w.mustRun(version(2))
	w.add("sales", 1, 1)
	w.ended = true
	w.mustRun(version(2))
	w.db("priced").want(1, 25)
}

func TestAStoredRowOnWhichANewFunctionFailsEndsTheUpgrade(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 0)
	w.mustRun(func(p *model.Pipeline) { w.table(p, "orders") })
	version := func(limit int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			w.upsert(total(mapRows(above(w.table(p, "orders"), limit), func(r row) row { return model.KVOf(r.Key, 100/r.Value) }), "sum"), "sums")
		}
	}
	if _, err := w.run(version(-1)); err == nil || !strings.Contains(err.Error(), "divide by zero") || !strings.Contains(err.Error(), "filter the row out") {
		t.Fatal(err)
	}
	w.mustRun(version(0))
	w.db("sums").want(0, 10)
}

// The accumulator already holds the rows, so they must not arrive again as inserts.
func TestASumThatMovesDownstreamOfChangesCountsRowsOnce(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10)
	w.mustRun(func(p *model.Pipeline) { w.upsert(total(w.table(p, "orders"), "sum"), "sums") })
	w.wantCorrectOrReported(func(p *model.Pipeline) { w.upsert(runningSum(deltas(w.table(p, "orders"), 0), "sum"), "sums") }, "sums", 0, 10)
}

func TestTablesCanBeRemovedAndReplaced(t *testing.T) {
	w := newWorld(t)
	w.runner.Checkpoints.AllowDropped = true
	w.add("a", 1, 10)
	w.add("b", 2, 20)
	w.add("c", 3, 30)
	version := func(names ...string) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			var tables []rows
			for _, name := range names {
				tables = append(tables, w.table(p, name))
			}
			w.count(sum(transforms.Flatten(tables...), "sum"), "sums")
		}
	}
	w.mustRun(version("a", "b"))
	w.mustRun(version("a"))
	w.db("sums").wantWritten(write{model.KVOf[int64, int64](2, 20), true})
	w.runner.Checkpoints.Rebuild = "sum"
	w.mustRun(version("a"))
	w.db("sums").wantWritten()
	w.runner.Checkpoints.Rebuild = ""
	w.mustRun(version("c"))
	w.db("sums").want(3, 30)
}

// Each version starts on a new machine, and may be killed among its corrections.
func TestCorrectionsAreCommittedOnceFromCheckpointStorage(t *testing.T) {
	for killAfter := range int64(6) {
		w := newWorld(t)
		w.add("orders", 1, 10, 2, 20)
		c := &w.runner.Checkpoints
		c.Storage = "file://" + t.TempDir()
		version := func(factor int64) func(*model.Pipeline) {
			return func(p *model.Pipeline) { w.count(total(scaled(w.table(p, "orders"), factor), "sum"), "sums") }
		}
		w.mustRun(version(1))
		c.Dir, c.Restore = t.TempDir(), c.Storage
		w.killAfter.Store(killAfter + 1)
		if _, err := w.run(version(2)); err != nil && !errors.Is(err, errKilled) {
			t.Fatal(err)
		}
		c.Dir = t.TempDir()
		w.killAfter.Store(-1)
		w.mustRun(version(2))
		w.db("sums").want(0, 60)
	}
}

func TestAMirrorKeepsTheRowThatRemainsOfASharedKey(t *testing.T) {
	w := newWorld(t)
	w.runner.Checkpoints.AllowDropped = true
	w.add("orders", 1, 10, 2, 20)
	w.mustRun(func(p *model.Pipeline) {
		orders := w.table(p, "orders")
		w.mirror(transforms.Flatten(orders, scaled(orders, 2), scaled(above(orders, 10), 1)), "rows")
	})
	w.mustRun(func(p *model.Pipeline) { w.mirror(w.table(p, "orders"), "rows") })
	w.db("rows").want(1, 10, 2, 20)
}
