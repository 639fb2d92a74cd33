package model

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/util/usercode"

	"github.com/millrace/millrace/internal/util/usermetric"
)

// This file contains the API through which transforms add nodes to the graph. It is not for users.

// An Input is any PCollection, whatever its element type.
//
// Not for users.
type Input interface {
	Pipeline() *Pipeline
	Collection() *Collection
}

// A Definition describes a node to add.
//
// Not for users.
type Definition struct {
	Kind   string
	Class  Class
	Detail string
	Spec   any
	Inputs []Input
	// Sides are the side inputs. The node lists them after Inputs. The outputs do not inherit properties, such as
	// windowing, from side inputs.
	Sides   []Input
	Outputs []reflect.Type
	// Windowing of the outputs; nil inherits that of the first input.
	Windowing *Windowing
	Unbounded bool // set for an unbounded source
	// Err is the construction error for the transform's arguments, if any.
	Err     error
	Options []Option
	// Name is set by the option [Name].
	Name string
	// Label, if set, identifies an unnamed transform in error messages. It is for transforms whose generated name
	// does not appear in the user's program, and cannot change because state is stored under it.
	Label string
	// KeyColumns and ValueColumns name the columns of the output's keys and values, if those are SQL rows. They are used
	// only for display.
	KeyColumns, ValueColumns []string
	// TakesLate is set if the transform drops late elements, and so accepts a LateData.
	TakesLate bool
	Traits    Traits
	Functions []any
	// EachPane is set if downstream transforms should treat each input pane as an independent result.
	EachPane bool
	// Settles is set if the transform accepts retractions and emits none.
	Settles bool
	// Appends is set if the transform treats every element as an insert. An input with retractions is then a construction
	// error, unless the option [WithRetractions] is given.
	Appends bool
	// Instead is the remedy to suggest in the construction error for an input with retractions (see Appends). If the
	// field is empty, the error suggests another pane mode or WithRetractions.
	Instead      string
	lateOutputs  []lateOutput // set by the option LateData.To
	expectsDrops bool         // set by the option ExpectDrops
	formerNames  []string     // set by the option FormerName
	revision     string       // set by the option Revision
	requests     []Request    // options added by Requesting that the transform has not consumed
}

// applyOptions applies d's options.
func (d *Definition) applyOptions() {
	for i, o := range d.Options {
		if o == nil {
			d.Err = errors.Join(d.Err, fmt.Errorf("option %d is nil; remove it", i+1))
			continue
		}
		o(d)
	}
}

// Add records a transform and returns its node. It returns nil if d is invalid, which it records as a construction
// error, or if an input already failed.
//
// Not for users.
func (p *Pipeline) Add(d Definition) *Node {
	if p == nil {
		panic("millrace: " + p.Err().Error()) // no pipeline to record the error in
	}
	site := UserSite()
	d.applyOptions()
	d.rejectRequests(p)
	n := &Node{ID: len(p.nodes), Kind: d.Kind, Class: d.Class, Detail: d.Detail, Spec: d.Spec, Site: site, Traits: d.Traits, Functions: d.Functions, KeyColumns: d.KeyColumns, ValueColumns: d.ValueColumns}
	outputs := len(d.Outputs)
	if !p.validateDefinition(&d, n) {
		for _, l := range d.lateOutputs {
			l.attach(p, nil, 0)
		}
		return nil
	}
	w := d.outputWindowing(n)
	for port, t := range d.Outputs {
		c := &Collection{ID: len(p.collections), Producer: n, Port: port, Type: t, Windowing: w, Unbounded: d.Unbounded}
		if port >= outputs {
			c.Windowing, c.Late = &Windowing{Site: site, Assigned: true}, true
		}
		n.Outputs = append(n.Outputs, c)
		p.collections = append(p.collections, c)
	}
	for i, l := range d.lateOutputs {
		l.attach(p, n, outputs+i)
	}
	for port, c := range n.Inputs {
		c.Consumers = append(c.Consumers, Consumer{n, port})
	}
	p.nodes = append(p.nodes, n)
	return n
}

// Add1 adds a node with one output.
//
// Not for users.
//
//go:noinline
func Add1[T any](p *Pipeline, d Definition) PCollection[T] {
	d.Outputs = []reflect.Type{reflect.TypeFor[T]()}
	return OutputOf[T](p, p.Add(d), 0)
}

