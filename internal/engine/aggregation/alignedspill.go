package aggregation

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file implements spilling for alignedWindowOp. A window whose slices are not fully in memory fires a few keys at
// a time.

// A spilledWindowIterator iterates over the keys of a spilled window as it fires.
type spilledWindowIterator struct {
	*backend.WindowMerger
	window model.Window
}

// sliceValueKind describes the accumulators of window slices to the state backend. For sliding windows, it adds the
// per-key memory overhead of keeping a running total or merging slices.
func sliceValueKind(acc *aggregator, slides bool) backend.ValueKind {
	kind := backend.ValueKind{Type: acc.value, Merges: true, Appends: acc.retainsAllValues}
	if slides {
		kind.Overhead = 8 + int(acc.value.Size())
	}
	return kind
}

// addSlowPathRecord processes a record that is late for slice s or whose size is sampled (tableForSlice returned nil).
func (g *alignedWindowOp) addSlowPathRecord(s model.Window, n int64, row *slowPathRecord) {
	if s.End <= g.watermark {
		g.addLateElements(s, n, row)
	} else {
		g.op.Counts.OnTime += n
		g.openSlice(s)
		addRecordToTable(g.unfiredSlices, g.lastTable, row, initOpenAccumulator)
	}
	g.evictExcess()
}

// addRecordToTable adds a record to t, which is one of the per-window tables in ws. It periodically samples the memory
// size of the updated accumulator.
func addRecordToTable(ws *backend.Windows, t *backend.Table, row *slowPathRecord, start accumulatorInit) backend.Entry {
	if !ws.ShouldSampleSize() {
		return row.add(t, row.row, start)
	}
	i := row.add(t, row.row, func(t *backend.Table, i backend.Entry, known bool) backend.AccumulatorSlab {
		t.MeasureBeforeAdd(i, known)
		return start(t, i, known)
	})
	t.MeasureAfterAdd(i)
	return i
}

// fireNextKeys fires the next keys of the spilled window, or finishes the window.
func (g *alignedWindowOp) fireNextKeys() {
	w := g.spilledFiring.window
	g.setCurrentWindow(w)
	if g.spilledFiring.Next(g.spilledScratch) {
		g.op.AddToStepWork(g.spilledScratch.Len())
		g.fireOnTimePanes(w, g.spilledScratch, nil)
		g.clearScratch(g.spilledScratch)
		return
	}
	g.spilledFiring = spilledWindowIterator{}
	if !g.op.CheckStoreFailure() {
		g.dropFinishedSlices(w)
	}
}

// evictExcess evicts state that exceeds the memory budget. It is called between elements and between panes.
func (g *alignedWindowOp) evictExcess() {
	if g.op.EvictWindows() {
		g.resetRunningTotal()
		g.blocks.reset()
	}
}

func (g *alignedWindowOp) resetRunningTotal() {
	if g.runningTotal != nil && g.runningTotal.inUse() {
		g.runningTotal.reset()
	}
}
