package tables

import (
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

func randomTable(p *model.Pipeline, s shape, changes int, seed uint64) rows {
	r := rand.New(rand.NewPCG(seed, 5))
	var events []simulate.Timed[upsert]
	for step := range changes {
		events = append(events, simulate.At(model.Timestamp(step), s.draw(r, step)))
	}
	return byGroup(transforms.Read(p, simulate.Stream[upsert]{Events: events}))
}

func TestJoinsSurviveCrashesAndSpilling(t *testing.T) {
	for _, j := range joins() {
		t.Run(j.name, func(t *testing.T) {
			simulate.Run(t, func(p *model.Pipeline) {
				simulate.Output(j.build(randomTable(p, shape{15, 4, 5}, 50, 1), randomTable(p, shape{12, 3, 5}, 40, 2)), simulate.Rows)
			}, simulate.Seeds(6))
		})
	}
}

func TestAggregatesOfLargeGroupsSurviveCrashesAndSpilling(t *testing.T) {
	simulate.Run(t, func(p *model.Pipeline) {
		simulate.Output(transforms.CombinePerKey(randomTable(p, shape{150, 1, 900}, 520, 3), transforms.Max), simulate.Rows)
	}, simulate.Seeds(12))
}

// The trigger lets checkpoints and evictions fall between a change and its pane.
func TestAJoinWithPendingChangesSurvivesCrashesAndSpilling(t *testing.T) {
	w := model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 5}}, Panes: model.Retracting}
	for _, j := range joins() {
		if j.on && (j.full || j.semi) {
			simulate.Run(t, func(p *model.Pipeline) {
				left, right := randomTable(p, shape{15, 2, 5}, 60, 1), randomTable(p, shape{12, 2, 5}, 50, 2)
				simulate.Output(j.build(transforms.Window(left, w), transforms.Window(right, w)), simulate.Rows)
			}, simulate.Seeds(8))
		}
	}
}
