package transforms

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/engine/sideinput"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/util/usercode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// WithSide returns the option that lets the function of [DoKeyed], [ParDoKeyed] or [CoParDoKeyed] read a side input, with
// [SideValue]. That of [Do] or [ParDo] uses [SideValueIn]. Pass it once for each side input.
// Their state is stored by position, so add a new one after the others.
//
// Elements and timers wait until the side inputs of their window are ready (see [Side]). No event-time timer fires before a
// waiting element with an earlier timestamp has been processed. A change of the side input does not call the function; the
// next element or timer sees it. With state in merging windows, the side input must be in the global window.
func WithSide[S any](side Side[S]) model.Option {
	return model.Requesting(sideInputRequest{side.collections, side.view.Inputs})
}

// SideValue returns the current contents of a side input that was passed to [WithSide]. The scope is the [Keyed] or [Firing]
// of the call, and selects the window. Do not modify the result, or retain it after the call.
func SideValue[S any](s state.Scope, side Side[S]) S {
	bound := requireBoundSide(binding.Attached(s, side.collections.identity()))
	v, err := dofn.ReadSideView(bound.op, side.view, bound.firstInput)
	if err != nil {
		panic(usercode.Failure{Err: err})
	}
	return v
}

// A SideOutput is an additional output of [DoKeyed], [ParDoKeyed] or [CoParDoKeyed]. Pass its To as an option, and then
// read its Collection:
//
//	var audit transforms.SideOutput[string]
//	alerts := transforms.DoKeyed(payments, cells, func(_ context.Context, e *transforms.Keyed[string, int], out transforms.Output[Alert]) error {
//		audit.Emit(e, "checked "+e.Key)
//		return nil
//	}, audit.To())
//	transforms.Write(audit.Collection(), log)
//
// [Do] and [ParDo] accept it too; their functions emit through [SideOutput.In].
//
// It has the windows of the main output. A SideOutput belongs to one transform. Copies made after To refer to the same output.
type SideOutput[T any] struct{ port *sideOutputPort }

// A sideOutputPort is the output that a SideOutput is bound to.
type sideOutputPort struct {
	element   reflect.Type
	newOutput func(op *engine.Op, in *currentElement, consumers []any) any

	pipeline *model.Pipeline
	node     *model.Node
	index    int
}

// To returns the option that adds the output to a transform.
func (o *SideOutput[T]) To() model.Option {
	if o.port == nil {
		o.port = &sideOutputPort{element: reflect.TypeFor[T]()}
		o.port.newOutput = func(op *engine.Op, in *currentElement, consumers []any) any { return newOutput[T](op, in, consumers) }
	}
	return model.Requesting(o.port)
}

// Emit is like [Output.Emit]. The scope is the [Keyed] or [Firing] of the call.
func (o *SideOutput[T]) Emit(s state.Scope, v T) { o.port.boundIn(s).(Output[T]).Emit(v) }

// EmitAt is like [Output.EmitAt].
func (o *SideOutput[T]) EmitAt(s state.Scope, t model.Timestamp, v T) {
	o.port.boundIn(s).(Output[T]).EmitAt(t, v)
}

// Collection returns the emitted elements. Call it after the transform has been built.
func (o *SideOutput[T]) Collection() model.PCollection[T] {
	if o.port == nil || o.port.pipeline == nil {
		panic("millrace: the SideOutput is not attached to a transform; pass its To() as an option before calling Collection")
	}
	return model.OutputOf[T](o.port.pipeline, o.port.node, o.port.index)
}

// Refuse implements model.Request.
func (o *sideOutputPort) Refuse(p *model.Pipeline) error {
	o.pipeline = p
	return errors.New("only Do, ParDo, DoKeyed, ParDoKeyed and CoParDoKeyed accept a SideOutput; use one of those, with transforms.WithSide for a side input")
}

func (o *sideOutputPort) boundIn(s state.Scope) any {
	return requireBoundOutput(binding.Attached(s, o))
}

// requireBoundOutput returns the Output that a call has looked up, and fails the call if there is none.
func requireBoundOutput(out any) any {
	if out == nil {
		panic(usercode.Failure{Err: fmt.Errorf("the SideOutput used at %v is not an output of this call; pass its To() as an option of the transform, and pass a DoFn that contains it as a pointer; a function with state calls Emit, not In", model.UserSite())})
	}
	return out
}

// A sideInputRequest is the option of WithSide.
type sideInputRequest struct {
	collections sideCollections
	inputs      []*sideinput.SideInput
}

// Refuse implements model.Request.
func (sideInputRequest) Refuse(*model.Pipeline) error {
	return errors.New("only Do, ParDo, DoKeyed, ParDoKeyed and CoParDoKeyed accept WithSide; use one of those, or transforms.MapWith or FilterWith")
}

