package natsio

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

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
	limit := &payloadLimit{server: opts.Server}
	return &broker.Sink[T]{
		Name: "natsio", Destination: "NATS JetStream", Err: err,
		Marshal: func(v T) ([]byte, error) {
			data, err := opts.Codec.Marshal(v)
			if err != nil {
				return nil, err
			}
			return data, limit.check(len(data))
		},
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

// A payloadLimit caches the server's max_payload, so that an oversized message never enters a checkpoint.
type payloadLimit struct {
	server    Server
	mu        sync.Mutex
	bytes     int // 0 if the last lookup failed
	checkedAt time.Time
}

// minHeaderBytes is the size of the header block with the shortest Nats-Msg-Id. It counts toward max_payload.
const minHeaderBytes = 55

// check rejects a body that is known to exceed the limit. An unreachable server is left for the commit to report.
func (l *payloadLimit) check(bodyBytes int) error {
	size := bodyBytes + minHeaderBytes
	if size <= 1024 { // below any practical limit
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// Look the limit up again before a rejection, because an operator may have raised it.
	if time.Since(l.checkedAt) > time.Minute || l.bytes > 0 && size > l.bytes {
		l.bytes = 0
		if js, err := l.server.connect(); err == nil {
			l.bytes = int(js.Conn().MaxPayload())
			js.Conn().Close()
		}
		l.checkedAt = time.Now()
	}
	if l.bytes > 0 && size > l.bytes {
		return fmt.Errorf("the message has %d bytes with its header, but the server's max_payload is %d; shrink the element, filter it out before the sink, or raise max_payload", size, l.bytes)
	}
	return nil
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
