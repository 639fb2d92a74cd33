package transforms

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/engine/timesort"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A timeJoin matches the elements of two collections by event time. It stores them in keyed state until the
// watermark shows that they can no longer match. Its timers have no output timestamp, so it does not hold the
// watermark. All tasks share it.
type timeJoin[A, B any] interface {
	Cells() []state.Cell
	// processLeft and processRight process an element with timestamp at. They return false if it is too late to join and must be
	// dropped. inOrder is set if the join has [plan.KeysInOrder].
	processLeft(s state.Scope, at, watermark model.Timestamp, a A, emit emitJoined[A, B]) bool
	processRight(s state.Scope, at, watermark model.Timestamp, b B, inOrder bool, emit emitJoined[A, B]) bool
	// onTimer handles a timer that was set for the given time. The input watermark may be later.
	onTimer(s state.Scope, timer string, at, watermark model.Timestamp, emit emitJoined[A, B])
	// onInputEnd is called at the end of the input for each key that still has state.
	onInputEnd(s state.Scope, at model.Timestamp, emit emitJoined[A, B])
}

// A lookupJoin is a timeJoin that joins each left element once, when the watermark passes its timestamp. Those elements wait in
// the task's sorter, so most of them need no state and no timer.
type lookupJoin[A, B any] interface {
	// processSorted replaces processLeft for an element that has waited in the sorter, and so is on time. If isDue is false,
	// the element must be stored.
	processSorted(s state.Scope, at model.Timestamp, a A, isDue bool, emit emitJoined[A, B])
}

// An emitJoined emits the join result of values a and b, with timestamp at. inA and inB report which values are present.
type emitJoined[A, B any] func(at model.Timestamp, a A, b B, inA, inB bool)

// joinByTime adds a join of two collections that is implemented by the given timeJoin.
func joinByTime[K comparable, A, B, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], kind string, err error, join timeJoin[A, B], fn func(k K, a A, b B, inA, inB bool) R, opts []model.Option) model.PCollection[R] {
	hash, errK := hashOf[K]()
	d := timeJoinDefinition[K, A, B](a, b, kind, errors.Join(err, errK), opts)
	d.Traits = model.Traits{AwaitsTime: true}
	if d.Err != nil {
		return model.Add1[R](a.Pipeline(), d)
	}
	layout, err := binding.Bind(reflect.TypeOf(join), join.Cells())
	d.Err = err
	d.Detail = layout.String()
	keyedSpec := func(delivery *timesort.Delivery) *dofn.KeyedSpec[K, leftOrRight[A, B]] {
		return &dofn.KeyedSpec[K, leftOrRight[A, B]]{
			Hash:   hash,
			Layout: layout,
			Calls: func(op *engine.Op, outs [][]any, s binding.Scope) dofn.KeyedCalls[K, leftOrRight[A, B]] {
				return timeJoinCallbacks(op, outs, s, join, fn, delivery)
			},
		}
	}
	spec := newTwoInputSpec(keyedSpec(new(timesort.Arrived)), joinInputAdapters[K, A, B]())
	if _, ok := join.(lookupJoin[A, B]); ok {
		spec.NewReceiver = func(op *engine.Op, outs [][]any) engine.Receiver {
			delivery := new(timesort.Delivery) // one for each task
			backing := dofn.NewKeyedExchange(keyedSpec(delivery)).NewReceiver(op, outs)
			dofn.PrefetchEarly(op)
			return timesort.ForLookups[K](op, backing, delivery, func(e *leftOrRight[A, B]) bool { return !e.isRight })
		}
	}
	d.Spec, spec.Late = spec, engine.DropsBehindWatermark
	if rule, ok := join.(interface{ lateRule() engine.LateRule }); ok {
		spec.Late = rule.lateRule()
	}
	return model.Add1[R](a.Pipeline(), d)
}

// timeJoinDefinition returns the definition of an event-time join, without its Spec.
func timeJoinDefinition[K comparable, A, B any](a, b model.Input, kind string, err error, opts []model.Option) model.Definition {
	return model.Definition{
		Kind:      kind,
		Class:     model.Exchange,
		TakesLate: true,
		Inputs:    inputList(a, b),
		Windowing: preservedWindowing(a),
		Err:       errors.Join(err, rejectSaltedKeys(*new(K)), checkEncodable(reflect.TypeFor[A](), "left value"), checkEncodable(reflect.TypeFor[B](), "right value"), checkJoinableByTime(a, b, kind)),
		Options:   opts,
	}
}

// checkJoinableByTime returns an error if an input is windowed, or has retractions or repeated panes.
func checkJoinableByTime(a, b model.Input, kind string) error {
	remedy := "; to join two tables, use transforms.Join"
	if kind == "JoinAsOf" {
		remedy = "; JoinAsOf builds the table itself"
	}
	inputs := inputList(a, b)
	if a.Collection() == b.Collection() {
		inputs = inputs[:1]
	}
	var errs []error
	for _, c := range inputs {
		w := windowingOf(c)
		if w == nil {
			continue
		}
		if normalizeStrategy(w.Strategy).Windows != nil {
			errs = append(errs, fmt.Errorf("input is windowed (%v, set at %v), but this join matches by timestamp regardless of windows; put the input into the global window with transforms.Window and windowing.Global, and window the result instead", w.Strategy, w.Site))
		}
		switch from := w.TakenBack; {
		case from == nil:
		case isTable(from.Strategy):
			errs = append(errs, tableInputError(from, "this join cannot retract its results", remedy))
		default:
			errs = append(errs, fmt.Errorf("input has retractions (its Panes are model.Retracting: %v, set at %v), and this join cannot retract its results; insert transforms.Changes to convert them to a changelog", from.Strategy, from.Site))
		}
		errs = append(errs, rejectDoubleCounting(w))
	}
	return errors.Join(errs...)
}

