package engine

import (
	"github.com/millrace/millrace/internal/engine/cells"
	"github.com/millrace/millrace/model"
)

// This file fires the panes of a window in runs. They share their window, pane and timestamp.

// fewPanes is how many panes a window needs for runs to pay.
const fewPanes = 16

// A paneRun has the panes of byWindow that are emitted together.
type paneRun struct {
	out     Elements
	entries []cells.Entry
}

// firesRuns reports whether the panes of t may be emitted in runs. They must stay in runs up to the end of the stage. An
// operator that takes single elements may ask for their origin, which is known only while one key fires.
func (g *byWindow) firesRuns(t *cells.Table) bool {
	return g.acc.out.fireRun != nil && t.Len() >= fewPanes && g.reached == nil && g.op.keepsRuns()
}

// fireRuns emits a pane for each entry of t. Order is the total that has lent t, or nil.
func (g *byWindow) fireRuns(w model.Window, pane model.Pane, t *cells.Table, order *total) {
	if g.run == nil {
		g.run = &paneRun{Elements{Times: make([]model.Timestamp, RunLength)}, make([]cells.Entry, 0, RunLength)}
	}
	r, accs := g.run, t.Values.(cells.Folds)
	g.meta = model.Meta{Timestamp: w.MaxTimestamp(), Window: w, Pane: pane}
	r.out.Meta, r.out.Times = g.meta, r.out.Times[:min(t.Len(), RunLength)]
	for i := range r.out.Times {
		r.out.Times[i] = g.meta.Timestamp
	}
	flush := func() {
		g.firing = firing{t.Keys, r.entries[0]}
		g.op.Counts.Panes += int64(len(r.entries))
		g.op.Enter(&g.meta, &g.firing)
		r.out.Times = r.out.Times[:len(r.entries)]
		g.acc.out.fireRun(&r.out, &g.firing, accs, r.entries)
		r.entries = r.entries[:0]
	}
	gather := func(i cells.Entry) bool {
		if r.entries = append(r.entries, i); len(r.entries) < RunLength {
			return true
		}
		flush()
		return !g.op.Failed()
	}
	if order != nil {
		order.each(gather)
	} else {
		t.Each(gather)
	}
	if len(r.entries) > 0 {
		flush()
	}
}
