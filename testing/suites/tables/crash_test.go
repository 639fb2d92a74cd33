package tables

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

func randomTable(p *model.Pipeline, s shape, changes int, seed uint64) rows {
	return byGroup(randomChanges(p, s, changes, seed))
}

func randomChanges(p *model.Pipeline, s shape, changes int, seed uint64) model.PCollection[upsert] {
	r := rand.New(rand.NewPCG(seed, 5))
	var events []simulate.Timed[upsert]
	for step := range changes {
		events = append(events, simulate.At(model.Timestamp(step), s.draw(r, step)))
	}
	return transforms.Read(p, simulate.Stream[upsert]{Events: events})
}

func TestJoinsSurviveCrashesAndSpilling(t *testing.T) {
	for _, j := range joins() {
		t.Run(j.name, func(t *testing.T) {
			simulate.Run(t, func(p *model.Pipeline) {
				simulate.Output(j.build(randomTable(p, shape{15, 4, 5}, 50, 1), randomTable(p, shape{12, 3, 5}, 40, 2)), simulate.Rows)
			}, simulate.Seeds(thorough.Size(2, 6)))
		})
	}
}

func TestAggregatesOfLargeGroupsSurviveCrashesAndSpilling(t *testing.T) {
	simulate.Run(t, func(p *model.Pipeline) {
		simulate.Output(transforms.CombinePerKey(randomTable(p, shape{150, 1, 900}, 520, 3), transforms.Max), simulate.Rows)
	}, simulate.Seeds(thorough.Size(3, 12)))
}

// The trigger lets checkpoints and evictions fall between a change and its pane.
func TestAJoinWithPendingChangesSurvivesCrashesAndSpilling(t *testing.T) {
	w := model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 5}}, Panes: model.Retracting}
	for _, j := range joins() {
		if j.on && (j.full || j.semi) {
			simulate.Run(t, func(p *model.Pipeline) {
				left, right := randomTable(p, shape{15, 2, 5}, 60, 1), randomTable(p, shape{12, 2, 5}, 50, 2)
				simulate.Output(j.build(transforms.Window(left, w), transforms.Window(right, w)), simulate.Rows)
			}, simulate.Seeds(thorough.Size(2, 8)))
		}
	}
}

// Each left key has one row, so that the join packs it, and each change of a customer moves its orders to another region.
func TestASumOfAForeignKeyJoinSurvivesCrashesAndSpilling(t *testing.T) {
	simulate.Run(t, func(p *model.Pipeline) {
		orders := transforms.UpsertTable(randomChanges(p, shape{30, 1, 8}, 140, 6), time.Hour)
		customers := transforms.UpsertTable(randomChanges(p, shape{8, 1, 3}, 60, 7), time.Hour)
		customerOf := func(_, customer int64) int64 { return customer }
		joined := transforms.JoinByForeignKey(orders, customers, customerOf, func(_, _, region int64) int64 { return region })
		byRegion := transforms.Map(joined, func(r row) row { return model.KVOf(r.Value, r.Key) })
		simulate.Output(transforms.CombinePerKey(byRegion, transforms.Sum), simulate.Rows)
		simulate.Output(byValue(orders, customers), simulate.Rows)
	}, simulate.Seeds(thorough.Size(2, 10)))
}
