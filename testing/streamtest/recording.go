package streamtest

import (
	"cmp"
	"reflect"
	"slices"
	"sync"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/model"
)

// A recording stores and checks the elements that a collection emitted. It is not generic, which keeps the code
// compiled for each instantiation of [Captured] small.
type recording struct {
	input         model.Input
	node          *model.Node      // the Capture node; nil after a construction error
	formatValue   func(any) string // formats a value in failure messages
	valueComparer                  // compares elements
	// droppedRow describes an element for Draw. It is nil unless the elements are dropped ones.
	droppedRow func(any) diagramRow

	mu      sync.Mutex
	emitted []Fired[any]
	origins []*paneOrigin // for each emitted element, the pane that it was mapped from, or nil; see watchPanes
	job     *jobResult    // nil until the pipeline is run
	// latestPanes is shared by all tasks, because a runner may replace a task between two panes of a key.
	latestPanes map[keyWindow]*paneOrigin
}

func newRecording(c model.Input, valueType reflect.Type, opts []gocmp.Option) *recording {
	return &recording{input: c, formatValue: formatValue, valueComparer: newValueComparer(valueType, opts), latestPanes: map[keyWindow]*paneOrigin{}}
}

// addToPipeline adds the Capture node to the pipeline.
func (k *recording) addToPipeline(spec any) {
	k.node = k.input.Pipeline().Add(model.Definition{
		Kind:   "Capture",
		Class:  model.Fused,
		Inputs: []model.Input{k.input},
		Spec:   spec,
		Err:    checkComparable(k.valueType),
	})
}

func (k *recording) name() string { return k.input.Collection().Producer.Name }

// beginStep discards the elements recorded by an earlier job.
func (k *recording) beginStep(o *jobResult) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.emitted, k.origins, k.job, k.latestPanes = nil, nil, o, map[keyWindow]*paneOrigin{}
}

func (k *recording) record(m *model.Meta, v any, origin *paneOrigin) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.emitted = append(k.emitted, Fired[any]{model.Element[any]{Meta: *m, Value: v}, k.currentStep()})
	k.origins = append(k.origins, origin)
}

// currentStep returns the script step that is being played. The caller must hold k.mu.
func (k *recording) currentStep() int {
	if k.job == nil || k.job.playback == nil {
		return 0
	}
	return k.job.playback.currentStep()
}

// requireRun fails the test if the pipeline has not run since the collection was captured.
func (k *recording) requireRun(t testing.TB) bool {
	t.Helper()
	if k.job == nil {
		t.Fatal("nothing was captured yet; call streamtest.Run after Capture and before the assertions")
	}
	return k.job != nil
}

// elements implements [Captured.Elements].
func (k *recording) elements() []Fired[any] {
	k.mu.Lock()
	defer k.mu.Unlock()
	fired := slices.Clone(k.emitted)
	slices.SortStableFunc(fired, func(a, b Fired[any]) int { return cmp.Or(cmp.Compare(a.Step, b.Step), a.Window.Compare(b.Window)) })
	return fired
}

// filterElements returns the elements that satisfy the predicate.
func (k *recording) filterElements(keep func(Fired[any]) bool) []Fired[any] {
	return slices.DeleteFunc(slices.Clone(k.emitted), func(e Fired[any]) bool { return !keep(e) })
}

// panes implements [Captured.Panes].
func (k *recording) panes() (panes []expectedPane) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, f := range groupIntoPanes(k.emitted, true) {
		e := f[0]
		panes = append(panes, expectedPane{e.Window, e.Pane.Timing, f.values(), paneConstraints{
			index:               &e.Pane.Index,
			nonSpeculativeIndex: commonValue(f, func(e Fired[any]) int64 { return e.Pane.NonSpeculativeIndex }),
			isFirst:             commonValue(f, func(e Fired[any]) bool { return e.Pane.First }),
			isLast:              commonValue(f, func(e Fired[any]) bool { return e.Pane.Last }),
			retracted:           e.Pane.Retraction,
			step:                &e.Step,
			timestamp:           commonValue(f, func(e Fired[any]) model.Timestamp { return e.Timestamp }),
		}})
	}
	return panes
}

// commonValue applies the given function to each element of pane f. It returns the result if all results are equal, and
// nil otherwise.
func commonValue[V comparable](f emittedPane, get func(Fired[any]) V) *V {
	v := get(f[0])
	if slices.ContainsFunc(f, func(e Fired[any]) bool { return get(e) != v }) {
		return nil
	}
	return &v
}

// toAnySlice returns the values of a slice of any type.
func toAnySlice(slice any) []any {
	s := reflect.ValueOf(slice)
	values := make([]any, s.Len())
	for i := range values {
		values[i] = s.Index(i).Interface()
	}
	return values
}

// toTypedSlice returns values as a slice whose elements have type t.
func toTypedSlice(t reflect.Type, values []any) any {
	s := reflect.MakeSlice(reflect.SliceOf(t), len(values), len(values))
	for i, v := range values {
		if v != nil { // nil only if t is an interface type
			s.Index(i).Set(reflect.ValueOf(v))
		}
	}
	return s.Interface()
}
