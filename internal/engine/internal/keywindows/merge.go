package keywindows

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file merges the open windows of a key. It calls the WindowFn and notifies the Owner of windows that
// grow or are merged.

// A MergedWindow is a window that results from a merge.
type MergedWindow struct {
	Window       model.Window
	WindowNumber backend.Entry
}

// InsertMerging inserts window number n, with bounds w, at index i of key k's open windows, and merges windows as the
// WindowFn requires. It returns the index of the window that now contains w, and the list of merged windows, which is
// valid until the next call. If the WindowFn returns an invalid result, the window is inserted without merging.
//
// The new window is inserted only after merging, so a key with a single growing session never allocates a list.
func (p *Lists) InsertMerging(k backend.Entry, i int, n backend.Entry, w model.Window) (int, []MergedWindow, error) {
	l := List{Open: p.OpenWindows(k)}
	if list := p.ListOf(k); list != nil {
		l = *list
	}
	lo, hi := p.mergeableRange(&l, i, w)
	if lo == hi {
		p.Insert(k, i, n, w)
		return i, nil, nil
	}
	inputs, err := p.callMergeWindows(&l, lo, hi, i, w)
	if err != nil {
		p.Insert(k, i, n, w)
		return i, nil, err
	}
	merged := p.merged[:0]
	for j, target := range p.mergeTargets {
		o := n
		if lo+j < i {
			o = l.Open[lo+j]
		} else if lo+j > i {
			o = l.Open[lo+j-1]
		}
		if at := slices.IndexFunc(merged, func(m MergedWindow) bool { return m.Window == target }); at >= 0 {
			merged[at].WindowNumber = p.owner.MergeWindows(merged[at].WindowNumber, o)
			continue
		}
		if inputs[j] != target {
			p.owner.ExtendWindow(o, target)
		}
		merged = append(merged, MergedWindow{target, o})
	}
	if p.merged = merged; len(merged) > 1 {
		slices.SortFunc(merged, func(a, b MergedWindow) int { return CompareWindowStarts(a.Window, b.Window) })
	}
	p.Replace(k, lo, hi, merged)
	added := p.mergeTargets[i-lo]
	return lo + slices.IndexFunc(merged, func(m MergedWindow) bool { return m.Window == added }), merged, nil
}

// mergeableRange returns the range of windows that w, whose insertion index is i, may merge with.
func (p *Lists) mergeableRange(l *List, i int, w model.Window) (lo, hi int) {
	if !p.MergesByOverlap {
		return 0, len(l.Open)
	}
	// Windows that overlapped were merged before, so only neighbours matter.
	for lo = i; lo > 0 && p.BoundsAt(l, lo-1).Overlaps(w); lo-- {
	}
	for hi = i; hi < len(l.Open) && p.BoundsAt(l, hi).Overlaps(w); hi++ {
	}
	return lo, hi
}

// callMergeWindows calls the WindowFn's MergeWindows on the windows of l in [lo, hi), with w inserted at index i. It
// returns the bounds of those windows before merging, and stores each window's merge target in p.mergeTargets.
func (p *Lists) callMergeWindows(l *List, lo, hi, i int, w model.Window) ([]model.Window, error) {
	from := max(lo-1, 0) // include one neighbor on each side for validation
	neighbors := p.neighbors[:0]
	for j := from; j < i; j++ {
		neighbors = append(neighbors, p.BoundsAt(l, j))
	}
	neighbors = append(neighbors, w)
	for j := i; j <= hi && j < len(l.Open); j++ {
		neighbors = append(neighbors, p.BoundsAt(l, j))
	}
	inputs := neighbors[lo-from : hi-from+1]
	p.neighbors, p.mergeInputs, p.mergeTargets = neighbors, append(p.mergeInputs[:0], inputs...), append(p.mergeTargets[:0], inputs...)
	p.MergingFn.MergeWindows(p.mergeInputs, p.mergeTargets)
	return inputs, validateMerge(p.windowing, p.MergingFn, neighbors, lo-from, p.mergeTargets)
}

// Replace replaces k's windows in [lo, hi) with merged, which must be sorted.
func (p *Lists) Replace(k backend.Entry, lo, hi int, merged []MergedWindow) {
	for _, m := range merged {
		if lo < hi {
			p.Set(k, lo, m.WindowNumber, m.Window)
		} else {
			p.Insert(k, lo, m.WindowNumber, m.Window)
		}
		lo++
	}
	if lo < hi {
		p.RemoveRange(k, lo, hi)
	}
}

// MergeCandidates returns the index range of key k's open windows in which to look for w or for the window that w was
// merged into. The range may include unrelated windows, so callers must check each one with ContainsWindow.
func (p *Lists) MergeCandidates(k backend.Entry, w model.Window) (lo, hi int) {
	if p.MergingFn != nil && (!p.MergesByOverlap || p.SingleWindow(k) != 0) {
		return 0, len(p.OpenWindows(k))
	}
	i, found := p.Search(k, w)
	switch {
	case found:
		return i, i + 1
	case p.MergingFn == nil:
		return 0, 0
	}
	return max(i-1, 0), min(i+1, len(p.OpenWindows(k))) // open windows are disjoint, so only w's neighbors can cover it
}

// ContainsWindow reports whether w covers part.
func ContainsWindow(w, part model.Window) bool { return w.Start <= part.Start && part.End <= w.End }

// validateMerge checks the result of a merging WindowFn, which merged open[lo+i] into targets[i]. Each target must
// cover the window that was merged into it. If fn declares that it merges all overlapping windows, no overlapping
// windows may remain. Violating either rule would lose elements.
func validateMerge(w *model.Windowing, fn model.MergingWindowFn, open []model.Window, lo int, targets []model.Window) error {
	for i, target := range targets {
		problem := ""
		switch {
		case !ContainsWindow(target, open[lo+i]):
			problem = "does not cover it"
		case target.Start < model.MinTimestamp || target.End > model.MaxTimestamp:
			problem = "exceeds the range from model.MinTimestamp to model.MaxTimestamp"
		default:
			continue
		}
		return fmt.Errorf("the WindowFn %v (set at %v) merged the window %v into %v, which %s", fn, w.Site, open[lo+i], target, problem)
	}
	if _, overlapping := fn.(model.OverlapMerging); !overlapping {
		return nil
	}
	last := targets[0]
	if lo > 0 {
		last = open[lo-1]
	}
	for i := range len(targets) + 1 {
		next := last
		if i < len(targets) {
			next = targets[i]
		} else if hi := lo + i; hi < len(open) {
			next = open[hi]
		}
		if next != last && next.Overlaps(last) {
			return fmt.Errorf("the WindowFn %v (set at %v) implements MergesOverlapping but did not merge the overlapping windows %v and %v; merge all overlapping windows, as windowing.MergeOverlapping does, or remove MergesOverlapping", fn, w.Site, last, next)
		}
		last = next
	}
	return nil
}
