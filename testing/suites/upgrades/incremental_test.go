package upgrades

import (
	"math"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// selfJoin pairs all rows of a table whose values differ by at least gap.
func selfJoin(w *world, gap, factor int64) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		all := mapRows(w.table(p, "orders"), func(r row) row { return model.KVOf[int64](0, r.Value) })
		pairs := transforms.Join(all, all, func(_, a, b int64) row { return model.KVOf(factor*(b-a), int64(1)) },
			transforms.On(func(_, a, b int64) bool { return b-a >= gap }), model.Name("pairs"))
		w.upsert(sum(pairs, "sum"), "distances")
	}
}

func TestAnIncrementalJoinIsRebuiltOnlyIfItChanges(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 1, 2, 7, 3, 3, 2, 2, 4, 4)
	w.mustRun(selfJoin(w, 1, 1))
	w.db("distances").want(1, 3, 2, 2, 3, 1)
	w.wantUnchanged(selfJoin(w, 1, 1))

	w.mustRun(selfJoin(w, 2, 1))
	w.db("distances").want(2, 2, 3, 1)
	w.add("orders", 1, deleted)
	w.mustRun(selfJoin(w, 2, 10))
	w.db("distances").want(20, 1)
}

// The last bits of the sum depend on how the job grouped the values, which the state does not record.
func TestRoundingInALargeGroupCausesNoRebuild(t *testing.T) {
	w := newWorld(t)
	for i := range int64(3000) {
		w.add("orders", i*7%1000, i)
	}
	version := func(p *model.Pipeline) {
		grouped := mapRows(w.table(p, "orders"), func(r row) row { return model.KVOf(r.Key%5, r.Value) })
		roots := transforms.Field(func(v int64) float64 { return math.Sqrt(float64(v)) }, transforms.Sum[float64])
		w.upsert(transforms.Map(transforms.CombinePerKey(grouped, roots), func(r model.KV[int64, float64]) row { return model.KVOf(r.Key, int64(r.Value)) }), "sums")
	}
	w.mustRun(version)
	w.wantUnchanged(version)
}

func TestAChangedCombinerOfALargeGroupIsRebuilt(t *testing.T) {
	w := newWorld(t)
	for i := range int64(200) {
		w.add("orders", i, i)
	}
	version := func(pick func(a, b int64) int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			all := mapRows(w.table(p, "orders"), func(r row) row { return model.KVOf[int64](0, r.Value) })
			w.upsert(transforms.Reduce(all, func(a, b int64) int64 { return pick(a, b) }), "extreme")
		}
	}
	w.mustRun(version(func(a, b int64) int64 { return max(a, b) }))
	w.mustRun(version(func(a, b int64) int64 { return min(a, b) }))
	w.db("extreme").want(0, 0)
}

func TestAJoinWithoutResultsIsRebuiltIfItsPredicateChanges(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 1, 2, 2, 3, 3)
	w.mustRun(selfJoin(w, 100, 1))
	w.db("distances").want()
	w.mustRun(selfJoin(w, 1, 1))
	w.db("distances").want(1, 2, 2, 1)
}

func TestAChangedFloatSumOfALargeGroupIsRebuilt(t *testing.T) {
	w := newWorld(t)
	for i := range int64(200) {
		w.add("orders", i, i)
	}
	version := func(rate float64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			all := mapRows(w.table(p, "orders"), func(r row) row { return model.KVOf[int64](0, r.Value) })
			taxes := transforms.Field(func(v int64) float64 { return rate * float64(v) }, transforms.Sum[float64])
			w.upsert(transforms.Map(transforms.CombinePerKey(all, taxes), func(r model.KV[int64, float64]) row { return model.KVOf(r.Key, int64(math.Round(r.Value))) }), "tax")
		}
	}
	w.mustRun(version(0.07))
	w.db("tax").want(0, 1393)
	w.mustRun(version(0.19))
	w.db("tax").want(0, 3781)
}
