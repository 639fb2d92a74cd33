package savepoint

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/state/inspect"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/transforms"
)

// An Accumulator is the saved state of an aggregation for one key and window.
type Accumulator[K comparable, A any] struct {
	Key K
	// Window is the accumulator's window. For sliding windows that have not fired, it is a time slice shared by the
	// overlapping windows, because their state is saved per slice.
	Window model.Window
	Value  A
	// Panes is the number of panes that the window has emitted.
	Panes int64
}

// ReadAccumulators reads the non-empty accumulators of an aggregation, such as CombinePerKey or Reduce. For GroupByKey,
// A is a slice of the values. An accumulator that was spilled to disk may be saved as several partial accumulators. The
// merge function must combine two of them, as the combiner's Merge method does.
//
// The output has the window and timestamps described for [ReadKeyed]. To repair accumulators, use [UpdateAccumulators].
func ReadAccumulators[K comparable, A any](p *model.Pipeline, from *Savepoint, transform string, merge func(older, newer A) A, opts ...model.Option) model.PCollection[Accumulator[K, A]] {
	src := newEntrySource(from, transform, reflect.TypeFor[K](), "ReadAccumulators", inspect.PendingState, inspect.ClosedState, inspect.WindowsState)
	var decoders [][]*coder.UntypedMigration
	if src.err == nil {
		decoders, src.err = accumulatorDecoders(src.states, reflect.TypeFor[A]())
	}
	if merge == nil {
		src.err = errors.Join(src.err, errors.New("the merge function is nil"))
	}
	return transforms.Do(src.readWindows(p, opts), func(_ context.Context, e model.Element[*storedWindow], out transforms.Output[Accumulator[K, A]]) error {
		w := e.Value
		acc := Accumulator[K, A]{Window: w.Bounds, Panes: w.Panes}
		if err := checkNoTrailingBytes(src.keyCoder.Decode(w.key, &acc.Key)); err != nil || len(w.Values) == 0 {
			return err
		}
		if err := acc.decodeValue(w.Values, decoders[w.state], merge); err != nil {
			return err
		}
		out.Emit(acc)
		return nil
	})
}

// decodeValue sets a.Value to the result of merging the saved partial accumulators.
func (a *Accumulator[K, A]) decodeValue(values []inspect.Encoded, decoders []*coder.UntypedMigration, merge func(older, newer A) A) error {
	for i, v := range values {
		var next A
		if err := checkNoTrailingBytes(decoders[v.Version].Decode(v.Bytes, &next)); err != nil {
			return fmt.Errorf("key %v: %w", a.Key, err)
		}
		if i > 0 {
			next = merge(a.Value, next)
		}
		a.Value = next
	}
	return nil
}

// accumulatorDecoders returns decoders that read saved accumulators as type t. The result is indexed first by state and
// then by schema version.
func accumulatorDecoders(states []*inspect.State, t reflect.Type) ([][]*coder.UntypedMigration, error) {
	c, err := coder.ForType(t)
	if err != nil {
		return nil, err
	}
	decoders := make([][]*coder.UntypedMigration, len(states))
	for i, s := range states {
		var history []*coder.Schema
		for _, stored := range s.Schemas {
			history = append(history, stored.Value)
		}
		for version := range history {
			d, err := c.From(history[version], history[version+1:]...)
			if err != nil {
				return nil, fmt.Errorf("the accumulators of %q cannot be read as %v: %w", s.Transform.Name, t, err)
			}
			decoders[i] = append(decoders[i], d)
		}
	}
	return decoders, nil
}
