package engine

import (
	"fmt"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// An assigner finds the windows of an element for the sender of a grouping. This is the
// window that the element carries, or the slice that its timestamp lies in, or all windows
// that the WindowFn gives for its timestamp.
type assigner struct {
	carried bool
	slicing model.SlicingWindowFn // nil if not sliced
	fn      model.WindowFn
	gap     model.Timestamp // of sessions, unless elements carry their window
	last    slice           // of the last element
	recent  [recentSlices]slice
	of      *model.Windowing
	scratch []model.Window
}

// A slice says of a slice of time whether it is in no window.
type slice struct {
	model.Window
	outside bool
}

// recentSlices is how many slices an assigner remembers. Without them, elements that come out of order would
// each cost a list of all windows of their slice.
const recentSlices = 64

func newAssigner(w *model.Windowing) *assigner {
	a := &assigner{carried: w.Assigned, fn: w.Strategy.Windows, of: w}
	if a.fn == nil {
		a.fn = windowing.Global{}
	}
	if !a.carried {
		a.slicing = slicing(w)
		if _, ok := a.fn.(windowing.Sessions); ok && !keepsByWindow(w) { // a lift needs stretches with one window
			a.gap = a.fn.AssignWindows(nil, 0)[0].End
		}
	}
	return a
}

// slicing returns the WindowFn that cuts w's windows into slices, or nil if they are not sliced.
func slicing(w *model.Windowing) model.SlicingWindowFn {
	if w.Assigned || !keepsByWindow(w) {
		return nil
	}
	if w.Strategy.Windows == nil {
		return windowing.Global{}
	}
	s, _ := w.Strategy.Windows.(model.SlicingWindowFn)
	return s
}

// Sliced reports whether windows of w share slices.
func Sliced(w *model.Windowing) bool {
	s := slicing(w)
	if s == nil {
		return false
	}
	first := s.Slice(0)
	ws := s.SliceWindows(nil, first)
	return len(ws) != 1 || ws[0] != first
}

// one returns the element's only window or slice. Ok is false if the element may have
// several windows or none. Then assign lists them.
func (a *assigner) one(m *model.Meta) (w model.Window, ok bool) {
	switch {
	case a.carried:
		return m.Window, true
	case a.slicing != nil:
		if !a.last.Contains(m.Timestamp) {
			a.last = a.slice(m.Timestamp)
		}
		return a.last.Window, !a.last.outside
	case a.gap > 0:
		return model.Window{Start: m.Timestamp, End: m.Timestamp + a.gap}, a.fits(m.Timestamp)
	}
	return model.Window{}, false
}

// fits reports whether the window of a session that begins at t is within the ends of time.
func (a *assigner) fits(t model.Timestamp) bool {
	return model.MinTimestamp < t && t < model.MaxTimestamp-a.gap
}

// stretch is one for element i of a run. The elements from i up to end have the same window or slice, or each has the
// gap of a session. End is i if one is not ok. It enters the run for op.
func (a *assigner) stretch(op *Op, e *Elements, i int) (w model.Window, end int) {
	w, ok := a.one(op.EnterAt(e, i))
	switch {
	case !ok:
		return w, i
	case a.carried:
		return w, len(e.Times)
	case a.gap > 0:
		for end = i + 1; end < len(e.Times) && a.fits(e.Times[end]); end++ {
		}
		return w, end
	}
	for end = i + 1; end < len(e.Times) && w.Contains(e.Times[end]); end++ {
	}
	return w, end
}

func (a *assigner) slice(t model.Timestamp) slice {
	w := a.slicing.Slice(t)
	known := &a.recent[uint64(w.End)*0x9e3779b97f4a7c15>>58]
	if known.Window != w {
		a.scratch = a.slicing.SliceWindows(a.scratch[:0], w)
		*known = slice{w, len(a.scratch) == 0 || t == model.MinTimestamp && !isGlobal(a.fn)}
	}
	return *known
}

// assign lists the windows of an element of op, if one does not know them.
func (a *assigner) assign(op *Op, m *model.Meta) ([]model.Window, error) {
	a.scratch = a.fn.AssignWindows(a.scratch[:0], m.Timestamp)
	if len(a.scratch) == 0 {
		op.Counts.Windowless++
	}
	return a.scratch, misassigned(a.of, a.scratch, m.Timestamp)
}

// mismerged returns an error if fn, the WindowFn of w, merged open windows wrongly. It
// merged those from lo on, each into the target of the same position. If a target does not
// hold all of its window, elements would vanish. Elements would also vanish if open windows
// overlap though fn says that none do.
func mismerged(w *model.Windowing, fn model.MergingWindowFn, open []model.Window, lo int, targets []model.Window) error {
	for i, target := range targets {
		wrong := ""
		switch {
		case !covers(target, open[lo+i]):
			wrong = "does not hold all of it"
		case target.Start < model.MinTimestamp || target.End > model.MaxTimestamp:
			wrong = "goes beyond the ends of time, model.MinTimestamp and model.MaxTimestamp"
		default:
			continue
		}
		return fmt.Errorf("the WindowFn %v (set at %v) merged the window %v into %v, which %s", fn, w.Site, open[lo+i], target, wrong)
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
			return fmt.Errorf("the WindowFn %v (set at %v) has MergesOverlapping, but leaves the windows %v and %v apart, which overlap; merge all that overlap, as windowing.MergeOverlapping does, or do without MergesOverlapping", fn, w.Site, last, next)
		}
		last = next
	}
	return nil
}
