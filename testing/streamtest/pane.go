package streamtest

import (
	"github.com/millrace/millrace/model"
)

// A Pane is an expected pane, as defined in the package documentation. Create one with [Early], [OnTime], [Late] or
// [Unfired]. Its methods add constraints; unconstrained properties are not checked.
type Pane[T any] struct {
	Window model.Window
	Timing model.Timing
	Values []T // in any order

	constraints *paneConstraints // nil if the pane has no further constraints
}

// Early expects a pane that fires before the watermark passes the end of w.
func Early[T any](w model.Window, values ...T) Pane[T] {
	return Pane[T]{Window: w, Timing: model.Early, Values: values}
}

// OnTime expects the pane that fires when the watermark passes the end of w.
func OnTime[T any](w model.Window, values ...T) Pane[T] {
	return Pane[T]{Window: w, Timing: model.OnTime, Values: values}
}

// Late expects a pane that fires after the watermark has passed the end of w.
func Late[T any](w model.Window, values ...T) Pane[T] {
	return Pane[T]{Window: w, Timing: model.Late, Values: values}
}

// Unfired expects elements in window w that belong to no trigger firing, because there is no upstream aggregation. Such
// elements are emitted in the script step that adds them.
func Unfired[T any](w model.Window, values ...T) Pane[T] {
	return Pane[T]{Window: w, Timing: model.Unknown, Values: values}
}

// Index expects the zero-based pane index to be i for every key in the pane.
func (p Pane[T]) Index(i int64) Pane[T] {
	p.constraints = p.constraints.withIndex(i)
	return p
}

// NonSpeculativeIndex expects the zero-based pane index, not counting early panes, to be i for every key in the
// pane. It is -1 for an early pane.
func (p Pane[T]) NonSpeculativeIndex(i int64) Pane[T] {
	p.constraints = p.constraints.withNonSpeculative(i)
	return p
}

// First expects the pane to be the first of its window for every key in it.
func (p Pane[T]) First() Pane[T] {
	p.constraints = p.constraints.withFirst(true)
	return p
}

// NotFirst expects every key in the pane to have had an earlier pane in the window.
func (p Pane[T]) NotFirst() Pane[T] {
	p.constraints = p.constraints.withFirst(false)
	return p
}

// Last expects the pane to be marked as the last of its window for every key in it.
func (p Pane[T]) Last() Pane[T] {
	p.constraints = p.constraints.withLast(true)
	return p
}

// NotLast expects that no key's pane is marked as the last of its window.
func (p Pane[T]) NotLast() Pane[T] {
	p.constraints = p.constraints.withLast(false)
	return p
}

// Retracted expects the pane to be a retraction. A retraction has the timing and index of the pane that it retracts,
// and fires in a later step.
func (p Pane[T]) Retracted() Pane[T] {
	p.constraints = p.constraints.withRetraction()
	return p
}

// Stamped expects every element of the pane to have the given timestamp. Downstream windowing assigns windows by
// this timestamp.
func (p Pane[T]) Stamped(at model.Timestamp) Pane[T] {
	p.constraints = p.constraints.withTimestamp(at)
	return p
}

// AtStep expects the pane to fire in step n of the script, counted from 1. Step 0 precedes the script; only
// unscripted sources emit in it.
func (p Pane[T]) AtStep(n int) Pane[T] {
	p.constraints = p.constraints.withStep(n)
	return p
}

// Fired is an emitted element and the script step in which it was emitted. Step is 0 before the first step, or if
// there is no script.
type Fired[T any] struct {
	model.Element[T]
	Step int
}

// An expectedPane is a [Pane] with values of any type.
type expectedPane struct {
	window model.Window
	timing model.Timing
	values []any
	paneConstraints
}

//go:noinline
func untypedPanes[T any](panes []Pane[T]) []expectedPane {
	out := make([]expectedPane, len(panes))
	for i, p := range panes {
		out[i] = expectedPane{p.Window, p.Timing, toAnySlice(p.Values), *p.constraints.clone()}
	}
	return out
}
