package checkpointer

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
	"github.com/millrace/millrace/triggers"
)

// A delayedOutput tracks the aggregations that emit the results of a load only after a delay, as with EMIT AFTER DELAY. An
// earlier correction of their sinks would delete those results.
type delayedOutput struct {
	// stages have yet to emit, and are in topological order.
	stages []*plan.Stage
	// due is the latest time of a timer that the load has set in the first stage. It is 0 until that stage has all its input.
	due model.Timestamp
}

// add includes a stage if it has a delay.
func (d *delayedOutput) add(s *plan.Stage) {
	if delayOf(s) > 0 {
		d.stages = append(d.stages, s)
	}
}

// precedes reports whether all delayed results of the load precede checkpoint x. The sources must have loaded.
func (d *delayedOutput) precedes(x *scheduler.PendingCheckpoint, now model.Timestamp) bool {
	for len(d.stages) > 0 {
		s := d.stages[0]
		if d.due == 0 {
			d.due = now.Add(delayOf(s))
		}
		if slices.ContainsFunc(x.Stages[s.ID].Tasks, func(t *scheduler.TaskSnapshot) bool { return !t.Done && t.NextTimer <= d.due }) {
			return false
		}
		*d = delayedOutput{stages: d.stages[1:]}
	}
	return true
}

func delayOf(s *plan.Stage) time.Duration {
	if !s.Head.Traits.AwaitsWindows {
		return 0
	}
	return longestDelay(s.Head.Inputs[0].Windowing.Strategy.Trigger)
}

func longestDelay(trigger model.Trigger) (longest time.Duration) {
	switch t := trigger.(type) {
	case nil:
	case triggers.AfterProcessingTime:
		longest = t.Delay + t.Align
	default:
		for _, sub := range t.Subtriggers() {
			longest = max(longest, longestDelay(sub))
		}
	}
	return longest
}
