// Package triggers provides the standard triggers, which determine when a window emits a pane. A trigger is plain
// data with pure methods, so it can be printed, compared and sent to workers. The engine stores its state per key
// and window. To write another, see [model.Trigger].
//
// Invariant: a trigger depends only on its [model.TriggerContext]. It never reads a clock, and requests wakeups
// instead.
//
// [Default] and [AfterWatermark] suit most pipelines. The others are building blocks: [AfterCount],
// [AfterProcessingTime] and similar triggers finish after firing once, and [Repeatedly] restarts them.
package triggers

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
)

// triggerDefaults provides no-op defaults for the methods of a trigger.
type triggerDefaults struct{}

func (triggerDefaults) Subtriggers() []model.Trigger                       { return nil }
func (triggerDefaults) Finishes(time.Duration) bool                        { return false }
func (triggerDefaults) Validate() error                                    { return nil }
func (triggerDefaults) OnElement(*model.TriggerContext)                    {}
func (triggerDefaults) OnMerge(*model.TriggerContext, []model.TriggerCell) {}
func (triggerDefaults) OnFire(*model.TriggerContext)                       {}

// formatCompositeTrigger formats a composite trigger like a function call, with the subtriggers as arguments.
func formatCompositeTrigger(name string, ts ...model.Trigger) string {
	var b strings.Builder
	b.WriteString(name)
	b.WriteByte('(')
	for i, t := range ts {
		if i > 0 {
			b.WriteString(", ")
		}
		if t == nil {
			b.WriteString("nil")
			continue
		}
		b.WriteString(t.String())
	}
	b.WriteByte(')')
	return b.String()
}

// validateSubtriggers validates the number and the fields of a composite's subtriggers.
func validateSubtriggers(name string, atLeast int, ts []model.Trigger) error {
	var errs []error
	if len(ts) < atLeast {
		errs = append(errs, fmt.Errorf("%s has %s; it needs at least %d", name, plural.Format(len(ts), "trigger"), atLeast))
	}
	for i, t := range ts {
		if t == nil {
			errs = append(errs, fmt.Errorf("trigger %d of %s is nil; remove it", i+1, name))
			continue
		}
		if err := t.Validate(); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// forEachUnfinishedSubtrigger calls f with every subtrigger that has not finished.
func forEachUnfinishedSubtrigger(c *model.TriggerContext, f func(i int, s *model.TriggerContext)) {
	for i := range c.Trigger().Subtriggers() {
		if s := c.Sub(i); !s.Cell().Finished {
			f(i, s)
		}
	}
}

// Each trigger that can finish uses the Count field of its model.TriggerCell to count the elements that it has
// received.

// mergeLeafTrigger merges the finished flag of a trigger without subtriggers from one of the windows being merged. It
// reports whether the trigger was unfinished in that window, in which case the caller must also merge the rest of the
// trigger's state. The merged trigger is finished only if it was finished in all the windows being merged.
func mergeLeafTrigger(c *model.TriggerContext, from []model.TriggerCell) bool {
	cell := c.Cell()
	switch {
	case from[0].Finished:
		cell.Finished = cell.Finished || cell.Count == 0
		return false
	case cell.Finished:
		c.Reset()
	}
	return true
}

// These flags record why a composite trigger finished. They are stored in the At field of the trigger's
// model.TriggerCell.
const (
	// finishedByWindowEnd means that the composite fired only because the watermark reached the end of the window. Merging into a
	// window that has not ended reactivates it.
	finishedByWindowEnd model.Timestamp = 1 << iota
	// finishedByMain means that an OrFinally finished because its Main did. It is reactivated if a merge reactivates Main.
	finishedByMain
)

// markFinished marks a composite trigger as finished when it fires. It must be called before the OnFire methods of the
// subtriggers.
func markFinished(c *model.TriggerContext) {
	cell := c.Cell()
	cell.Finished = true
	if !c.FiresBeforeEnd() {
		cell.At = finishedByWindowEnd
	}
}

// mergeCompositeTrigger merges a pre-merge window's state into a composite trigger that finishes as a whole (AfterAll,
// AfterAny or OrFinally). A trigger that finished because its window ended is
// reactivated if the merged window has not ended.
func mergeCompositeTrigger(c *model.TriggerContext, from []model.TriggerCell) {
	cell, was := c.Cell(), from[0]
	if !was.Finished || was.At&finishedByWindowEnd != 0 && c.Watermark < c.Window.End {
		if cell.Finished {
			c.Reset()
		}
		cell.Count += max(was.Count, 1) // a nonzero Count means that a pre-merge window was merged in
		mergeSubtriggers(c, from)
		return
	}
	if cell.Count > 0 && !cell.Finished || cell.At != 0 && was.At == 0 {
		return
	}
	if cell.At == 0 && was.At != 0 {
		c.Reset()
	}
	cell.Finished = true
	cell.At |= was.At
	mergeSubtriggers(c, from) // needed if a later merge reactivates the trigger
}

// mergeSubtriggers merges the given trigger state, which belongs to one of the windows being merged, into each
// subtrigger.
func mergeSubtriggers(c *model.TriggerContext, from []model.TriggerCell) {
	for i := range c.Trigger().Subtriggers() {
		s := c.Sub(i)
		s.Trigger().OnMerge(s, c.SubCells(from, i))
	}
}
