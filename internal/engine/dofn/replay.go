package dofn

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

func (g *keyedOp) replayKey(k backend.Entry) (outdated bool) {
	open := g.windows.OpenWindows(k)
	if g.isPacked(k) {
		w := g.unpack(k)
		defer g.freeWindow(w)
		open = []backend.Entry{w.number}
	}
	for _, n := range open {
		w := g.windows.At(n)
		g.call.k, g.call.w, g.call.cellStates = k, w, g.windows.CellStatesOf(w.number)
		g.call.meta = model.Meta{Timestamp: w.latestTimestamp, Window: w.window}
		g.currentFiring = KeyedFiring{keys: g.keys.Keys, k: k, replay: true}
		g.op.Enter(&g.call.meta, &g.currentFiring)
		g.frame.Begin()
		outdated = g.onReplay(&g.call.meta, &g.currentFiring) || outdated
		if err := g.frame.End(); err != nil {
			g.op.Fail(&g.call.meta, g.currentFiring, err)
		}
	}
	return outdated
}
