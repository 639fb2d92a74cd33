package inspect

import (
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/trace"
	"github.com/millrace/millrace/model"
)

// Recording of a transform's trace stops when either of these limits is reached. The earliest events are kept, because
// a replay must start from the beginning.
const (
	maxEvents     = 10_000
	maxValueBytes = 8 << 20
)

// A tracer records the events of the traced key in one transform. It implements [engine.Tracer].
type tracer struct {
	*ValueConverter
	node        *model.Node
	usesClock   bool
	selectedKey atomic.Pointer[engine.SelectedKey] // nil once the trace is truncated

	mu                 sync.Mutex
	key                reflect.Value // points to the key; invalid if none is traced
	partial, truncated bool
	events             []trace.Event
	recordedBytes      int
	// pendingTimeAdvances holds the watermark and processing-time advances since the last recorded event. Most advances have no
	// effect on the key, so only the latest of each kind is kept. An inactive key can therefore be traced indefinitely.
	pendingTimeAdvances []trace.Event
}

func (t *tracer) Key() *engine.SelectedKey { return t.selectedKey.Load() }

// start discards the trace and begins one for the key that p points to, if p is valid.
func (t *tracer) start(p reflect.Value, partial bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.key, t.partial, t.truncated, t.events, t.recordedBytes, t.pendingTimeAdvances = p, partial, false, nil, 0, nil
	if t.selectedKey.Store(nil); p.IsValid() {
		t.selectedKey.Store(engine.SelectKey(t.node.Inputs[0].Type, p))
	}
}

// restart discards the trace and begins a new one for the same key. The caller holds the Recorder's lock, as do all
// callers of start.
func (t *tracer) restart() { t.start(t.key, false) }

func (t *tracer) Record(key *engine.SelectedKey, from engine.TraceEvent) {
	if from.Kind == engine.TraceClock && !t.usesClock {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case key != t.selectedKey.Load():
		return
	case from.Kind == engine.TraceRestored:
		t.partial = true
		return
	}
	e := ToTraceEvent(t.node, from)
	if n := len(t.events); e.Kind == trace.Dropped && n > 0 && t.events[n-1].Kind == trace.Dropped {
		return // the same element was dropped from another window; record only one drop
	}
	if e.IsInput() { // a new input arrived, so the pending time advances produced no events for the key
		t.pendingTimeAdvances = dropSupersededAdvance(t.pendingTimeAdvances)
	}
	if e.Kind == trace.Watermark || e.Kind == trace.Clock {
		t.pendingTimeAdvances = append(t.pendingTimeAdvances, e)
		return
	}
	t.events, t.pendingTimeAdvances = append(append(t.events, t.pendingTimeAdvances...), e), t.pendingTimeAdvances[:0]
	if t.recordedBytes += len(e.Text) + len(e.Literal); len(t.events) > maxEvents || t.recordedBytes > maxValueBytes {
		t.truncate()
	}
}

// dropSupersededAdvance removes an earlier watermark or processing-time advance of the same kind as the newest, if any.
func dropSupersededAdvance(advances []trace.Event) []trace.Event {
	for i := range len(advances) - 1 {
		if advances[i].Kind == advances[len(advances)-1].Kind {
			return slices.Delete(advances, i, i+1)
		}
	}
	return advances
}

// truncate stops the trace. It removes the last input element or time advance and the events that it caused, because
// some of those events may not have been recorded.
func (t *tracer) truncate() {
	n := len(t.events) - 1
	for n > 0 && !t.events[n].IsInput() {
		n--
	}
	t.events, t.truncated = slices.Delete(t.events, n, len(t.events)), true
	t.selectedKey.Store(nil)
}

// read returns the trace so far, and whether the transform has seen the key.
func (t *tracer) read() (x trace.TransformTrace, seen bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.node
	x = trace.TransformTrace{
		Name: n.Name, Site: n.Site.String(), Windowing: n.Inputs[0].Windowing.Strategy.String(), Inputs: len(n.Inputs),
		Partial: t.partial, Truncated: t.truncated, Events: append(append([]trace.Event{}, t.events...), dropSupersededAdvance(slices.Clone(t.pendingTimeAdvances))...),
	}
	for _, c := range n.Outputs {
		if !c.Late {
			x.Outputs++
		}
	}
	return x, len(t.events) > 0 || t.truncated
}

var traceKindByEngineKind = map[engine.TraceKind]trace.Kind{
	engine.TraceElement: trace.Element, engine.TraceWatermark: trace.Watermark, engine.TraceClock: trace.Clock,
	engine.TraceDropped: trace.Dropped, engine.TraceTimer: trace.Timer, engine.TracePane: trace.Pane,
}

// ToTraceEvent converts an engine event of transform n to a [trace.Event].
func ToTraceEvent(n *model.Node, from engine.TraceEvent) trace.Event {
	e := trace.Event{
		Kind: traceKindByEngineKind[from.Kind], Now: from.Now, Watermark: from.Watermark, At: from.Meta.Timestamp, Port: from.Port,
		Text: from.Value.Text, Literal: from.Value.Literal, Update: from.Update, UpdateAt: from.UpdateAt,
	}
	if e.Kind == trace.Dropped || e.Kind == trace.Watermark || e.Kind == trace.Clock {
		e.At = model.NoTimestamp
	}
	if e.Kind == trace.Element || e.Kind == trace.Pane {
		e.Pane = trace.FormatPane(from.Meta.Pane)
	}
	if e.Kind == trace.Pane || e.Kind == trace.Timer || e.Kind == trace.Element && n.Inputs[e.Port].Windowing.Assigned {
		e.Window = trace.FormatWindow(from.Meta.Window)
	}
	return e
}
