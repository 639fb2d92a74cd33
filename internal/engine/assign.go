package engine

import (
	"fmt"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// A windowAssigner assigns windows to elements before they are shuffled for an aggregation. Depending on the windowing,
// it returns the window that the element already carries, the window slice that contains the element's timestamp, or
// all windows that the WindowFn assigns.
type windowAssigner struct {
	preassigned bool
	slicing     model.SlicingWindowFn // nil if windows are not sliced
	fn          model.WindowFn
	sessionGap  model.Timestamp // session gap; 0 if elements carry their window
	last        windowSlice     // slice of the previous element
	sliceCache  [sliceCacheSize]windowSlice
	windowing   *model.Windowing
	scratch     []model.Window
}

// A windowSlice is a time interval that overlapping windows share. inNoWindow is set if the interval lies in a gap
// between windows.
type windowSlice struct {
	model.Window
	inNoWindow bool
}

// sliceCacheSize is the size of the assigner's slice cache. Without the cache, every out-of-order element would
// require listing all windows of its slice.
const sliceCacheSize = 64

func newWindowAssigner(w *model.Windowing) *windowAssigner {
	a := &windowAssigner{preassigned: w.Assigned, fn: w.Strategy.Windows, windowing: w}
	if a.fn == nil {
		a.fn = windowing.Global{}
	}
	if !a.preassigned {
		a.slicing = slicingWindowFnOf(w)
		if a.slicing == nil {
			a.slicing = disjointWindowFn(a.fn) // its slices are its windows, so every operator can take them
		}
		if _, ok := a.fn.(windowing.Sessions); ok && !canUseAlignedWindowOp(w) { // combiner lifting only works if consecutive elements share a window
			a.sessionGap = a.fn.AssignWindows(nil, 0)[0].End
		}
	}
	return a
}

// slicingWindowFnOf returns the WindowFn that divides w's windows into slices, or nil if they are not sliced.
func slicingWindowFnOf(w *model.Windowing) model.SlicingWindowFn {
	if w.Assigned || !canUseAlignedWindowOp(w) {
		return nil
	}
	if w.Strategy.Windows == nil {
		return windowing.Global{}
	}
	s, _ := w.Strategy.Windows.(model.SlicingWindowFn)
	return s
}

// disjointWindowFn returns fn if it is known to assign exactly one window to each timestamp, and otherwise nil.
func disjointWindowFn(fn model.WindowFn) model.SlicingWindowFn {
	switch fn.(type) {
	case nil:
		return windowing.Global{}
	case windowing.Global, windowing.Fixed, windowing.Days, windowing.Weeks, windowing.Months:
		return fn.(model.SlicingWindowFn)
	}
	return nil
}

// UsesSlices reports whether windows of w share slices.
func UsesSlices(w *model.Windowing) bool {
	s := slicingWindowFnOf(w)
	if s == nil {
		return false
	}
	first := s.Slice(0)
	ws := s.SliceWindows(nil, first)
	return len(ws) != 1 || ws[0] != first
}

// singleWindow returns the element's only window or slice. If the element may have zero or several windows, ok is
// false and the caller must use assignWindows.
func (a *windowAssigner) singleWindow(m *model.Meta) (w model.Window, ok bool) {
	switch {
	case a.preassigned:
		return m.Window, true
	case a.slicing != nil:
		if !a.last.Contains(m.Timestamp) {
			a.last = a.sliceAt(m.Timestamp)
		}
		return a.last.Window, !a.last.inNoWindow
	case a.sessionGap > 0:
		return model.Window{Start: m.Timestamp, End: m.Timestamp + a.sessionGap}, a.isInTimeRange(m.Timestamp)
	}
	return model.Window{}, false
}

// isInTimeRange reports whether a session window starting at t lies within the valid timestamp range.
func (a *windowAssigner) isInTimeRange(t model.Timestamp) bool {
	return model.MinTimestamp < t && t < model.MaxTimestamp-a.sessionGap
}

// windowSpan is the batch form of singleWindow. It returns the window or window slice of element i, and an index end
// such that all elements in [i, end) share it. For session windows, the elements in that range each get their own
// window, whose length is the session gap. If element i does not have exactly one window, end equals i. windowSpan also
// calls op.EnterAt for element i.
func (a *windowAssigner) windowSpan(op *Op, e *Elements, i int) (w model.Window, end int) {
	w, ok := a.singleWindow(op.EnterAt(e, i))
	switch {
	case !ok:
		return w, i
	case a.preassigned:
		return w, len(e.Times)
	case a.sessionGap > 0:
		for end = i + 1; end < len(e.Times) && a.isInTimeRange(e.Times[end]); end++ {
		}
		return w, end
	}
	for end = i + 1; end < len(e.Times) && w.Contains(e.Times[end]); end++ {
	}
	return w, end
}

func (a *windowAssigner) sliceAt(t model.Timestamp) windowSlice {
	w := a.slicing.Slice(t)
	known := &a.sliceCache[uint64(w.End)*0x9e3779b97f4a7c15>>58]
	if known.Window != w {
		a.scratch = a.slicing.SliceWindows(a.scratch[:0], w)
		*known = windowSlice{w, len(a.scratch) == 0 || t == model.MinTimestamp && !IsGlobalWindowFn(a.fn)}
	}
	return *known
}

// assignWindows returns all windows of an element. It is the slow path, used when singleWindow returns false.
func (a *windowAssigner) assignWindows(op *Op, m *model.Meta) ([]model.Window, error) {
	a.scratch = a.fn.AssignWindows(a.scratch[:0], m.Timestamp)
	if len(a.scratch) == 0 {
		op.Counts.Windowless++
	}
	return a.scratch, validateAssignment(a.windowing, a.scratch, m.Timestamp)
}

// validateMerge checks the result of a merging WindowFn, which merged open[lo+i] into targets[i]. Each target must
// cover the window that was merged into it. If fn declares that it merges all overlapping windows, no overlapping
// windows may remain. Violating either rule would lose elements.
func validateMerge(w *model.Windowing, fn model.MergingWindowFn, open []model.Window, lo int, targets []model.Window) error {
	for i, target := range targets {
		problem := ""
		switch {
		case !containsWindow(target, open[lo+i]):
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
