// Package message decodes the messages of any message source, such as Kafka, NATS, MQTT, HTTP or a cloud queue, into
// typed elements with event times:
//
//	orders := message.Read(p, natsio.Source(stream), message.Options[Order]{
//		EventTime:  func(o Order) model.Timestamp { return model.TimestampOf(o.At) },
//		Watermarks: source.BoundedOutOfOrderness(10 * time.Second),
//	})
//
// Connectors produce raw messages and are independent of formats. A [Codec] converts between bytes and values. [JSON]
// is the default; packages avrocodec and protocodec provide Avro and Protobuf.
//
// Invariant: a valid message is decoded once, and an invalid one fails the job or becomes a dead letter.
package message

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// A Message is an undecoded message.
type Message struct {
	// ID identifies the message, or is "" if the sender provides no ID.
	ID string
	// Topic is the topic, subject or URL path.
	Topic string
	// Key is the partitioning or ordering key, if the system has one.
	Key  string
	Data []byte
	// Attributes are the message's headers. Several messages may share the map, so it must not be modified.
	Attributes map[string]string
	// Time is when the message was received by the broker or by the job's durable buffer (package io/inbox). For a
	// CloudEvent with a time, it is that time.
	Time time.Time
}

// A Raw is the element type of a message source: a [Message], or a connector's own type such as kafkaio.Record.
type Raw interface {
	// Payload returns the bytes to decode.
	Payload() []byte
	// Message converts the value to a Message. It is called only for errors and for [Options.Annotate].
	Message() Message
}

// Payload implements [Raw]. It returns the bytes to decode.
func (m Message) Payload() []byte { return m.Data }

// Message implements [Raw]. It returns the message unchanged.
func (m Message) Message() Message { return m }

// Options configure how messages become elements.
type Options[T any] struct {
	// Codec decodes the messages; nil means [JSON].
	Codec Codec[T]
	// Annotate, if set, copies metadata such as the topic into each decoded value. It runs before EventTime.
	Annotate func(*T, Message)
	// EventTime returns the event time of a value; see [source.WithEventTime]. If it is nil, the event time is the
	// timestamp assigned by the broker or by the job's durable buffer (package io/inbox), or a CloudEvent's own time.
	EventTime func(T) model.Timestamp
	// Watermarks is the watermark strategy of each split. The zero value expects event times in order.
	Watermarks source.Watermarks
}

// Read reads and decodes the messages of src. A message that cannot be decoded fails the job, unless a
// [transforms.DeadLetters] of the source's element type is given:
//
//	var bad transforms.DeadLetters[message.Message]
//	orders := message.Read(p, src, opts, bad.To())
//
// Sources of the same element type can share one. Dead letters do not advance the watermark. The
// option can be added to a job that has state.
func Read[M Raw, T any](p *model.Pipeline, src source.Source[M], opts Options[T], transformOpts ...model.Option) model.PCollection[T] {
	if s, ok := source.As[interface{ DeclareMetrics(*model.Pipeline) }](src); ok {
		s.DeclareMetrics(p)
	}
	requests, transformOpts := model.PartRequests[model.Request](transformOpts)
	if len(requests) == 0 {
		return transforms.Read(p, Source(src, opts), transformOpts...)
	}
	decode := decoderOf[M](opts)
	var at func(outcome[M, T]) model.Timestamp
	if opts.EventTime != nil {
		at = func(o outcome[M, T]) model.Timestamp {
			if o.Bad != nil {
				return model.NoTimestamp
			}
			return opts.EventTime(o.Value)
		}
	}
	all := transforms.Read(p, withTimesAndWatermarks(&decodingSource[M, outcome[M, T]]{src, func(ctx context.Context, m *M, o *outcome[M, T]) error {
		err := decode(ctx, m, &o.Value)
		if rejects.CausedByElement(err) && ctx.Err() == nil {
			o.Bad, err = new(*m), nil
		}
		return err
	}, func(o *outcome[M, T]) bool { return o.Bad != nil }}, at, opts.Watermarks), transformOpts...)
	values, bad := transforms.Do2(all, func(_ context.Context, e model.Element[outcome[M, T]], values transforms.Output[T], bad transforms.Output[M]) error {
		if e.Value.Bad != nil {
			bad.Emit(*e.Value.Bad)
		} else {
			values.Emit(e.Value.Value)
		}
		return nil
	})
	// TryMap decodes each invalid message again, so that these dead letters are counted and reported like all others.
	letters := []model.Option{func(d *model.Definition) {
		if read := all.Collection(); read != nil {
			d.Label = read.Producer.Name
		}
	}}
	for _, r := range requests {
		letters = append(letters, model.Requesting(r))
	}
	transforms.TryMap(bad, func(ctx context.Context, m M) (struct{}, error) {
		if err := decode(ctx, &m, new(T)); err != nil {
			return struct{}{}, err
		}
		return struct{}{}, errors.New("decoding the message failed once and then succeeded when repeated; the original error is unavailable")
	}, letters...)
	return values
}

// Source is like [Read] without dead letters, but returns a source, which can be combined with others.
func Source[M Raw, T any](src source.Source[M], opts Options[T]) source.Source[T] {
	decode := decoderOf[M](opts)
	return withTimesAndWatermarks(&decodingSource[M, T]{src, func(ctx context.Context, m *M, v *T) error {
		err := decode(ctx, m, v)
		if rejects.CausedByElement(err) {
			return fmt.Errorf("%w; to continue without such messages, pass a transforms.DeadLetters to message.Read", err)
		}
		return err
	}, nil}, opts.EventTime, opts.Watermarks)
}

// Write is like [transforms.Write], but accepts a [transforms.DeadLetters] for the elements that the sink rejects, such
// as oversized ones:
//
//	var bad transforms.DeadLetters[Order]
//	message.Write(orders, natsio.Sink(opts), bad.To())
//
// The sinks of natsio, mqttio, pubsubio, httpio, kafkaio and outbox support the option. It can be added to a job that
// has state. As for [transforms.TryMap], an input with retractions also needs [model.WithRetractions].
//
// Cost: with the option, each element is encoded once more.
func Write[T any](c model.PCollection[T], s sink.Sink[T], opts ...model.Option) {
	rejects.Write(c, s, opts)
}

// An outcome is the result of decoding one message: either the decoded value or the invalid message.
type outcome[M, T any] struct {
	Value T `scripted:"row"`
	Bad   *M
}

func withTimesAndWatermarks[T any](src source.Source[T], at func(T) model.Timestamp, w source.Watermarks) source.Source[T] {
	if at == nil {
		return source.WithWatermarks(src, w)
	}
	return source.WithEventTime(src, at, w)
}
