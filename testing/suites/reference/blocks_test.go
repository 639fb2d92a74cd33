package reference_test

import (
	"context"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/testutil/blockengine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// TestBlocksAgreeWithReference runs random pipelines on a test runner that uses one task per key group, serializes the
// data between tasks, and discards the tasks between bundles.
func TestBlocksAgreeWithReference(t *testing.T) {
	check(t, func(t *rapid.T) {
		c := drawCase(t)
		c.layout.drained = true
		if err := c.checkByBlocks(t.Context()); err != nil {
			t.Fatalf("%v\n%v", c, err)
		}
	})
}

func (c testCase) checkByBlocks(ctx context.Context) error {
	var p model.Pipeline
	step := 0
	got := recording{step: &step}
	c.build(&p, &got)
	if err := p.Err(); err != nil {
		return err
	}
	var watermarks []model.Timestamp
	e := blockengine.Engine{Seed: c.seed, Groups: c.layout.parallelism, Jumps: true, Settled: func(w model.Timestamp) {
		watermarks = append(watermarks, w)
		step++
	}}
	report, err := e.Run(ctx, &p)
	if err != nil {
		return err
	}
	return c.agrees(&got, func(name string) engine.Counts { return countsOf(report, name) }, watermarks)
}

// countsOf returns the counters of the named aggregation.
func countsOf(r runners.Report, name string) (c engine.Counts) {
	for _, g := range r.Groupings {
		if g.Name == name {
			c = engine.Counts{OnTime: g.OnTime, Late: g.Late, Dropped: g.Dropped, DroppedRetractions: g.DroppedRetractions, Panes: g.Panes, Waiting: g.Waiting}
		}
	}
	for _, w := range r.Windowless {
		if w.Name == name {
			c.Windowless = w.Elements
		}
	}
	return c
}
