package tables

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A join is a transform and its reference.
type join struct {
	name                    string
	build                   func(a, b rows, opts ...model.Option) rows
	pairs, semi, left, full bool
	on                      bool // the join has the predicate ascending
}

const absent = groupSize - 1

func paired(k, a, b int64) row { return model.KVOf(k, a*groupSize+b) }

func orAbsent(v int64, present bool) int64 {
	if present {
		return v
	}
	return absent
}

func ascending(_, a, b int64) bool { return a < b }

func joins() (all []join) {
	for _, j := range []join{
		{name: "Join", pairs: true, build: func(a, b rows, opts ...model.Option) rows { return transforms.Join(a, b, paired, opts...) }},
		{name: "LeftJoin", pairs: true, left: true, build: func(a, b rows, opts ...model.Option) rows {
			return transforms.LeftJoin(a, b, func(k, a, b int64, found bool) row { return paired(k, a, orAbsent(b, found)) }, opts...)
		}},
		{name: "FullJoin", pairs: true, left: true, full: true, build: func(a, b rows, opts ...model.Option) rows {
			return transforms.FullJoin(a, b, func(k, a, b int64, inA, inB bool) row { return paired(k, orAbsent(a, inA), orAbsent(b, inB)) }, opts...)
		}},
		{name: "SemiJoin", semi: true, build: transforms.SemiJoin[int64, int64, int64]},
		{name: "AntiJoin", left: true, build: transforms.AntiJoin[int64, int64, int64]},
	} {
		on := j
		on.name, on.on = j.name+" with On", true
		on.build = func(a, b rows, opts ...model.Option) rows {
			return j.build(a, b, append(opts, transforms.On(ascending))...)
		}
		all = append(all, j, on)
	}
	return all
}

// of computes the join with nested loops.
func (j join) of(left, right []row) (results []row) {
	matches := func(a, b row) bool { return a.Key == b.Key && (!j.on || ascending(a.Key, a.Value, b.Value)) }
	for _, a := range left {
		for _, b := range right {
			if j.pairs && matches(a, b) {
				results = append(results, paired(a.Key, a.Value, b.Value))
			}
		}
		switch matched := slices.ContainsFunc(right, func(b row) bool { return matches(a, b) }); {
		case j.pairs && j.left && !matched:
			results = append(results, paired(a.Key, a.Value, absent))
		case j.semi && matched, !j.pairs && j.left && !matched:
			results = append(results, a)
		}
	}
	for _, b := range right {
		if j.full && !slices.ContainsFunc(left, func(a row) bool { return matches(a, b) }) {
			results = append(results, paired(b.Key, absent, b.Value))
		}
	}
	return results
}

func TestAJoinOfTablesEmitsOnlyTheResultsOfTheChangedRow(t *testing.T) {
	for _, j := range joins() {
		for seed, s := range []shape{{3, 2, 3}, {12, 2, 4}, {25, 1, 50}} {
			t.Run(fmt.Sprint(j.name, s), func(t *testing.T) {
				var p model.Pipeline
				r, script := rand.New(rand.NewPCG(uint64(seed), 1)), streamtest.NewScript(&p)
				inputs := [2]*streamtest.Stream[upsert]{streamtest.Input[upsert](script, "left"), streamtest.Input[upsert](script, "right")}
				var tables [2]plainTable
				var want [][]row
				var limits []int
				for step := range 200 {
					side, change := r.IntN(2), s.draw(r, step)
					inputs[side].Add(model.Timestamp(step), change)
					tables[side].apply(change)
					want = append(want, j.of(tables[0].grouped(), tables[1].grouped()))
					limits = append(limits, 2*len(tables[1-side])+2) // the old and new result for each partner, and for the row alone
				}
				script.End()
				out := streamtest.Capture(j.build(byGroup(inputs[0].Collection()), byGroup(inputs[1].Collection())))
				streamtest.Run(t, &p)
				for step, n := range wantAfterEachStep(t, out.Elements(), want) {
					if n > limits[step] {
						t.Fatalf("step %d emitted %d elements, want at most %d", step, n, limits[step])
					}
				}
			})
		}
	}
}

