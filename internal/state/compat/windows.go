package compat

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
)

// A new pipeline version may change the allowed lateness or the trigger. This file determines which state remains
// compatible and which windows stay expired.

// windowingStrategyOf returns the windowing strategy of an aggregation, or nil for other transforms.
func windowingStrategyOf(n *model.Node) *model.WindowingStrategy {
	if _, ok := n.Spec.(engine.ExchangeSpec); !ok || len(n.Inputs) == 0 {
		return nil
	}
	return &n.Inputs[0].Windowing.Strategy
}

// describeWindows describes the windowing strategy of an aggregation. It returns "" for other transforms.
func describeWindows(n *model.Node) string {
	if s := windowingStrategyOf(n); s != nil {
		return s.String()
	}
	return ""
}

// describeTrigger describes the trigger of s. It returns "" if that is the default one.
func describeTrigger(s *model.WindowingStrategy) string {
	if _, isDefault := s.Trigger.(triggers.Default); s.Trigger == nil || isDefault {
		return ""
	}
	return s.Trigger.String()
}

// A formerTrigger is a placeholder that has only a trigger's description.
type formerTrigger struct {
	model.Trigger
	description string
}

func (t formerTrigger) String() string { return t.description }

// hasCompatibleWindows reports whether n can restore the state of the checkpointed transform. The two windowing
// strategies may differ only in the allowed lateness, or in the trigger if the state layout stays the same.
func hasCompatibleWindows(saved checkpoint.Transform, n *model.Node) bool {
	if saved.Windows == describeWindows(n) {
		return true
	}
	now := windowingStrategyOf(n)
	if now == nil {
		return false
	}
	s, trigger := *now, describeTrigger(now)
	s.Lateness = saved.Lateness
	if saved.Trigger != trigger {
		s.Trigger = nil
		if (saved.Trigger == "" || trigger == "") && engine.UsesCombinerLifting(&model.Windowing{Strategy: s}) {
			return false // the default trigger's state is stored by window; other triggers' state is stored by key
		}
		if saved.Trigger != "" {
			s.Trigger = formerTrigger{description: saved.Trigger}
		}
	}
	if saved.Windows == s.String() {
		return true
	}
	onePane := saved.Trigger == "" && saved.Lateness == 0 || trigger == "" && now.Lateness == 0
	if !onePane || s.Panes == model.Retracting {
		return false
	}
	// The accumulation mode is irrelevant for windows with a single pane.
	return slices.ContainsFunc([]model.PaneMode{0, model.Discarding, model.Accumulating}, func(p model.PaneMode) bool {
		s.Panes = p
		return saved.Windows == s.String()
	})
}

// windowingChanges describes the changes to the allowed lateness and the trigger.
func windowingChanges(saved checkpoint.Transform, n *model.Node) (changes []string) {
	now := windowingStrategyOf(n)
	if now == nil || saved.Windows == "" {
		return nil
	}
	if now.Lateness != saved.Lateness {
		changes = append(changes, fmt.Sprintf("the lateness was %v and is now %v", saved.Lateness, now.Lateness))
	}
	if trigger := describeTrigger(now); trigger != saved.Trigger {
		changes = append(changes, fmt.Sprintf("the trigger was %s and is now %s; it is reset in open windows", cmp.Or(saved.Trigger, "the default"), cmp.Or(trigger, "the default")))
	}
	return changes
}

// changedDuringPartialAdvance reports whether n's allowed lateness or trigger has changed since a checkpoint that was
// taken in the middle of a watermark advance. The keys in such a checkpoint are at different watermarks, so no single
// watermark determines which windows had expired or where the trigger restarts.
func changedDuringPartialAdvance(from *checkpoint.Manifest, saved checkpoint.Transform, n *model.Node) bool {
	now := windowingStrategyOf(n)
	return now != nil && (now.Lateness != saved.Lateness || describeTrigger(now) != saved.Trigger) &&
		slices.ContainsFunc(from.Stages, func(s checkpoint.Stage) bool { return s.Name == n.Name && len(s.Midway) > 0 })
}

// recordExpiredWindows records the windows that expired before the allowed lateness was increased.
func (f *RestorePlan) recordExpiredWindows(pl *plan.Plan) {
	for i := range f.Transforms {
		now := &f.Transforms[i]
		saved := f.transform(now.Name)
		if saved == nil || saved.Windows == "" {
			continue
		}
		now.ExpiredUntil = saved.ExpiredUntil
		s := slices.IndexFunc(pl.Stages, func(s *plan.Stage) bool { return s.Head.Name == now.Name })
		if s >= 0 && now.Lateness > saved.Lateness {
			now.ExpiredUntil = max(now.ExpiredUntil, f.stageProgress[pl.Stages[s]].HighestWatermark().Add(-saved.Lateness))
		}
	}
}

// ExpiredUntil returns the end of the last window that n expired before its allowed lateness was increased.
func (f *RestorePlan) ExpiredUntil(n *model.Node) model.Timestamp {
	if f == nil {
		return model.MinTimestamp
	}
	return findTransform(f.Transforms, n.Name).ExpiredUntil
}

// DueTimesChanged reports whether the trigger or allowed lateness has changed for the transform that owns the named
// state. Such a change affects the times at which the state's windows fire and expire.
func (f *RestorePlan) DueTimesChanged(cell string) bool {
	name := transformOf(cell)
	saved := f.transform(name)
	if saved == nil {
		return false
	}
	now := findTransform(f.Transforms, name)
	return now != nil && (now.Lateness != saved.Lateness || now.Trigger != saved.Trigger)
}
