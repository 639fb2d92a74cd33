package streamtest

import (
	"github.com/millrace/millrace/model"
)

// A Pane is a wanted pane, as the package's doc defines it. [Early], [OnTime], [Late] and
// [Unfired] make one. Its methods add further demands. Everything else may be anything.
type Pane[T any] struct {
	Window model.Window
	Timing model.Timing
	Values []T // in any order

	further *demands // nil if there are none
}

// Early wants a pane that fires before the watermark passes the end of w.
func Early[T any](w model.Window, values ...T) Pane[T] {
	return Pane[T]{Window: w, Timing: model.Early, Values: values}
}

// OnTime wants the pane that fires when the watermark passes the end of w.
func OnTime[T any](w model.Window, values ...T) Pane[T] {
	return Pane[T]{Window: w, Timing: model.OnTime, Values: values}
}

// Late wants a pane that fires after the watermark has passed the end of w.
func Late[T any](w model.Window, values ...T) Pane[T] {
	return Pane[T]{Window: w, Timing: model.Late, Values: values}
}

// Unfired wants elements of w that no trigger has fired, because no grouping has made the
// collection. They are emitted when they are added.
func Unfired[T any](w model.Window, values ...T) Pane[T] {
	return Pane[T]{Window: w, Timing: model.Unknown, Values: values}
}

// Index wants the pane to be the i'th of its window, counted from 0, for every key in it.
func (p Pane[T]) Index(i int64) Pane[T] {
	p.further = p.further.withIndex(i)
	return p
}

// NonSpeculativeIndex wants the pane to be the i'th of its window, counted from 0 without
// the early panes, for every key in it. An early pane has -1.
func (p Pane[T]) NonSpeculativeIndex(i int64) Pane[T] {
	p.further = p.further.withNonSpeculative(i)
	return p
}

// First wants the pane to be the first of its window for every key in it.
func (p Pane[T]) First() Pane[T] {
	p.further = p.further.withFirst(true)
	return p
}

// NotFirst wants the window to have had another pane before, for every key in this one.
func (p Pane[T]) NotFirst() Pane[T] {
	p.further = p.further.withFirst(false)
	return p
}

// Last wants the pane to be marked as the last of its window, for every key in it: no
// other can follow.
func (p Pane[T]) Last() Pane[T] {
	p.further = p.further.withLast(true)
	return p
}

// NotLast wants another pane to be possible after this one, for every key in it.
func (p Pane[T]) NotLast() Pane[T] {
	p.further = p.further.withLast(false)
	return p
}

// Retracted wants the values to be taken back. A retraction has the timing and index of
// the pane that it takes back, and fires in a later step.
func (p Pane[T]) Retracted() Pane[T] {
	p.further = p.further.withRetraction()
	return p
}

// Stamped wants every element of the pane to have the timestamp at. A following grouping
// assigns windows by this timestamp.
func (p Pane[T]) Stamped(at model.Timestamp) Pane[T] {
	p.further = p.further.withStamp(at)
	return p
}

// AtStep wants the pane to fire in step n of the script, counted from 1. Step 0 is before
// the script; only other sources emit there.
func (p Pane[T]) AtStep(n int) Pane[T] {
	p.further = p.further.withStep(n)
	return p
}

// A Fired is an element that a collection emitted, and the step of the script in which it
// did. The step is 0 before the first one, or if there is no script.
type Fired[T any] struct {
	model.Element[T]
	Step int
}

// A pane is a [Pane] with values of any type.
type pane struct {
	window model.Window
	timing model.Timing
	values []any
	demands
}

//go:noinline
func untypedPanes[T any](panes []Pane[T]) []pane {
	out := make([]pane, len(panes))
	for i, p := range panes {
		out[i] = pane{p.Window, p.Timing, untyped(p.Values), *p.further.copied()}
	}
	return out
}
