package dofn

import (
	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// This file finds, opens and removes the windows of a keyedOp's keys.

// keyedWindows holds the open windows of all keys. Each window has one [binding.CellState] for every state cell that
// the DoFn declares.
type keyedWindows struct {
	keywindows.Lists
	keywindows.Allocator[keyedWindow, binding.CellState]
}

// find returns the open window of key k with bounds w, or nil. The key must be in memory. Keys that have an entry in a
// wakeup queue always are.
func (p *keyedWindows) find(k backend.Entry, w model.Window) *keyedWindow {
	if l := p.ListOf(k); l != nil {
		if i, found := p.Search(k, w); found {
			return p.At(l.Open[i])
		}
	} else if n := p.ByKey[k]; n != 0 {
		if o := p.At(n); o.window == w {
			return o
		}
	}
	return nil
}

// cellStates returns the state of each of w's state cells, which is nil for an empty cell.
func (g *keyedOp) cellStates(w *keyedWindow) []binding.CellState {
	return g.windows.CellStatesOf(w.number)
}

// newWindow allocates a window without adding it to its key's window list.
func (g *keyedOp) newWindow(w model.Window) *keyedWindow {
	n, o := g.windows.Allocate()
	o.number, o.window = n, w
	o.latestTimestamp, o.eventWakeup = model.MinTimestamp, never
	g.unstoredWindow = n
	return o
}

// isInKeyWindowList reports whether w has been added to its key's window list.
func (g *keyedOp) isInKeyWindowList(w *keyedWindow) bool { return w.number != g.unstoredWindow }

// storeWindow adds w to the current key's window list.
func (g *keyedOp) storeWindow(w *keyedWindow) {
	i, _ := g.windows.Search(g.call.k, w.window)
	g.windows.Insert(g.call.k, i, w.number, w.window)
	g.unstoredWindow = 0
	g.openWindowCount++
}

// detachWindow removes w from the current key's window list and frees it and its state.
func (g *keyedOp) detachWindow(w *keyedWindow) {
	i := 0
	if g.windows.SingleWindow(g.call.k) == 0 {
		i, _ = g.windows.Search(g.call.k, w.window)
	}
	g.windows.RemoveRange(g.call.k, i, i+1)
	g.openWindowCount--
	g.freeWindow(w)
}

// removeWindow removes the current window, which must be stored, and the key if this was its last window.
func (g *keyedOp) removeWindow(w *keyedWindow) {
	g.holds.liveCount -= w.holdCount()
	g.detachWindow(w)
	g.removeIfEmpty(g.call.k)
}

func (w *keyedWindow) holdCount() (n int) {
	for _, h := range w.readTimersAndTTLs().timers {
		for i := range h.items {
			if h.items[i].holdSeq != 0 {
				n++
			}
		}
	}
	return n
}

// freeWindow frees a window that is no longer stored, including its state.
func (g *keyedOp) freeWindow(w *keyedWindow) {
	for i, s := range g.cellStates(w) {
		if s != nil {
			g.recycleCellState(i, s)
		}
	}
	g.recycleWindow(w)
}

// recycleWindow recycles w and its timersAndTTLs.
func (g *keyedOp) recycleWindow(w *keyedWindow) {
	if w.timerState != nil {
		g.releaseTimersAndTTLs(w)
	}
	if !g.isInKeyWindowList(w) {
		g.unstoredWindow = 0
	}
	delete(g.cellIndexes, w.number)
	g.windows.Journals.RecordWindowClosed(w.number)
	g.windows.Deallocate(w.number)
	*w = keyedWindow{}
}

// releaseTimersAndTTLs detaches and recycles w's timersAndTTLs.
func (g *keyedOp) releaseTimersAndTTLs(w *keyedWindow) {
	timerState := w.timerState
	if w.timerState = nil; len(g.freeTimersAndTTLs) == g.maxFreeListLen {
		return
	}
	timers := timerState.timers
	*timerState = *emptyTimersAndTTLs
	for i := range timers {
		timerState.timers[i] = timers[i].emptyHeap()
	}
	g.freeTimersAndTTLs = append(g.freeTimersAndTTLs, timerState)
}

// mutableTimersAndTTLs returns w's timersAndTTLs for modification, allocating it if necessary.
func (g *keyedOp) mutableTimersAndTTLs(w *keyedWindow) *timersAndTTLs {
	if w.timerState != nil {
		return w.timerState
	}
	if n := len(g.freeTimersAndTTLs); n > 0 {
		w.timerState, g.freeTimersAndTTLs = g.freeTimersAndTTLs[n-1], g.freeTimersAndTTLs[:n-1]
	} else {
		w.timerState = g.allocateTimersAndTTLs()
	}
	return w.timerState
}

// allocateTimersAndTTLs includes the memory of one timer if the DoFn declares any, because most windows have only one.
func (g *keyedOp) allocateTimersAndTTLs() *timersAndTTLs {
	if len(g.layout.Timers) == 0 {
		return newTimersAndTTLs()
	}
	storage := &struct {
		timersAndTTLs
		first [1]timer
	}{timersAndTTLs: *emptyTimersAndTTLs}
	storage.timers[g.layout.Timers[0].Clock].items = storage.first[:0]
	return &storage.timersAndTTLs
}

// scheduleTTLExpiry lowers w's next TTL expiry on the given clock to t.
func (g *keyedOp) scheduleTTLExpiry(w *keyedWindow, clock int, t model.Timestamp) {
	if t < w.readTimersAndTTLs().nextTTLExpiry[clock] {
		g.mutableTimersAndTTLs(w).nextTTLExpiry[clock] = t
	}
}

// newCellState returns an empty cell state for state cell i.
func (g *keyedOp) newCellState(i int) (s binding.CellState) {
	n := len(g.freeCellStates[i])
	if n == 0 {
		return g.layout.Specs[i].New()
	}
	s, g.freeCellStates[i][n-1] = g.freeCellStates[i][n-1], nil
	g.freeCellStates[i] = g.freeCellStates[i][:n-1]
	return s
}

func (g *keyedOp) recycleCellState(i int, s binding.CellState) {
	if len(g.freeCellStates[i]) < g.maxFreeListLen && g.layout.Specs[i].Recycle(s) {
		g.freeCellStates[i] = append(g.freeCellStates[i], s)
	}
}

// findOrMergeWindow is findOrCreateWindow for merging windows. It merges the element's window with the key's open
// windows, and checks only the merged window for expiry.
func (g *keyedOp) findOrMergeWindow(w model.Window) *keyedWindow {
	k := g.call.k
	i, found := g.windows.Search(k, w)
	if found {
		return g.windows.At(g.windows.OpenWindows(k)[i])
	}
	o := g.newWindow(w)
	if len(g.windows.OpenWindows(k)) > 0 {
		g.unstoredWindow = 0
		g.openWindowCount++
		g.windows.Journals.MarkMergeCandidatesModified(k, i, w)
		i, merged, err := g.windows.InsertMerging(k, i, o.number, w)
		if err != nil {
			g.op.FailCurrentElement(err)
		}
		for _, m := range merged {
			g.scheduleWakeups(g.windows.At(m.WindowNumber))
		}
		o = g.windows.At(g.windows.OpenWindows(k)[i])
	}
	switch {
	case g.lifetime.Expiry(o.window) > g.watermark: // the window is live, perhaps because it was merged with an open window
		return o
	case g.isInKeyWindowList(o):
		g.detachWindow(o)
	default:
		g.recycleWindow(o)
	}
	return nil
}

// BoundsOf implements [keywindows.Owner].
func (g *keyedOp) BoundsOf(n backend.Entry) model.Window { return g.windows.At(n).window }

// ExtendWindow implements [keywindows.Owner]. The window must be requeued, because its queue entries have the old bounds.
func (g *keyedOp) ExtendWindow(n backend.Entry, target model.Window) {
	o := g.windows.At(n)
	o.window, o.eventWakeup = target, never
	g.setWakeup(o, backend.ProcessingTime, never, 0)
}

// MergeWindows implements [keywindows.Owner]. There are no timers to merge, since a DoFn with timers has no merging windows.
func (g *keyedOp) MergeWindows(first, second backend.Entry) backend.Entry {
	n, o := g.windows.At(first), g.windows.At(second)
	into, replaces := g.cellStates(n), g.windows.Journals.RecordMerge(first, second)
	for i, s := range g.cellStates(o) {
		if s != nil && !replaces && (into[i] == nil || g.layout.Specs[i].Kind != binding.KindBag) { // a Bag only appends
			g.windows.Journals.MarkCollectionForRewrite(first, i)
		}
		switch {
		case s == nil:
		case into[i] == nil:
			into[i] = s
		default:
			g.layout.Specs[i].Merge(into[i], s)
			g.recycleCellState(i, s)
		}
	}
	n.latestTimestamp = max(n.latestTimestamp, o.latestTimestamp)
	for c, at := range o.readTimersAndTTLs().nextTTLExpiry {
		g.scheduleTTLExpiry(n, c, at)
	}
	g.openWindowCount--
	g.recycleWindow(o)
	return first
}
