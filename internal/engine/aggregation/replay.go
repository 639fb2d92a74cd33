package aggregation

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

func (g *triggerOp) replayKey(k backend.Entry) (outdated bool) {
	g.currentFiringKey = firingKey{g.keys.Keys, k}
	for _, n := range g.windows.OpenWindows(k) {
		o := g.windows.At(n)
		g.meta = model.Meta{Window: o.window}
		g.op.Enter(&g.meta, &g.currentFiringKey)
		if o.window == model.GlobalWindow && o.netCount > 0 && o.newElements == 0 && !outdated {
			stored := storedResults{keys: g.keys.Keys, k: k, accs: g.accs, a: o.acc, emitted: o.panesToRetract}
			outdated = g.acc.isOutdated(g.op, g.paneCoder, stored)
		}
		for _, s := range o.panesToRetract {
			g.meta = s.Meta
			g.acc.out.emitPane(&g.meta, s.Contents)
		}
	}
	return outdated
}

// storedResults identifies a key and its accumulator, with the panes that were emitted for it.
type storedResults struct {
	keys    backend.Keys
	k       backend.Entry
	accs    backend.AccumulatorSlab
	a       backend.Entry
	emitted []tables.Pane
}

// isOutdated reports whether the current code computes other results than the emitted ones. The coder of panes may be nil.
func (acc *aggregator) isOutdated(op *engine.Op, panes *coder.Untyped, s storedResults) bool {
	if panes == nil || len(s.emitted) == 0 && acc.join == nil {
		return false
	}
	if acc.trees != nil {
		acc.trees.Firing = nil
	}
	build := func() any { return acc.out.buildPane(s.keys, s.k, s.accs, s.a, nil) }
	group := tables.Group{Key: s.keys.Key(s.k), Acc: s.accs.Value(s.a)}
	pane := build()
	hasOnePane := len(s.emitted) == 1
	switch {
	case hasOnePane && acc.paneCodec.equal(panes, pane, s.emitted[0].Contents):
		return false
	case acc.join != nil && acc.join.Results.Coder != nil && acc.join.HasResults(group, s.emitted):
		return false
	case hasOnePane && acc.trees != nil && acc.trees.ExplainsDifference(group.Acc, s.emitted[0].Contents, pane, build):
		return false
	case !acc.paneCodec.equal(panes, pane, build()):
		op.NoteVaryingResults()
		return false
	}
	return true
}

// evaluateRebuiltWindow replaces evaluateTrigger while the state is being rebuilt. A table fires at once, whatever its
// trigger, so that its consumers are rebuilt from complete results. Any other window must not fire, because its output
// would be discarded. The job evaluates the window's trigger when it starts.
func (g *triggerOp) evaluateRebuiltWindow(k backend.Entry, i int, o *openWindow) {
	isTable := o.window == model.GlobalWindow && g.lifetime.Panes == model.Retracting
	if isTable {
		clear(g.windows.triggerState(o))
		g.fireIfNeeded(k, o, false)
	}
	if g.wakeups = (model.Wakeups{}); isTable && g.isReclaimable(o) {
		g.removeWindowAndEmptyKey(k, i)
		return
	}
	g.scheduleWakeups(k, o)
	if g.updateHold(k, o); !isTable {
		o.processingWakeup = model.MinTimestamp
	}
}
