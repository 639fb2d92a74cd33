package triggers

import (
	"time"

	"github.com/millrace/millrace/model"
)

// Repeatedly fires whenever Trigger fires, and resets it when it finishes. It never finishes.
type Repeatedly struct {
	triggerDefaults
	Trigger model.Trigger
}

func (t Repeatedly) String() string { return formatCompositeTrigger("repeatedly", t.Trigger) }

// Validate implements [model.Trigger].
func (t Repeatedly) Validate() error { return validateSubtriggers("Repeatedly", 1, t.Subtriggers()) }

// Subtriggers implements [model.Trigger].
func (t Repeatedly) Subtriggers() []model.Trigger { return []model.Trigger{t.Trigger} }

// OnElement implements [model.Trigger].
func (t Repeatedly) OnElement(c *model.TriggerContext) { t.Trigger.OnElement(c.Sub(0)) }

// OnMerge implements [model.Trigger].
func (t Repeatedly) OnMerge(c *model.TriggerContext, from []model.TriggerCell) {
	mergeSubtriggers(c, from)
}

// ShouldFire implements [model.Trigger].
func (t Repeatedly) ShouldFire(c *model.TriggerContext) bool { return t.Trigger.ShouldFire(c.Sub(0)) }

// OnFire implements [model.Trigger].
func (t Repeatedly) OnFire(c *model.TriggerContext) {
	s := c.Sub(0)
	t.Trigger.OnFire(s)
	if s.Cell().Finished {
		s.Reset()
	}
}

// AfterAll fires once, when all of its subtriggers are ready, and then finishes. If a merge extends a session window
// past the watermark, AfterAll waits again for the subtriggers that depend on the end of the window.
type AfterAll []model.Trigger

func (t AfterAll) String() string { return formatCompositeTrigger("all", t...) }

// Validate implements [model.Trigger].
func (t AfterAll) Validate() error { return validateSubtriggers("AfterAll", 1, t) }

// Subtriggers implements [model.Trigger].
func (t AfterAll) Subtriggers() []model.Trigger { return t }

// Finishes implements [model.Trigger]. It conservatively returns true, because it cannot detect a subtrigger that
// never fires.
func (t AfterAll) Finishes(time.Duration) bool { return true }

// OnElement implements [model.Trigger].
func (t AfterAll) OnElement(c *model.TriggerContext) {
	c.Cell().Count++
	forEachUnfinishedSubtrigger(c, func(i int, s *model.TriggerContext) { t[i].OnElement(s) })
}

// OnMerge implements [model.Trigger].
func (t AfterAll) OnMerge(c *model.TriggerContext, from []model.TriggerCell) {
	mergeCompositeTrigger(c, from)
}

// ShouldFire implements [model.Trigger].
func (t AfterAll) ShouldFire(c *model.TriggerContext) bool {
	all := true
	forEachUnfinishedSubtrigger(c, func(i int, s *model.TriggerContext) { all = t[i].ShouldFire(s) && all })
	return all
}

// OnFire implements [model.Trigger].
func (t AfterAll) OnFire(c *model.TriggerContext) {
	markFinished(c)
	forEachUnfinishedSubtrigger(c, func(i int, s *model.TriggerContext) { t[i].OnFire(s) })
}

// AfterAny fires once, when any of its subtriggers is ready, and then finishes. If it fired only because a session
// window ended, it is reactivated when a merge extends that window past the watermark.
type AfterAny []model.Trigger

func (t AfterAny) String() string { return formatCompositeTrigger("any", t...) }

// Validate implements [model.Trigger].
func (t AfterAny) Validate() error { return validateSubtriggers("AfterAny", 1, t) }

// Subtriggers implements [model.Trigger].
func (t AfterAny) Subtriggers() []model.Trigger { return t }

// Finishes implements [model.Trigger].
func (t AfterAny) Finishes(time.Duration) bool { return true }

// OnElement implements [model.Trigger].
func (t AfterAny) OnElement(c *model.TriggerContext) {
	c.Cell().Count++
	forEachUnfinishedSubtrigger(c, func(i int, s *model.TriggerContext) { t[i].OnElement(s) })
}

// OnMerge implements [model.Trigger].
func (t AfterAny) OnMerge(c *model.TriggerContext, from []model.TriggerCell) {
	mergeCompositeTrigger(c, from)
}

// ShouldFire implements [model.Trigger].
func (t AfterAny) ShouldFire(c *model.TriggerContext) bool {
	any := false
	forEachUnfinishedSubtrigger(c, func(i int, s *model.TriggerContext) { any = t[i].ShouldFire(s) || any })
	return any
}

// OnFire implements [model.Trigger]. Subtriggers that did not fire are reset.
func (t AfterAny) OnFire(c *model.TriggerContext) {
	markFinished(c)
	forEachUnfinishedSubtrigger(c, func(i int, s *model.TriggerContext) {
		if t[i].ShouldFire(s) {
			t[i].OnFire(s)
		} else {
			s.Reset()
		}
	})
}

// AfterEach runs its subtriggers in order, each until it finishes. It finishes when the last one does.
type AfterEach []model.Trigger

func (t AfterEach) String() string { return formatCompositeTrigger("each", t...) }

// Validate implements [model.Trigger].
func (t AfterEach) Validate() error { return validateSubtriggers("AfterEach", 1, t) }

// Subtriggers implements [model.Trigger].
func (t AfterEach) Subtriggers() []model.Trigger { return t }

