package engine

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// An Emit processes one element. The caller owns m and v and may modify them after the call. An Emit must not retain
// or modify them, because other transforms receive the same element. Values are passed by pointer because most
// transforms only read them.
type Emit[T any] func(m *model.Meta, v *T)

// Tee returns an Emit that forwards each element to every function in outs. Each function must have type Emit[T] or the
// untyped observer type, probe.
//
//go:noinline
func Tee[T any](outs []any) Emit[T] {
	if len(outs) == 1 {
		if only, ok := outs[0].(Emit[T]); ok {
			return only
		}
	}
	return func(m *model.Meta, v *T) {
		for _, next := range outs {
			if emit, ok := next.(Emit[T]); ok {
				emit(m, v)
			} else {
				next.(Probe)(m, v)
			}
		}
	}
}

// ExplodeWindows returns an Emit that passes each element to next once per window, with that window in its Meta. Elements
// without a window are counted and discarded. If windows are already assigned, ExplodeWindows returns next.
//
//go:noinline
func ExplodeWindows[T any](op *Op, w *model.Windowing, next Emit[T]) Emit[T] {
	if w.Assigned {
		return next
	}
	x := &WindowExploder{Op: op, Windowing: w}
	if IsGlobalWindowFn(w.Strategy.Windows) {
		return func(m *model.Meta, v *T) {
			x.ElementMeta = *m
			x.ElementMeta.Window = model.GlobalWindow
			next(&x.ElementMeta, v)
		}
	}
	return func(m *model.Meta, v *T) {
		for _, x.ElementMeta.Window = range x.Windows(m, v) {
			next(&x.ElementMeta, v)
		}
	}
}

// A WindowExploder assigns elements to their windows. It is the non-generic part of ExplodeWindows.
type WindowExploder struct {
	Op          *Op
	Windowing   *model.Windowing
	ElementMeta model.Meta // the element's metadata in the current window
	scratch     []model.Window
}

// Windows returns the windows of an element, and copies its Meta to x.ElementMeta.
func (x *WindowExploder) Windows(m *model.Meta, v any) []model.Window {
	x.Op.Enter(m, v)
	if IsGlobalWindowFn(x.Windowing.Strategy.Windows) {
		x.ElementMeta, x.scratch = *m, append(x.scratch[:0], model.GlobalWindow)
		return x.scratch
	}
	return x.validateWindows(m, v, x.Windowing.Strategy.Windows.AssignWindows(x.scratch[:0], m.Timestamp))
}

// validateWindows validates and returns the windows assigned to an element, failing the task if one is invalid. It
// copies the element's Meta to x.ElementMeta.
func (x *WindowExploder) validateWindows(m *model.Meta, v any, windows []model.Window) []model.Window {
	x.ElementMeta, x.scratch = *m, windows
	if err := validateAssignment(x.Windowing, x.scratch, m.Timestamp); err != nil {
		x.Op.Fail(m, Dereference(v), err)
		return nil
	}
	if len(x.scratch) == 0 {
		x.Op.Counts.Windowless++
	}
	return x.scratch
}

// An ElementAssigner is the method that a [model.ElementWindowFn] adds to a WindowFn. Go compiles each method of a
// generic interface for every T, including the embedded ones.
type ElementAssigner[T any] interface {
	AssignElementWindows(dst []model.Window, v T, t model.Timestamp) []model.Window
}

// ExplodeWindowsByValue is like ExplodeWindows for a WindowFn that depends on the element's value. The arguments
// windows and fn are the same value.
//
//go:noinline
func ExplodeWindowsByValue[T any](op *Op, windows model.WindowFn, fn ElementAssigner[T], next Emit[T]) Emit[T] {
	x := newWindowExploder(op, windows)
	return func(m *model.Meta, v *T) {
		op.Enter(m, v)
		for _, x.ElementMeta.Window = range x.validateWindows(m, v, fn.AssignElementWindows(x.scratch[:0], *v, m.Timestamp)) {
			next(&x.ElementMeta, v)
		}
	}
}

//go:noinline
func newWindowExploder(op *Op, fn model.WindowFn) *WindowExploder {
	return &WindowExploder{Op: op, Windowing: &model.Windowing{Strategy: model.WindowingStrategy{Windows: fn}, Site: op.Node.Site}}
}

// IsGlobalWindowFn reports whether fn is the global window. A strategy without a WindowFn means the
// global window, too.
func IsGlobalWindowFn(fn model.WindowFn) bool {
	_, global := fn.(windowing.Global)
	return global || fn == nil
}

// validateAssignment checks the windows ws that w's WindowFn assigned to timestamp t. An invalid window would cause
// the element to be lost or counted twice.
func validateAssignment(w *model.Windowing, ws []model.Window, t model.Timestamp) error {
	if t == model.MinTimestamp && !IsGlobalWindowFn(w.Strategy.Windows) {
		return fmt.Errorf("the element has no event time, which the windows %v (set at %v) require; set the source's EventTime option, or apply transforms.WithTimestamps upstream of the windows", w.Strategy.Windows, w.Site)
	}
	clamped := min(max(t, model.MinTimestamp), model.MaxTimestamp-1) // clamped as documented in package windowing
	for i, win := range ws {
		const maxFullyChecked = 8 // beyond this many windows, only adjacent windows are checked for duplicates
		problem := ""
		switch {
		case !win.Contains(clamped):
			problem = "does not contain it"
		case win.Start < model.MinTimestamp || win.End > model.MaxTimestamp:
			problem = "exceeds the range from model.MinTimestamp to model.MaxTimestamp"
		case i > 0 && win == ws[i-1], i < maxFullyChecked && slices.Contains(ws[:i], win):
			problem = "is a duplicate"
		default:
			continue
		}
		return fmt.Errorf("the WindowFn %v (set at %v) assigned timestamp %v to the window %v, which %s", w.Strategy.Windows, w.Site, t, win, problem)
	}
	return nil
}