// OutputOf returns an output of node n, by port. The node comes from [Pipeline.Add], and may be nil.
//
// Not for users.
//
//go:noinline
func OutputOf[T any](p *Pipeline, n *Node, port int) PCollection[T] {
	if n == nil {
		return PCollection[T]{pipeline: p}
	}
	return PCollection[T]{pipeline: p, collection: n.Outputs[port]}
}

// validateDefinition fills in n's inputs and name from d, and reports whether d is valid. It records a construction
// error unless the cause is an input that already failed.
func (p *Pipeline) validateDefinition(d *Definition, n *Node) bool {
	var other *Pipeline
	for i, in := range slices.Concat(d.Inputs, d.Sides) {
		if in.Pipeline() != p {
			other = in.Pipeline()
			d.Err = errors.Join(errors.New("inputs belong to different pipelines; build all of them in one model.Pipeline"), d.Err)
			break
		}
		c := in.Collection()
		if c == nil {
			return false // already reported
		}
		n.Inputs = append(n.Inputs, c)
		d.Unbounded = d.Unbounded || c.Unbounded && i < len(d.Inputs)
	}
	name, nameErr := p.transformNameFor(*d, n.Site)
	n.Name = name
	if d.Name == "" && d.Label != "" {
		n.Label = p.scopePrefix() + strings.TrimPrefix(d.Label, p.scopePrefix())
	}
	p.recordRevision(d, name)
	p.recordExpectedDrops(d, name)
	n.ExpectsDrops = p.expectsDrops(n)
	nameErr = errors.Join(nameErr, p.recordFormerNames(d, name, n.Site, false))
	if d.Err == nil && nameErr == nil {
		d.Err = errors.Join(d.addLateOutputs(n), d.checkRetractions(n))
	}
	if err := errors.Join(d.Err, nameErr); err != nil {
		p.Fail(n.Site, cmp.Or(n.Label, name), err)
		if other != nil { // fail both pipelines
			other.Fail(n.Site, cmp.Or(n.Label, name), err)
		}
		return false
	}
	return true
}

// outputWindowing returns the windowing of n's outputs.
func (d *Definition) outputWindowing(n *Node) *Windowing {
	var w Windowing
	switch {
	case d.Windowing != nil:
		w = *d.Windowing
	case len(n.Inputs) > 0:
		w = *n.Inputs[0].Windowing
	default:
		w.Assigned = true // sources emit into the global window
	}
	if w.Site == (Site{}) {
		w.Site = n.Site
	}
	for _, c := range n.Inputs[:len(d.Inputs)] {
		w.Retractions = w.Retractions || c.Windowing.Retractions
		if w.Several == nil {
			w.Several = c.Windowing.Several
		}
		if grouping := d.Class == Exchange && d.Windowing != nil; w.TakenBack == nil && !grouping {
			w.TakenBack = c.Windowing.TakenBack
		}
	}
	if d.EachPane {
		w.Several = nil
	}
	if d.Settles {
		w.Retractions, w.Several, w.TakenBack = false, nil, nil
	}
	return &w
}

// Fail records a construction error.
//
// Not for users.
func (p *Pipeline) Fail(site Site, transform string, err error) {
	p.errs = append(p.errs, &BuildError{Site: site, Transform: transform, Err: err})
}

// AddMetric declares a user metric.
//
// Not for users.
func (p *Pipeline) AddMetric(m *usermetric.Metric) { p.metrics = append(p.metrics, m) }

// Metrics returns the user metrics in the order of their declaration.
//
// Not for users.
func (p *Pipeline) Metrics() []*usermetric.Metric { return p.metrics }

// Beside returns the naming options for a helper transform that accompanies a main transform, which is about to be
// added with opts. The helper's current and former names are those of the main transform with the suffix appended, so
// renaming the main transform also renames the helper.
//
// Not for users.
func (p *Pipeline) Beside(kind, suffix string, opts []Option) []Option {
	d := Definition{Kind: kind, Options: opts}
	d.applyOptions()
	name := d.Name
	if name == "" {
		full := p.nextGeneratedName(p.scopePrefix() + kind)
		if p.helperSuffixes == nil {
			p.helperSuffixes = map[string]string{}
		}
		p.helperSuffixes[full] = suffix
		name = strings.TrimPrefix(full, p.scopePrefix())
	}
	if p.mainTransforms == nil {
		p.mainTransforms = map[string]string{}
	}
	p.mainTransforms[p.scopePrefix()+name+suffix] = p.scopePrefix() + name
	out := []Option{Name(name + suffix)}
	for _, f := range d.formerNames {
		out = append(out, FormerName(f+suffix))
	}
	return out
}

