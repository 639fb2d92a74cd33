package reference_test

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/suites/internal/reference"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// TestRetractionsEndAsBatch runs two chained retracting aggregations with a random task layout, and checks the final
// panes, which are those never retracted. The final panes of the first aggregation must contain each element that was
// not dropped, once per window. The final panes of the second must equal a batch computation over the final panes of
// the first. If no element was dropped as late, both aggregations must match a batch computation over the input.
func TestRetractionsEndAsBatch(t *testing.T) {
	check(t, func(t *rapid.T) {
		c := drawChain(t)
		if err := c.check(); err != nil {
			t.Fatalf("second strategy %v, reshuffled %v, key %% %d\n%v\n%v", c.again, c.reshuffled, c.fold, c.testCase, err)
		}
	})
}

// A chain is a test case with two chained aggregations whose triggers never finish.
type chain struct {
	testCase
	fold  int                      // the second aggregation's keys are the first one's sums modulo fold
	again *model.WindowingStrategy // the second aggregation's strategy; nil keeps the windows of the first
	// reshuffled reports whether a Reshuffle redistributes the panes of the first aggregation before they reach the
	// second.
	reshuffled bool
}

// unlimitedLateness is an allowed lateness that no element of any case exceeds.
const unlimitedLateness = time.Hour

func drawChain(t *rapid.T) chain {
	d := draw{t}
	c := chain{
		testCase: testCase{
			strategy: d.strategy(),
			second:   second(d.upTo(int(secondAggregationKinds)-1, "second")),
			late:     true,
			layout: layout{
				parallelism: d.between(1, 3, "parallelism"),
				batch:       1 + d.upTo(6, "batch"),
				groups:      pick(d, "groups", 128, 1, 3),
				drained:     d.upTo(3, "drained") == 1,
			},
			seed: uint64(d.upTo(1000, "seed")),
		},
		fold: pick(d, "fold", 4, 2, 1),
	}
	c.reshuffled = d.yes("reshuffled")
	s := &c.strategy
	s.Panes, s.MayFinish = model.Retracting, false
	if d.yes("forever") {
		s.Lateness = unlimitedLateness
		if d.yes("again") {
			c.again = d.again()
		}
	}
	if s.Trigger != nil && s.Trigger.Finishes(s.Lateness) {
		s.Trigger = triggers.Repeatedly{Trigger: s.Trigger}
	}
	draws := c.testCase // either trigger may need input steps that advance processing time
	if c.again != nil && usesProcessingTime(c.again.Trigger) {
		draws.strategy.Trigger = c.again.Trigger
	}
	c.steps = d.steps(draws)
	c.layout.restart = d.upTo(len(c.steps), "restart")
	c.layout.room = int64(d.upTo(3, "room")) * 1200
	return c
}

// again generates a windowing strategy for a second aggregation with its own windows. Its sessions shrink and split
// when panes of the first aggregation are retracted.
func (d draw) again() *model.WindowingStrategy {
	s := &model.WindowingStrategy{
		Windows:    windowing.Fixed{Size: us(d.between(1, 12, "size"))},
		Lateness:   unlimitedLateness,
		Panes:      model.Retracting,
		Timestamps: pick(d, "timestamps again", model.EndOfWindow, model.Earliest, model.Latest),
		Trigger:    pick[model.Trigger](d, "trigger again", nil, triggers.Always{}, triggers.AfterWatermark{Early: triggers.AfterCount{N: 2}, Late: triggers.AfterCount{N: 1}}),
	}
	if d.yes("any trigger") {
		s.Trigger = triggerDraw{d}.root()
		if s.Trigger != nil && s.Trigger.Finishes(s.Lateness) {
			s.Trigger = triggers.Repeatedly{Trigger: s.Trigger}
		}
		s.OnTime = pick(d, "on-time", model.IfNotEmpty, model.FireAlways)
		s.Closing = pick(d, "closing", model.IfNotEmpty, model.IfNotEmpty, model.FireAlways)
	}
	if d.yes("sessions") {
		s.Windows = windowing.Sessions{Gap: us(d.between(1, 12, "gap"))}
	}
	return s
}

func (c chain) check() error {
	var p model.Pipeline
	var first, second recording
	c.build(&p, &first, &second)
	if err := p.Err(); err != nil {
		return err
	}
	r, err := newRig(&p, c.layout, c.seed)
	if err != nil {
		return err
	}
	first.step, second.step = &r.step, &r.step
	if err := r.play(c.steps, nil); err != nil {
		return err
	}
	stands, err := standing(first.panes())
	if err != nil {
		return err
	}
	standsAgain, err := standing(second.panes())
	if err != nil {
		return err
	}
	strategy := c.strategy
	if c.again != nil {
		strategy = *c.again
	}
	want := batch(strategy, c.rekeyed(stands))
	for i := range want {
		want[i].Values = c.second.values(want[i].Values)
	}
	errs := []error{
		c.everyElementStands(stands, first.drops),
		same("what stands in the end behind the second", contents(want), contents(standsAgain)),
		same("drops of the second", []int64{0}, []int64{r.counts(secondName).Dropped}),
	}
	if c.strategy.Lateness == unlimitedLateness {
		errs = append(errs, same("what stands in the end behind the first", contents(batch(c.strategy, c.elements())), contents(stands)))
	}
	return firstOf(errs...)
}

func (c chain) build(p *model.Pipeline, first, second *recording) {
	var late model.LateData[number]
	in := transforms.Window(transforms.Read(p, &script{steps: c.steps}), c.strategy)
	groups := transforms.CombinePerKey(in, bags, model.Name(firstName), late.To())
	first.record(groups)
	first.recordDrops(late)
	sums := transforms.Map(groups, func(l lists) number { return number{Key: total(l.Value) % c.fold, Value: total(l.Value)} })
	if c.reshuffled {
		sums = transforms.Reshuffle(sums)
	}
	if c.again != nil {
		sums = transforms.Window(sums, *c.again)
	}
	second.record(c.second.of(sums))
}

// rekeyed returns the panes as elements for the second aggregation.
func (c chain) rekeyed(panes []reference.Pane) (list []reference.Element) {
	for _, p := range panes {
		e := reference.Element{Key: total(p.Values) % c.fold, Value: total(p.Values), At: p.At}
		if c.again == nil {
			e.Window = p.Window
		}
		list = append(list, e)
	}
	return list
}
