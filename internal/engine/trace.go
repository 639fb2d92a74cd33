package engine

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
)

// This file records what happens to one key in a keyed transform.
//
// Invariant: the events are in the order in which the key's task processed them, so that replaying the key's elements
// and time advances (isolate.go) gives the same panes. A replay needs the original elements, but shuffled records omit
// some of their data, and a lifted combine sends only accumulators. The upstream task therefore sends each element of
// the traced key immediately, without pre-aggregation, and attaches the Tracer's description of the element to the
// message. All other keys keep combiner lifting.

// A Tracer records the events of the selected key in one transform.
type Tracer interface {
	// Key returns the key to trace, or nil. It must be cheap.
	Key() *SelectedKey
	// Input returns a description of an input element, which is a [model.KV] that is valid only during the call. The
	// engine later passes the description to Record, as part of an event.
	Input(port int, element reflect.Value) TracedValue
	// Output describes an output for key.
	Output(key *SelectedKey, element reflect.Value) TracedValue
	// Record receives the next event of key. Only the task that owns the key calls it.
	Record(key *SelectedKey, e TraceEvent)
}

// A TracedValue is a Tracer's description of a value. The engine does not interpret it.
type TracedValue struct{ Text, Literal string }

// A TraceKind is the kind of a TraceEvent.
type TraceKind uint8

// The kinds of events. Each drop, timer or pane follows the element or time advance that caused it.
const (
	TraceRestored  TraceKind = iota // the task starts from a checkpoint
	TraceElement                    // an element arrives; Meta, Port, Value and Update are set
	TraceWatermark                  // the input watermark advances to Watermark
	TraceClock                      // processing time advances to Now
	TraceDropped                    // the transform drops the preceding element
	TraceTimer                      // a timer fires; Meta has its window and time, and Value.Text describes the timer
	TracePane                       // a pane is emitted; Meta, Port and Value are set
)

// A TraceEvent is an event of the traced key.
type TraceEvent struct {
	Kind           TraceKind
	Now, Watermark model.Timestamp
	Meta           model.Meta
	Port           int
	Value          TracedValue
	// Update is the element's 1-based position in an atomic update, or 0 if the element is not part of one. UpdateAt is
	// the event time of that update.
	Update   int
	UpdateAt model.Timestamp
}

// TracedElements accompanies a message between tasks, and describes the elements in the message that have the traced
// key.
type TracedElements struct {
	key    *SelectedKey
	events []TraceEvent
}

// A KeyedTransform describes a transform that can be traced.
type KeyedTransform struct {
	// UsesClock is set if processing time can affect the output.
	UsesClock bool
	// Groups is set if each output value is a sequence of grouped values that can be iterated more than once.
	Groups bool
}

// KeyedTransformOf describes n if it is an aggregation, a join or a stateful DoFn.
func KeyedTransformOf(n *model.Node) (k KeyedTransform, ok bool) {
	x := ExchangeOf(n)
	if x.Hash == nil || slices.ContainsFunc(n.Inputs, func(c *model.Collection) bool {
		return KeyTypeOf(c.Type) != reflect.TypeOf(x.Hash).In(0).Elem()
	}) {
		return k, false
	}
	return KeyedTransform{UsesClock: x.Layout != nil || WindowingOf(n).Strategy.Trigger != nil, Groups: x.IsGroupByKey}, true
}

func (t *Task) tracerOf(n *model.Node) Tracer {
	if _, ok := KeyedTransformOf(n); !ok || t.cfg.Inspector == nil {
		return nil
	}
	return t.cfg.Inspector.Tracer(n)
}

// partitionHash returns the hash by which n partitions the key.
func (k *SelectedKey) partitionHash(n *model.Node) uint64 {
	return reflect.ValueOf(ExchangeOf(n).Hash).Call([]reflect.Value{k.key.Addr()})[0].Uint()
}

// A senderTrace wraps the sender of a traced transform, to separate the traced key's elements from the others.
type senderTrace struct {
	op     *Op
	out    *ExchangeWriter
	tracer Tracer

	pendingElements *TracedElements // traced elements in the unsent batch for the task that owns the key; nil if there are none
	keyOwnerTask    int
	sending         bool // the sender is processing a traced element
	lateThreshold   model.Timestamp
}

// newSenderTrace returns the senderTrace for the operator that sends elements to the given consumer, or nil if the
// consumer's transform is not traced. That operator must be the sender most recently added to the task.
func (t *Task) newSenderTrace(consumer model.Consumer, to fusedOp) *senderTrace {
	tracer := t.tracerOf(consumer.Node)
	if tracer == nil {
		return nil
	}
	s := &senderTrace{op: to.op, out: t.senders[len(t.senders)-1].(*ExchangeWriter), tracer: tracer}
	to.op.OnUpdateEnd(s.send)
	if process := to.op.processBatch; process != nil {
		var part Elements
		to.op.processBatch = func(e *Elements) { s.processBatch(e, &part, process, to.emit) }
	}
	return s
}

