package transforms

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A KeyedCoDoFn is a [KeyedDoFn] with two inputs. It has a method for the elements of each, and both methods use the same
// state cells and timers.
//
// It may have the optional methods of a KeyedDoFn, such as OnTimer. To give each task its own instance, implement
// [KeyedCoInstancer].
type KeyedCoDoFn[K comparable, L, R, U any] interface {
	// Cells returns the state cells and timers that the other methods use, as for a [KeyedDoFn].
	Cells() []state.Cell
	ProcessLeft(ctx context.Context, e *Keyed[K, L], out Output[U]) error
	ProcessRight(ctx context.Context, e *Keyed[K, R], out Output[U]) error
}

// A KeyedCoInstancer is a KeyedCoDoFn that creates a separate instance of its own type for each task. All instances must
// share the same state cells.
type KeyedCoInstancer[K comparable, L, R, U any] interface {
	Instance() KeyedCoDoFn[K, L, R, U]
}

// CoParDoKeyed is [ParDoKeyed] with two inputs: PCollection[KV[K, L]], PCollection[KV[K, R]] -> PCollection[U].
//
//	unpaid := transforms.CoParDoKeyed(transforms.OrderByTime(orders, nil), transforms.OrderByTime(payments, nil), deadline)
//
// The calls for a key are sequential, and the lower of the inputs' watermarks fires its timers. Elements arrive in
// unspecified order, unless both inputs come from [OrderByTime]. Then fn sees the elements of both and its event-time timers
// in one order of time. At equal timestamps, timers come first, then the left elements, then the right elements. An
// element waits until the watermarks of both inputs have passed it. Ordering only one input is a construction error.
//
// The inputs must have the same windows, and no retractions. The options are those of ParDoKeyed. A [model.LateData]
// collects the dropped elements of the inputs that have its element type; pass two if the types differ.
//
// State: as for ParDoKeyed. With ordered inputs, also the waiting elements, in the transform "NAME inputs/OrderByTime".
func CoParDoKeyed[K comparable, L, R, U any](left model.PCollection[model.KV[K, L]], right model.PCollection[model.KV[K, R]], fn KeyedCoDoFn[K, L, R, U], opts ...model.Option) model.PCollection[U] {
	p := left.Pipeline()
	sides := &sideOptions{}
	d := model.Definition{Kind: "CoParDoKeyed", Class: model.Exchange, TakesLate: true, Options: withRecordedFunction(fn, opts)}

	// Check the user's inputs before merging them, so that no error mentions the merged type.
	layout, err := checkCoDoFn(left, right, fn, reflect.TypeFor[R](), keyedDoFnTypes{
		key: reflect.TypeFor[K](), value: reflect.TypeFor[L](), firing: reflect.TypeFor[Firing[K]](), output: reflect.TypeFor[Output[U]](),
		timer: reflect.TypeFor[timerDoFn[K, U]](), expiry: reflect.TypeFor[expiryDoFn[K, U]](), instancer: reflect.TypeFor[KeyedCoInstancer[K, L, R, U]](),
	})
	if err != nil || left.Collection() == nil || right.Collection() == nil || right.Pipeline() != p {
		d.Inputs = inputList(left, right)
		d.Err = err
		sides.takeOptions(&d)
		return model.OutputOf[U](p, sides.addWithOutputs(p, d, reflect.TypeFor[U]()), 0)
	}

	// The keyed operator gets a single input, because side inputs and quarantine support only one main input.
	scope := p.ScopeName(d.Kind, p.Beside(d.Kind, " inputs", opts))
	var merged model.PCollection[model.KV[K, either[L, R]]]
	p.InScope(scope, func() { merged = mergeInputs(left, right) })

	// The first keyed transform on the elements' path drops the late ones.
	late, others := model.PartLate(d.Options)
	var dropped model.LateData[model.KV[K, either[L, R]]]
	var collectDropped []model.Option
	if len(late) > 0 {
		collectDropped = append(collectDropped, dropped.To())
	}
	isOrdered := isInTimeOrder(left) && isInTimeOrder(right)
	if isOrdered {
		p.InScope(scope, func() { merged = OrderByTime(merged, leftBeforeRight[L, R], collectDropped...) })
	} else {
		others = append(others, collectDropped...)
	}

	hash, _ := hashOf[K]() // checkCoDoFn has validated K
	d.Inputs = inputList(merged)
	d.Windowing = preservedWindowing(merged)
	d.Options = others
	d.Detail = layout.String()
	d.Spec = dofn.NewKeyedExchange(&dofn.KeyedSpec[K, either[L, R]]{
		Hash:   hash,
		Layout: layout,
		Order:  dofn.TimeOrder{Enabled: isOrdered},
		Calls: func(op *engine.Op, outs [][]any, s binding.Scope) dofn.KeyedCalls[K, either[L, R]] {
			return keyedCoDoFnCallbacks(op, outs, s, layout, sides, fn)
		},
	})
	n := sides.addStateful(merged, d, reflect.TypeFor[U]())
	if n != nil {
		plan.Annotate(n, plan.UserTimers{})
	}

	if len(late) > 0 {
		lateLeft, lateRight := model.PartLateOf(left.Collection().Type, late)
		p.InScope(scope, func() {
			giveLateOfType[L](lateLeft, dropped.Collection())
			giveLateOfType[R](lateRight, dropped.Collection())
		})
	}
	return model.OutputOf[U](p, n, 0)
}

