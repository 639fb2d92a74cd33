package model

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// A LateElement is an element that a transform dropped as late, with the reason.
type LateElement[T any] struct {
	Value     T
	Timestamp Timestamp
	// Window is the window that rejected the element; for merging windows, the merged one. An element in several
	// windows is dropped from each separately.
	Window Window
	// Watermark is the transform's input watermark when it dropped the element.
	Watermark Timestamp
	Reason    DropReason
	// Retraction reports whether the element was a retraction.
	Retraction bool
}

// A DropReason is the reason why an element was dropped.
type DropReason uint8

const (
	// WindowExpired means that the watermark had reached the end of the window plus the allowed lateness.
	WindowExpired DropReason = iota + 1
	// TriggerFinished means that the window's trigger had finished.
	TriggerFinished
	// TooLate means that the element was late for an unwindowed event-time transform, such as JoinAsOf, JoinWithin,
	// UpsertTable or MatchPattern, which may already have released the state that the element needs.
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

// LateData collects the late elements that a transform drops. Declare one per transform, pass its To as an option,
// and then read its Collection:
//
//	var late model.LateData[model.KV[string, int]]
//	sums := transforms.CombinePerKey(amounts, transforms.Sum, late.To())
//	dropped := late.Collection()
//
// The dropped elements are in the global window. Their timestamp is the watermark at which they were dropped, so
// that they are not late again downstream.
//
// T is the transform's input type: Count of a PCollection[string] takes a LateData[string].
//
// Elements that are assigned to no window are counted in the job's report, but are not collected.
//
// A LateData disables combiner lifting.
type LateData[T any] struct{ binding lateDataBinding }

// A lateDataBinding is the output that a LateData is bound to.
type lateDataBinding struct {
	pipeline *Pipeline
	node     *Node
	port     int
}

// To returns the option that sends a transform's dropped elements to l.
func (l *LateData[T]) To() Option {
	return l.binding.option(reflect.TypeFor[T](), reflect.TypeFor[LateElement[T]]())
}

// option returns the Option that binds l to a transform. It is not inlined, to avoid a copy of its closures per instantiation.
//
//go:noinline
func (l *lateDataBinding) option(typ, element reflect.Type) Option {
	return func(d *Definition) {
		d.lateOutputs = append(d.lateOutputs, lateOutput{
			typ:         typ,
			elementType: element,
			bound:       l.pipeline != nil,
			attach:      func(p *Pipeline, n *Node, port int) { *l = lateDataBinding{p, n, port} },
		})
	}
}

// Collection returns the dropped elements. Call it after the transform has been built.
func (l *LateData[T]) Collection() PCollection[LateElement[T]] {
	if l.binding.pipeline == nil {
		return PCollection[LateElement[T]]{} // the zero value panics with an explanation on first use
	}
	return OutputOf[LateElement[T]](l.binding.pipeline, l.binding.node, l.binding.port)
}

// ExpectDrops declares that a transform may drop late elements, as a live ranking does when an element misses the
// oldest of its sliding windows:
//
//	counts := transforms.Count(lastHour, model.ExpectDrops())
//
// The drops are still counted, but cause no warning, diagnostic or alert. An aggregation of a table also continues
// after a dropped or unmatched retraction, which would otherwise fail the job. That is still reported, because the
// retracted value stays in a result. On a composite transform, the option applies to all its parts.
func ExpectDrops() Option { return func(d *Definition) { d.expectsDrops = true } }

// recordExpectedDrops records the option ExpectDrops for the named transform or composite.
func (p *Pipeline) recordExpectedDrops(d *Definition, name string) {
	if d.expectsDrops {
		p.expectingDrops = append(p.expectingDrops, name)
	}
}

// expectsDrops reports whether n, or a transform that n is part of, has the option ExpectDrops.
func (p *Pipeline) expectsDrops(n *Node) bool {
	owners, _ := p.Owners(n)
	return slices.ContainsFunc(owners, func(name string) bool { return slices.Contains(p.expectingDrops, name) })
}

// A lateOutput is a LateData without its type parameter.
type lateOutput struct {
	typ, elementType reflect.Type
	bound            bool // already bound to another transform
	attach           func(p *Pipeline, n *Node, port int)
}

// addLateOutputs checks the options that concern late elements, and gives d an output for each LateData.
func (d *Definition) addLateOutputs(n *Node) error {
	if d.expectsDrops && !d.TakesLate {
		return errors.New("this transform never drops late elements, so it does not accept ExpectDrops; pass the option to one that does, such as an aggregation or a join")
	}
	for i, l := range d.lateOutputs {
		switch {
		case !d.TakesLate:
			return errors.New("this transform never drops late elements, so it does not accept a LateData; pass the option to one that does, such as an aggregation or a join")
		case l.bound:
			return errLateDataInUse
		case !slices.ContainsFunc(n.Inputs[:len(d.Inputs)], func(c *Collection) bool { return c.Type == l.typ }):
			return lateDataTypeError(l.typ, n.Inputs[0].Type)
		case slices.ContainsFunc(d.lateOutputs[:i], func(o lateOutput) bool { return o.typ == l.typ }):
			return fmt.Errorf("two LateData options have element type %v, and one would stay empty; remove one, as the other collects the late elements of all inputs", l.typ)
		}
		d.Outputs = append(d.Outputs, l.elementType)
	}
	return nil
}

var errLateDataInUse = errors.New("the LateData is already used by another transform; declare one per transform")

func lateDataTypeError(lateType, grouped reflect.Type) error {
	return fmt.Errorf("the LateData has element type %v, but the input has %v; declare a model.LateData[%[2]v]", lateType, grouped)
}
