package upgrade

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/model"
)

// A new pipeline version may change the allowed lateness or the trigger. This file determines which state remains
// compatible.

// A formerTrigger is a placeholder that has only a trigger's description.
type formerTrigger struct {
	model.Trigger
	description string
}

func (t formerTrigger) String() string { return t.description }

// hasCompatibleWindows reports whether n can restore the state of the checkpointed transform. The two windowing
// strategies may differ only in the allowed lateness, or in the trigger if the state layout stays the same.
func hasCompatibleWindows(saved Transform, n *Node) bool {
	if saved.Windows == n.Windows {
		return true
	}
	now := n.strategy()
	if now == nil {
		return false
	}
	s, trigger := *now, n.Trigger
	s.Lateness = saved.Lateness
	if saved.Trigger != trigger {
		s.Trigger = nil
		if (saved.Trigger == "" || trigger == "") && n.LiftsByDefault {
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
func windowingChanges(saved Transform, n *Node) (changes []*Note) {
	now := n.strategy()
	if now == nil || saved.Windows == "" {
		return nil
	}
	if now.Lateness != saved.Lateness {
		changes = append(changes, note(OtherLateness, Text(saved.Lateness.String()), Text(now.Lateness.String())))
	}
	if trigger := n.Trigger; trigger != saved.Trigger {
		changes = append(changes, note(OtherTrigger, triggerNote(saved.Trigger), triggerNote(trigger)))
	}
	return changes
}

// changedDuringPartialAdvance reports whether n's allowed lateness or trigger has changed since a checkpoint that was
// taken in the middle of a watermark advance. The keys in such a checkpoint are at different watermarks, so no single
// watermark determines which windows had expired or where the trigger restarts.
func changedDuringPartialAdvance(saved Transform, n *Node) bool {
	now := n.strategy()
	return now != nil && (now.Lateness != saved.Lateness || n.Trigger != saved.Trigger) && saved.Progress.IsMidway
}

// strategy returns the windowing strategy of an aggregation, or nil for other transforms.
func (n *Node) strategy() *model.WindowingStrategy {
	if n.Windows == "" {
		return nil
	}
	return &n.Inputs[0].Strategy
}

func triggerNote(trigger string) *Note { return cmp.Or(verbatim(trigger), note(DefaultTrigger)) }
