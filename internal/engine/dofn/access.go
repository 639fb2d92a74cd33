package dofn

import (
	"fmt"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// keyedAccess implements [binding.Access] for the callbacks of a keyedOp.
type keyedAccess keyedOp

// CellState implements [binding.Access]. It returns the contents of state cell i for reading, or nil if the cell is empty.
func (a *keyedAccess) CellState(i int) binding.CellState {
	return a.call.cellStates[i]
}

// Change implements [binding.Access]. It returns the contents of state cell i for writing, allocating them if necessary.
func (a *keyedAccess) Change(i int) binding.CellState {
	slots := a.call.cellStates
	if slots[i] == nil {
		slots[i] = (*keyedOp)(a).newCellState(i)
	}
	return slots[i]
}

// Drop implements [binding.Access]. It clears state cell i.
func (a *keyedAccess) Drop(i int) {
	if slots := a.call.cellStates; slots[i] != nil {
		(*keyedOp)(a).recycleCellState(i, slots[i])
		slots[i] = nil
		a.windows.Journals.MarkCollectionForRewrite(a.call.w.number, i)
	}
}

// Wake implements [binding.Access]. It schedules the removal of expired state values at time t on clock c.
func (a *keyedAccess) Wake(c binding.Clock, t model.Timestamp) {
	// A value added to an OrderedList may already be expired. If this key was advanced to the input watermark ahead of
	// the other keys (keywindows/catchup.go), schedule the removal just after that watermark. Otherwise the key would be visited
	// again while the other keys catch up, and its timers would see the watermark move backward.
	if t <= a.watermark && c == binding.EventTime && a.op.IsInterrupted() && a.watermark == a.op.FirstInputWatermark() {
		t = min(a.watermark, never-1) + 1
	}
	(*keyedOp)(a).scheduleTTLExpiry(a.call.w, int(c), t)
}

// Time implements [binding.Access]. It returns the callback's current time on clock c.
func (a *keyedAccess) Time(c binding.Clock) model.Timestamp {
	if c == binding.ProcessingTime {
		return a.now
	}
	return max(a.call.at, a.watermark)
}

// Expiry implements [binding.Access]. It returns when the current window's state expires.
func (a *keyedAccess) Expiry() model.Timestamp {
	w := a.call.w
	e := a.lifetime.Expiry(w.window)
	return min(e, w.readTimersAndTTLs().effectiveEnd)
}

// SetTimer implements [binding.Access].
func (a *keyedAccess) SetTimer(i int, tag string, s binding.TimerSetting) error {
	spec := a.layout.Timers[i]
	if err := a.validateTimer(spec, s); err != nil {
		return err
	}
	c := &a.call
	t := timer{declarationIndex: i, tag: tag, at: s.At, outputTimestamp: s.Output, hasFixedOutputTimestamp: true}
	switch {
	case s.HasOutput:
	case spec.Clock == binding.ProcessingTime:
		t.outputTimestamp, t.hasFixedOutputTimestamp = c.meta.Timestamp, false
	default:
		t.outputTimestamp = max(min(s.At, c.w.window.MaxTimestamp()), c.meta.Timestamp)
	}
	g := (*keyedOp)(a)
	h := &g.mutableTimersAndTTLs(c.w).timers[spec.Clock]
	needsHold := s.HasOutput && (spec.Clock == binding.ProcessingTime || s.Output < s.At) &&
		c.w.window.End > a.op.Watermark() // after the window's end, the output is late even with a watermark hold
	if j := h.find(i, tag); j >= 0 {
		old := h.remove(j)
		switch {
		case old.holdSeq == 0:
		case needsHold && old.outputTimestamp == t.outputTimestamp: // keep the existing hold
			t.holdSeq, needsHold = old.holdSeq, false
		default:
			a.holds.liveCount--
		}
	}
	if needsHold {
		g.addTimerHold(int(spec.Clock), &t)
	}
	h.set(t)
	if f := a.op.FrozenClock(); f != nil && f.OnSetTimer != nil {
		f.OnSetTimer(a.op.Node, s.At, spec.Clock == binding.ProcessingTime)
	}
	return nil
}

// validateTimer returns an error if s is not a valid setting for the timer.
func (a *keyedAccess) validateTimer(spec binding.TimerSpec, s binding.TimerSetting) error {
	c := &a.call
	w := c.w.window
	switch {
	case c.windowExpiring:
		return fmt.Errorf("the timer %q cannot be set in OnWindowExpiration: its window has expired", spec.Name)
	case spec.Clock == binding.EventTime && s.At >= a.lifetime.Expiry(w):
		return fmt.Errorf("the timer %q cannot be set for %v: its window %v expires at %v, and its state is removed then; set timers for times before state.Expiry, and do the remaining work in OnWindowExpiration", spec.Name, s.At, w, a.lifetime.Expiry(w))
	case s.HasOutput && s.Output < c.meta.Timestamp:
		return fmt.Errorf("the timer %q cannot emit at %v, before the timestamp of the call that sets it, %v: the watermark may already have passed that time", spec.Name, s.Output, c.meta.Timestamp)
	case s.HasOutput && s.Output > max(w.MaxTimestamp(), c.meta.Timestamp):
		return fmt.Errorf("the timer %q cannot emit at %v, after its window %v", spec.Name, s.Output, w)
	}
	return nil
}

// ClearTimer implements [binding.Access].
func (a *keyedAccess) ClearTimer(i int, tag string) {
	h := &a.call.w.readTimersAndTTLs().timers[a.layout.Timers[i].Clock]
	if j := h.find(i, tag); j >= 0 {
		if h.remove(j).holdSeq != 0 {
			a.holds.liveCount--
		}
	}
}
