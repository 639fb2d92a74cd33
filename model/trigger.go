package model

import "time"

// A Trigger decides when the panes of a window fire. It is plain data: printed
// by String, compared by reflect.DeepEqual, and sent to a worker. Its methods are
// pure: all that a trigger remembers about a key and window is its
// [TriggerCell]s, which the engine keeps, checkpoints and, for merging windows,
// hands to OnMerge. Package triggers has the usual ones.
//
// The engine calls OnElement for each element, then ShouldFire. If that returns true, it
// emits the pane, calls OnFire, and calls ShouldFire once more, only to learn when to ask
// again. Wakeups count only if the trigger asks for them in ShouldFire, and each call
// replaces those of the last. Once the root trigger's cell is Finished, the engine does
// not ask it again, and its window takes no more elements.
type Trigger interface {
	String() string
	// Validate reports what is wrong with the trigger's own fields.
	Validate() error
	// Subtriggers are the parts of a composite trigger, in order; they are
	// reached through TriggerContext.Sub.
	Subtriggers() []Trigger
	// Finishes reports whether the trigger may finish while a window with the given
	// allowed lateness still takes elements; those that came after would be dropped.
	Finishes(lateness time.Duration) bool
	OnElement(*TriggerContext)
	// OnMerge is called on the trigger of a merged window, whose cells are zero at first.
	// The engine calls it once for each window with elements that went into the merged
	// one. From has the cells that this trigger and those below it had there. A composite
	// passes them on by [TriggerContext.SubCells].
	OnMerge(c *TriggerContext, from []TriggerCell)
	ShouldFire(*TriggerContext) bool
	OnFire(*TriggerContext)
}

// A TriggerCell is what one trigger of a tree remembers for a key and window.
type TriggerCell struct {
	Finished bool
	Count    int64
	At       Timestamp
}

// A TriggerContext is what a trigger may see of its key and window. It is valid
// during the call only.
type TriggerContext struct {
	Window Window
	// Watermark is the operator's input watermark, Now its processing time.
	Watermark, Now Timestamp

	tree  *TriggerTree
	node  int
	all   []TriggerContext // of the tree, by node
	cells []TriggerCell
	wake  *Wakeups
}

// Cell returns the state of this trigger; changes to it are kept.
func (c *TriggerContext) Cell() *TriggerCell { return &c.cells[c.node] }

// Sub returns the context of the i'th subtrigger.
func (c *TriggerContext) Sub(i int) *TriggerContext { return &c.all[c.tree.children[c.node][i]] }

// SubCells returns the part of cells that belongs to the i'th subtrigger and those below
// it. Cells are those of this trigger and those below it, as OnMerge gets them.
func (c *TriggerContext) SubCells(cells []TriggerCell, i int) []TriggerCell {
	child := c.tree.children[c.node][i]
	return cells[child-c.node : c.tree.end[child]-c.node]
}

// Reset forgets what this trigger and those below it remember.
func (c *TriggerContext) Reset() {
	for i := c.node; i < c.tree.end[c.node]; i++ {
		c.cells[i] = TriggerCell{}
	}
}

// WakeAtEventTime asks for a call of ShouldFire once the watermark reaches t.
func (c *TriggerContext) WakeAtEventTime(t Timestamp) {
	if !c.wake.HasEvent || t < c.wake.EventTime {
		c.wake.EventTime, c.wake.HasEvent = t, true
	}
}

// WakeAtProcessingTime asks for a call of ShouldFire once processing time reaches t.
func (c *TriggerContext) WakeAtProcessingTime(t Timestamp) {
	if !c.wake.HasProcessing || t < c.wake.ProcessingTime {
		c.wake.ProcessingTime, c.wake.HasProcessing = t, true
	}
}

// FiresBeforeEnd reports whether this trigger, which fires now, would also fire if the watermark
// had not reached the end of the window yet. A composite that finishes calls it in OnFire: if it
// fired only because the window ended, it must be active again in a merged window that ends later.
func (c *TriggerContext) FiresBeforeEnd() bool {
	watermark, wake := c.Watermark, *c.wake
	if watermark < c.Window.End {
		return true
	}
	c.setWatermark(c.Window.End - 1)
	fires := c.Trigger().ShouldFire(c)
	c.setWatermark(watermark)
	*c.wake = wake
	return fires
}

// setWatermark sets the watermark that this trigger and those below it see.
func (c *TriggerContext) setWatermark(t Timestamp) {
	for i := c.node; i < c.tree.end[c.node]; i++ {
		c.all[i].Watermark = t
	}
}

// Trigger returns the trigger that c belongs to.
func (c *TriggerContext) Trigger() Trigger { return c.tree.nodes[c.node] }
