package fnapi

import (
	"slices"
	"time"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// A bundle sends its output in messages of about minMessageBytes bytes. Flink accepts at most a hundred messages per
// bundle, and a bundle that sends more blocks forever. After messagesBeforeSizeIncrease messages, the message size therefore
// grows, up to maxMessageBytes bytes.
const (
	minMessageBytes            = 512 << 10
	maxMessageBytes            = 64 << 20
	messagesBeforeSizeIncrease = 40
)

// flushThreshold returns the number of buffered bytes at which output is sent.
func (b *Bundle) flushThreshold() int {
	return min(minMessageBytes<<(max(0, b.sentMessages-messagesBeforeSizeIncrease)/8), maxMessageBytes)
}

// SentBytes returns the approximate number of output bytes that the bundle has sent.
func (b *Bundle) SentBytes() int64 { return b.sentBytes }

// An Output sends elements from an output port of the stage to the runner.
type Output struct {
	b    *Bundle
	port *Port
	buf  []byte
}

// Output returns the output port with this transform id, or nil.
func (b *Bundle) Output(transform string) *Output { return b.outputs[transform] }

// Write buffers an encoded element for sending, preserving order. The caller may reuse value.
func (o *Output) Write(ms int64, value []byte) error {
	o.buf = append(AppendElementHeader(o.buf, ms), value...)
	o.b.metrics.countOutputElement(o.port)
	if len(o.buf) < o.b.flushThreshold() {
		return nil
	}
	return o.send(false)
}

func (o *Output) send(last bool) error {
	if len(o.buf) == 0 && !last {
		return nil
	}
	s, err := o.b.worker.dataStreamFor(o.port.url)
	if err != nil {
		return err
	}
	m := &fnpb.Elements{}
	o.b.sentMessages++
	o.b.sentBytes += int64(len(o.buf))
	if len(o.buf) > 0 {
		m.Data = append(m.Data, &fnpb.Elements_Data{InstructionId: o.b.id, TransformId: o.port.Transform, Data: o.buf})
		o.buf = nil // gRPC may use the buffer until the message is sent
	}
	if last {
		m.Data = append(m.Data, &fnpb.Elements_Data{InstructionId: o.b.id, TransformId: o.port.Transform, IsLast: true})
	}
	return s.send(m)
}

type timerOutput struct {
	b      *Bundle
	family *TimerFamily
	buf    []byte
}

// Set sets or clears a timer. It returns false if the stage has no such family.
func (b *Bundle) Set(transform, family string, t *Timer) bool {
	o := b.timerOutputs[logicalStream{transform, family}]
	if o != nil {
		o.buf = appendTimer(o.buf, t)
	}
	return o != nil
}

func (o *timerOutput) send(last bool) error {
	s, err := o.b.worker.dataStreamFor(o.b.desc.timerURL)
	if err != nil {
		return err
	}
	to := func(data []byte, last bool) *fnpb.Elements_Timers {
		return &fnpb.Elements_Timers{InstructionId: o.b.id, TransformId: o.family.Transform, TimerFamilyId: o.family.Family, Timers: data, IsLast: last}
	}
	m := &fnpb.Elements{}
	if len(o.buf) > 0 {
		m.Timers = append(m.Timers, to(o.buf, false))
		o.buf = nil
	}
	m.Timers = append(m.Timers, to(nil, last))
	return s.send(m)
}

// dataURLs returns the addresses of the streams that send input.
func (d *Descriptor) dataURLs() []string {
	var urls []string
	for _, p := range d.In {
		urls = append(urls, p.url)
	}
	if len(d.Timers) > 0 {
		urls = append(urls, d.timerURL)
	}
	slices.Sort(urls)
	return slices.Compact(urls)
}

func (a *BundleApplication) toDelayedProto() *fnpb.DelayedBundleApplication {
	d := &fnpb.DelayedBundleApplication{Application: a.toProto()}
	if a.After > 0 {
		d.RequestedTimeDelay = durationpb.New(a.After)
	}
	return d
}

func (a *BundleApplication) toProto() *fnpb.BundleApplication {
	out := &fnpb.BundleApplication{
		TransformId: a.Transform, InputId: a.Input,
		Element:   append(AppendElementHeader(nil, a.Time), a.Value...),
		IsBounded: pipepb.IsBounded_UNBOUNDED,
	}
	if a.Bounded {
		out.IsBounded = pipepb.IsBounded_BOUNDED
	}
	for output, ms := range a.Watermarks {
		if out.OutputWatermarks == nil {
			out.OutputWatermarks = map[string]*timestamppb.Timestamp{}
		}
		out.OutputWatermarks[output] = timestamppb.New(time.UnixMilli(ms))
	}
	return out
}
