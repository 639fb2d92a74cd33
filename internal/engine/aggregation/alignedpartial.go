package aggregation

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file lets the key groups of an alignedWindowOp be at different watermarks. That happens when the task interrupts
// window firing to process a checkpoint barrier (engine/partialadvance.go), and after a restore.

// watermarkAdvanceProgress implements InterruptHooks.Progress. It returns false if some but not all of the windows with
// the same end time have fired. A PartialWatermarkAdvance cannot represent that state, because it identifies a window
// only by its end time.
func (g *alignedWindowOp) watermarkAdvanceProgress() (engine.PartialWatermarkAdvance, bool) {
	m := g.op.UniformWatermarkProgress(g.watermark)
	if g.firingQueue.EarliestTime() <= g.watermark || g.maxKeyGroupWatermark > g.watermark {
		return m, false
	}
	if g.spilledFiring.WindowMerger == nil {
		m.Fired = m.End
		return m, true
	}
	group, atBoundary := g.spilledFiring.AtKeyGroupBoundary()
	m.Fired = group
	hasGroupAhead := g.keyGroupWatermarks != nil && atBoundary && slices.Max(g.keyGroupWatermarks[group:m.End]) >= g.watermark
	return m, atBoundary && !hasGroupAhead && g.lastFiredEnd < g.watermark
}

// suspendForBarrier suspends the firing of a window that is spilled to disk, because incoming elements will modify the window's
// accumulator tables. The window is requeued and later fires for the remaining key groups.
func (g *alignedWindowOp) suspendForBarrier(m engine.PartialWatermarkAdvance) {
	g.keyGroupWatermarks = nil
	if g.spilledFiring.WindowMerger != nil {
		g.spilledFiring.Stop()
		g.enqueueWindow(g.spilledFiring.window)
		g.spilledFiring = spilledWindowIterator{}
		g.setKeyGroupWatermarks(m)
	}
}

func (g *alignedWindowOp) receiveAheadOfBarrier(port int, batch any) bool {
	g.Receive(port, batch)
	return true
}

// setKeyGroupWatermarks records the watermark up to which each key group has fired its windows.
func (g *alignedWindowOp) setKeyGroupWatermarks(groups ...engine.PartialWatermarkAdvance) {
	g.keyGroupWatermarks = make([]model.Timestamp, g.op.Config().KeyGroups)
	for _, m := range groups {
		g.maxKeyGroupWatermark = max(g.maxKeyGroupWatermark, m.At)
		for group := m.First; group < m.End; group++ {
			g.keyGroupWatermarks[group] = m.KeyGroupWatermark(group)
		}
	}
}

// anyWindowSharesSlices reports whether any unfired window shares slices.
func (g *alignedWindowOp) anyWindowSharesSlices() bool {
	return slices.ContainsFunc(g.firingQueue.Items, func(q timequeue.Entry[struct{}]) bool { return g.hasSharedSlices(q.Window, g.slicesOf(q.Window)) })
}

// hasFiredForKey reports whether w has fired for the key with the given hash. g.keyGroupWatermarks must not be nil.
func (g *alignedWindowOp) hasFiredForKey(w model.Window, hash uint64) bool {
	return g.keyGroupWatermarks[backend.KeyGroup(hash, len(g.keyGroupWatermarks))] >= w.End
}

// isUnfiredForKey reports whether w has yet to fire for the record's key although the watermark has reached its end.
func (g *alignedWindowOp) isUnfiredForKey(w model.Window, row *slowPathRecord) bool {
	return g.keyGroupWatermarks != nil && !g.hasFiredForKey(w, reflect.ValueOf(row.row).Elem().FieldByName("Hash").Uint())
}

// firstUnfiredKeyGroup returns the task's first key group for which w has not fired, or the end of its key group range.
// It returns 0 if all key groups are at the same watermark.
func (g *alignedWindowOp) firstUnfiredKeyGroup(w model.Window) int {
	if g.keyGroupWatermarks == nil {
		return 0
	}
	m := g.op.UniformWatermarkProgress(w.End)
	for m.Fired < m.End && g.keyGroupWatermarks[m.Fired] >= w.End {
		m.Fired++
	}
	return m.Fired
}

// resetKeyGroupWatermarksBefore discards the per-key-group watermarks if none of them has reached the end of w.
func (g *alignedWindowOp) resetKeyGroupWatermarksBefore(w model.Window) {
	if g.keyGroupWatermarks == nil {
		return
	}
	if m := g.op.UniformWatermarkProgress(w.End); m.First == m.End || slices.Max(g.keyGroupWatermarks[m.First:m.End]) < w.End {
		g.keyGroupWatermarks = nil
	}
}
