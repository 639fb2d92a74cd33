package model

import "time"

// A Trigger determines when a window fires its panes. It is plain data: printed by String, compared by
// reflect.DeepEqual and sent to workers. Its methods are pure: all its state for a key and window is in
// [TriggerCell]s, which the engine stores, checkpoints and, for merging windows, passes to OnMerge. Package triggers
// has the standard triggers.
//
// For each element the engine calls OnElement, then ShouldFire. If ShouldFire returns true, the engine emits the pane,
// calls OnFire, and calls ShouldFire again only to collect wakeups (requests to be evaluated at a later time). A
// trigger must request wakeups in ShouldFire, and each call replaces the previous requests. Once the root trigger's
// TriggerCell is marked Finished, the trigger is not evaluated again, and its window accepts no more elements.
type Trigger interface {
	String() string
	// Validate returns an error if the trigger's fields are invalid.
	Validate() error
	// Subtriggers returns the children of a composite trigger, in order. Their contexts are
	// available through TriggerContext.Sub.
	Subtriggers() []Trigger
	// Finishes reports whether the trigger may finish before its window expires, given the allowed lateness. Elements
	// that arrive after a trigger has finished are dropped.
	Finishes(lateness time.Duration) bool
	OnElement(*TriggerContext)
	// OnMerge is called on the trigger of a merged window, once for each non-empty source window. The merged window's
	// trigger state starts at zero. The from argument holds the state of this trigger and its descendants in the source
	// window. A composite trigger passes each subtrigger its part, using [TriggerContext.SubCells].
	OnMerge(c *TriggerContext, from []TriggerCell)
	ShouldFire(*TriggerContext) bool
	OnFire(*TriggerContext)
}

// A TriggerCell is the state of one trigger in a tree, for one key and window.
type TriggerCell struct {
	Finished bool
	Count    int64
	At       Timestamp
}

// A TriggerContext gives a trigger access to its window, clocks and state. It is valid only during the call.
type TriggerContext struct {
	Window Window
	// Watermark is the operator's input watermark, Now its processing time.
	Watermark, Now Timestamp

	tree         *TriggerTree
	node         int
	nodeContexts []TriggerContext // contexts of the whole tree, by node
	cells        []TriggerCell
	wakeups      *Wakeups
}

// Cell returns the state of this trigger; changes to it are kept.
func (c *TriggerContext) Cell() *TriggerCell { return &c.cells[c.node] }

// Sub returns the context of the i'th subtrigger.
func (c *TriggerContext) Sub(i int) *TriggerContext {
	return &c.nodeContexts[c.tree.children[c.node][i]]
}

// SubCells returns the state of the i'th subtrigger and its descendants. The cells argument is the state of this
// trigger and its descendants, as passed to OnMerge.
func (c *TriggerContext) SubCells(cells []TriggerCell, i int) []TriggerCell {
	child := c.tree.children[c.node][i]
	return cells[child-c.node : c.tree.subtreeEnds[child]-c.node]
}

// Reset clears the state of this trigger and its descendants.
func (c *TriggerContext) Reset() {
	for i := c.node; i < c.tree.subtreeEnds[c.node]; i++ {
		c.cells[i] = TriggerCell{}
	}
}

// WakeAtEventTime requests a call of ShouldFire when the watermark reaches t.
func (c *TriggerContext) WakeAtEventTime(t Timestamp) {
	if !c.wakeups.HasEvent || t < c.wakeups.EventTime {
		c.wakeups.EventTime, c.wakeups.HasEvent = t, true
	}
}

// WakeAtProcessingTime requests a call of ShouldFire when processing time reaches t.
func (c *TriggerContext) WakeAtProcessingTime(t Timestamp) {
	if !c.wakeups.HasProcessing || t < c.wakeups.ProcessingTime {
		c.wakeups.ProcessingTime, c.wakeups.HasProcessing = t, true
	}
}

// FiresBeforeEnd reports whether this trigger, which is firing now, would also fire if the watermark had not yet
// reached the end of the window. A composite trigger that is about to finish calls FiresBeforeEnd in OnFire. If the
// trigger fired only because the window ended, it must become active again when the window merges into one that ends
// later.
func (c *TriggerContext) FiresBeforeEnd() bool {
	watermark, wake := c.Watermark, *c.wakeups
	if watermark < c.Window.End {
		return true
	}
	c.setWatermark(c.Window.End - 1)
	fires := c.Trigger().ShouldFire(c)
	c.setWatermark(watermark)
	*c.wakeups = wake
	return fires
}

// setWatermark sets the watermark for this trigger and its descendants.
func (c *TriggerContext) setWatermark(t Timestamp) {
	for i := c.node; i < c.tree.subtreeEnds[c.node]; i++ {
		c.nodeContexts[i].Watermark = t
	}
}

// Trigger returns the trigger that c belongs to.
func (c *TriggerContext) Trigger() Trigger { return c.tree.nodes[c.node] }
