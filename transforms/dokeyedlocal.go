package transforms

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// OutputTo makes an [Output] that hands each emitted element to take. It is for unit tests
// that call the methods of a DoFn directly. For those of a [KeyedDoFn], use it with a
// state.Local. Elements from Emit have no timestamp, window or pane. Elements from EmitAt
// have only a timestamp.
func OutputTo[T any](take func(e model.Element[T])) Output[T] {
	next := engine.Emit[T](func(m *model.Meta, v *T) { take(model.Element[T]{Meta: *m, Value: *v}) })
	in := &doInput{meta: &model.Meta{Timestamp: model.MinTimestamp}}
	return newOutput[T](engine.LooseOp(), in, []any{next})
}
