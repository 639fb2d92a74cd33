package streamtest

import (
	"fmt"
	"reflect"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// Captured holds the elements that a collection emitted when its pipeline ran. Its methods are assertions. A failed
// assertion does not stop the test.
type Captured[T any] struct{ recording *recording }

// Capture records the elements of c when the pipeline is executed by [Run]. Values are compared with go-cmp,
// including unexported fields; protobuf messages use protocmp. Empty slices and maps equal nil ones, and NaN equals
// itself, unless opts contains [Exactly]. Pass further go-cmp options, such as cmpopts.EquateApprox, in opts.
//
//go:noinline
func Capture[T any](c model.PCollection[T], opts ...gocmp.Option) *Captured[T] {
	all := newRecording(c, reflect.TypeFor[T](), opts)
	all.addToPipeline(&captureSpec{all, func(op *engine.Op, _ [][]any) any {
		origin := all.watchPanes(op)
		return engine.ExplodeWindows(op, op.Node.Inputs[0].Windowing, engine.Emit[T](func(m *model.Meta, v *T) { all.record(m, *v, *origin) }))
	}})
	return &Captured[T]{all}
}

// checkComparable returns the reason why values of t cannot be captured, or nil.
func checkComparable(t reflect.Type) error {
	if containsFunc(t, map[reflect.Type]bool{}) {
		return fmt.Errorf("%v contains a function, which cannot be compared, or a sequence, which cannot be read after the job ends; convert it to data first: transforms.Map(groups, ...slices.Sorted(g.Value)...)", t)
	}
	return nil
}

func containsFunc(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Func:
		return true
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return containsFunc(t.Elem(), seen)
	case reflect.Struct:
		for i := range t.NumField() {
			if f := t.Field(i); f.IsExported() && containsFunc(f.Type, seen) {
				return true
			}
		}
	}
	return false
}

// A captureSpec is the spec of a Capture node. [Run] uses it to find the recording.
type captureSpec struct {
	recording *recording
	engine.FuseFunc
}

func (s *captureSpec) beginStep(o *jobResult) { s.recording.beginStep(o) }

// Elements returns all emitted elements, sorted by script step and window, for checks that the assertions cannot
// express. Elements with the same step and window are in arrival order, which varies because tasks emit
// concurrently.
//
//go:noinline
func (k *Captured[T]) Elements() []Fired[T] {
	var fired []Fired[T]
	for _, e := range k.recording.elements() {
		v, _ := e.Value.(T) // the assertion fails for a nil interface value
		fired = append(fired, Fired[T]{model.Element[T]{Meta: e.Meta, Value: v}, e.Step})
	}
	return fired
}

// Panes returns the emitted elements as expected panes, for comparison with another collection or job. Firings with
// different indices are separate panes. If all elements of a pane share a property, such as the timestamp, the returned
// pane expects that property.
//
//go:noinline
func (k *Captured[T]) Panes() (panes []Pane[T]) {
	for _, p := range k.recording.panes() {
		panes = append(panes, Pane[T]{p.window, p.timing, toTypedSlice(k.recording.valueType, p.values).([]T), &p.paneConstraints})
	}
	return panes
}
