package tables

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/sketches"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// byTens makes ten values tie, so that Top shows the order in which they arrived.
func byTens(a, b int64) int { return cmp.Compare(a/10, b/10) }

func digits(values []int64) (n int64) {
	for _, v := range values {
		n = n*groupSize + v
	}
	return n
}

func topFive(c rows) rows {
	return transforms.Map(transforms.CombinePerKey(c, transforms.Top(5, byTens)), func(top model.KV[int64, []int64]) row { return model.KVOf(top.Key, digits(top.Value)) })
}

// plainGroups is the reference for the lists of an aggregation: a retraction removes the last equal value.
type plainGroups map[int64][]int64

func (g plainGroups) replace(before, after plainTable, id int64) {
	find := func(t plainTable) int { return slices.IndexFunc(t, func(r row) bool { return r.Key == id }) }
	old, now := find(before), find(after)
	if old >= 0 && now >= 0 && before[old] == after[now] {
		return
	}
	if old >= 0 {
		r := regroup(before[old])
		for i, v := range slices.Backward(g[r.Key]) {
			if v == r.Value {
				g[r.Key] = slices.Delete(g[r.Key], i, i+1)
				break
			}
		}
	}
	if now >= 0 {
		r := regroup(after[now])
		g[r.Key] = append(g[r.Key], r.Value)
	}
}

func TestAggregatesOfLargeGroupsAgreeWithAFold(t *testing.T) {
	for seed, s := range []shape{{100, 1, 20}, {400, 2, 900}, {700, 1, 60}} {
		t.Run(fmt.Sprint(s), func(t *testing.T) {
			var p model.Pipeline
			r, in, groups := rand.New(rand.NewPCG(uint64(seed), 3)), streamtest.NewStream[upsert](&p), plainGroups{}
			var table plainTable
			var wantMin, wantTop [][]row
			for step := range int(7 * s.ids) {
				change, before := s.draw(r, step), slices.Clone(table)
				in.Add(model.Timestamp(step), change)
				table.apply(change)
				groups.replace(before, table, change.Key)
				var lowest, top []row
				for k, values := range groups {
					if len(values) > 0 {
						best := slices.SortedStableFunc(slices.Values(values), func(a, b int64) int { return byTens(b, a) })
						lowest, top = append(lowest, model.KVOf(k, slices.Min(values))), append(top, model.KVOf(k, digits(best[:min(5, len(best))])))
					}
				}
				wantMin, wantTop = append(wantMin, lowest), append(wantTop, top)
			}
			values := byGroup(in.End())
			lowest, top := streamtest.Capture(transforms.CombinePerKey(values, transforms.Min)), streamtest.Capture(topFive(values))
			streamtest.Run(t, &p, streamtest.Parallelism(1))
			wantAfterEachStep(t, lowest.Elements(), wantMin)
			wantAfterEachStep(t, top.Elements(), wantTop)
		})
	}
}

// A large group keeps a tally of its sketch, also through Field. A combiner that hides the tally gets a tree.
func TestCountDistinctOfLargeGroupsAgreesWithATree(t *testing.T) {
	var p model.Pipeline
	s := shape{400, 2, 900}
	r := rand.New(rand.NewPCG(1, 5))
	in := streamtest.NewStream[upsert](&p)
	for step := range int(7 * s.ids) {
		in.Add(model.Timestamp(step), s.draw(r, step))
	}
	values := byGroup(in.End())

	type combiner = model.Combiner[int64, sketches.Registers, int64]
	var results []*streamtest.Captured[row]
	for _, newCombiner := range []func() combiner{
		func() combiner { return struct{ combiner }{sketches.CountDistinct[int64]()} },
		sketches.CountDistinct[int64],
		transforms.Field(func(v int64) int64 { return v }, sketches.CountDistinct[int64]),
	} {
		results = append(results, streamtest.Capture(transforms.CombinePerKey(values, newCombiner)))
	}
	streamtest.Run(t, &p, streamtest.Parallelism(1))
	for i, result := range results[1:] {
		if !reflect.DeepEqual(result.Elements(), results[0].Elements()) {
			t.Errorf("combiner %d has other results than the tree", i+1)
		}
	}
}

func TestAChangeCallsTheCombinerALogarithmicNumberOfTimes(t *testing.T) {
	callsPerChange := func(size int64) float64 {
		var p model.Pipeline
		r := rand.New(rand.NewPCG(1, 4))
		var changes []upsert
		for i := range 3 * size {
			changes = append(changes, model.KVOf(i%size, new(r.Int64N(groupSize))))
		}
		var calls atomic.Int64
		transforms.Reduce(byGroup(transforms.Create(&p, changes...)), func(a, b int64) int64 { calls.Add(1); return max(a, b) })
		streamtest.Run(t, &p, streamtest.Parallelism(1))
		return float64(calls.Load()) / float64(len(changes))
	}
	if small, large := callsPerChange(500), callsPerChange(5000); large > 1.5*small || large > 100 {
		t.Errorf("%.0f calls per change with 500 rows, and %.0f with 5,000", small, large)
	}
}
