package tables

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// oneWindow is a user's version of windowing.Global. Its aggregations run in the operator of windows.
type oneWindow struct{}

func (oneWindow) AssignWindows(dst []model.Window, _ model.Timestamp) []model.Window {
	return append(dst, model.GlobalWindow)
}

func (oneWindow) Validate() error { return nil }
func (oneWindow) String() string  { return "one window" }

func checksumOfGroups(c rows) rows {
	return transforms.Map(transforms.GroupByKey(c), func(group model.KV[int64, iter.Seq[int64]]) row {
		var checksum int64
		for v := range group.Value {
			checksum = 31*checksum + v
		}
		return model.KVOf(group.Key, checksum)
	})
}

// The two operators are separate implementations, so each is the reference for the timestamps and panes of the other.
func TestACustomGlobalWindowGivesThePanesOfATable(t *testing.T) {
	builds := map[string]func(a, b rows) rows{
		"Sum":        func(a, _ rows) rows { return transforms.CombinePerKey(a, transforms.Sum) },
		"Max":        func(a, _ rows) rows { return transforms.CombinePerKey(a, transforms.Max) },
		"GroupByKey": func(a, _ rows) rows { return checksumOfGroups(a) },
	}
	for _, j := range joins() {
		builds[j.name] = func(a, b rows) rows { return j.build(a, b) }
	}

	for name, build := range builds {
		for _, rule := range []model.TimestampCombiner{model.EndOfWindow, model.Earliest, model.Latest} {
			for _, s := range []shape{{3, 2, 3}, {14, 2, 4}} {
				t.Run(fmt.Sprint(name, " ", rule, s), func(t *testing.T) {
					strategy := model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Retracting, Timestamps: rule}
					strategy.Lateness = time.Hour // required to window a table
					want := panesOfRandomTables(t, s, strategy, build)
					strategy.Windows = oneWindow{}
					got := panesOfRandomTables(t, s, strategy, build)
					for i := range min(len(got), len(want)) {
						if got[i].Step != want[i].Step || got[i].Element != want[i].Element {
							t.Fatalf("element %d:\n got %+v\nwant %+v", i, got[i], want[i])
						}
					}
					if len(got) != len(want) {
						t.Errorf("%d elements, want %d", len(got), len(want))
					}
				})
			}
		}
	}
}

// panesOfRandomTables returns the output for changes that are out of order, and partly behind the watermark.
func panesOfRandomTables(t *testing.T, s shape, strategy model.WindowingStrategy, build func(a, b rows) rows) []streamtest.Fired[row] {
	var p model.Pipeline
	r := rand.New(rand.NewPCG(1, 11))
	script := streamtest.NewScript(&p)
	inputs := [2]*streamtest.Stream[upsert]{streamtest.Input[upsert](script, "left"), streamtest.Input[upsert](script, "right")}
	for step := range 200 {
		if step%16 == 0 {
			script.Watermark(model.Timestamp(step))
		}
		inputs[r.IntN(2)].Add(model.Timestamp(step+r.IntN(12)-6), s.draw(r, step))
	}
	script.End()

	side := func(i int) rows { return transforms.Window(byGroup(inputs[i].Collection()), strategy) }
	out := streamtest.Capture(build(side(0), side(1)))
	streamtest.Run(t, &p, streamtest.Parallelism(1))
	return out.Elements()
}