// processBatch passes the elements of the traced key to emit, and the ranges between them to process.
func (s *senderTrace) processBatch(e, part *Elements, process func(*Elements), emit any) {
	key, i := s.tracer.Key(), -1
	if key != nil {
		i = key.nextMatchIndex(e, 0)
	}
	if i < 0 {
		process(e)
		return
	}
	values := reflect.ValueOf(e.Values)
	for from := 0; from < len(e.Times) && !s.op.Failed(); from, i = i+1, key.nextMatchIndex(e, i+1) {
		if i < 0 {
			i = len(e.Times)
		}
		if from < i {
			*part = Elements{Meta: e.Meta, Times: e.Times[from:i], Values: values.Slice(from, i).Interface()}
			process(part)
		}
		if i == len(e.Times) {
			return
		}
		m, v := s.op.EnterAt(e, i), values.Index(i).Addr()
		s.beforeElement(m, v.Interface())
		reflect.ValueOf(emit).Call([]reflect.Value{reflect.ValueOf(m), v})
		s.afterElement(nil, nil)
	}
}

func (s *senderTrace) beforeElement(m *model.Meta, v any) {
	key := s.tracer.Key()
	if key == nil || !key.Matches(reflect.ValueOf(v).Elem()) || s.pendingElements != nil && s.pendingElements.key != key {
		return
	}
	t := s.op.task
	if s.pendingElements == nil {
		s.pendingElements, s.keyOwnerTask = &TracedElements{key: key}, s.out.TaskOf(key.partitionHash(s.op.Node))
		if !s.op.InUpdate() { // flush, so that the element is sent alone and interval join output can be attributed to it
			if b, rows := s.out.takeBatch(s.keyOwnerTask); b != nil {
				s.out.sendMessage(s.keyOwnerTask, Message{Batch: b, Rows: rows, Watermark: model.MinTimestamp})
			}
		}
	}
	e := TraceEvent{Kind: TraceElement, Meta: *m, Port: s.out.port, Value: s.tracer.Input(s.out.port, reflect.ValueOf(v).Elem())}
	if s.op.InUpdate() {
		e.Update, e.UpdateAt = len(s.pendingElements.events)+1, t.atomicUpdateTime
	}
	s.pendingElements.events = append(s.pendingElements.events, e)
	// A lifted combine does not pre-aggregate elements that may be late. Raising lateThreshold makes it treat the traced
	// element that way.
	s.sending, s.out.hasTracedRecords, s.lateThreshold, t.lateThreshold = true, true, t.lateThreshold, model.MaxTimestamp
}

func (s *senderTrace) afterElement(*model.Meta, any) {
	if !s.sending {
		return
	}
	s.sending, s.op.task.lateThreshold = false, s.lateThreshold
	if !s.op.InUpdate() {
		s.send()
	}
}

// send sends the pending records of the traced key, together with their descriptions, which are in s.pendingElements.
func (s *senderTrace) send() {
	if s.pendingElements == nil {
		return
	}
	if b, rows := s.out.takeBatch(s.keyOwnerTask); b != nil || !s.op.QuarantineEnabled() { // with no records, the element may have been quarantined, and must not be traced as arriving
		s.out.sendMessage(s.keyOwnerTask, Message{Batch: b, Rows: rows, Watermark: model.MinTimestamp, Traced: s.pendingElements})
	}
	s.pendingElements, s.out.hasTracedRecords = nil, false
}

// A receiverTrace records the events in a task whose first operator is traced.
type receiverTrace struct {
	task   *Task
	tracer Tracer

	key            *SelectedKey // the latest result of Tracer.Key
	hash           uint64
	ownsKey        bool // the task owns key
	watermark, now model.Timestamp
	receiving      bool // the receiver is processing a message with traced elements
}

// traceReceiver adds probes to the outputs of the stage's first operator, if that operator is traced.
func (t *Task) traceReceiver(head *Op, outs [][]any) [][]any {
	tracer := t.tracerOf(head.Node)
	if tracer == nil {
		return outs
	}
	r := &receiverTrace{task: t, tracer: tracer}
	t.trace = r
	for port, c := range head.Node.Outputs {
		if !c.Late {
			outs[port] = slices.Insert(outs[port], 0, any(Probe(func(m *model.Meta, v any) {
				if r.isEmittingKey() {
					r.recordPane(port, m, reflect.ValueOf(v).Elem())
				}
			})))
		}
	}
	var inOutput SelectedKey // r.key adapted to the output type, so that integer keys are found without reflection
	if len(outs) > 0 && KeyTypeOf(head.Node.Outputs[0].Type) != nil {
		inOutput.integerKeyField = peek.FieldOf(reflect.SliceOf(head.Node.Outputs[0].Type), "Key")
	}
	head.consumers = slices.Insert(head.consumers, 0, &Op{task: t, Node: head.Node, processBatch: func(e *Elements) {
		if !r.ownsKey {
			return
		}
		inOutput.key, inOutput.integerKey = r.key.key, r.key.integerKey
		for i := inOutput.nextMatchIndex(e, 0); i >= 0; i = inOutput.nextMatchIndex(e, i+1) { // only a combine emits batches here; see canFireBatched
			r.recordPane(0, e.MetaOf(i), reflect.ValueOf(e.Values).Index(i))
		}
	}})
	return outs
}

