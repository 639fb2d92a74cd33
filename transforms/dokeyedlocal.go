package transforms

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// OutputTo returns an [Output] that passes each emitted element to the given function. It is for unit tests that call
// the methods of a DoFn directly; to test a [KeyedDoFn], also use a state.Local. Elements emitted with Emit have no
// timestamp, window or pane, and elements emitted with EmitAt have only a timestamp.
func OutputTo[T any](receive func(e model.Element[T])) Output[T] {
	next := engine.Emit[T](func(m *model.Meta, v *T) { receive(model.Element[T]{Meta: *m, Value: *v}) })
	in := &currentElement{meta: &model.Meta{Timestamp: model.MinTimestamp}}
	return newOutput[T](engine.StandaloneOp(), in, []any{next})
}