// Each trigger lets several changes accumulate.
func TestAWindowJoinWithRetractionsAgreesWithNestedLoops(t *testing.T) {
	for _, j := range joins() {
		for seed, trigger := range []model.Trigger{
			triggers.Default{},
			triggers.Always{},
			triggers.AfterWatermark{Early: triggers.AfterCount{N: 7}, Late: triggers.AfterCount{N: 5}},
		} {
			t.Run(fmt.Sprint(j.name, " ", trigger), func(t *testing.T) {
				var p model.Pipeline
				r, script, s := rand.New(rand.NewPCG(uint64(seed), 2)), streamtest.NewScript(&p), shape{12, 2, 6}
				inputs := [2]*streamtest.Stream[upsert]{streamtest.Input[upsert](script, "left"), streamtest.Input[upsert](script, "right")}
				var tables [2]plainTable
				for step := range 100 {
					side, change := r.IntN(2), s.draw(r, step)
					inputs[side].Add(model.Timestamp(step), change)
					tables[side].apply(change)
				}
				script.End()
				hourly := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}, Trigger: trigger, Lateness: time.Hour, Panes: model.Retracting}
				window := func(side int) rows { return transforms.Window(byGroup(inputs[side].Collection()), hourly) }
				out := streamtest.Capture(j.build(window(0), window(1)))
				streamtest.Run(t, &p)
				elements := out.Elements()
				for i := range elements {
					elements[i].Step = 0
				}
				wantAfterEachStep(t, elements, [][]row{j.of(tables[0].grouped(), tables[1].grouped())})
			})
		}
	}
}

func TestLateRowsOfAWindowJoinAgreeWithNestedLoops(t *testing.T) {
	const onTime, steps = 8, 40
	for _, j := range joins() {
		t.Run(j.name, func(t *testing.T) {
			var p model.Pipeline
			r, script := rand.New(rand.NewPCG(1, 3)), streamtest.NewScript(&p)
			inputs := [2]*streamtest.Stream[row]{streamtest.Input[row](script, "left"), streamtest.Input[row](script, "right")}
			var added [2][]row
			want := make([][]row, steps)
			for step := range steps {
				if side, v := r.IntN(2), model.KVOf(r.Int64N(3), r.Int64N(6)); step == onTime {
					script.Watermark(streamtest.At(time.Minute))
				} else {
					inputs[side].Add(0, v)
					added[side] = append(added[side], v)
				}
				if step >= onTime {
					want[step] = j.of(added[0], added[1])
				}
			}
			script.End()
			minutes := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}, Lateness: time.Hour, Panes: model.Retracting}
			out := streamtest.Capture(j.build(transforms.Window(inputs[0].Collection(), minutes), transforms.Window(inputs[1].Collection(), minutes)))
			streamtest.Run(t, &p)
			wantAfterEachStep(t, out.Elements(), want)
		})
	}
}

func TestALateRowEmitsOnlyItsOwnPairs(t *testing.T) {
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	left, right := streamtest.Input[row](script, "left"), streamtest.Input[row](script, "right")
	left.Add(0, model.KVOf[int64, int64](1, 1), model.KVOf[int64, int64](1, 2))
	right.Add(0, model.KVOf[int64, int64](1, 3), model.KVOf[int64, int64](1, 4))
	script.Watermark(streamtest.At(time.Minute))
	left.Add(0, model.KVOf[int64, int64](1, 5))
	script.End()
	minutes := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}, Lateness: time.Hour, Panes: model.Retracting}
	joined := transforms.Join(transforms.Window(left.Collection(), minutes), transforms.Window(right.Collection(), minutes), paired)
	w := streamtest.Between(0, time.Minute)
	streamtest.Collect(t, joined).WantPanes(t,
		streamtest.OnTime(w, paired(1, 1, 3), paired(1, 1, 4), paired(1, 2, 3), paired(1, 2, 4)),
		streamtest.Late(w, paired(1, 5, 3), paired(1, 5, 4)))
}

func TestAnEarlyPaneHasNoRowThatOnRejected(t *testing.T) {
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	left, right := streamtest.Input[row](script, "left"), streamtest.Input[row](script, "right")
	right.Add(0, model.KVOf[int64, int64](1, 3))
	left.Add(0, model.KVOf[int64, int64](1, 5))
	script.End()
	minutes := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}, Trigger: triggers.Always{}, Panes: model.Retracting}
	unmatched := transforms.AntiJoin(transforms.Window(left.Collection(), minutes), transforms.Window(right.Collection(), minutes), transforms.On(ascending))
	streamtest.Collect(t, unmatched).WantPanes(t, streamtest.OnTime(streamtest.Between(0, time.Minute), model.KVOf[int64, int64](1, 5)))
}

// A join retracts what it has emitted, and does not call its function again for that.
func TestAJoinFunctionNeedNotBeDeterministic(t *testing.T) {
	var p model.Pipeline
	in := streamtest.NewStream[upsert](&p)
	for id := range int64(5) {
		in.Add(0, model.KVOf(id, &id))
	}
	for id := range int64(5) {
		in.Add(1, upsert{Key: id})
	}
	var calls atomic.Int64
	table := byGroup(in.End())
	out := streamtest.Capture(transforms.Join(table, table, func(k, _, _ int64) row { return model.KVOf(k, calls.Add(1)) }))
	streamtest.Run(t, &p)
	elements := out.Elements()
	for i := range elements {
		elements[i].Step = 0
	}
	if emitted := wantAfterEachStep(t, elements, [][]row{nil}); emitted[0] < 2*5*5 {
		t.Errorf("%d elements, want each of 25 pairs and its retraction", emitted[0])
	}
}
