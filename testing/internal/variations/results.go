package variations

import (
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/util/canonical"
	"github.com/millrace/millrace/internal/util/valuetext"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
)

// results has the elements of every collection in one run. It implements [engine.Interceptor] for a job with one goroutine.
// Collections are identified by their IDs, because each process builds its own pipeline.
type results struct {
	job      *scriptedjob.Job
	pipeline *model.Pipeline
	// hasAllSinks is set if the job's destinations have the names of their transforms. isClosed ends the recording.
	hasAllSinks, isClosed bool
	elements              map[int][]element
	// latestPanes has the last pane of each key and window. currentPanes has the pane that an aggregation is emitting.
	latestPanes  map[paneKey]*pane
	currentPanes map[int]*pane
	// step is the number of the current step. firstSteps has that of the first element of each collection.
	step       int
	firstSteps map[int]int
}

type element struct {
	result
	// key and shown are for messages.
	key, shown   string
	hasOwnKey    bool
	timestamp    model.Timestamp
	isRetraction bool
	step         int
	pane         *pane // nil unless a later pane may replace the element
}

// A result is the part of an element that is compared.
type result struct {
	window model.Window
	text   string
}

type pane struct {
	index      int64
	isReplaced bool
}

type paneKey struct {
	collection int
	key        string
	window     model.Window
}

func newResults() *results {
	return &results{elements: map[int][]element{}, latestPanes: map[paneKey]*pane{}, currentPanes: map[int]*pane{}, firstSteps: map[int]int{}}
}

func (r *results) isLate(s step) bool { return r.job.ReadingOf(s.Record).IsLate }

func (r *results) WrapInput(_ *engine.Op, _ int, emit any) any { return emit }

func (r *results) WatchOutput(op *engine.Op, port int) func(*model.Meta, any) {
	c := op.Node.Outputs[port]
	origin, isReadable := paneOrigin(c), canRead(c.Type)
	return func(m *model.Meta, v any) {
		if r.isClosed || r.job.IsRestoring() { // a restore may pass the rows of a table through its functions again
			return
		}
		if _, hasElements := r.firstSteps[c.ID]; !hasElements {
			r.firstSteps[c.ID] = r.step
		}
		value := reflect.ValueOf(v).Elem()
		if origin == c {
			r.beginPane(c, m, value)
		}
		if !isReadable {
			return
		}

		e := elementOf(value)
		e.step = r.step
		e.timestamp = m.Timestamp
		e.isRetraction = m.Pane.Retraction
		if c.Windowing.Assigned {
			e.window = m.Window
		}
		if op.Node.Traits.Retimes && c.Windowing.TakenBack == nil {
			e.text += " at " + m.Timestamp.String()
			e.shown += " at " + m.Timestamp.String()
		}
		if origin != nil {
			e.pane = r.currentPanes[origin.ID]
		}
		r.elements[c.ID] = append(r.elements[c.ID], e)
	}
}

// keyed is implemented by [model.KV].
type keyed interface{ AnyKey() any }

func elementOf(v reflect.Value) element {
	const maxShownBytes = 300
	e := element{result: result{window: model.GlobalWindow}, shown: valuetext.Format(v.Interface(), maxShownBytes)}
	e.text, _ = canonical.ApproximateText(v) // cyclic values count as equal
	if key := canonical.GuessKey(v); key.IsValid() {
		e.key = valuetext.Format(key.Interface(), maxShownBytes)
	}
	_, e.hasOwnKey = v.Interface().(keyed)
	return e
}

func (r *results) beginPane(c *model.Collection, m *model.Meta, v reflect.Value) {
	id := paneKey{collection: c.ID, window: m.Window}
	if kv, ok := v.Interface().(keyed); ok {
		id.key, _ = canonical.Text(reflect.ValueOf(kv.AnyKey()))
	}
	if previous := r.latestPanes[id]; previous == nil || previous.index != m.Pane.Index {
		if previous != nil {
			previous.isReplaced = true
		}
		r.latestPanes[id] = &pane{index: m.Pane.Index}
	}
	r.currentPanes[c.ID] = r.latestPanes[id]
}

// hasAccumulatingPanes reports whether some elements of c are replaced without a retraction.
func hasAccumulatingPanes(c *model.Collection) bool {
	return c.Windowing.Several != nil && c.Windowing.Several.Strategy.Panes == model.Accumulating
}

// paneOrigin returns the aggregation's output from whose accumulating panes c is mapped within one task, or nil.
func paneOrigin(c *model.Collection) *model.Collection {
	if !hasAccumulatingPanes(c) {
		return nil
	}
	for n := c.Producer; n.Class == model.Fused && len(n.Inputs) == 1 && !n.Traits.CallsService; n = c.Producer {
		c = n.Inputs[0]
	}
	if !c.Producer.Traits.AwaitsWindows || slices.ContainsFunc(c.Producer.Inputs, hasAccumulatingPanes) {
		return nil
	}
	return c
}

// canRead excludes the column batches of SQL, whose boundaries vary.
func canRead(t reflect.Type) bool {
	return canonical.IsData(t) && !strings.Contains(t.String(), "vector.Batch")
}

// rowsOf returns the rows of a sink with keys.
func (r *results) rowsOf(n *model.Node) (rows []element, hasKeys bool) {
	d := r.job.Destination(n.Name)
	if !r.hasAllSinks || d == nil || !d.HasKeys() {
		return nil, false
	}
	values, _ := d.Rows(nil) // cannot fail without a conversion
	for i, key := range d.Keys() {
		row := elementOf(reflect.ValueOf(values[i]))
		row.key = key
		rows = append(rows, row)
	}
	return rows, true
}

// hasTies reports whether different elements of one key have the same timestamp in c.
func (r *results) hasTies(c *model.Collection) bool {
	type moment struct {
		key string
		at  model.Timestamp
	}
	first := map[moment]string{}
	for _, e := range r.elements[c.ID] {
		m := moment{at: e.timestamp}
		if e.hasOwnKey {
			m.key = e.key
		}
		if text, isSeen := first[m]; isSeen && text != e.text {
			return true
		}
		first[m] = e.text
	}
	return false
}