// A leftOrRight is an element of either input.
type leftOrRight[A, B any] struct {
	left    A
	right   B
	isRight bool
}

// joinInputAdapters returns twoInputSpec adapters that wrap the elements of each input in a leftOrRight.
func joinInputAdapters[K comparable, A, B any]() [2]func(next engine.Emit[model.KV[K, leftOrRight[A, B]]]) any {
	return [2]func(next engine.Emit[model.KV[K, leftOrRight[A, B]]]) any{
		func(next engine.Emit[model.KV[K, leftOrRight[A, B]]]) any {
			var out model.KV[K, leftOrRight[A, B]]
			return engine.Emit[model.KV[K, A]](func(m *model.Meta, kv *model.KV[K, A]) {
				out.Key, out.Value.left = kv.Key, kv.Value
				next(m, &out)
			})
		},
		func(next engine.Emit[model.KV[K, leftOrRight[A, B]]]) any {
			var out model.KV[K, leftOrRight[A, B]]
			out.Value.isRight = true
			return engine.Emit[model.KV[K, B]](func(m *model.Meta, kv *model.KV[K, B]) {
				out.Key, out.Value.right = kv.Key, kv.Value
				next(m, &out)
			})
		},
	}
}

// timeJoinCallbacks returns a task's element, timer and end-of-input callbacks for an event-time join.
func timeJoinCallbacks[K comparable, A, B, R any](op *engine.Op, outs [][]any, s state.Scope, join timeJoin[A, B], fn func(K, A, B, bool, bool) R, delivery *timesort.Delivery) dofn.KeyedCalls[K, leftOrRight[A, B]] {
	next := engine.Tee[R](outs[0])
	dropLeft, dropRight := lateElementDropper[K, A](op, outs), lateElementDropper[K, B](op, outs)
	meta := model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}
	var row model.KV[K, A] // key and left value passed to fn, for error messages
	var out R
	emit := func(at model.Timestamp, a A, b B, inA, inB bool) {
		meta.Timestamp = at
		row.Value = a
		op.Enter(&meta, &row)
		out = fn(row.Key, a, b, inA, inB)
		next(&meta, &out)
	}
	inOrder := plan.HasKeysInOrder(op.Node)
	lookups, _ := join.(lookupJoin[A, B])
	return dofn.KeyedCalls[K, leftOrRight[A, B]]{
		Process: func(m *model.Meta, e *engine.KeyedElement[K, leftOrRight[A, B]]) error {
			row.Key = e.Key
			if e.Value.isRight {
				if !join.processRight(s, m.Timestamp, op.FirstInputWatermark(), e.Value.right, inOrder, emit) {
					dropRight(m.Timestamp, model.KV[K, B]{Key: e.Key, Value: e.Value.right})
				}
			} else if *delivery != timesort.Arrived {
				lookups.processSorted(s, m.Timestamp, e.Value.left, *delivery == timesort.Due, emit)
			} else if !join.processLeft(s, m.Timestamp, op.FirstInputWatermark(), e.Value.left, emit) {
				dropLeft(m.Timestamp, model.KV[K, A]{Key: e.Key, Value: e.Value.left})
			}
			return nil
		},
		OnTimer: func(_ *model.Meta, f *dofn.KeyedFiring) error {
			row.Key = dofn.FiringKey[K](f)
			join.onTimer(s, f.Timer, f.At, op.FirstInputWatermark(), emit)
			return nil
		},
		OnExpiry: func(_ *model.Meta, f *dofn.KeyedFiring) error {
			row.Key = dofn.FiringKey[K](f)
			join.onInputEnd(s, f.At, emit)
			return nil
		},
	}
}

// lateElementDropper returns a function that counts an element as dropped, and emits it if the
// pipeline has a LateData for it.
func lateElementDropper[K comparable, V any](op *engine.Op, outs [][]any) func(at model.Timestamp, kv model.KV[K, V]) {
	var next engine.Emit[model.LateElement[model.KV[K, V]]]
	for port, c := range op.Node.Outputs {
		if c.Late && c.Type == reflect.TypeFor[model.LateElement[model.KV[K, V]]]() {
			next = engine.Tee[model.LateElement[model.KV[K, V]]](outs[port])
		}
	}
	return func(at model.Timestamp, kv model.KV[K, V]) {
		op.Counts.OnTime-- // the element was counted as on time, because the global window has not ended
		op.Counts.Dropped++
		op.TraceDropped()
		if op.NeedsDroppedSample() {
			op.RecordDroppedSample(kv.Key, kv.Value, at, op.FirstInputWatermark())
		}
		if next == nil {
			return
		}
		watermark := op.Watermark()
		next(&model.Meta{Timestamp: watermark, Window: model.GlobalWindow, Pane: model.NoPane},
			&model.LateElement[model.KV[K, V]]{Value: kv, Timestamp: at, Window: model.GlobalWindow, Watermark: watermark, Reason: model.TooLate})
	}
}
