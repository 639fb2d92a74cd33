package engine

import (
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// A WindowAssigner assigns windows to elements before they are shuffled for an aggregation. Depending on the windowing,
// it returns the window that the element already carries, the window slice that contains the element's timestamp, or
// all windows that the WindowFn assigns.
type WindowAssigner struct {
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

// NewWindowAssigner returns the assigner for the input of an aggregation with windowing w.
func NewWindowAssigner(w *model.Windowing) *WindowAssigner {
	a := &WindowAssigner{preassigned: w.Assigned, fn: w.Strategy.Windows, windowing: w}
	if a.fn == nil {
		a.fn = windowing.Global{}
	}
	if !a.preassigned {
		a.slicing = SlicingWindowFnOf(w)
		if a.slicing == nil {
			a.slicing = DisjointWindowFn(a.fn) // its slices are its windows, so every operator can take them
		}
		if _, ok := a.fn.(windowing.Sessions); ok && !FiresAlignedWindows(w) { // combiner lifting only works if consecutive elements share a window
			a.sessionGap = a.fn.AssignWindows(nil, 0)[0].End
		}
	}
	return a
}

// SlicingWindowFnOf returns the WindowFn that divides w's windows into slices, or nil if they are not sliced.
func SlicingWindowFnOf(w *model.Windowing) model.SlicingWindowFn {
	if w.Assigned || !FiresAlignedWindows(w) {
		return nil
	}
	if w.Strategy.Windows == nil {
		return windowing.Global{}
	}
	s, _ := w.Strategy.Windows.(model.SlicingWindowFn)
	return s
}

// DisjointWindowFn returns fn if it is known to assign exactly one window to each timestamp, and otherwise nil.
func DisjointWindowFn(fn model.WindowFn) model.SlicingWindowFn {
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
	s := SlicingWindowFnOf(w)
	if s == nil {
		return false
	}
	first := s.Slice(0)
	ws := s.SliceWindows(nil, first)
	return len(ws) != 1 || ws[0] != first
}

// SingleWindow returns the element's only window or slice. If the element may have zero or several windows, ok is
// false and the caller must use AssignWindows.
func (a *WindowAssigner) SingleWindow(m *model.Meta) (w model.Window, ok bool) {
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
func (a *WindowAssigner) isInTimeRange(t model.Timestamp) bool {
	return model.MinTimestamp < t && t < model.MaxTimestamp-a.sessionGap
}

// WindowSpan is the batch form of SingleWindow. It returns the window or window slice of element i, and an index end
// such that all elements in [i, end) share it. For session windows, the elements in that range each get their own
// window, whose length is the session gap. If element i does not have exactly one window, end equals i. WindowSpan also
// calls op.EnterAt for element i.
func (a *WindowAssigner) WindowSpan(op *Op, e *Elements, i int) (w model.Window, end int) {
	w, ok := a.SingleWindow(op.EnterAt(e, i))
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

func (a *WindowAssigner) sliceAt(t model.Timestamp) windowSlice {
	w := a.slicing.Slice(t)
	known := &a.sliceCache[uint64(w.End)*0x9e3779b97f4a7c15>>58]
	if known.Window != w {
		a.scratch = a.slicing.SliceWindows(a.scratch[:0], w)
		*known = windowSlice{w, len(a.scratch) == 0 || t == model.MinTimestamp && !IsGlobalWindowFn(a.fn)}
	}
	return *known
}

// AssignWindows returns all windows of an element. It is the slow path, used when SingleWindow returns false.
func (a *WindowAssigner) AssignWindows(op *Op, m *model.Meta) ([]model.Window, error) {
	a.scratch = a.fn.AssignWindows(a.scratch[:0], m.Timestamp)
	if len(a.scratch) == 0 {
		op.Counts.Windowless++
	}
	return a.scratch, validateAssignment(a.windowing, a.scratch, m.Timestamp)
}
