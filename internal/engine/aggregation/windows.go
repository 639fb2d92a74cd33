package aggregation

import (
	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
)

// This file defines triggerOp's per-window state. Rarely needed fields are allocated separately.

// An openWindow is the state of one key and window, from the first element until expiry. Its address is stable while
// it is open.
type openWindow struct {
	window      model.Window
	newElements int64 // elements since the last pane
	// eventWakeup is the time of the window's event-time queue entry, or never.
	eventWakeup model.Timestamp
	// Windows that need no windowFiringState of their own share a default instance. Call ensureMutableFiringState before
	// changing any of its fields.
	*windowFiringState
	acc              backend.Entry // window number, which also indexes its accumulator
	hasAccumulator   bool          // the accumulator is not empty
	hasOnTimeElement bool          // since the last pane, an element arrived before the watermark reached the window's end
	changedByMerge   bool          // modified by a merge
	nextWakeup       wakeupKind
}

// A wakeupKind encodes when a window's trigger must next be evaluated. That time may be later than the window's
// eventWakeup, because the queue entry is not updated each time a merge extends the window.
type wakeupKind uint8

const (
	wakeAtCustomTime wakeupKind = iota // see windowFiringState.customEvaluationTime
	wakeAtWindowEnd
	wakeAtExpiry
)

// nextEvaluationTime returns the event time at which o's trigger must next be evaluated.
func (g *triggerOp) nextEvaluationTime(o *openWindow) model.Timestamp {
	switch o.nextWakeup {
	case wakeAtWindowEnd:
		return o.window.End
	case wakeAtExpiry:
		return g.lifetime.Expiry(o.window)
	}
	return o.customEvaluationTime
}

// setNextEvaluationTime sets the event time at which o's trigger must next be evaluated. It must be called again when
// o's bounds change.
func (g *triggerOp) setNextEvaluationTime(o *openWindow, at model.Timestamp) {
	switch at {
	case o.window.End:
		o.nextWakeup = wakeAtWindowEnd
	case g.lifetime.Expiry(o.window):
		o.nextWakeup = wakeAtExpiry
	default:
		g.windows.ensureMutableFiringState(o)
		o.nextWakeup, o.customEvaluationTime = wakeAtCustomTime, at
	}
}

// A windowFiringState holds the fields that a window under the default trigger does not need before its first pane.
type windowFiringState struct {
	netCount  int64 // elements minus retractions
	paneCount int64
	// nonEarlyPanes counts the panes that were not early.
	nonEarlyPanes int64
	// overdueWakeupRequests counts the trigger's requests for a wakeup in the past since the last element.
	overdueWakeupRequests int
	// paneTime is the timestamp of the next pane, if that depends on element timestamps. It equals the constant never if
	// every element was behind the watermark on arrival.
	paneTime model.Timestamp
	// processingWakeup is the window's processing-time wakeup, or never. watermarkHold is its watermark hold, or MaxTimestamp.
	processingWakeup, watermarkHold model.Timestamp
	// queuedHold is the time of the window's entry in the hold queue. It may be earlier than watermarkHold, because a hold
	// that rises with each element is not requeued every time.
	queuedHold           model.Timestamp
	customEvaluationTime model.Timestamp   // next trigger evaluation, if at neither the window's end nor its expiry
	panesToRetract       []tables.Pane     // panes to retract before the next pane
	index                tables.GroupIndex // nil unless the window has many values
	preMerge             *preMergeWindows  // pre-merge windows; nil if the window cannot split
	inPartialUpdate      bool              // the window has received only some elements of an atomic update
	finalPaneEmitted     bool              // the final pane was emitted
}

var emptyFiringState = windowFiringState{paneTime: never, processingWakeup: never, watermarkHold: model.MaxTimestamp, queuedHold: never}

// triggerOpWindows holds the open windows of all keys. The trigger state of each window is stored as
// [model.TriggerCell] values.
type triggerOpWindows struct {
	keywindows.Lists
	keywindows.Allocator[openWindow, model.TriggerCell]
	highestWindowNumber backend.Entry // highest window number with an allocated accumulator

	statelessCells     []model.TriggerCell   // placeholder trigger state for stateless triggers
	defaultFiringState *windowFiringState    // shared default windowFiringState
	needsFiringState   bool                  // whether each window needs a windowFiringState of its own
	freeFiringStates   []*windowFiringState  // free list
	preMergeAccs       *preMergeAccumulators // accumulators of pre-merge windows; nil if windows cannot split
}

// windowAt returns k's i'th open window.
func (p *triggerOpWindows) windowAt(k backend.Entry, i int) *openWindow {
	return p.At(p.OpenWindows(k)[i])
}

// triggerState returns the trigger state of o.
func (p *triggerOpWindows) triggerState(o *openWindow) []model.TriggerCell {
	if p.CellsPerWindow == 0 {
		return p.statelessCells
	}
	return p.CellStatesOf(o.acc)
}

// ensureMutableFiringState makes sure that o has a windowFiringState of its own, which may be changed.
func (p *triggerOpWindows) ensureMutableFiringState(o *openWindow) {
	if o.windowFiringState != p.defaultFiringState {
		return
	}
	if n := len(p.freeFiringStates); n > 0 {
		o.windowFiringState, p.freeFiringStates = p.freeFiringStates[n-1], p.freeFiringStates[:n-1]
		return
	}
	o.windowFiringState = new(emptyFiringState)
}

// newWindow returns a new open window, with a new accumulator in accs.
func (p *triggerOpWindows) newWindow(w model.Window, accs backend.AccumulatorSlab) *openWindow {
	n, o := p.Allocate()
	if n > p.highestWindowNumber {
		p.highestWindowNumber = n
		accs.New(n)
	}
	*o = openWindow{acc: n, window: w, eventWakeup: never, windowFiringState: p.defaultFiringState}
	if p.needsFiringState {
		p.ensureMutableFiringState(o)
	}
	if p.preMergeAccs != nil {
		o.preMerge = new(preMergeWindows)
	}
	return o
}

func (p *triggerOpWindows) release(o *openWindow, accs backend.AccumulatorSlab) {
	accs.Free(o.acc)
	if o.index != nil {
		o.index.Discard()
	}
	if p.CellsPerWindow == 0 {
		clear(p.statelessCells)
	}
	if o.preMerge != nil {
		p.preMergeAccs.release(o.preMerge.list...)
	}
	if x := o.windowFiringState; x != p.defaultFiringState && len(p.freeFiringStates) < keywindows.MaxFreeListLen {
		clear(x.panesToRetract)
		panes := x.panesToRetract[:0]
		*x = emptyFiringState
		x.panesToRetract = panes
		p.freeFiringStates = append(p.freeFiringStates, x)
	}
	o.windowFiringState = p.defaultFiringState
	p.Journals.RecordWindowClosed(o.acc)
	p.Deallocate(o.acc)
}

// releaseKey releases all of k's open windows.
func (p *triggerOpWindows) releaseKey(k backend.Entry, accs backend.AccumulatorSlab) {
	open := p.OpenWindows(k)
	if len(open) == 0 {
		return
	}
	for _, n := range open {
		p.release(p.At(n), accs)
	}
	p.RemoveRange(k, 0, len(open))
}
