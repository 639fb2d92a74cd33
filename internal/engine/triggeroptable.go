package engine

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
)

// This file is triggerOp's path for tables. Each key of a table has one window, which never expires and fires after
// every change, so it needs neither a trigger nor wakeups.

// admitToTable is admitElement for a key that has a row. In all other cases, it changes nothing and returns nil.
func (g *triggerOp) admitToTable(k backend.Entry, n int64, at model.Timestamp) *openWindow {
	number := g.windows.singleWindow(k)
	if number == 0 || g.watermark >= model.GlobalWindow.End || g.hasFinishedWindows {
		return nil
	}
	o := g.windows.at(number)
	if !o.hasAccumulator {
		return nil
	}
	if g.windows.journals.isTracking() {
		g.trackElementInJournal(k, number, n < 0)
	}
	count := max(n, -n)
	g.op.Counts.OnTime += count
	o.newElements, o.hasOnTimeElement = o.newElements+count, true
	g.updateFiringState(o, n, at)
	g.targetWindow = o
	return o
}

// updateTableRow is evaluateTrigger for a table.
func (g *triggerOp) updateTableRow(k backend.Entry, o *openWindow) {
	if o.newElements > 0 {
		g.emitPane(k, o, false)
	}
	if o.watermarkHold = model.MaxTimestamp; g.isReclaimable(o) {
		g.removeWindowAndEmptyKey(k, 0)
	}
}

// prefetchPanes loads the emitted panes of the given windows into the CPU caches.
func (g *triggerOp) prefetchPanes(windows []backend.Entry) (checksum int) {
	var buf [prefetchKeys][]emittedPane
	panes := buf[:0]
	for _, n := range windows {
		if n != 0 {
			o := g.windows.at(n)
			checksum += int(o.netCount)
			panes = append(panes, o.panesToRetract)
		}
	}
	for _, p := range panes {
		if len(p) > 0 {
			checksum += int(p[0].meta.Timestamp) + g.prefetchPane(p[0].contents)
		}
	}
	return checksum
}

// prefetchPane reads the first byte of a pane.
func (g *triggerOp) prefetchPane(contents any) int {
	if g.acc.out.paneType.Size() == 0 {
		return 0
	}
	return peek.FirstByte(contents)
}
