package blockengine

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// addTaskCounts adds a task's counters to the job's totals. The ended argument is true if the task is being discarded.
// Its buffered elements are then left out, because the replacement task will count them.
func (r *execution) addTaskCounts(t *blocks.Task, ended bool) {
	t.VisitCounts(func(n *model.Node, c engine.Counts) {
		if ended {
			c.Waiting = 0
		}
		sum := r.counts[n]
		sum.Add(c)
		r.counts[n] = sum
	})
}

// report returns the job's counters, without timings.
func (r *execution) report(err error) (rep runners.Report) {
	rep.State = runners.Finished
	if err != nil {
		rep.State = runners.Failed
	}
	for _, n := range r.job.Plan.Pipeline.Nodes() {
		c := r.counts[n]
		if c.Windowless > 0 {
			rep.Windowless = append(rep.Windowless, runners.WindowlessReport{Name: n.Name, Elements: c.Windowless})
		}
		if c.UnmatchedRetractions > 0 {
			rep.Unmatched = append(rep.Unmatched, runners.UnmatchedReport{Name: n.Name, Retractions: c.UnmatchedRetractions})
		}
		switch n.Spec.(type) {
		case engine.SourceSpec:
			rep.Sources = append(rep.Sources, runners.SourceReport{Name: n.Name, Elements: c.Read})
		case engine.SinkSpec:
			rep.Sinks = append(rep.Sinks, runners.SinkReport{Name: n.Name, Elements: c.Written})
		case engine.ExchangeSpec:
			if !engine.IsRedistributionOnly(n) {
				rep.Groupings = append(rep.Groupings, runners.GroupingReport{
					Name: n.Name, OnTime: c.OnTime, Late: c.Late, Dropped: c.Dropped, Panes: c.Panes, Waiting: c.Waiting,
					DroppedRetractions: c.DroppedRetractions, ExpectsDrops: n.ExpectsDrops,
				})
			}
		}
	}
	return rep
}
