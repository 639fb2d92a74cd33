package over

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A Result is transforms.Pair[V, O]: an element and its aggregate.
type Result[V, O any] interface {
	~struct {
		A V
		B O
	}
}

// An Operator is the keyed transform of CombineOver.
type Operator[K comparable, V, A, O any, P Result[V, O]] struct {
	Frame          Frame
	ResultComparer *stateful.Comparer
	Combiner       model.Combiner[V, A, O]

	// keyState stores a pointer to each key's state, so that a callback needs one lookup and no copy. A pointer also reduces
	// code size, because Go shares one instantiation of state.Value among all pointer types.
	keyState state.Value[*overKey[V, A, O]]
	timer    state.EventTimer // fires when the watermark passes the earliest waiting element, or when the state can be released
}

// Cells declares the state cells. It must be called once, before Callbacks.
func (o *Operator[K, V, A, O, P]) Cells() []state.Cell {
	o.keyState = state.NewValue[*overKey[V, A, O]]("elements")
	o.timer = state.NewEventTimer("due")
	return []state.Cell{o.keyState, o.timer}
}

// Callbacks returns the callbacks of one task.
func (o *Operator[K, V, A, O, P]) Callbacks(op *engine.Op, s state.Scope, next engine.Emit[model.KV[K, P]], drop func(model.Timestamp, model.KV[K, V])) engine.KeyedCalls[K, V] {
	t := &task[K, V, A, O, P]{frame: o.Frame, resultComparer: o.ResultComparer, timer: o.timer, op: op, quarantineGate: op.QuarantineGate(), s: s, next: next}
	t.meta = model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}
	t.aggregator = newSlidingAggregator(o.Combiner, o.Frame, &t.element.Value)
	return engine.KeyedCalls[K, V]{
		Process: func(m *model.Meta, e *engine.KeyedElement[K, V]) error {
			at, watermark := m.Timestamp, op.FirstInputWatermark()
			k, known := o.keyState.Lookup(s)
			if !known {
				k = new(overKey[V, A, O])
			}
			switch {
			case at >= watermark:
				t.bufferElement(k, at, &e.Value)
			case at.Add(o.Frame.Lateness) >= watermark:
				t.applyLateElement(k, at, watermark, e)
			default:
				drop(at, model.KV[K, V]{Key: e.Key, Value: e.Value})
				known = true // skip storing state for a dropped element
			}
			if !known {
				o.keyState.Set(s, k)
			}
			return stateful.RequireEventTime(at, "a running aggregate")
		},
		OnTimer: func(_ *model.Meta, f *engine.KeyedFiring) error {
			k := o.keyState.Get(s)
			t.out.Key = engine.FiringKey[K](f)
			t.element.Key = t.out.Key
			if k.Passed == len(k.Elements) || !t.emitReadyResults(k) {
				o.keyState.Clear(s)
			}
			return nil
		},
	}
}
