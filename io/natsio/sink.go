package natsio

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/millrace/millrace/io/internal/broker"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model/sink"
)

// SinkOptions configure a [Sink].
type SinkOptions[T any] struct {
	Server Server
	// Subject returns an element's subject, which must belong to a stream.
	Subject func(T) string
	// Codec encodes the elements; nil means [message.JSON].
	Codec message.Codec[T]
}

// Sink returns a sink that publishes the elements of each checkpoint once the checkpoint is durable. After a failure,
// messages are published again with the same Nats-Msg-Id. Delivery is therefore exactly once if the job recovers within
// the stream's duplicate window, two minutes by default, and at least once otherwise.
//
// Cost: the messages between two checkpoints are held in memory and stored in the checkpoint.
func Sink[T any](opts SinkOptions[T]) sink.Sink[T] {
	if opts.Codec == nil {
		opts.Codec = message.JSON[T]()
	}
	err := opts.Server.validate()
	if err == nil && opts.Subject == nil {
		err = errors.New("the Subject function is nil; set it to choose each element's subject")
	}
	return &broker.Sink[T]{
		Name: "natsio", Destination: "NATS JetStream", Err: err, Marshal: opts.Codec.Marshal,
		Duplicates: "after a failure, messages are republished with the same Nats-Msg-Id: exactly once if the job recovers within the stream's duplicate window",
		Route: func(v T) (string, error) {
			subject := opts.Subject(v)
			if !validSubject(subject, false) {
				return "", fmt.Errorf("invalid subject %q; it must have no whitespace, wildcards or empty tokens", subject)
			}
			return subject, nil
		},
		Connect: func(context.Context) (broker.Publisher, error) {
			js, err := opts.Server.connect()
			return publisher{js}, err
		},
	}
}

type publisher struct{ js jetstream.JetStream }

func (p publisher) Close() { p.js.Conn().Close() }

func (p publisher) Publish(ctx context.Context, messages []broker.OutgoingMessage) (err error) {
	acks := make([]jetstream.PubAckFuture, len(messages))
	for i, m := range messages {
		// The client's own retries would reorder messages.
		if acks[i], err = p.js.PublishAsync(m.Route, m.Data, jetstream.WithMsgID(m.ID), jetstream.WithRetryAttempts(0)); err != nil {
			return fmt.Errorf("subject %q: %w", m.Route, err)
		}
	}
	for i, ack := range acks {
		select {
		case <-ack.Ok():
		case err := <-ack.Err():
			if errors.Is(err, jetstream.ErrNoStreamResponse) {
				err = fmt.Errorf("%w; check that a stream includes this subject", err)
			}
			return fmt.Errorf("subject %q: %w", messages[i].Route, err)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
