package plan

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// A TimeFilter marks a transform whose result changes with processing time, even after its input has ended.
type TimeFilter struct {
	// Interval returns the interval of a row, which is given as a pointer to an input element. The filter drops rows whose
	// interval has passed, so only a digest of the intervals shows an edit that affects them. The field is nil if edits are
	// detected in another way.
	Interval func(row any) (from, until model.Timestamp)
	// IntervalAfter is set if a row may have several intervals. It returns the first one that ends after the given time, or
	// an empty one.
	IntervalAfter func(row any, after model.Timestamp) (from, until model.Timestamp)
}

func (*TimeFilter) isAnnotation() {}

// TimeFilterOf returns the [TimeFilter] of n, or nil.
func TimeFilterOf(n *model.Node) *TimeFilter {
	if all := annotationsOf[*TimeFilter](n); all != nil {
		return all[0]
	}
	return nil
}

// markOutlivingStages sets Stage.OutlivesInput and Stage.EndAwaitedBy. The stages are in topological order.
func (pl *Plan) markOutlivingStages() {
	runsOn := slices.ContainsFunc(pl.Stages, func(s *Stage) bool { return s.Head.Class == model.Source && hasUnboundedOutput(s.Head) })
	for _, s := range pl.Stages {
		s.isKeptOpen = slices.ContainsFunc(s.Feeds, func(f StageInput) bool { return f.From.isKeptOpen })
		if !runsOn || s.isKeptOpen || TimeFilterOf(s.Head) == nil || hasUnboundedOutput(s.Head) {
			continue
		}
		s.EndAwaitedBy = findAwaitsEnd(s.Head)
		s.OutlivesInput = s.EndAwaitedBy == nil
		s.isKeptOpen = s.OutlivesInput
	}
}

// EndsWithJob reports whether the stage, or one upstream of it, outlives its input.
func (s *Stage) EndsWithJob() bool { return s.isKeptOpen }

// IsKeptOpen reports whether an input of the stage comes from a stage that outlives its input.
func (s *Stage) IsKeptOpen(input *model.Collection) bool {
	return slices.ContainsFunc(s.Feeds, func(f StageInput) bool { return s.Head.Inputs[f.Port] == input && f.From.isKeptOpen })
}

func hasUnboundedOutput(n *model.Node) bool {
	return slices.ContainsFunc(n.Outputs, func(c *model.Collection) bool { return c.Unbounded })
}

// findAwaitsEnd returns a transform downstream of n that withholds results until the watermark of n advances, or nil.
func findAwaitsEnd(n *model.Node) *model.Node {
	for _, c := range n.Outputs {
		for _, consumer := range c.Consumers {
			next := consumer.Node

			// A side input without panes becomes ready only at the end of its window.
			if next.Traits.LooksUp && consumer.Port > 0 && !c.Windowing.Grouped {
				return next
			}
			if hasUnboundedOutput(next) {
				continue
			}
			strategy := c.Windowing.Strategy
			updatesEarly := strategy.Panes == model.Retracting && firesWithoutWatermark(strategy.Trigger)
			if next.Traits.AwaitsTime || next.Traits.AwaitsWindows && !updatesEarly {
				return next
			}
			if found := findAwaitsEnd(next); found != nil {
				return found
			}
		}
	}
	return nil
}

// firesWithoutWatermark reports whether processing time alone makes a trigger fire for a single element.
func firesWithoutWatermark(trigger model.Trigger) bool {
	if trigger == nil {
		return false
	}
	var wake model.Wakeups
	tree := model.NewTriggerTree(trigger)
	cells := make([]model.TriggerCell, tree.Size())
	c := tree.Root(model.GlobalWindow, model.MinTimestamp, 0, cells, &wake)
	trigger.OnElement(c)
	c.Set(model.GlobalWindow, model.MinTimestamp, model.EndOfGlobalWindow, cells, &wake)
	return trigger.ShouldFire(c)
}