// A boundSide locates a Side in a task.
type boundSide struct {
	op         *engine.Op
	in         *currentElement
	firstInput int
}

// identity is the same for all copies of a Side.
func (s sideCollections) identity() *sideCollection {
	if len(s) == 0 {
		return nil
	}
	return &s[0]
}

// requireBoundSide is like requireBoundOutput, for a Side.
func requireBoundSide(found any) *boundSide {
	bound, ok := found.(*boundSide)
	if !ok {
		panic(usercode.Failure{Err: fmt.Errorf("the Side read at %v is not an input of this call; pass transforms.WithSide with the same Side as an option of the transform; a function with state calls SideValue, not SideValueIn", model.UserSite())})
	}
	return bound
}

// sideOptions holds the side inputs and side outputs of a DoFn.
type sideOptions struct {
	inputs  []sideInputRequest
	outputs []*sideOutputPort
}

// addStateful adds the keyed transform d, with the side inputs and outputs that its options request. Built-in transforms have no
// function that could use them, and so leave those options to be refused.
//
//go:noinline
func (k *sideOptions) addStateful(c model.Input, d model.Definition, out reflect.Type) *model.Node {
	if isUserFunction := d.Traits == (model.Traits{}); isUserFunction {
		k.takeOptions(&d)
	}
	for _, side := range k.inputs {
		d.Err = errors.Join(d.Err, side.collections.checkMergingMainInput(c))
	}
	if inputs := k.defineInputs(c, &d); len(inputs) > 0 {
		dofn.AddSideInputs(d.Spec.(*engine.Exchange), inputs)
	}
	return k.addWithOutputs(c.Pipeline(), d, out)
}

func (k *sideOptions) takeOptions(d *model.Definition) {
	k.inputs, d.Options = model.PartRequests[sideInputRequest](d.Options)
	k.outputs, d.Options = model.PartRequests[*sideOutputPort](d.Options)
}

// addWithOutputs adds d with its main output, followed by the side outputs.
func (k *sideOptions) addWithOutputs(p *model.Pipeline, d model.Definition, out reflect.Type) *model.Node {
	d.Outputs = []reflect.Type{out}
	for _, o := range k.outputs {
		if o.pipeline != nil {
			d.Err = errors.Join(d.Err, errors.New("the SideOutput is already in use; declare one for each output of each transform"))
		}
		o.pipeline, o.index = p, len(d.Outputs)
		d.Outputs = append(d.Outputs, o.element)
	}
	n := p.Add(d)
	for _, o := range k.outputs {
		o.node = n
	}
	return n
}

// defineInputs adds the side inputs to d and returns them. It returns nil after a construction error.
func (k *sideOptions) defineInputs(c model.Input, d *model.Definition) []*sideinput.SideInput {
	var collections sideCollections
	var inputs []*sideinput.SideInput
	for _, side := range k.inputs {
		d.Err = errors.Join(d.Err, side.collections.checkMainInput(c, len(side.inputs) == 0))
		collections = append(collections, side.collections...)
		inputs = append(inputs, side.inputs...)
	}
	if len(inputs) == 0 || d.Err != nil {
		return nil
	}
	d.Sides = collections.inputs()
	d.Traits.LooksUp = true
	if d.Detail != "" {
		d.Detail += "; "
	}
	d.Detail += collections.describeViews()
	return inputs
}

// checkMergingMainInput returns an error if merging could move state to a window whose side input is not ready.
func (s sideCollections) checkMergingMainInput(c model.Input) error {
	main := windowingOf(c)
	if main == nil || main.Grouped {
		return nil
	}
	if _, isMerging := main.Strategy.Windows.(model.MergingWindowFn); !isMerging {
		return nil
	}
	for _, side := range s {
		if w := windowingOf(side.in); w != nil && !engine.IsGlobalWindowFn(w.Strategy.Windows) {
			return fmt.Errorf("the main input has merging windows (%v, set at %v), but the side input %s is windowed; put the side input into windowing.Global", main.Strategy.Windows, main.Site, side.description)
		}
	}
	return nil
}

// attach makes the side inputs and outputs available to the stateful calls of one task, through their scope.
//
//go:noinline
func (k *sideOptions) attach(op *engine.Op, outs [][]any, s binding.Scope, in *currentElement) {
	k.bind(op, outs, in, func(key, value any) { binding.Attach(s, key, value) })
}

// bind creates one task's side inputs and outputs, and passes each to register with the key by which calls look it up.
func (k *sideOptions) bind(op *engine.Op, outs [][]any, in *currentElement, register func(key, value any)) {
	first := 0
	for _, side := range k.inputs {
		register(side.collections.identity(), &boundSide{op, in, first})
		first += len(side.inputs)
	}
	for _, o := range k.outputs {
		register(o, o.newOutput(op, in, outs[o.index]))
	}
}