// Finishes implements [model.Trigger].
func (t AfterEach) Finishes(lateness time.Duration) bool {
	for _, s := range t {
		if !s.Finishes(lateness) {
			return false
		}
	}
	return true
}

// firstUnfinished returns the index of the first unfinished subtrigger, or len(t).
func (t AfterEach) firstUnfinished(c *model.TriggerContext) int {
	for i := range t {
		if !c.Sub(i).Cell().Finished {
			return i
		}
	}
	return len(t)
}

// OnElement implements [model.Trigger].
func (t AfterEach) OnElement(c *model.TriggerContext) {
	c.Cell().Count++
	if i := t.firstUnfinished(c); i < len(t) {
		t[i].OnElement(c.Sub(i))
	}
}

// OnMerge implements [model.Trigger]. The merged window continues with the earliest subtrigger that is current in any
// of the windows being merged. The trigger state of windows that had advanced further is discarded. If the merge
// reactivates a finished subtrigger, that subtrigger becomes current again.
func (t AfterEach) OnMerge(c *model.TriggerContext, from []model.TriggerCell) {
	cell, current := c.Cell(), len(t)
	if cell.Count > 0 {
		current = t.firstUnfinished(c)
	}
	cell.Count += max(from[0].Count, 1) // a nonzero Count means that a pre-merge window was merged in
	for i := range current {
		s, was := c.Sub(i), c.SubCells(from, i)
		if !was[0].Finished {
			s.Reset()
		}
		if t[i].OnMerge(s, was); !s.Cell().Finished {
			for later := i + 1; later < len(t); later++ {
				c.Sub(later).Reset()
			}
			cell.Finished = false
			return
		}
	}
	cell.Finished = current == len(t)
	if current < len(t) {
		if s, was := c.Sub(current), c.SubCells(from, current); !was[0].Finished || s.Cell().Count > 0 {
			t[current].OnMerge(s, was)
		}
	}
}

// ShouldFire implements [model.Trigger].
func (t AfterEach) ShouldFire(c *model.TriggerContext) bool {
	i := t.firstUnfinished(c)
	return i < len(t) && t[i].ShouldFire(c.Sub(i))
}

// OnFire implements [model.Trigger].
func (t AfterEach) OnFire(c *model.TriggerContext) {
	i := t.firstUnfinished(c)
	t[i].OnFire(c.Sub(i))
	c.Cell().Finished = t.firstUnfinished(c) == len(t)
}

// OrFinally fires whenever its Main trigger does, until its Until trigger is ready; it then fires once more and
// finishes. It also finishes when Main finishes. A merge that extends a session window past the watermark can
// reactivate OrFinally. It restarts if Until fired only because the window ended, and continues with Main if it had
// finished because Main finished.
type OrFinally struct{ Main, Until model.Trigger }

func (t OrFinally) String() string { return formatCompositeTrigger("or-finally", t.Main, t.Until) }

// Validate implements [model.Trigger].
func (t OrFinally) Validate() error { return validateSubtriggers("OrFinally", 2, t.Subtriggers()) }

// Subtriggers implements [model.Trigger].
func (t OrFinally) Subtriggers() []model.Trigger { return []model.Trigger{t.Main, t.Until} }

// Finishes implements [model.Trigger].
func (t OrFinally) Finishes(time.Duration) bool { return true }

// OnElement implements [model.Trigger].
func (t OrFinally) OnElement(c *model.TriggerContext) {
	c.Cell().Count++
	t.Main.OnElement(c.Sub(0))
	t.Until.OnElement(c.Sub(1))
}

// OnMerge implements [model.Trigger].
func (t OrFinally) OnMerge(c *model.TriggerContext, from []model.TriggerCell) {
	cell, main := c.Cell(), c.Sub(0)
	goesOn := cell.Count > 0 && !cell.Finished
	if goesOn && from[0].Finished && from[0].At&finishedByMain != 0 {
		mergeSubtriggers(c, from)
	} else {
		mergeCompositeTrigger(c, from)
		if cell.Finished && cell.At&finishedByMain != 0 && c.Watermark < c.Window.End && !main.Cell().Finished {
			cell.Finished, cell.At = false, 0
			cell.Count = max(cell.Count, 1)
		}
	}
	// If the merged trigger is still active, its Main subtrigger must be active too. Main can be marked as finished here
	// only because it finished in one of the other windows being merged.
	if !cell.Finished && main.Cell().Finished {
		main.Reset()
	}
}

// ShouldFire implements [model.Trigger].
func (t OrFinally) ShouldFire(c *model.TriggerContext) bool {
	main, until := t.Main.ShouldFire(c.Sub(0)), t.Until.ShouldFire(c.Sub(1))
	return main || until
}

// OnFire implements [model.Trigger]. When Main or Until finishes the trigger, the other is reset.
func (t OrFinally) OnFire(c *model.TriggerContext) {
	cell, main, until := c.Cell(), c.Sub(0), c.Sub(1)
	if t.Until.ShouldFire(until) {
		cell.Finished = true
		if !until.FiresBeforeEnd() {
			cell.At = finishedByWindowEnd
		}
		t.Until.OnFire(until)
		main.Reset()
		return
	}
	t.Main.OnFire(main)
	if cell.Finished = main.Cell().Finished; cell.Finished {
		cell.At = finishedByMain
		until.Reset()
	}
}
