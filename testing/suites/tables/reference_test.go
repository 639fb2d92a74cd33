package tables

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/testing/suites/internal/reference"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// The reference model groups the values of both sides, which differ in parity, and nested loops join each of its panes.
// Outer joins are checked only in the global window, because other windows defer unmatched values.
func TestWindowJoinsAgreeWithTheReferenceModel(t *testing.T) {
	const unit = time.Microsecond
	for i, s := range []model.WindowingStrategy{
		{Windows: windowing.Fixed{Size: 40 * unit}, Trigger: triggers.Always{}},
		{Windows: windowing.Fixed{Size: 40 * unit}},
		{Windows: windowing.Sliding{Size: 40 * unit, Every: 20 * unit}, Trigger: triggers.AfterWatermark{Early: triggers.AfterCount{N: 3}, Late: triggers.AfterCount{N: 2}}},
		{Windows: windowing.Sessions{Gap: 5 * unit}, Trigger: triggers.Always{}},
		{Windows: windowing.Global{}, Trigger: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 4}}},
		{Windows: windowing.Global{}, Trigger: triggers.Always{}},
	} {
		s.Panes, s.Lateness = model.Retracting, 15*unit
		for _, j := range joins() {
			if j.left && s.Windows != (windowing.Global{}) {
				continue
			}
			t.Run(fmt.Sprint(j.name, " ", s), func(t *testing.T) {
				var p model.Pipeline
				r, in := rand.New(rand.NewPCG(uint64(i), 10)), streamtest.NewStream[row](&p)
				var steps []reference.Step
				for now := range model.Timestamp(160) {
					step := reference.Step{Watermark: model.MinTimestamp}
					if r.IntN(6) == 0 {
						step.Watermark = now
						in.Watermark(now)
					} else {
						e := reference.Element{Key: r.IntN(2), Value: r.IntN(12), At: now + 10 - model.Timestamp(r.IntN(40))}
						step.Elements = append(step.Elements, e)
						in.Add(e.At, model.KVOf(int64(e.Key), int64(e.Value)))
					}
					steps = append(steps, step)
				}
				all := transforms.Window(in.End(), s)
				side := func(parity int64) rows {
					return transforms.Filter(all, func(r row) bool { return r.Value%2 == parity })
				}
				got := streamtest.Capture(j.build(side(0), side(1)))
				streamtest.Run(t, &p)

				want := make([][]row, len(steps))
				current := map[model.KV[int, model.Window]][]row{}
				panes := reference.Evaluate(s, steps, nil).Panes
				for step := range steps {
					for _, pane := range panes {
						if pane.Step != step {
							continue
						}
						var sides [2][]row
						for _, v := range pane.Values {
							sides[v%2] = append(sides[v%2], model.KVOf(int64(pane.Key), int64(v)))
						}
						if id := model.KVOf(pane.Key, pane.Window); pane.Retraction {
							delete(current, id)
						} else {
							current[id] = j.of(sides[0], sides[1])
						}
					}
					for _, results := range current {
						want[step] = append(want[step], results...)
					}
				}
				wantAfterEachStep(t, got.Elements(), want)
			})
		}
	}
}