// isTracing reports whether the task owns a key that is being traced.
func (t *Task) isTracing() bool { return t.trace != nil && t.trace.ownsKey }

// refreshSelectedKey reloads the selected key from the Tracer, and reports whether the task owns that key.
func (r *receiverTrace) refreshSelectedKey() bool {
	if key := r.tracer.Key(); key != r.key {
		r.key, r.ownsKey, r.watermark, r.now = key, false, model.MinTimestamp, model.MinTimestamp
		if cfg := &r.task.cfg; key != nil {
			r.hash = key.partitionHash(cfg.Stage.Head)
			r.ownsKey = backend.OwnerOfGroup(backend.KeyGroup(r.hash, cfg.KeyGroups), cfg.KeyGroups, cfg.Of) == cfg.Index
		}
	}
	return r.ownsKey
}

func (r *receiverTrace) record(e TraceEvent) {
	e.Now, e.Watermark = r.now, r.watermark
	r.tracer.Record(r.key, e)
}

// traceTime records that the receiver is about to advance to the task's processing time and input watermark.
func (t *Task) traceTime() {
	r := t.trace
	if r == nil || !r.refreshSelectedKey() {
		return
	}
	if t.now != r.now {
		r.now = t.now
		r.record(TraceEvent{Kind: TraceClock})
	}
	if w := t.in.ports[0].min; w != r.watermark {
		r.watermark = w
		r.record(TraceEvent{Kind: TraceWatermark})
	}
}

// traceRestore records an event that warns that the traced key may have restored state, which predates the trace.
func (t *Task) traceRestore() {
	if r := t.trace; r != nil && r.refreshSelectedKey() {
		r.record(TraceEvent{Kind: TraceRestored})
	}
}

// traceElements records the elements that the receiver is about to process.
func (t *Task) traceElements(elements *TracedElements) {
	t.traceTime()
	if r := t.trace; r.ownsKey && r.key == elements.key {
		r.receiving = true
		for _, e := range elements.events {
			r.record(e)
		}
	}
}

// isEmittingKey reports whether the receiver's current output or callback belongs to the traced key.
func (r *receiverTrace) isEmittingKey() bool {
	if !r.ownsKey || r.task.hooks.OutputKey == nil {
		return r.ownsKey && r.receiving
	}
	keys, k := r.task.hooks.OutputKey()
	return keys != nil && backend.HashOf(keys, k) == max(r.hash, 1) && reflect.ValueOf(keys.Key(k)).Elem().Equal(r.key.key)
}

func (r *receiverTrace) recordPane(port int, m *model.Meta, v reflect.Value) {
	r.record(TraceEvent{Kind: TracePane, Meta: *m, Port: port, Value: r.tracer.Output(r.key, v)})
}

// TraceTimer records a timer firing or window expiration of the current key. It requires [Op.IsTracing].
func (o *Op) TraceTimer(w model.Window, at model.Timestamp, firing fmt.Stringer) {
	if r := o.task.trace; r.isEmittingKey() {
		r.record(TraceEvent{Kind: TraceTimer, Meta: model.Meta{Timestamp: at, Window: w}, Value: TracedValue{Text: firing.String()}})
	}
}

// IsTracing reports whether the task owns a key that is being traced.
func (o *Op) IsTracing() bool { return o.task.isTracing() }

// TraceDropped records that the function of a keyed operator drops its current element.
func (o *Op) TraceDropped() {
	if r := o.task.trace; r != nil && r.receiving && r.isEmittingKey() {
		r.record(TraceEvent{Kind: TraceDropped})
	}
}

// TraceDroppedRecord records that the receiver drops row, a *Record or *KeyedElement.
func (o *Op) TraceDroppedRecord(row any) {
	t := o.task
	if !t.isTracing() || !t.trace.receiving {
		return
	}
	if v := reflect.ValueOf(row).Elem(); v.FieldByName("Key").Equal(t.trace.key.key) {
		t.trace.record(TraceEvent{Kind: TraceDropped})
	}
}
