package transforms

import (
	"context"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A Keyed is an input element of a [KeyedDoFn]. Pass it to state cell methods as the [state.Scope] that selects the
// key and window. It is valid only during the call.
type Keyed[K comparable, V any] struct {
	state.Scope
	Key   K
	Value V
	model.Meta
}

// A Firing describes a timer firing or window expiration in a [KeyedDoFn]. Pass it to state cell methods as the
// [state.Scope] of its key and window. It is valid only during the call.
type Firing[K comparable] struct {
	state.Scope
	Key K
	// Timer is the name of the timer. Tag is its tag if it belongs to a family.
	Timer, Tag string
	// At is the time for which the timer was set, or at which the window expires.
	At model.Timestamp
	// Meta holds the window and the timestamp given to emitted elements. That timestamp is the timer's output timestamp,
	// or is derived from the At field.
	model.Meta
}

// A KeyedDoFn is a stateful DoFn. It processes the elements of a key one at a time, and keeps state per key and
// window in the state cells (package state) that Cells returns.
//
// It may also have these methods:
//
//	OnTimer(ctx context.Context, f *Firing[K], out Output[U]) error
//	OnWindowExpiration(ctx context.Context, f *Firing[K], out Output[U]) error
//
// OnTimer is called when a timer fires, and is required if there are timers.
//
// OnWindowExpiration is called when the watermark reaches the end of the window plus the allowed lateness; for the
// global window, at the end of the input. It is called for each key that has state or a pending timer, and the state
// is then cleared. Its output has the window's maximum timestamp, so with a nonzero allowed lateness it is late for
// downstream aggregations.
//
// All tasks call the same KeyedDoFn concurrently. One with mutable fields, such as a connection, should implement
// [KeyedInstancer] to give each task its own instance. Like a [DoFn], it may also implement [Opener], [Flusher] and
// [io.Closer].
type KeyedDoFn[K comparable, V, U any] interface {
	// Cells returns the state cells and timers that the other methods use. It must not create new cells on each call. It
	// is called at pipeline construction.
	Cells() []state.Cell
	Process(ctx context.Context, e *Keyed[K, V], out Output[U]) error
}

// A KeyedInstancer is a KeyedDoFn that creates a separate instance of its own type for each task. All instances must
// share the same state cells.
type KeyedInstancer[K comparable, V, U any] interface {
	Instance() KeyedDoFn[K, V, U]
}

type timerDoFn[K comparable, U any] interface {
	OnTimer(ctx context.Context, f *Firing[K], out Output[U]) error
}

type expiryDoFn[K comparable, U any] interface {
	OnWindowExpiration(ctx context.Context, f *Firing[K], out Output[U]) error
}

// DoKeyed calls fn for each element, with state per key and window: PCollection[KV[K, V]] -> PCollection[U]. Declare
// the state cells first, and pass them as the second argument:
//
//	seen := state.NewValue[bool]("seen")
//	firsts := transforms.DoKeyed(byID, []state.Cell{seen}, func(_ context.Context, e *transforms.Keyed[string, Order], out transforms.Output[Order]) error {
//		if !seen.Get(e) {
//			seen.Set(e, true)
//			out.Emit(e.Value)
//		}
//		return nil
//	})
//
// The elements of a key are processed sequentially, in unspecified order; use [OrderByTime] upstream to sort them.
// Do not keep state in captured variables, which are shared by all keys and tasks and are not checkpointed.
//
// For timers or window expiration callbacks, use [ParDoKeyed], whose documentation also applies to DoKeyed. See
// docs/guide/state.md for both, and for the kinds of state. [WithSide] adds a side input, and a [SideOutput] another output.
//
// State: the contents of the cells, until the window expires. The global window expires only at the end of the
// input, so on an unbounded input, clear the state or set an expiry on it.
func DoKeyed[K comparable, V, U any](c model.PCollection[model.KV[K, V]], cells []state.Cell, fn func(ctx context.Context, e *Keyed[K, V], out Output[U]) error, opts ...model.Option) model.PCollection[U] {
	if fn == nil {
		return parDoKeyed[K, V, U](c, "DoKeyed", model.Traits{}, nil, opts)
	}
	return parDoKeyed(c, "DoKeyed", model.Traits{}, keyedFunc[K, V, U]{cells, fn}, withRecordedFunction(fn, opts))
}

// A keyedFunc adapts a function and its state cells to KeyedDoFn.
type keyedFunc[K comparable, V, U any] struct {
	cells []state.Cell
	fn    func(context.Context, *Keyed[K, V], Output[U]) error
}

func (f keyedFunc[K, V, U]) Cells() []state.Cell { return f.cells }

// wrapsPlainFunction is a marker method that distinguishes keyedFunc from a user-defined KeyedDoFn.
func (f keyedFunc[K, V, U]) wrapsPlainFunction() {}

func (f keyedFunc[K, V, U]) Process(ctx context.Context, e *Keyed[K, V], out Output[U]) error {
	return f.fn(ctx, e, out)
}

// ParDoKeyed is like [DoKeyed], but takes a [KeyedDoFn], which can also have timers: PCollection[KV[K, V]] ->
// PCollection[U].
//
// An element in several windows is processed once in each. An element whose window has expired is dropped and
// counted. An error fails the job. The output of Process has the timestamp, window and pane of the input element.
//
// The elements of a key arrive in unspecified order, and may be far ahead of the watermark, which fires the timers. In a
// backlog, a later element can therefore reset a timeout that should have fired. Apply [OrderByTime] upstream, and fn
// sees its elements and event-time timers in one order of time.
//
// When windows such as sessions merge, so does their state, so fn may then use only mergeable cells and no timers.
// The input must not have retractions. For two inputs, use [CoParDoKeyed].
//
// If the compiler reports only that the type of fn does not match KeyedDoFn, an explicit assertion shows which
// method is missing or wrong:
//
//	var _ transforms.KeyedDoFn[string, Order, Alert] = &overdue{}
//
// State: the contents of the state cells, plus about 200 bytes for each key and window that has state, until the
// watermark reaches the end of the window plus the allowed lateness. In the global window, state is kept until the
// input ends, unless it is cleared or expires earlier.
func ParDoKeyed[K comparable, V, U any](c model.PCollection[model.KV[K, V]], fn KeyedDoFn[K, V, U], opts ...model.Option) model.PCollection[U] {
	out := parDoKeyed(c, "ParDoKeyed", model.Traits{}, fn, withRecordedFunction(fn, opts))
	if added := out.Collection(); added != nil {
		plan.Annotate(added.Producer, plan.UserTimers{})
	}
	return out
}

func parDoKeyed[K comparable, V, U any](c model.PCollection[model.KV[K, V]], kind string, traits model.Traits, fn KeyedDoFn[K, V, U], opts []model.Option) model.PCollection[U] {
	d := model.Definition{
		Kind:      kind,
		Class:     model.Exchange,
		Inputs:    inputList(c),
		Windowing: preservedWindowing(c),
		TakesLate: true,
		Traits:    traits,
		Options:   opts,
	}
	sides := &sideOptions{}
	layout, err := checkKeyed(c, fn)
	var order dofn.TimeOrder
	if err == nil {
		order, err = timeOrderFor(c, traits, layout, reflect.TypeFor[V]())
	}
	if err != nil {
		d.Err = err
		return model.OutputOf[U](c.Pipeline(), sides.addStateful(c, d, reflect.TypeFor[U]()), 0)
	}
	hash, _ := hashOf[K]() // checkKeyed has validated K
	d.Detail = layout.String()
	d.Spec = dofn.NewKeyedExchange(&dofn.KeyedSpec[K, V]{
		Hash:   hash,
		Layout: layout,
		Order:  order,
		Calls: func(op *engine.Op, outs [][]any, s binding.Scope) dofn.KeyedCalls[K, V] {
			return keyedDoFnCallbacks(op, outs, s, layout, sides, fn)
		},
	})
	return model.OutputOf[U](c.Pipeline(), sides.addStateful(c, d, reflect.TypeFor[U]()), 0)
}

// keyedDoFnCallbacks returns the functions through which a task calls fn.
func keyedDoFnCallbacks[K comparable, V, U any](op *engine.Op, outs [][]any, s binding.Scope, layout *binding.Layout, sides *sideOptions, fn KeyedDoFn[K, V, U]) (calls dofn.KeyedCalls[K, V]) {
	var instanceErr error
	if i, ok := fn.(KeyedInstancer[K, V, U]); ok {
		instance := i.Instance()
		instanceErr = checkSameCells(layout, fn, instance)
		fn = instance
	}
	in := &currentElement{}
	registerLifecycleMethods(op.Context(), op, fn, in)
	out := newOutput[U](op, in, outs[0])
	sides.attach(op, outs, s, in)
	e := &Keyed[K, V]{Scope: s}
	calls.Process = func(m *model.Meta, from *engine.KeyedElement[K, V]) error {
		if instanceErr != nil {
			return instanceErr
		}
		in.set(m, from)
		e.Key, e.Value, e.Meta = from.Key, from.Value, *m
		return firstError(fn.Process(op.Context(), e, out), in)
	}
	calls.ProcessRecord = func(m *model.Meta, record any) error { return calls.Process(m, record.(*engine.KeyedElement[K, V])) }
	calls.OnTimer, calls.OnExpiry = firingCallbacks[K](op, s, fn, in, out)
	return calls
}

// firingCallbacks returns the functions through which a task calls OnTimer and OnWindowExpiration. Each is nil if fn lacks
// the method.
func firingCallbacks[K comparable, U any](op *engine.Op, s binding.Scope, fn any, in *currentElement, out Output[U]) (onTimer, onExpiry func(*model.Meta, *dofn.KeyedFiring) error) {
	f := &Firing[K]{Scope: s}
	firing := func(call func(context.Context, *Firing[K], Output[U]) error) func(*model.Meta, *dofn.KeyedFiring) error {
		return func(m *model.Meta, from *dofn.KeyedFiring) error {
			in.set(m, from)
			f.Key, f.Timer, f.Tag, f.At, f.Meta = dofn.FiringKey[K](from), from.Timer, from.Tag, from.At, *m
			return firstError(call(op.Context(), f, out), in)
		}
	}
	if t, ok := fn.(timerDoFn[K, U]); ok {
		onTimer = firing(t.OnTimer)
	}
	if t, ok := fn.(expiryDoFn[K, U]); ok {
		onExpiry = firing(t.OnWindowExpiration)
	}
	return onTimer, onExpiry
}

// firstError returns err or, if that is nil, the error recorded by an Output.
func firstError(err error, in *currentElement) error {
	if err != nil {
		return err
	}
	return in.err
}

// checkSameCells returns an error if fn, which was returned by a KeyedDoFn's Instance method, differs from that
// KeyedDoFn in its type or its state cells.
func checkSameCells(layout *binding.Layout, original, fn interface{ Cells() []state.Cell }) error {
	if reflect.TypeOf(original) != reflect.TypeOf(fn) {
		return fmt.Errorf("method Instance returned a %[2]T for a %[1]T; it must return the same type", original, fn)
	}
	if !binding.HasSameCells(layout, fn.Cells()) {
		return fmt.Errorf("method Instance returned a %T with different Cells; create the cells once and share them among all instances", fn)
	}
	return nil
}
