package upgrades

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// newJoinedWorld returns a world that has written its orders to three sinks, and a version that joins them with regions.
func newJoinedWorld(t *testing.T) (w *world, joined func(isSlow bool) func(*model.Pipeline)) {
	w = newWorld(t)
	write := func(c rows) {
		w.mirror(c, "changes", model.Name("changes"))
		w.upsert(c, "upserts", model.Name("upserts"))
		w.count(c, "counts", model.Name("counts"))
	}
	w.add("orders", 1, 10, 2, 20, 3, 30)
	w.mustRun(func(p *model.Pipeline) { write(w.table(p, "orders")) })
	w.redeploy()

	return w, func(isSlow bool) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			orders := w.table(p, "orders")
			regions := transforms.Read(p, source.Source[row](&feed{events: w.events["regions"], ends: w.ended, isSlow: isSlow}), model.Name("regions"))
			write(transforms.Join(orders, upsertTable(regions, "regions table"), func(k, v, _ int64) row { return model.KVOf(k, v) }, model.Name("join")))
			w.count(orders, "unrelated", model.Name("unrelated"))
		}
	}
}

func (w *world) wantWrites(want ...write) {
	w.t.Helper()
	for _, name := range []string{"changes", "upserts", "counts"} {
		if got := w.db(name).written; !slices.Equal(got, want) {
			w.t.Errorf("%s has received %v, want %v\n%s", name, got, want, w.log.String())
		}
	}
}

var thirdOrderDeleted = write{Row: model.KVOf[int64, int64](3, 30), Delete: true}

func TestJoiningANewTableSendsOnlyTheDifferences(t *testing.T) {
	for _, inputEnds := range []bool{false, true} {
		w, joined := newJoinedWorld(t)
		w.ended = inputEnds
		w.add("regions", 1, 0, 2, 0)
		w.mustRun(joined(false))
		w.wantWrites(thirdOrderDeleted)
	}
}

func TestTheLoadOfANewTableContinuesAfterAStop(t *testing.T) {
	w, joined := newJoinedWorld(t)
	w.add("regions", 1, 0)
	w.add("orders", 4, 40)
	for range 2 {
		w.mustRun(joined(true))
		w.wantWrites()
		w.db("unrelated").want(1, 10, 2, 20, 3, 30, 4, 40)
		w.runner.Checkpoints.ForbidRebuild = true // the program no longer changes
	}

	w.add("regions", 2, 0)
	w.mustRun(joined(false))
	w.wantWrites(thirdOrderDeleted)

	w.add("regions", 4, 0)
	w.mustRun(joined(false))
	w.wantWrites(write{Row: model.KVOf[int64, int64](4, 40)})
}

// prepare builds a version for a job that the test runs itself.
func (w *world) prepare(build func(*model.Pipeline)) *model.Pipeline {
	p := new(model.Pipeline)
	build(p)
	for _, n := range p.Nodes() {
		if spec, ok := n.Spec.(interface{ Reads() any }); ok {
			spec.Reads().(*feed).reported = true
		}
	}
	for _, db := range w.dbs {
		db.written = nil
	}
	return p
}

func TestADrainWaitsForTheLoadOfANewTable(t *testing.T) {
	w, joined := newJoinedWorld(t)
	w.add("regions", 1, 0, 2, 0)
	job := w.runner.Start(w.context(), w.prepare(joined(false)))
	_, requestErr := job.StopWithSavepoint(t.Context(), "end", true)
	if _, err := job.Wait(); err != nil || requestErr != nil {
		t.Fatal(err, requestErr)
	}
	w.wantWrites(thirdOrderDeleted)
}

func TestAnOfflineUpgradeReadsOnlyTheSourcesThatItNeeds(t *testing.T) {
	w, joined := newJoinedWorld(t)
	w.add("regions", 1, 0, 2, 0)
	w.add("clicks", 7, 7)
	p := w.prepare(func(p *model.Pipeline) {
		joined(false)(p)
		w.count(w.stream(p, "clicks"), "log", model.Name("log"))
	})
	if err := w.runner.Upgrade(w.context(), p); err != nil {
		t.Fatal(err)
	}
	w.wantWrites(thirdOrderDeleted)
	w.db("log").want()
}

