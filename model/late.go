package model

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// A LateElement is an element that a grouping dropped, and why.
type LateElement[T any] struct {
	Value     T
	Timestamp Timestamp
	// Window is the window that refused the element; where windows merge, the merged one.
	// An element of several windows is dropped from each on its own.
	Window Window
	// Watermark is the grouping's input watermark at that moment.
	Watermark Timestamp
	Reason    DropReason
	// Retraction says that the element was a retraction.
	Retraction bool
}

// A DropReason says why an element was dropped.
type DropReason uint8

const (
	// WindowExpired says that the watermark had reached the end of the window plus
	// the allowed lateness.
	WindowExpired DropReason = iota + 1
	// TriggerFinished says that the window's trigger had finished.
	TriggerFinished
	// TooLate says that the element came behind the watermark, to a transform without windows that
	// follows event time, such as JoinAsOf, JoinWithin, UpsertTable or MatchPattern. It may no longer keep
	// what the element belongs to.
	TooLate
)

func (r DropReason) String() string {
	switch r {
	case WindowExpired:
		return "window expired"
	case TriggerFinished:
		return "trigger finished"
	case TooLate:
		return "too late"
	}
	return fmt.Sprintf("DropReason(%d)", uint8(r))
}

// LateData receives the elements that a grouping drops. Declare one for each grouping,
// pass its To as an option, and read its Collection afterwards:
//
//	var late model.LateData[model.KV[string, int]]
//	sums := transforms.CombinePerKey(amounts, transforms.Sum, late.To())
//	dropped := late.Collection()
//
// The dropped elements are in the global window. Their timestamp is the watermark that they were behind, so that
// they are not late a second time.
//
// T is the type of the elements that the grouping was given: Count of a
// PCollection[string] takes a LateData[string].
//
// Elements without a window are not in the collection: the report only counts them.
//
// A combine with a LateData does not fold its elements before the exchange.
type LateData[T any] struct{ place latePlace }

// A latePlace is the output that a LateData was given.
type latePlace struct {
	pipeline *Pipeline
	node     *Node
	port     int
}

// To returns the option that sends the elements that a grouping drops to l.
func (l *LateData[T]) To() Option {
	return l.place.option(reflect.TypeFor[T](), reflect.TypeFor[LateElement[T]]())
}

// option is not inlined, since Go would compile its closures for each type.
//
//go:noinline
func (l *latePlace) option(typ, element reflect.Type) Option {
	return func(d *Definition) {
		d.late = append(d.late, lateOutput{
			typ:     typ,
			element: element,
			taken:   l.pipeline != nil,
			attach:  func(p *Pipeline, n *Node, port int) { *l = latePlace{p, n, port} },
		})
	}
}

// Collection returns the dropped elements. Call it after the grouping was built.
func (l *LateData[T]) Collection() PCollection[LateElement[T]] {
	if l.place.pipeline == nil {
		return PCollection[LateElement[T]]{} // the zero value: its first use panics, and says why
	}
	return OutputOf[LateElement[T]](l.place.pipeline, l.place.node, l.place.port)
}

// A lateOutput is a LateData without its type parameter.
type lateOutput struct {
	typ, element reflect.Type
	taken        bool // by another grouping
	attach       func(p *Pipeline, n *Node, port int)
}

// addLate gives d an output for each LateData.
func (d *Definition) addLate(n *Node) error {
	for i, l := range d.late {
		switch {
		case !d.TakesLate:
			return errors.New("it never drops late elements, so it takes no LateData; give the option to the transform that drops them, such as a grouping or a join")
		case l.taken:
			return errLateTaken
		case !slices.ContainsFunc(n.Inputs[:len(d.Inputs)], func(c *Collection) bool { return c.Type == l.typ }):
			return wrongLate(l.typ, n.Inputs[0].Type)
		case slices.ContainsFunc(d.late[:i], func(o lateOutput) bool { return o.typ == l.typ }):
			return fmt.Errorf("it has two LateData for elements %v, and one of them would stay empty; leave one out: the other gets those of all inputs", l.typ)
		}
		d.Outputs = append(d.Outputs, l.element)
	}
	return nil
}

var errLateTaken = errors.New("another transform has this LateData already; declare one for each")

func wrongLate(of, grouped reflect.Type) error {
	return fmt.Errorf("the LateData is for elements %v, and the elements here are %v; declare a model.LateData[%[2]v]", of, grouped)
}
