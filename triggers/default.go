package triggers

import "github.com/millrace/millrace/model"

// Default fires when the watermark passes the end of the window, and again for every late element. It never
// finishes, and needs no per-key state. It applies when a strategy has no Trigger.
type Default struct{ triggerDefaults }

func (Default) String() string { return "default" }

// ShouldFire implements [model.Trigger].
func (Default) ShouldFire(c *model.TriggerContext) bool { return isPastWindowEnd(c) }

// isPastWindowEnd reports whether the watermark has reached the end of the window. If not, it requests a wakeup for
// that time.
func isPastWindowEnd(c *model.TriggerContext) bool {
	if c.Watermark >= c.Window.End {
		return true
	}
	c.WakeAtEventTime(c.Window.End)
	return false
}

// Never never fires. The window emits a single pane when it expires, that is, when the watermark passes its end plus
// the allowed lateness.
type Never struct{ triggerDefaults }

func (Never) String() string { return "never" }

// ShouldFire implements [model.Trigger].
func (Never) ShouldFire(*model.TriggerContext) bool { return false }

// Always fires for every element. It never finishes.
type Always struct{ triggerDefaults }

func (Always) String() string { return "always" }

// ShouldFire implements [model.Trigger]. It also requests a wakeup at the end of the window, where the strategy may
// require a pane without new elements.
func (Always) ShouldFire(c *model.TriggerContext) bool {
	isPastWindowEnd(c)
	return true
}
