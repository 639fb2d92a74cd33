package engine

import (
	"context"
	"reflect"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// An IsolatedTransform runs one keyed transform without the rest of its pipeline. The caller supplies the elements and
// advances the watermark and processing time. It is used to replay the events recorded by tracing a key (trace.go).
type IsolatedTransform struct {
	sender, receiver *Task
	inputs           []isolatedInput // by port
}

type isolatedInput struct {
	trace *senderTrace
	emit  reflect.Value
}

// IsolateTransform builds the transform of node n, for which [KeyedTransformOf] must succeed. The tracer receives the
// output. All input elements must have the key that the tracer selects. The caller must call Close.
func IsolateTransform(ctx context.Context, n *model.Node, tracer Tracer) (*IsolatedTransform, error) {
	head := *n
	head.Outputs = nil
	for _, c := range n.Outputs {
		unread := *c
		unread.Consumers = nil
		head.Outputs = append(head.Outputs, &unread)
	}
	from, to := &plan.Stage{Head: &head}, &plan.Stage{ID: 1, Head: &head}
	for port := range n.Inputs {
		from.Tails = append(from.Tails, plan.StageOutput{Node: &head, Port: port, To: to})
		to.Feeds = append(to.Feeds, plan.StageInput{From: from, Port: port})
	}
	cfg := Config{
		Context: ctx, Stage: to, Of: 1, KeyGroups: backend.DefaultKeyGroups, BatchSize: initialBatchCapacity,
		Inspector: tracerOnlyInspector{tracer}, Pool: func(*model.Node, int) Pool { return noPool{} },
	}
	receiver, err := NewTask(cfg)
	if err != nil {
		return nil, err
	}
	cfg.Stage = from
	x := &IsolatedTransform{sender: &Task{cfg: cfg, lateThreshold: model.MinTimestamp}, receiver: receiver}
	for port := range n.Inputs {
		op := x.sender.op(&head)
		op.isSender = true
		emit := n.Spec.(ExchangeSpec).Sender(op, port)
		x.inputs = append(x.inputs, isolatedInput{x.sender.newSenderTrace(model.Consumer{Node: &head, Port: port}, fusedOp{op, emit}), reflect.ValueOf(emit)})
	}
	if err := receiver.Begin(); err != nil {
		_ = receiver.Close() // ignore the Close error, because the Begin error is the root cause
		return nil, err
	}
	return x, nil
}

type tracerOnlyInspector struct{ tracer Tracer }

func (tracerOnlyInspector) Sampler(*model.Node, int) Sampler { return nil }
func (o tracerOnlyInspector) Tracer(*model.Node) Tracer      { return o.tracer }

type noPool struct{}

func (noPool) Get() any { return nil }
func (noPool) Put(any)  {}

// Add processes the element that p points to. Within an atomic update, processing is deferred to EndUpdate.
func (x *IsolatedTransform) Add(port int, m model.Meta, p reflect.Value) error {
	in := x.inputs[port]
	return x.deliver(func() {
		in.trace.beforeElement(&m, p.Interface())
		in.emit.Call([]reflect.Value{reflect.ValueOf(&m), p})
		in.trace.afterElement(nil, nil)
	})
}

// BeginUpdate starts an atomic update with the given event time.
func (x *IsolatedTransform) BeginUpdate(at model.Timestamp) { x.sender.beginUpdate(at) }

// EndUpdate processes the elements added since BeginUpdate.
func (x *IsolatedTransform) EndUpdate() error { return x.deliver(x.sender.endUpdate) }

// deliver calls send, and passes the resulting messages to the receiver.
func (x *IsolatedTransform) deliver(send func()) error {
	if err := x.sender.callWithRecover(nil, func() error { send(); return x.sender.err }); err != nil {
		return err
	}
	for _, e := range x.sender.Outbox() {
		if err := x.receiver.Receive(e.Message); err != nil {
			return err
		}
	}
	return nil
}

// AdvanceWatermark raises the input watermark.
func (x *IsolatedTransform) AdvanceWatermark(to model.Timestamp) error {
	return x.receiver.Advance(0, to)
}

// AdvanceProcessingTime raises the processing time.
func (x *IsolatedTransform) AdvanceProcessingTime(to model.Timestamp) error {
	return x.receiver.AdvanceProcessingTime(to)
}

// Close closes the transform.
func (x *IsolatedTransform) Close() error { return x.receiver.Close() }
