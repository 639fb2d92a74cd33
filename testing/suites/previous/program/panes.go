package main

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

var windowsByName = map[string]model.WindowFn{
	"fixed":    windowing.Fixed{Size: time.Minute},
	"sliding":  windowing.Sliding{Size: time.Minute, Every: 20 * time.Second},
	"sessions": windowing.Sessions{Gap: 8 * time.Second},
}

var triggersByName = map[string]model.Trigger{
	"default":  nil,
	"early":    triggers.AfterWatermark{Early: triggers.AfterProcessingTime{Delay: time.Second}, Late: triggers.Always{}},
	"periodic": triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: 2 * time.Second}},
	"counted":  triggers.Repeatedly{Trigger: triggers.AfterCount{N: 7}},
}

// buildPanes aggregates a scripted stream in windows. The answer has every pane.
func (s *spec) buildPanes(p *model.Pipeline, result *answer) {
	random := rand.New(rand.NewPCG(s.seed, 0))
	strategy := model.WindowingStrategy{Windows: windowsByName[s.windows], Trigger: triggersByName[s.trigger]}
	if strategy.Trigger != nil {
		strategy.Lateness = time.Duration(random.IntN(3)) * 10 * time.Second
		strategy.Panes = []model.PaneMode{model.Discarding, model.Accumulating}[random.IntN(2)]
	}

	panes := aggregate(transforms.Window(s.script(p, random), strategy), s.operator)
	transforms.ForEachElement(panes, func(_ context.Context, e model.Element[row]) error {
		result.add(1, int64(e.Window.Start), int64(e.Window.End), e.Value.Key, e.Pane.Index, int(e.Pane.Timing), e.Value.Value)
		return nil
	})
}

// script returns a stream whose rows arrive in steps, out of order and sometimes late.
func (s *spec) script(p *model.Pipeline, random *rand.Rand) rows {
	seconds := func(from, to int) time.Duration { return time.Duration(from+random.IntN(to-from)) * time.Second }
	stream := streamtest.NewStream[row](p)
	watermark := time.Minute
	for left := s.rows; left > 0; {
		step := make([]row, min(1+random.Int64N(40), left))
		for i := range step {
			step[i] = row{Key: keyOf(s.group(random)), Value: random.Int64N(1000)}
		}
		left -= int64(len(step))
		stream.Add(streamtest.At(watermark+seconds(-15, 45)), step...)

		switch random.IntN(3) {
		case 0:
			watermark += seconds(1, 20)
			stream.Watermark(streamtest.At(watermark))
		case 1:
			stream.Elapse(seconds(1, 3))
		}
	}
	return stream.End()
}
