package streamtest

import (
	"fmt"
	"reflect"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// A Captured has what a collection emitted in a run. Its methods are assertions. A test
// may make any number of them, and goes on after one that fails.
type Captured[T any] struct{ all *recording }

// Capture keeps what c emits when the pipeline is [Run]. It compares values by go-cmp,
// including unexported fields, and protobuf messages by protocmp. Empty slices and maps are equal to nil ones, and NaN is
// equal to itself. Opts add to that, for example cmpopts.EquateApprox, and [Exactly] takes it away.
//
//go:noinline
func Capture[T any](c model.PCollection[T], opts ...gocmp.Option) *Captured[T] {
	all := newRecording(c, reflect.TypeFor[T](), opts)
	all.join(&captureSpec{all, func(op *engine.Op, _ [][]any) any {
		return engine.Explode(op, op.Node.Inputs[0].Windowing, engine.Emit[T](func(m *model.Meta, v *T) { all.take(m, *v) }))
	}})
	return &Captured[T]{all}
}

// uncomparable returns the reason why values of t cannot be captured, or nil.
func uncomparable(t reflect.Type) error {
	if holdsFunc(t, map[reflect.Type]bool{}) {
		return fmt.Errorf("%v has a function, which cannot be compared, or a sequence, which cannot be read after the run; turn it into data first: transforms.Map(groups, ...slices.Sorted(g.Value)...)", t)
	}
	return nil
}

func holdsFunc(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Func:
		return true
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return holdsFunc(t.Elem(), seen)
	case reflect.Struct:
		for i := range t.NumField() {
			if f := t.Field(i); f.IsExported() && holdsFunc(f.Type, seen) {
				return true
			}
		}
	}
	return false
}

// A captureSpec is the spec of a Capture's node. [Run] finds the recording by it.
type captureSpec struct {
	all *recording
	engine.FuseFunc
}

func (s *captureSpec) begin(o *outcome) { s.all.begin(o) }

// Elements returns all that the collection emitted, by steps and windows. Those of the same step and window are in
// the order in which they came; tasks emit side by side. It is for checks that the assertions cannot make.
//
//go:noinline
func (k *Captured[T]) Elements() []Fired[T] {
	var fired []Fired[T]
	for _, e := range k.all.elements() {
		v, _ := e.Value.(T) // a nil interface has no type
		fired = append(fired, Fired[T]{model.Element[T]{Meta: e.Meta, Value: v}, e.Step})
	}
	return fired
}

// Panes returns all that the collection emitted, as panes to want of another collection
// or run. Firings of different indices are different panes. Each pane wants every
// property that all its elements share.
//
//go:noinline
func (k *Captured[T]) Panes() (panes []Pane[T]) {
	for _, p := range k.all.panes() {
		panes = append(panes, Pane[T]{p.window, p.timing, typed(k.all.of, p.values).([]T), &p.demands})
	}
	return panes
}
