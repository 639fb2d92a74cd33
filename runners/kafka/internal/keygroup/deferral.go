package keygroup

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// This file lets a key group with little input skip transactions, by deferring [Group.TakeCommitBatch].
//
// Each watermark is sent to every key group, and every key group writes it to its changelog, so a transaction costs
// kilobytes even for one element. If a pipeline emits results only at the ends of windows, its key groups can
// accumulate their work until a watermark reaches a window end, without delaying any result. Deferral never affects
// correctness, because a commit batch may be taken at any time.

// A key group that has processed this many elements or bytes since its last commit batch is busy enough to justify a
// transaction. The byte limit is well below the smallest flow control window, so that deferring acknowledgements does
// not pause the sources.
const maxDeferredElements, maxDeferredBytes = 1000, 16 << 10

// A transactionDeferral tracks a key group's work since its last commit batch.
type transactionDeferral struct {
	windows         []model.WindowFn // nil if the pipeline's commits cannot be deferred
	lastBatchAt     model.Timestamp
	elements, bytes int // read from sources, and received from key groups
}

// aggregationWindows returns the window functions of all aggregations in pl. It returns nil if pl can emit a result at
// any time other than the end of a window.
func aggregationWindows(pl *plan.Plan) (windows []model.WindowFn) {
	for _, s := range pl.Stages {
		if sink, _ := bufferedSinkOf(s); sink != nil {
			continue
		}
		if s.Head.Class == model.Source {
			if slices.ContainsFunc(s.Body, isSink) || slices.ContainsFunc(s.Tails, func(t plan.StageOutput) bool { return !t.Node.Traits.AwaitsWindows }) {
				return nil
			}
			continue
		}
		if !s.Head.Traits.AwaitsWindows || slices.ContainsFunc(s.Body, func(n *model.Node) bool { return n.Traits.Retimes }) {
			return nil
		}
		for _, in := range s.Head.Inputs {
			w := in.Windowing.Strategy
			_, merging := w.Windows.(model.MergingWindowFn)
			_, byElement := w.Windows.(model.ElementAware)
			if w.Windows == nil || merging || byElement || w.Trigger != nil || w.Lateness > 0 {
				return nil
			}
			windows = append(windows, w.Windows)
		}
	}
	return windows
}

func isSink(n *model.Node) bool {
	_, ok := n.Spec.(engine.SinkSpec)
	return ok
}

// reachesWindowEnd reports whether a watermark that advances from one time to another may fire a window.
func (d *transactionDeferral) reachesWindowEnd(from, to model.Timestamp) bool {
	if from == to || from == model.MinTimestamp || to == model.MaxTimestamp {
		return from != to
	}
	return slices.ContainsFunc(d.windows, func(w model.WindowFn) bool {
		return !slices.Equal(w.AssignWindows(nil, from), w.AssignWindows(nil, to+1))
	})
}

// canSkipTransaction reports whether the key group's work can wait for a later transaction.
func (g *Group) canSkipTransaction(c CommitBatchOptions) (bool, error) {
	d, period := &g.deferral, model.Timestamp(0).Add(c.DeferFor)
	if d.windows == nil || period <= 0 || c.Last || g.commitImmediately || !g.ownershipConfirmed || g.quarantined != nil ||
		d.elements >= maxDeferredElements || d.bytes+g.outgoingBytes >= maxDeferredBytes ||
		g.now/period != d.lastBatchAt/period { // all key groups commit at the same period boundaries, so they can share broadcast records
		return false, nil
	}
	for _, s := range g.stages {
		if s.sinkBuf != nil {
			if g.sinkHasWork(s) {
				return false, nil
			}
			continue
		}
		now := s.outputWatermark.Mark
		if s.reader == nil {
			now = s.task.OutputWatermarkStatus()
			if d.reachesWindowEnd(s.inputWatermarkAtBatch, s.task.EngineTask().Status().In) {
				return false, nil
			}
		} else if s.ranSinceCommitBatch { // the watermark of a source advances only at the end of a bundle
			g.host.Enter(s.ID)
			if err := g.finishTaskBundle(s); err != nil || s.reader.openedSplitCount != s.reader.lastBroadcastSplitCount && g.hasRemoteConsumers(s) {
				return false, err
			}
			now = s.outputWatermark.Mark
		}
		if previous := s.outputWatermarkAtBatch; now.Idle != previous.Idle || now.Loaded && !previous.Loaded || d.reachesWindowEnd(previous.Watermark, now.Watermark) {
			return false, nil
		}
		if now.Idle && d.reachesWindowEnd(s.outputWatermarkAtBatch.IdleUntil, now.IdleUntil) {
			return false, nil
		}
	}
	return true, nil
}

// sinkHasWork reports whether [Group.flushSinkBuffer] has any work besides appending buffered elements to the
// changelog.
func (g *Group) sinkHasWork(s *stage) bool {
	sp := s.sinkBuf
	return !sp.saved.Written || sp.saved.Prepared != nil || sp.overflow != nil || g.index == 0 && !s.outputWatermark.sinkHasCommitted ||
		sp.blocks.size > 0 && (sp.nextFlushAt == model.MaxTimestamp || sp.nextFlushAt <= g.now) ||
		g.sinkInputWatermark(s) == model.MaxTimestamp && !s.outputWatermark.hasEnded()
}

// resetTransactionDeferral resets the tracking of deferred work after a commit batch is taken.
func (g *Group) resetTransactionDeferral() {
	if g.deferral = (transactionDeferral{windows: g.deferral.windows, lastBatchAt: g.now}); g.deferral.windows == nil {
		return
	}
	for _, s := range g.stages {
		if s.outputWatermarkAtBatch = s.outputWatermark.Mark; s.reader == nil && s.task != nil {
			s.inputWatermarkAtBatch = s.task.EngineTask().Status().In
		}
	}
}
