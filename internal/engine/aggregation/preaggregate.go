package aggregation

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/prefetch"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file pre-aggregates a combine whose trigger waits for a processing time or for the watermark. Such a trigger does
// not depend on the number of on-time elements, so the elements of one scheduling step may arrive as one accumulator per
// key and window. A hot key then costs its task one merge per step.
//
// Unlike combiner lifting (lift.go), which it reuses, this keeps nothing beyond a step, because an early pane must not
// wait for the sender. A step with mostly different keys gains nothing, so the sender also measures whether it pays.
//
// Invariant: the stored state and the panes are the same as if the step's elements had arrived in one batch.

// MergesCheaply reports whether a combiner has declared that it may be pre-aggregated under a trigger. Its types are no
// evidence: a program may never have needed its Merge before.
func MergesCheaply(combiner any) bool {
	switch c := combiner.(type) {
	case model.CheapMerger:
		return c.MergesCheaply()
	case Counter, Summer:
		return true
	}
	return false
}

// preAggregatesUnderTrigger reports whether the senders of the combine op may send accumulators to its triggerOp.
//
//go:noinline
func preAggregatesUnderTrigger(op *engine.Op, combiner any) bool {
	// Encoded batches have a stored format. Traces, quarantine and a dropped-elements output need the elements.
	cfg := op.Config()
	if !cfg.BatchesInMemory || cfg.Inspector != nil || op.QuarantineEnabled() || len(op.Node.Outputs) > 1 {
		return false
	}

	w := engine.WindowingOf(op.Node)
	if w.Retractions || engine.FiresAlignedWindows(w) || !engine.FiresOnlyOnTime(w.Strategy.Trigger) {
		return false
	}
	if _, merging := w.Strategy.Windows.(model.MergingWindowFn); merging {
		return false
	}
	if !w.Assigned && engine.DisjointWindowFn(w.Strategy.Windows) == nil {
		return false
	}
	// The earliest timestamp counts only if it is not behind the receiver's watermark, which the sender does not know.
	if w.Strategy.Timestamps == model.Earliest {
		return false
	}

	return MergesCheaply(combiner)
}

// withLatestTimes updates the latest timestamp of each accumulator. Element i has times[i], and was added to entries[i].
func withLatestTimes(latest []model.Timestamp, entries []backend.Entry, times []model.Timestamp) []model.Timestamp {
	for i, j := range entries {
		latest = withLatestTime(latest, j, times[i])
	}
	return latest
}

func withLatestTime(latest []model.Timestamp, j backend.Entry, at model.Timestamp) []model.Timestamp {
	if int(j) == len(latest) {
		return append(latest, at)
	}
	latest[j] = max(latest[j], at)
	return latest
}

// receiveAccumulators merges a batch of a engine.PreAggregator into the windows of its keys.
func (g *triggerOp) receiveAccumulators(batch any) {
	rows := reflect.ValueOf(batch).Elem().Field(0)
	for i := range rows.Len() {
		if g.op.Failed() || g.op.StopsBefore(batch, i) {
			return
		}
		if i%prefetch.BatchLen == 0 {
			g.prefetch(batch, i)
		}
		g.mergeAccumulator(rows.Index(i).Addr().Interface())
		g.evictExcess()
	}
}

func (g *triggerOp) mergeAccumulator(record any) {
	w, n, at := record.(engine.ShuffledRecord).Header()
	g.op.SetCurrentRecord(w, record)
	k, known := g.findKey(record)
	if o := g.admitToDelayedPane(w, k, n, at); o != nil {
		g.combiner.add(g.accs.Value(o.acc), record, true)
		return
	}

	o, _ := g.admitElement(w, k, known, n, at)
	if o == nil {
		g.op.ReportDroppedRecord(record, g.watermark)
		return
	}
	g.combiner.add(g.accs.Value(o.acc), record, true)

	// The watermark may have passed the window while the sender was idle. A late trigger may count elements.
	if w.End <= g.watermark && !g.usesDefaultTrigger {
		for range n - 1 {
			g.ctx.Trigger().OnElement(g.ctx)
		}
	}
	g.afterElement(k)
}