func TestASinkWaitsForATableThatAnEarlierEditHasAdded(t *testing.T) {
	w, joined := newJoinedWorld(t)
	w.add("regions", 1, 0)
	w.mustRun(func(p *model.Pipeline) {
		orders := w.table(p, "orders")
		w.mirror(orders, "changes", model.Name("changes"))
		w.upsert(orders, "upserts", model.Name("upserts"))
		w.count(orders, "counts", model.Name("counts"))
		w.count(w.table(p, "regions"), "regions", model.Name("region counts"))
	})
	w.redeploy()
	w.add("regions", 2, 0)
	w.runner.Checkpoints.AllowDropped = true
	w.mustRun(joined(false))
	w.wantWrites(thirdOrderDeleted)
}

// loadUntilLogged is like [world.runUntilLogged], for a version with several sources.
func (w *world) loadUntilLogged(build func(*model.Pipeline), text string) {
	w.t.Helper()
	w.log.Reset()
	job := w.runner.Start(w.context(), w.prepare(build))
	isLogged := func() bool {
		w.log.Lock()
		defer w.log.Unlock()
		return strings.Contains(w.log.String(), text)
	}
	for !isLogged() {
		select {
		case <-job.Done():
			w.t.Fatalf("the job has ended without logging %q:\n%s", text, w.log.String())
		case <-time.After(10 * time.Millisecond):
		}
	}
	job.Stop()
	if _, err := job.Wait(); err != runners.ErrStopped {
		w.t.Fatal(err)
	}
}

func TestSinksAreNotCorrectedFromAPresumedLoad(t *testing.T) {
	w, joined := newJoinedWorld(t)
	w.runner.Checkpoints.Timeout = time.Second
	w.runner.Restart = restart.FixedDelay{Attempts: 100} // a checkpoint may time out on a busy machine
	w.add("regions", 1, 0)
	w.loadUntilLogged(joined(true), "-allow-partial 'regions'")
	w.wantWrites()

	w.runner.Checkpoints.AllowPartial = "regions"
	w.add("regions", 2, 0)
	w.loadUntilLogged(joined(true), "the upgrade is complete")
	w.wantWrites(thirdOrderDeleted)
}

// newWorldWhoseInputEnds returns a world with an exclusive mirror, and a version that joins it with a new table. The mirror has a
// row of another writer. After a drain, which may skip input, that row would stop the job.
func newWorldWhoseInputEnds(t *testing.T) (w *world, joined func(*model.Pipeline)) {
	w = newWorld(t)
	w.add("orders", 1, 10, 2, 20)
	w.add("regions", 1, 0)
	w.mustRun(movedTo(w, "rows", mirror.Exclusive))
	w.db("rows").counts[row{Key: 7, Value: 70}] = 1
	w.redeploy()
	w.ended = true
	return w, func(p *model.Pipeline) {
		kept := transforms.Join(w.table(p, "orders"), w.table(p, "regions"), func(k, v, _ int64) row { return model.KVOf(k, v) })
		tableSink{changeSink{w.db("rows")}, "out", "id", mirror.Exclusive}.write(kept)
	}
}

func TestAnInputThatEndsDuringTheLoadIsComplete(t *testing.T) {
	w, joined := newWorldWhoseInputEnds(t)
	w.mustRun(joined)
	w.db("rows").want(1, 10)
}

// The sample is from a job that was killed between the end of its input and the correction.
func TestAnInputThatHasEndedDuringTheLoadIsCompleteAfterACrash(t *testing.T) {
	w, joined := newWorldWhoseInputEnds(t)
	if *record {
		w.killAfter.Store(1)
		if _, err := w.run(joined); !errors.Is(err, errKilled) {
			t.Fatal(err)
		}
		w.saveSample("inputended")
	}
	w.runner.Checkpoints.Dir = t.TempDir()
	w.restoreSample("inputended", joined)
	w.mustRun(joined)
	w.db("rows").want(1, 10)
}