// checkCoDoFn is checkDoFn for two inputs. The value in types is that of the left input.
//
//go:noinline
func checkCoDoFn(left, right model.Input, fn interface{ Cells() []state.Cell }, rightValue reflect.Type, types keyedDoFnTypes) (*binding.Layout, error) {
	layout, err := checkDoFn(left, fn, types)
	if left.Collection() == nil || right.Collection() == nil || left.Collection() == right.Collection() {
		return layout, err
	}

	if rightValue != types.value {
		err = errors.Join(err, checkEncodable(rightValue, "value"))
	}
	if layout != nil && windowingOf(left).Grouped { // the left windows no longer merge, but the right ones may
		err = errors.Join(err, checkMergeableCells(right, layout))
	}
	return layout, errors.Join(err, checkDoFnPanes(right), requireSameWindows(left, right), rejectSeparatelyMerged(left, right), requireSameOrder(left, right))
}

// requireSameOrder returns an error if only one input is ordered by time, because the function would not see that order.
func requireSameOrder(left, right model.Input) error {
	if isInTimeOrder(left) == isInTimeOrder(right) {
		return nil
	}
	unordered := "left"
	if isInTimeOrder(left) {
		unordered = "right"
	}
	return fmt.Errorf("only one input is ordered by time, so elements and timers would arrive in no defined order; apply transforms.OrderByTime to the %s input too, or to neither", unordered)
}

// keyedCoDoFnCallbacks returns the functions through which a task calls fn.
func keyedCoDoFnCallbacks[K comparable, L, R, U any](op *engine.Op, outs [][]any, s binding.Scope, layout *binding.Layout, sides *sideOptions, fn KeyedCoDoFn[K, L, R, U]) (calls dofn.KeyedCalls[K, either[L, R]]) {
	var instanceErr error
	if i, ok := fn.(KeyedCoInstancer[K, L, R, U]); ok {
		instance := i.Instance()
		instanceErr = checkSameCells(layout, fn, instance)
		fn = instance
	}
	in := &currentElement{}
	registerLifecycleMethods(op.Context(), op, fn, in)
	out := newOutput[U](op, in, outs[0])
	sides.attach(op, outs, s, in)

	left := &Keyed[K, L]{Scope: s}
	right := &Keyed[K, R]{Scope: s}
	calls.Process = func(m *model.Meta, from *engine.KeyedElement[K, either[L, R]]) error {
		if instanceErr != nil {
			return instanceErr
		}
		in.set(m, from)
		if from.Value.IsRight {
			right.Key, right.Value, right.Meta = from.Key, from.Value.Right, *m
			return firstError(fn.ProcessRight(op.Context(), right, out), in)
		}
		left.Key, left.Value, left.Meta = from.Key, from.Value.Left, *m
		return firstError(fn.ProcessLeft(op.Context(), left, out), in)
	}
	calls.ProcessRecord = func(m *model.Meta, record any) error {
		return calls.Process(m, record.(*engine.KeyedElement[K, either[L, R]]))
	}
	calls.OnTimer, calls.OnExpiry = firingCallbacks[K](op, s, fn, in, out)
	return calls
}
