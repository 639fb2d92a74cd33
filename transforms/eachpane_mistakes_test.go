package transforms_test

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A second aggregation is allowed only if the first one fires a single pane per window.
func TestTransformsWithSeveralPanes(t *testing.T) {
	never := model.WindowingStrategy{Windows: minutes, Trigger: triggers.Never{}, Lateness: time.Hour, Panes: model.Discarding}
	first := model.WindowingStrategy{Windows: minutes, Trigger: triggers.AfterCount{N: 1}, MayFinish: true, Panes: model.Discarding}
	closed := model.WindowingStrategy{Windows: minutes, Trigger: triggers.AfterWatermark{}, MayFinish: true, Lateness: time.Hour, Panes: model.Discarding}
	sessionsOf := func(s model.WindowingStrategy) model.WindowingStrategy {
		s.Windows = sessions
		return s
	}
	for _, c := range []struct {
		strategy model.WindowingStrategy
		once     bool
	}{
		{model.WindowingStrategy{Windows: minutes}, true},
		{model.WindowingStrategy{Windows: sessions}, true},
		{model.WindowingStrategy{Windows: minutes, Lateness: time.Hour, Panes: model.Accumulating}, false},
		{never, true},
		{sessionsOf(never), true},
		{first, true},
		{sessionsOf(first), false},
		{closed, true},
		{sessionsOf(closed), false},
		{model.WindowingStrategy{Windows: minutes, Trigger: triggers.AfterWatermark{Late: triggers.Always{}}, Panes: model.Discarding}, true},
		{model.WindowingStrategy{Windows: minutes, Trigger: triggers.AfterWatermark{Early: triggers.Always{}}, Panes: model.Discarding}, false},
		{model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Discarding}, false},
	} {
		var p model.Pipeline
		summed := transforms.CombinePerKey(transforms.Window(pairs(&p), c.strategy), transforms.Sum)
		transforms.Count(transforms.Keys(summed))
		if err := p.Err(); (err == nil) != c.once {
			t.Errorf("a count downstream of %v: %v", c.strategy, err)
		}
	}
}

// An aggregation that fires a single pane per window emits no retractions.
func TestTransformsThatRetract(t *testing.T) {
	var p model.Pipeline
	perMinute := transforms.CombinePerKey(intoPanes(pairs(&p), model.Retracting), transforms.Sum)
	perHour := transforms.Window(perMinute, model.WindowingStrategy{Windows: hours, Panes: model.Retracting})
	sums := transforms.CombinePerKey(perHour, transforms.Sum)
	nothing := func(context.Context, model.Element[order]) error { return nil }
	transforms.ForEachElement(sums, nothing)
	if err := p.Err(); err != nil {
		t.Error(err)
	}
	transforms.ForEachElement(perHour, nothing)
	if p.Err() == nil {
		t.Error("retractions from the one-minute windows were accepted as new elements")
	}
	transforms.ForEachElement(perHour, nothing, model.WithRetractions())
}
