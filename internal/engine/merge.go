package engine

import (
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file merges the open windows of a key. It calls the WindowFn and notifies the windowOwner of windows that
// grow or are merged.

// A mergedWindow is a window that results from a merge.
type mergedWindow struct {
	window       model.Window
	windowNumber backend.Entry
}

// insertMerging inserts window number n, with bounds w, at index i of key k's open windows, and merges windows as the
// WindowFn requires. It returns the index of the window that now contains w, and the list of merged windows, which is
// valid until the next call. If the WindowFn returns an invalid result, the window is inserted without merging.
//
// The new window is inserted only after merging, so a key with a single growing session never allocates a list.
func (p *windowLists) insertMerging(k backend.Entry, i int, n backend.Entry, w model.Window) (int, []mergedWindow, error) {
	l := windowList{open: p.openWindows(k)}
	if list := p.listOf(k); list != nil {
		l = *list
	}
	lo, hi := p.mergeableRange(&l, i, w)
	if lo == hi {
		p.insert(k, i, n, w)
		return i, nil, nil
	}
	inputs, err := p.callMergeWindows(&l, lo, hi, i, w)
	if err != nil {
		p.insert(k, i, n, w)
		return i, nil, err
	}
	merged := p.merged[:0]
	for j, target := range p.mergeTargets {
		o := n
		if lo+j < i {
			o = l.open[lo+j]
		} else if lo+j > i {
			o = l.open[lo+j-1]
		}
		if at := slices.IndexFunc(merged, func(m mergedWindow) bool { return m.window == target }); at >= 0 {
			merged[at].windowNumber = p.owner.mergeWindows(merged[at].windowNumber, o)
			continue
		}
		if inputs[j] != target {
			p.owner.extendWindow(o, target)
		}
		merged = append(merged, mergedWindow{target, o})
	}
	if p.merged = merged; len(merged) > 1 {
		slices.SortFunc(merged, func(a, b mergedWindow) int { return compareWindowStarts(a.window, b.window) })
	}
	p.replace(k, lo, hi, merged)
	added := p.mergeTargets[i-lo]
	return lo + slices.IndexFunc(merged, func(m mergedWindow) bool { return m.window == added }), merged, nil
}

// mergeableRange returns the range of windows that w, whose insertion index is i, may merge with.
func (p *windowLists) mergeableRange(l *windowList, i int, w model.Window) (lo, hi int) {
	if !p.mergesByOverlap {
		return 0, len(l.open)
	}
	// Windows that overlapped were merged before, so only neighbours matter.
	for lo = i; lo > 0 && p.boundsAt(l, lo-1).Overlaps(w); lo-- {
	}
	for hi = i; hi < len(l.open) && p.boundsAt(l, hi).Overlaps(w); hi++ {
	}
	return lo, hi
}

// callMergeWindows calls the WindowFn's MergeWindows on the windows of l in [lo, hi), with w inserted at index i. It
// returns the bounds of those windows before merging, and stores each window's merge target in p.mergeTargets.
func (p *windowLists) callMergeWindows(l *windowList, lo, hi, i int, w model.Window) ([]model.Window, error) {
	from := max(lo-1, 0) // include one neighbor on each side for validation
	neighbors := p.neighbors[:0]
	for j := from; j < i; j++ {
		neighbors = append(neighbors, p.boundsAt(l, j))
	}
	neighbors = append(neighbors, w)
	for j := i; j <= hi && j < len(l.open); j++ {
		neighbors = append(neighbors, p.boundsAt(l, j))
	}
	inputs := neighbors[lo-from : hi-from+1]
	p.neighbors, p.mergeInputs, p.mergeTargets = neighbors, append(p.mergeInputs[:0], inputs...), append(p.mergeTargets[:0], inputs...)
	p.mergingFn.MergeWindows(p.mergeInputs, p.mergeTargets)
	return inputs, validateMerge(p.windowing, p.mergingFn, neighbors, lo-from, p.mergeTargets)
}

// replace replaces k's windows in [lo, hi) with merged, which must be sorted.
func (p *windowLists) replace(k backend.Entry, lo, hi int, merged []mergedWindow) {
	for _, m := range merged {
		if lo < hi {
			p.set(k, lo, m.windowNumber, m.window)
		} else {
			p.insert(k, lo, m.windowNumber, m.window)
		}
		lo++
	}
	if lo < hi {
		p.removeRange(k, lo, hi)
	}
}

// mergeCandidates returns the index range of key k's open windows in which to look for w or for the window that w was
// merged into. The range may include unrelated windows, so callers must check each one with containsWindow.
func (p *windowLists) mergeCandidates(k backend.Entry, w model.Window) (lo, hi int) {
	if p.mergingFn != nil && (!p.mergesByOverlap || p.singleWindow(k) != 0) {
		return 0, len(p.openWindows(k))
	}
	i, found := p.search(k, w)
	switch {
	case found:
		return i, i + 1
	case p.mergingFn == nil:
		return 0, 0
	}
	return max(i-1, 0), min(i+1, len(p.openWindows(k))) // open windows are disjoint, so only w's neighbors can cover it
}

func containsWindow(w, part model.Window) bool { return w.Start <= part.Start && part.End <= w.End }
