package upgrades

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

// These tests have cases in which the stored rows alone do not show that a rebuild would do harm.

// archiveLargeRows drops the retractions of values from 100 on.
func archiveLargeRows(c rows) rows {
	return transforms.Do(c, func(_ context.Context, e model.Element[row], out transforms.Output[row]) error {
		if !e.Pane.Retraction || e.Value.Value < 100 {
			out.Emit(e.Value)
		}
		return nil
	}, transforms.KeepsKeys())
}

func TestAnArchiveIsKeptIfNoCurrentRowWouldBeArchived(t *testing.T) {
	w := newWorld(t)
	version := func(p *model.Pipeline) {
		archive := archiveLargeRows(w.table(p, "orders"))
		w.writeByKey(archive)
		w.upsert(total(archive, "sum"), "sums")
	}
	w.add("orders", 1, 10, 2, 200, 2, deleted)
	w.mustRun(version)
	w.wantUnverified(version, "topic", "retractions differently")
	w.wantByKey(1, 10, 2, 200)
	w.db("sums").want(0, 210)

	// After an edit, the missing row may be what the user wants.
	w.redeploy()
	w.wantUnverified(version, "topic", "if that function drops retractions")
}

func TestAnArchiveOfAnEmptyTableIsKept(t *testing.T) {
	w := newWorld(t)
	version := func(p *model.Pipeline) { w.writeByKey(withoutRetractions(w.table(p, "orders"))) }
	w.add("orders", 1, 10, 2, 20, 1, deleted, 2, deleted)
	w.mustRun(version)
	for range 2 {
		w.wantUnverified(version, "topic", "retractions differently")
		w.wantByKey(1, 10, 2, 20)
		w.redeploy()
	}
}

func TestAPrecautionDoesNotReachAnArchive(t *testing.T) {
	w := newWorld(t)
	version := func(p *model.Pipeline) {
		w.writeByKey(withoutRetractions(sum(w.recent(w.table(p, "orders")), "sum")))
	}
	w.setDay(30)
	w.add("orders", 1, 1, 2, 20, 3, 25, 3, deleted)
	w.mustRun(version)
	w.setDay(31)
	w.wantUnverified(version, "sum", "was left as it is")
	w.wantByKey(1, 1, 2, 20, 3, 25)
}

func TestAnUnchangedProgramStartsIfAPrecautionFails(t *testing.T) {
	w := newWorld(t)
	version := func(p *model.Pipeline) {
		all := total(sum(w.recent(w.table(p, "orders")), "sum"), "total")
		w.upsert(mapRows(all, func(r row) row { return model.KVOf(r.Key, 100/(r.Value-20)) }, transforms.KeepsKeys()), "out")
	}
	w.runner.Parallelism = 1
	w.setDay(30)
	w.add("orders", 1, 1, 2, 20)
	w.mustRun(version)

	w.setDay(31) // a rebuild would divide by zero
	w.add("orders", 3, 29)
	report := w.mustRun(version)
	wantText(t, w.log.String(), "the rebuild is omitted", "divide by zero")
	if len(report.Unverified) != 1 || report.Unverified[0].Name != "sum" {
		t.Errorf("the report lists %v, want sum", report.Unverified)
	}
	w.db("out").want(0, 100/30)
}

func TestARestartDoesNotShiftTimesInOtherConsumers(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	start := time.Date(2024, 1, 15, 11, 0, 0, 0, time.UTC).In(zone)

	type timed = model.KV[int64, time.Time]
	hourInJuly := func(t time.Time) int64 { return int64(t.AddDate(0, 6, 0).UTC().Hour()) }
	hours := func(c model.PCollection[timed]) rows {
		return transforms.Map(c, func(r timed) row { return model.KVOf(r.Key, hourInJuly(r.Value)) }, transforms.KeepsKeys())
	}
	for name, shape := range map[string]func(w *world, starts model.PCollection[timed], other rows) rows{
		"downstream of Suppress": func(_ *world, starts model.PCollection[timed], _ rows) rows {
			return hours(transforms.Suppress(starts, triggers.AfterCount{N: 1}))
		},
		"in a join": func(_ *world, starts model.PCollection[timed], other rows) rows {
			return transforms.Join(starts, other, func(k int64, t time.Time, _ int64) row { return model.KVOf(k, hourInJuly(t)) })
		},
		"in a join by foreign key": func(_ *world, starts model.PCollection[timed], other rows) rows {
			sameKey := func(k, _ int64) int64 { return k }
			return transforms.JoinByForeignKey(other, starts, sameKey, func(_, _ int64, t time.Time) int64 { return hourInJuly(t) })
		},
		"joined with a filter by date": func(w *world, starts model.PCollection[timed], other rows) rows {
			return transforms.Join(hours(starts), w.recent(other), func(k, hour, _ int64) row { return model.KVOf(k, hour) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			version := func(p *model.Pipeline) {
				starts := transforms.Table(transforms.Map(w.stream(p, "contracts"), func(r row) timed { return model.KVOf(r.Key, start) }))
				w.upsert(shape(w, starts, w.table(p, "orders")), "hours")
			}
			w.setDay(30)
			w.add("contracts", 1, 0)
			w.add("orders", 1, 20, 2, 1)
			w.mustRun(version)
			w.setDay(31)
			if report := w.mustRun(version); len(report.Unverified) == 0 {
				t.Error("no consumer is unverified")
			}
			w.db("hours").want(1, 10)
		})
	}
}

func TestAnUnverifiedEditIsNamedUntilItIsAccepted(t *testing.T) {
	w := newWorld(t)
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			one := transforms.AsSingleton(transforms.CreateList(p, []int64{1}, model.Name("one")))
			unstored := transforms.MapWith(w.table(p, "orders"), one, func(r row, _ int64) row { return r }, model.Name("unstored"))
			w.upsert(total(scaled(unstored, factor), "sum"), "sums")
		}
	}
	w.add("orders", 1, 50, 2, 20)
	w.mustRun(version(1))
	w.redeploy()
	w.wantUnverified(version(10), "sum", "does not store all rows")
	for range 2 {
		w.wantUnverified(version(10), "sum", "after an earlier change", "does not store all rows", `-allow-partial "sum"`)
	}

	w.runner.Checkpoints.AllowPartial = "sum"
	w.mustRun(version(10))
	w.runner.Checkpoints.AllowPartial = ""
	w.wantVerified(version(10))
}
