package transforms

import (
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A keyedTransform is a built-in stateful transform. Unlike a [KeyedDoFn], it may emit retractions, drop elements as
// late, and emit at any timestamp at which one of its timers holds the watermark. All tasks share one instance.
type keyedTransform[K comparable, V, U any] interface {
	Cells() []state.Cell
	// Callbacks returns the callbacks of one task. The callbacks emit their results by calling the next function, and discard
	// late elements by calling the drop function.
	Callbacks(op *engine.Op, s state.Scope, next engine.Emit[U], drop func(at model.Timestamp, kv model.KV[K, V])) dofn.KeyedCalls[K, V]
}

// addKeyed adds a keyedTransform. The definition d supplies its kind, options, output windowing and any construction
// errors so far.
func addKeyed[K comparable, V, U any](c model.PCollection[model.KV[K, V]], impl keyedTransform[K, V, U], d model.Definition) model.PCollection[U] {
	hash, err := hashOf[K]()
	d.Class, d.Inputs, d.TakesLate = model.Exchange, inputList(c), true
	if d.Err = errors.Join(d.Err, err, checkEncodable(reflect.TypeFor[V](), "value")); d.Err != nil {
		return model.Add1[U](c.Pipeline(), d)
	}
	layout, err := binding.Bind(reflect.TypeOf(impl), impl.Cells())
	d.Err = err
	d.Detail = layout.String()
	d.Spec = dofn.NewKeyedExchange(&dofn.KeyedSpec[K, V]{
		Hash:   hash,
		Layout: layout,
		Calls: func(op *engine.Op, outs [][]any, s binding.Scope) dofn.KeyedCalls[K, V] {
			return impl.Callbacks(op, s, engine.Tee[U](outs[0]), lateElementDropper[K, V](op, outs))
		},
	})
	return model.Add1[U](c.Pipeline(), d)
}

// requireAppendOnly returns an error if c has retractions or repeated panes.
func requireAppendOnly(c model.Input) error {
	w := windowingOf(c)
	if w == nil {
		return nil
	}
	var err error
	switch from := w.TakenBack; {
	case from == nil:
	case isTable(from.Strategy):
		err = tableInputError(from, "this transform does not support retractions", "")
	default:
		err = fmt.Errorf("input has retractions (its Panes are model.Retracting: %v, set at %v), which this transform does not support; insert transforms.Changes to convert them to a changelog", from.Strategy, from.Site)
	}
	return errors.Join(err, rejectDoubleCounting(w))
}

// requireUnwindowed is like requireAppendOnly, but also requires the global window. The subject argument names the
// thing that may span several windows, such as "a session", for the error message.
func requireUnwindowed(c model.Input, subject string) error {
	err := requireAppendOnly(c)
	if w := windowingOf(c); w != nil && normalizeStrategy(w.Strategy).Windows != nil {
		err = errors.Join(err, fmt.Errorf("input is windowed (%v, set at %v), but %s may span several windows; put the input into the global window with transforms.Window and windowing.Global, and window the result instead", w.Strategy, w.Site, subject))
	}
	return err
}

// checkDuration returns an error if d is less than the resolution of a timestamp. The name argument identifies the
// parameter.
func checkDuration(name string, d time.Duration) error {
	if d >= time.Microsecond {
		return nil
	}
	return fmt.Errorf("%s is %v; it must be at least 1µs, the resolution of a timestamp", name, d)
}
