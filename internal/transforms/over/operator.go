package over

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// An Operator describes a CombineOver. All tasks share it.
type Operator[V, A, O any] struct {
	Frame          Frame
	ResultComparer *stateful.Comparer
	Combiner       model.Combiner[V, A, O]
	// State stores a pointer to each key's state, so that a callback needs one lookup and no copy. A pointer also reduces
	// code size, because Go shares one instantiation of state.Value among all pointer types.
	State state.Value[*Key[V, A, O]]
	// Timer fires when the watermark passes the earliest waiting element, or when the state can be released.
	Timer state.EventTimer
}

// Callbacks returns the callbacks of one task. They pass each element with its result to next, and late elements to drop.
func Callbacks[K comparable, V, A, O any](o *Operator[V, A, O], op *engine.Op, s state.Scope, next func(*model.Meta, *K, *V, *O), drop func(model.Timestamp, model.KV[K, V])) dofn.KeyedCalls[K, V] {
	t := &task[K, V, A, O]{frame: o.Frame, resultComparer: o.ResultComparer, op: op, quarantineGate: op.QuarantineGate(), next: next}
	t.timer = keyTimer{o.Timer, s, o.Frame}
	t.meta = model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}
	t.aggregator = newSlidingAggregator(o.Combiner, o.Frame, &t.element.Value)
	return dofn.KeyedCalls[K, V]{
		Process: func(m *model.Meta, e *engine.KeyedElement[K, V]) error {
			at, watermark := m.Timestamp, op.FirstInputWatermark()
			k, known := o.State.Lookup(s)
			if !known {
				k = new(overKey[V, A, O])
			}
			switch {
			case at >= watermark:
				bufferElement(t, k, at, &e.Value)
			case at.Add(o.Frame.Lateness) >= watermark:
				applyLateElement(t, k, at, watermark, e)
			default:
				drop(at, model.KV[K, V]{Key: e.Key, Value: e.Value})
				known = true // skip storing state for a dropped element
			}
			if !known {
				o.State.Set(s, k)
			}
			return stateful.RequireEventTime(at, "a running aggregate")
		},
		OnTimer: func(_ *model.Meta, f *dofn.KeyedFiring) error {
			k := o.State.Get(s)
			t.element.Key = dofn.FiringKey[K](f)
			if k.Passed == len(k.Elements) || !emitReadyResults(t, k) {
				o.State.Clear(s)
			}
			return nil
		},
	}
}
