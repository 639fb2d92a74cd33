package aggregation

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// An aggregate of a table normally emits a result for each change. If those results end only in sinks that commit net changes,
// all but the last before a checkpoint would be discarded there. Such an aggregate emits its results at the barrier instead.
//
// Invariant: no result is pending in a checkpoint, at the end of the initial load, or when the global window ends.

const (
	// maxDeferredKeys bounds the output at a barrier, which delays the checkpoint.
	maxDeferredKeys = 2 * engine.MaxPartSize
	// deferredElementBytes is a generous estimate of the state that one element adds. No key can be evicted while results are
	// pending, so their elements must fit in the free memory.
	deferredElementBytes = 2 << 10
)

// mayDeferResults reports whether no consumer of op can observe the results between two checkpoints.
func mayDeferResults(op *engine.Op) bool {
	// A job without a store may never have a barrier. Rebuilds, traces and quarantine follow single elements.
	cfg := op.Config()
	if cfg.Store == nil || cfg.Subgraph != nil || cfg.Inspector != nil || op.QuarantineEnabled() {
		return false
	}
	search := observerSearch{visited: map[observedPath]bool{}}
	return !search.findsObserver(op.Node, false) && search.reachesSink
}

// An observerSearch looks for a transform that depends on each version of a row.
type observerSearch struct {
	visited     map[observedPath]bool
	reachesSink bool
}

type observedPath struct {
	node        *model.Node
	isChangelog bool
}

func (s *observerSearch) findsObserver(from *model.Node, isChangelog bool) bool {
	path := observedPath{from, isChangelog}
	if s.visited[path] {
		return false
	}
	s.visited[path] = true

	for _, c := range from.Outputs {
		for _, consumer := range c.Consumers {
			n := consumer.Node
			s.reachesSink = s.reachesSink || len(n.Outputs) == 0
			if !engine.IsGlobalWindowFn(c.Windowing.Strategy.Windows) || observesVersions(n, isChangelog) {
				return true
			}
			if s.findsObserver(n, isChangelog || n.Traits.EmitsChanges) {
				return true
			}
		}
	}
	return false
}

// observesVersions reports whether n may act on a row that is replaced before the next checkpoint. It is true for any transform
// that is not known to depend only on the current rows.
func observesVersions(n *model.Node, isChangelog bool) bool {
	traits := n.Traits
	if write, isSink := n.Spec.(interface{ NetsChangelog() bool }); isSink {
		if isChangelog {
			return !write.NetsChangelog()
		}
		return plan.NetChangesOf(n) == nil || n.Inputs[0].Windowing.TakenBack == nil
	}
	switch {
	case len(n.Outputs) == 0, plan.UsesMeta(n), traits.CallsService, traits.AwaitsTime, traits.Expires:
		return true
	case plan.HasComparesTimestamps(n):
		// A deferred result has the timestamp of its last element, even if that element has not changed it.
		return true
	case engine.IsRedistributionOnly(n):
		return false
	case n.Class == model.Fused:
		return isChangelog && len(plan.FunctionsOf(n)) > 0
	case isChangelog:
		return !traits.ForwardsChanges
	}
	return !traits.KeepsTable && !(engine.ExchangeOf(n).Aggregates && engine.IsTableStrategy(engine.WindowingOf(n).Strategy))
}

// canDeferUpdate reports whether the results of the current update may stay pending.
func (t *tableOp) canDeferUpdate() bool {
	if !t.defersResults || t.rows.Watermark >= model.GlobalWindow.End || t.rows.ChangedKeys() >= maxDeferredKeys {
		return false
	}

	// One key must fit in memory anyway. If it exceeds the budget, a result for each element would take quadratic time.
	if t.rows.ChangedKeys() == 1 && t.pendingElements < engine.MaxPartSize {
		return true
	}
	return t.pendingElements*deferredElementBytes < t.keys.FreeBytes()
}

// emitDeferred emits all pending results without pausing.
func (t *tableOp) emitDeferred() {
	for t.defersResults && t.rows.IsChanging() {
		t.emitPart()
	}
}