// PartLate separates the [LateData.To] options from all other options. A composite transform that converts its elements
// before grouping them passes the LateData options to [GiveLate].
//
// Not for users.
func PartLate(opts []Option) (late, others []Option) {
	return partLate(opts, func(lateOutput) bool { return true })
}

// PartLateOf is like [PartLate], but separates only the options of a LateData whose element type is t. It is for a
// composite transform with inputs of several types.
//
// Not for users.
func PartLateOf(t reflect.Type, opts []Option) (late, others []Option) {
	return partLate(opts, func(l lateOutput) bool { return l.typ == t })
}

func partLate(opts []Option, matches func(lateOutput) bool) (late, others []Option) {
	for _, o := range opts {
		var d Definition
		if o != nil {
			o(&d)
		}
		if slices.ContainsFunc(d.lateOutputs, matches) {
			late = append(late, o)
		} else {
			others = append(others, o)
		}
	}
	return late, others
}

// GiveLate binds the LateData options returned by [PartLate] to the late elements of the current composite transform.
// It obtains those elements by calling the given function. If a LateData is not for type T or is already bound,
// GiveLate records a construction error and returns false without calling the function.
//
// Not for users.
//
//go:noinline
func GiveLate[T any](p *Pipeline, late []Option, dropped func() PCollection[LateElement[T]]) bool {
	to, err := unboundLateOutputs(late, reflect.TypeFor[T]())
	if err != nil {
		p.Fail(UserSite(), strings.TrimSuffix(p.scopePrefix(), "/"), err)
	}
	var n *Node
	var port int
	if len(to) > 0 && err == nil {
		if c := dropped().Collection(); c != nil {
			n, port = c.Producer, c.Port
		}
	}
	for _, l := range to {
		l.attach(p, n, port)
	}
	return err == nil
}

// unboundLateOutputs returns the LateData options that are not yet attached to a transform. It returns an error if one is
// already attached, or if its element type is not t.
func unboundLateOutputs(late []Option, t reflect.Type) (to []lateOutput, err error) {
	var d Definition
	for _, o := range late {
		o(&d)
	}
	for _, l := range d.lateOutputs {
		switch {
		case l.bound:
			err = errors.Join(err, errLateDataInUse)
			continue // keep the existing binding
		case l.typ != t:
			err = errors.Join(err, lateDataTypeError(l.typ, t))
		}
		to = append(to, l)
	}
	return to, err
}

// UserSite returns the innermost caller outside this library.
//
// Not for users.
func UserSite() Site {
	var pcs [32]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])])
	for {
		f, more := frames.Next()
		if !usercode.InLibrary(f.Function, f.File) || !more {
			return Site{f.File, f.Line}
		}
	}
}

// A Request is an option that only some transforms support, such as the dead-letter option. A transform that supports
// the option extracts it with [PartRequests]. Passing it to any other transform is a construction error.
//
// Not for users.
type Request interface {
	// Refuse returns the construction error to report when this option is passed to a transform that does not support it.
	Refuse(p *Pipeline) error
}

// Requesting wraps r in an [Option].
//
// Not for users.
func Requesting(r Request) Option { return func(d *Definition) { d.requests = append(d.requests, r) } }

// PartRequests splits opts into the [Request] options of type R and the remaining options.
//
// Not for users.
func PartRequests[R Request](opts []Option) (requests []R, others []Option) {
	for _, r := range requestsIn(opts) {
		if r, ok := r.(R); ok {
			requests = append(requests, r)
		}
	}
	if len(requests) == 0 {
		return nil, opts
	}
	// Keep the options' positions, because an error may refer to one by number.
	return requests, append(slices.Clip(opts), func(d *Definition) {
		d.requests = slices.DeleteFunc(d.requests, func(r Request) bool { _, ok := r.(R); return ok })
	})
}

func requestsIn(opts []Option) []Request {
	d := Definition{Options: opts}
	d.applyOptions()
	return d.requests
}

// rejectRequests adds a construction error for each request that the transform did not consume.
func (d *Definition) rejectRequests(p *Pipeline) {
	for _, r := range d.requests {
		d.Err = errors.Join(d.Err, r.Refuse(p))
	}
}
