package upgrades

import (
	"context"
	"errors"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// Each case is an example of one rule in internal/upgrade/causes.go: an edit, and the reason that the plan gives. The
// rules about functions that are not deterministic have their examples in determinism_test.go and unverified_test.go.
func TestUpgradeRules(t *testing.T) {
	type version func(orders, stream rows)
	summed := func(orders, _ rows) { sum(orders, "result") }
	joined := func(factor int64) version {
		return func(orders, _ rows) {
			sum(transforms.Join(orders, orders, func(k, a, b int64) row { return model.KVOf(k, factor*a*b) }, model.Name("join")), "result")
		}
	}
	expiring := func(limit int64) version {
		return func(orders, _ rows) { sum(expiredBelow(orders, limit), "result") }
	}
	hourly := func(c rows, name string) rows { return sum(transforms.Window(c, hourlyRetracting), name) }

	for reason, c := range map[string]struct {
		before, after version
		prepare       func(*world)
	}{
		"it is new": {before: func(_, _ rows) {}, after: summed},
		"its types, windows or kind have changed": {before: summed, after: func(orders, _ rows) {
			hourly(orders, "result")
		}},
		"it has no name, and its state may belong to another transform": {
			before: func(orders, _ rows) { transforms.CombinePerKey(scaled(orders, 2), transforms.Sum[int64]) },
			after: func(orders, _ rows) {
				transforms.CombinePerKey(above(orders, 2), transforms.Sum[int64])
				transforms.CombinePerKey(scaled(orders, 2), transforms.Sum[int64])
			},
		},
		"a rebuild was requested":  {before: summed, after: summed, prepare: func(w *world) { w.runner.Checkpoints.Rebuild = "result" }},
		"its revision has changed": {before: summed, after: func(orders, _ rows) { sum(orders, "result", model.Revision("2")) }},
		"its input was not a table before": {
			before: func(orders, stream rows) { sum(orders, "other"); runningSum(stream, "result") },
			after:  func(orders, _ rows) { sum(orders, "other"); sum(orders, "result") },
		},
		"its input now comes from other transforms": {
			before: func(orders, stream rows) { hourly(stream, "b"); sum(hourly(orders, "a"), "result") },
			after:  func(orders, stream rows) { hourly(orders, "a"); sum(hourly(stream, "b"), "result") },
		},
		"its input has changed between a table and a changelog": {
			before: summed,
			after:  func(orders, _ rows) { runningSum(deltas(orders, 1), "result") },
		},
		"the functions that feed it now give other rows": {before: summed, after: func(orders, _ rows) { sum(above(orders, 10), "result") }},
		"the transforms that feed it have changed": {
			before: summed, after: func(orders, _ rows) { sum(above(orders, 10), "result") }, prepare: (*world).forgetDigests,
		},
		"its combiner has changed": {
			before: summed,
			after: func(orders, _ rows) {
				transforms.CombinePerKey(orders, func() model.Combiner[int64, int64, int64] { return weighted{1} }, model.Name("result"))
			},
		},
		"its rows now have other intervals or timestamps": {before: expiring(15), after: expiring(5)},
		"its function now gives other results":            {before: joined(1), after: joined(2)},
		"the checkpoint has no digest of its input":       {before: summed, after: summed, prepare: (*world).forgetDigests},
	} {
		t.Run(reason, func(t *testing.T) {
			w := newWorld(t)
			w.add("orders", 1, 10, 2, 20)
			build := func(v version) func(*model.Pipeline) {
				return func(p *model.Pipeline) { v(w.table(p, "orders"), w.stream(p, "clicks")) }
			}
			w.mustRun(build(c.before))
			if c.prepare != nil {
				c.prepare(w)
			}
			w.redeploy()
			wantText(t, w.diff(build(c.after)).String(), reason)
		})
	}
}

// unreachable is a sink that cannot be opened.
type unreachable struct{ rowSink }

func (unreachable) Open(context.Context, sink.Shard) (sink.Writer[row], error) { return nil, errKilled }

func TestInterruptedCorrectionsAreResumed(t *testing.T) {
	w := newWorld(t)
	w.db("rows").multiset = true
	reachable := rowSink{w.db("rows"), sink.Retractions}
	version := func(factor int64, to sink.Sink[row]) func(*model.Pipeline) {
		return func(p *model.Pipeline) { transforms.Write(scaled(w.table(p, "orders"), factor), to) }
	}
	w.add("orders", 1, 10)
	w.mustRun(version(1, reachable))
	if _, err := w.run(version(2, unreachable{reachable})); !errors.Is(err, errKilled) {
		t.Fatal(err)
	}
	wantText(t, w.diff(version(2, reachable)).String(), "an earlier upgrade did not finish correcting it")
	w.mustRun(version(2, reachable))
	w.db("rows").want(1, 20)
}

// expiredBelow drops the rows whose value is below a limit, and keeps the others forever.
func expiredBelow(c rows, limit int64) rows {
	return transforms.FilterByTime(c, func(r row) (from, until model.Timestamp) {
		if r.Value < limit {
			return model.MinTimestamp, 0
		}
		return model.MinTimestamp, model.MaxTimestamp
	}, model.Name("recent"))
}

func TestAWiderTimeFilterRestoresDroppedRows(t *testing.T) {
	w := newWorld(t)
	version := func(limit int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) { w.upsert(expiredBelow(w.table(p, "orders"), limit), "rows") }
	}
	w.add("orders", 1, 10, 2, 20)
	w.mustRun(version(15))
	w.db("rows").want(2, 20)
	w.redeploy()
	w.mustRun(version(5))
	w.db("rows").want(1, 10, 2, 20)
}
