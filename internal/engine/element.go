package engine

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// An Emit takes one element. Both m and v belong to the caller, who may change them after
// the call. An Emit neither keeps nor changes them: it would corrupt the element that other
// transforms get. Values are passed by pointer because an element goes through many
// transforms, and most of them only read it.
type Emit[T any] func(m *model.Meta, v *T)

// Tee is an Emit to each of outs, which must be Emit[T]s.
func Tee[T any](outs []any) Emit[T] {
	if len(outs) == 1 {
		return outs[0].(Emit[T])
	}
	nexts := make([]Emit[T], len(outs))
	for i, o := range outs {
		nexts[i] = o.(Emit[T])
	}
	return func(m *model.Meta, v *T) {
		for _, next := range nexts {
			next(m, v)
		}
	}
}

// Explode returns an Emit that passes each element to next once for each of its windows,
// with that window in its Meta. An element without a window is only counted. If w says that
// elements carry their window already, Explode returns next itself.
func Explode[T any](op *Op, w *model.Windowing, next Emit[T]) Emit[T] {
	if w.Assigned {
		return next
	}
	var em model.Meta
	if isGlobal(w.Strategy.Windows) {
		return func(m *model.Meta, v *T) {
			em = *m
			em.Window = model.GlobalWindow
			next(&em, v)
		}
	}
	x := exploder{op: op, w: w}
	return func(m *model.Meta, v *T) {
		for _, x.em.Window = range x.windows(m, v) {
			next(&x.em, v)
		}
	}
}

// An exploder is the part of Explode that does not depend on the type of the elements.
type exploder struct {
	op      *Op
	w       *model.Windowing
	em      model.Meta // of the element, in one of its windows
	scratch []model.Window
}

// windows returns the windows of an element, and copies its Meta to em.
func (x *exploder) windows(m *model.Meta, v any) []model.Window {
	x.op.Enter(m, v)
	x.em = *m
	if isGlobal(x.w.Strategy.Windows) {
		x.scratch = append(x.scratch[:0], model.GlobalWindow)
		return x.scratch
	}
	x.scratch = x.w.Strategy.Windows.AssignWindows(x.scratch[:0], m.Timestamp)
	if err := misassigned(x.w, x.scratch, m.Timestamp); err != nil {
		x.op.Fail(m, pointee(v), err)
		return nil
	}
	if len(x.scratch) == 0 {
		x.op.Counts.Windowless++
	}
	return x.scratch
}

// ExplodeBy is Explode for a WindowFn that looks at the element.
//
//go:noinline
func ExplodeBy[T any](op *Op, fn model.ElementWindowFn[T], next Emit[T]) Emit[T] {
	var em model.Meta
	var scratch []model.Window
	w := &model.Windowing{Strategy: model.WindowingStrategy{Windows: fn}, Site: op.Node.Site}
	return func(m *model.Meta, v *T) {
		op.Enter(m, v)
		scratch = fn.AssignElementWindows(scratch[:0], *v, m.Timestamp)
		if err := misassigned(w, scratch, m.Timestamp); err != nil {
			op.Fail(m, *v, err)
			return
		}
		if len(scratch) == 0 {
			op.Counts.Windowless++
		}
		em = *m
		for _, win := range scratch {
			em.Window = win
			next(&em, v)
		}
	}
}

// isGlobal reports whether fn is the global window. A strategy without a WindowFn means the
// global window, too.
func isGlobal(fn model.WindowFn) bool {
	_, global := fn.(windowing.Global)
	return global || fn == nil
}

// misassigned returns an error if one of the windows ws is wrong, which the WindowFn of w
// gave for timestamp t. In a wrong window, an element would vanish or count twice.
func misassigned(w *model.Windowing, ws []model.Window, t model.Timestamp) error {
	if t == model.MinTimestamp && !isGlobal(w.Strategy.Windows) {
		return fmt.Errorf("it has no event time, and the windows %v (set at %v) need one: say where it is with the option EventTime of the source, or with transforms.WithTimestamps in front of the windows", w.Strategy.Windows, w.Site)
	}
	held := min(max(t, model.MinTimestamp), model.MaxTimestamp-1) // as package windowing says
	for i, win := range ws {
		const few = 8 // from this index on, a window is compared only with the one before it
		wrong := ""
		switch {
		case !win.Contains(held):
			wrong = "does not hold it"
		case win.Start < model.MinTimestamp || win.End > model.MaxTimestamp:
			wrong = "goes beyond the ends of time, model.MinTimestamp and model.MaxTimestamp"
		case i > 0 && win == ws[i-1], i < few && slices.Contains(ws[:i], win):
			wrong = "was given before"
		default:
			continue
		}
		return fmt.Errorf("the WindowFn %v (set at %v) gave timestamp %v the window %v, which %s", w.Strategy.Windows, w.Site, t, win, wrong)
	}
	return nil
}
