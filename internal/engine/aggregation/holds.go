package aggregation

import (
	"slices"

	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file implements triggerOp's watermark holds. A window holds the watermark at the timestamp of its next pane. If
// panes of merged windows have yet to be retracted, it also holds the watermark just before those windows expire.

// Hold implements [engine.Receiver]. It returns the earliest watermark hold of any open window.
func (g *triggerOp) Hold() model.Timestamp {
	return min(g.queuedHold(), g.keys.NextDue(backend.WatermarkHold))
}

// updateHold sets window o's watermark hold to the timestamp of its next pane, if that pane contains an on-time
// element. If windows that had already emitted panes were merged into o, those panes must still be retracted
// downstream. The hold is then also kept before the expiry of the original windows.
func (g *triggerOp) updateHold(k backend.Entry, o *openWindow) {
	at := model.MaxTimestamp
	if o.hasOnTimeElement {
		at = g.heldTimestamp(o)
	}
	for _, s := range o.panesToRetract {
		if s.Meta.Window != o.window {
			at = min(at, g.lifetime.Expiry(s.Meta.Window)-1)
		}
	}
	o.watermarkHold = at
	g.queueHold(k, o)
}

func (g *triggerOp) queueHold(k backend.Entry, o *openWindow) {
	if o.watermarkHold < model.MaxTimestamp && o.watermarkHold < o.queuedHold {
		o.queuedHold = o.watermarkHold
		g.compactQueue(&g.holds, g.holds.Add(o.watermarkHold, o.window, k), func(o *openWindow) model.Timestamp { return o.queuedHold })
	}
}

// queuedHold returns the earliest watermark hold among the keys in memory.
func (g *triggerOp) queuedHold() model.Timestamp {
	for {
		at := g.holds.EarliestTime()
		if at == model.MaxTimestamp {
			return at
		}
		h := g.holds.Items[0]
		if g.hasHoldAt(h.Payload, h.Window, at) {
			return at
		}
		g.holds.PopDue(at)
		g.requeueHold(h)
	}
}

// requeueHold handles an outdated entry h of the watermark hold queue. Each window that h stood for is queued again at
// the time of its current, later hold.
func (g *triggerOp) requeueHold(h timequeue.Entry[backend.Entry]) {
	lo, hi := g.windows.MergeCandidates(h.Payload, h.Window)
	for _, n := range g.windows.OpenWindows(h.Payload)[lo:hi] {
		o := g.windows.At(n)
		if o.queuedHold == h.At && keywindows.ContainsWindow(o.window, h.Window) {
			o.queuedHold = never
			g.queueHold(h.Payload, o)
		}
	}
}

// hasHoldAt reports whether k's window w, or the one that w was merged into, holds the
// watermark at t.
func (g *triggerOp) hasHoldAt(k backend.Entry, w model.Window, t model.Timestamp) bool {
	lo, hi := g.windows.MergeCandidates(k, w)
	return slices.ContainsFunc(g.windows.OpenWindows(k)[lo:hi], func(n backend.Entry) bool {
		o := g.windows.At(n)
		return o.watermarkHold == t && keywindows.ContainsWindow(o.window, w)
	})
}
