package upgrades

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

func add(_, a, b int64) int64 { return a + b }

// Each transform that stores rows reports a retraction that equals none of them. The remedy then repairs its state.
// Aggregations and joins would fail without ExpectDrops.
func TestUnmatchedRetractionsAreReported(t *testing.T) {
	named := model.Name("consumer")
	accepting := model.ExpectDrops()
	firstKey := func(_, _ int64) int64 { return 0 }
	for name, consume := range map[string]func(w *world, varying, other rows){
		"join": func(_ *world, varying, other rows) {
			transforms.Join(varying, other, func(k, a, b int64) row { return model.KVOf(k, a+b) }, named, accepting)
		},
		"left of a foreign key":  func(_ *world, varying, other rows) { transforms.JoinByForeignKey(varying, other, firstKey, add, named) },
		"right of a foreign key": func(_ *world, varying, other rows) { transforms.JoinByForeignKey(other, varying, firstKey, add, named) },
		"maximum": func(_ *world, varying, _ rows) {
			transforms.CombinePerKey(varying, transforms.Max[int64], named, accepting)
		},
		"sum by a varying key": func(_ *world, varying, _ rows) {
			sum(mapRows(varying, func(r row) row { return model.KVOf(r.Value, r.Key) }), "consumer", accepting)
		},
		"Suppress": func(_ *world, varying, _ rows) {
			transforms.Suppress(varying, triggers.AfterCount{N: 1}, named)
		},
		"LatestRow": func(_ *world, varying, _ rows) { transforms.LatestRow(varying, named) },
		"Publish":   func(_ *world, varying, _ rows) { queries.Publish(varying, "rows", named) },
		"mirror":    func(w *world, varying, _ rows) { w.mirror(varying, "rows", named) },
		"side input": func(_ *world, varying, other rows) {
			transforms.MapWith(transforms.Changes(other), transforms.AsMultimap(varying), func(transforms.Change[row], transforms.MultimapView[int64, int64]) row { return row{} }, named)
		},
	} {
		for _, size := range []int64{1, 100} { // a key with many rows has an index
			t.Run(name, func(t *testing.T) {
				w := newWorld(t)
				var counter atomic.Int64
				version := func(varies bool) func(*model.Pipeline) {
					return func(p *model.Pipeline) {
						varying := mapRows(w.table(p, "orders"), func(r row) row {
							if varies {
								return model.KVOf[int64](0, counter.Add(1))
							}
							return model.KVOf[int64](0, r.Value)
						}, model.Name("stamp"))
						consume(w, varying, w.table(p, "other"))
					}
				}
				w.add("other", 0, 1)
				for key := range size {
					w.add("orders", key, key)
				}
				w.add("orders", 0, 1000)
				report := w.mustRun(version(true))
				if !slices.ContainsFunc(report.Unmatched, func(r runners.UnmatchedReport) bool { return r.Retractions == 1 }) {
					t.Fatalf("the report has %v", report.Unmatched)
				}
				wantText(t, w.log.String(), "retractions match no earlier element", `"upstream functions"="stamp (`, "make these functions deterministic")

				w.redeploy()
				w.add("orders", 0, 2000)
				if report := w.mustRun(version(false)); len(report.Unmatched) > 0 || !strings.Contains(w.log.String(), "the upgrade is complete") {
					t.Errorf("after the remedy, the report has %v:\n%s", report.Unmatched, w.log.String())
				}
			})
		}
	}
}

// minimumOf mirrors the minimum of each key of the orders, after adding the result of offset.
func minimumOf(w *world, offset func() int64, opts ...model.Option) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		stamped := mapRows(w.table(p, "orders"), func(r row) row { return model.KVOf(r.Key, r.Value+offset()) }, model.Name("stamp"))
		w.upsert(transforms.CombinePerKey(stamped, transforms.Min[int64], append(opts, model.Name("minimum"))...), "rows")
	}
}

func TestAnUnmatchedRetractionFailsTheJobBeforeItCommits(t *testing.T) {
	for _, remedy := range []string{"determinism", "ExpectDrops"} {
		t.Run(remedy, func(t *testing.T) {
			w := newWorld(t)
			var counter atomic.Int64
			varying := func() int64 { return counter.Add(1) }
			w.add("orders", 1, 1000)
			w.mustRun(minimumOf(w, varying))

			w.add("orders", 1, 2000, 2, 3000)
			w.wantFailure(minimumOf(w, varying), "minimum", "stamp (", "make these functions deterministic", "model.ExpectDrops()")
			w.db("rows").wantWritten()

			w.redeploy()
			if remedy == "ExpectDrops" {
				w.mustRun(minimumOf(w, varying, model.ExpectDrops()))
				wantText(t, w.log.String(), "retractions match no earlier element")
				return
			}
			w.mustRun(minimumOf(w, func() int64 { return 0 }))
			w.db("rows").want(1, 2000, 2, 3000)
		})
	}
}

func TestAnExemptedConsumerSurvivesUnmatchedRetractions(t *testing.T) {
	w := newWorld(t)
	version := func(offset int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			orders := mapRows(w.table(p, "orders"), func(r row) row { return model.KVOf(r.Key, r.Value+offset) })
			fees := transforms.Window(w.stream(p, "fees"), tableWindows) // a stream prevents a rebuild
			transforms.CombinePerKey(transforms.Flatten(orders, fees), transforms.Min[int64], model.Name("minimum"))
		}
	}
	w.add("orders", 1, 10, 2, 20)
	w.add("fees", 3, 30)
	w.mustRun(version(0))

	w.redeploy()
	w.runner.Checkpoints.AllowPartial = "minimum"
	for key := range int64(2) {
		w.add("orders", key+1, 50)
		if report := w.mustRun(version(1)); len(report.Unmatched) == 0 {
			t.Errorf("start %d reports no unmatched retraction", key)
		}
		w.runner.Checkpoints.AllowPartial = ""
	}
}

func TestAnUnmatchedRetractionThatEmptiesItsKeyIsHarmless(t *testing.T) {
	w := newWorld(t)
	var counter atomic.Int64
	w.add("orders", 1, 1000, 1, deleted)
	if report := w.mustRun(minimumOf(w, func() int64 { return counter.Add(1) })); len(report.Unmatched) == 0 {
		t.Error("the report has no unmatched retraction")
	}
	w.db("rows").want()
}
