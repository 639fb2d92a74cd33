package triggers

import (
	"time"

	"github.com/millrace/millrace/model"
)

// AfterWatermark fires when the watermark passes the end of the window. Before that time, it also fires whenever its
// Early trigger does, and afterwards whenever its Late trigger does. Each of those triggers is reset when it finishes.
// If Early is nil, there are no early panes. If Late is nil, AfterWatermark finishes after the on-time pane.
//
// If early panes have emitted all elements of a key, there is no on-time pane, unless OnTime in the
// [model.WindowingStrategy] is [model.FireAlways].
type AfterWatermark struct{ Early, Late model.Trigger }

// The state of an AfterWatermark is its own model.TriggerCell, followed by the state of the Early and Late triggers, if
// set. The Count field of its own TriggerCell is 1 once the on-time pane has fired.

func (t AfterWatermark) String() string {
	s := "watermark("
	if t.Early != nil {
		s += "early " + t.Early.String()
	}
	if t.Late != nil {
		if t.Early != nil {
			s += ", "
		}
		s += "late " + t.Late.String()
	}
	return s + ")"
}

// Validate implements [model.Trigger].
func (t AfterWatermark) Validate() error {
	return validateSubtriggers("AfterWatermark", 0, t.Subtriggers())
}

// Subtriggers implements [model.Trigger].
func (t AfterWatermark) Subtriggers() []model.Trigger {
	var subs []model.Trigger
	if t.Early != nil {
		subs = append(subs, t.Early)
	}
	if t.Late != nil {
		subs = append(subs, t.Late)
	}
	return subs
}

// activeSubtrigger returns the context and index of the active subtrigger, or nil: Early before the on-time pane, and
// Late after it. If a merge extends the window past the watermark, Early is active again.
func (t AfterWatermark) activeSubtrigger(c *model.TriggerContext) (part *model.TriggerContext, i int) {
	fired := c.Cell().Count > 0
	switch {
	case fired && t.Late == nil, !fired && t.Early == nil:
		return nil, 0
	case fired && t.Early != nil:
		i = 1
	}
	return c.Sub(i), i
}

// Finishes implements [model.Trigger].
func (t AfterWatermark) Finishes(lateness time.Duration) bool { return t.Late == nil && lateness > 0 }

// OnElement implements [model.Trigger].
func (t AfterWatermark) OnElement(c *model.TriggerContext) {
	if a, _ := t.activeSubtrigger(c); a != nil {
		a.Trigger().OnElement(a)
	}
}

// OnMerge implements [model.Trigger]. The state of a subtrigger that is inactive in the merged window is discarded.
func (t AfterWatermark) OnMerge(c *model.TriggerContext, from []model.TriggerCell) {
	cell, fired := c.Cell(), from[0].Count > 0
	if fired && c.Watermark >= c.Window.End {
		cell.Count = 1
		cell.Finished = t.Late == nil
	}
	if a, i := t.activeSubtrigger(c); a != nil && fired == (cell.Count > 0) {
		a.Trigger().OnMerge(a, c.SubCells(from, i))
	}
}

// ShouldFire implements [model.Trigger].
func (t AfterWatermark) ShouldFire(c *model.TriggerContext) bool {
	if c.Cell().Count == 0 && isPastWindowEnd(c) {
		return true
	}
	a, _ := t.activeSubtrigger(c)
	return a != nil && a.Trigger().ShouldFire(a)
}

// OnFire implements [model.Trigger].
func (t AfterWatermark) OnFire(c *model.TriggerContext) {
	cell := c.Cell()
	a, _ := t.activeSubtrigger(c)
	if cell.Count == 0 && c.Watermark >= c.Window.End {
		cell.Count = 1
		cell.Finished = t.Late == nil
		if a != nil {
			a.Reset()
		}
		return
	}
	a.Trigger().OnFire(a)
	if a.Cell().Finished {
		a.Reset()
	}
}
