package natsio

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/millrace/millrace/internal/util/outage"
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
// The sink rejects an oversized message, counting 55 bytes of header. It does not detect one if the server is
// unreachable when the element is written, if a stream's max_msg_size is below 1 KiB or the credentials deny
// STREAM.LIST, or if a longer message ID adds the last few bytes. It also rejects a subject that exceeds
// max_control_line, except by the last few bytes. An undetected message is rejected at its commit.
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
	subjects := &subjectLimit{server: opts.Server}
	checkSize := func(subject string, bodyBytes int) error {
		if err := subjects.check(subject); err != nil {
			return err
		}
		return limit.check(subject, bodyBytes)
	}
	return &broker.Sink[T]{
		Target: broker.Target{
			Name: "natsio", Destination: "NATS JetStream", Address: opts.Server.address(), Err: err,
			CheckSize: checkSize, AsksForLimits: true,
			Duplicates: "after a failure, messages are republished with the same Nats-Msg-Id: exactly once if the job recovers within the stream's duplicate window",
			Connect: func(context.Context) (broker.Publisher, error) {
				js, err := opts.Server.connect()
				return &publisher{opts.Server, js}, err
			},
		},
		Marshal: opts.Codec.Marshal,
		Route: func(v T) (string, error) {
			subject := opts.Subject(v)
			if !validSubject(subject, false) {
				return "", fmt.Errorf("invalid subject %q; it must have no whitespace, wildcards or empty tokens", subject)
			}
			return subject, nil
		},
	}
}

// A payloadLimit caches the server's max_payload and the streams' max_msg_size, so that an oversized message never
// enters a checkpoint.
type payloadLimit struct {
	server     Server
	mu         sync.Mutex
	bytes      int                      // 0 if the last lookup failed
	streams    []jetstream.StreamConfig // the streams that have a max_msg_size
	listDenied bool                     // the credentials do not allow listing the streams
	checkedAt  time.Time
}

// minHeaderBytes is the size of the header block with the shortest Nats-Msg-Id. It counts toward max_payload.
const minHeaderBytes = 55

// check rejects a body that is known to exceed the limit. An unreachable server is left for the commit to report.
func (l *payloadLimit) check(subject string, bodyBytes int) error {
	size := bodyBytes + minHeaderBytes
	if size <= 1024 { // below any practical limit
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// Look the limit up again before a rejection, because an operator may have raised it.
	if time.Since(l.checkedAt) <= time.Minute && l.compare(subject, size) == nil {
		return nil
	}
	l.lookUp()
	return l.compare(subject, size)
}

func (l *payloadLimit) compare(subject string, size int) error {
	if l.bytes > 0 && size > l.bytes {
		return fmt.Errorf("the message has %d bytes with its header, but the server's max_payload is %d; shrink the element or raise max_payload", size, l.bytes)
	}
	for _, s := range l.streams {
		if size > int(s.MaxMsgSize) && slices.ContainsFunc(s.Subjects, func(filter string) bool { return subjectMatchesFilter(filter, subject) }) {
			return fmt.Errorf("the message has %d bytes with its header, but the max_msg_size of stream %s is %d; shrink the element or raise max_msg_size", size, s.Name, s.MaxMsgSize)
		}
	}
	return nil
}

func (l *payloadLimit) lookUp() {
	defer func() { l.checkedAt = time.Now() }()
	l.bytes, l.streams = 0, nil
	js, err := l.server.connect()
	if err != nil {
		return
	}
	defer js.Conn().Close()
	if l.bytes = int(js.Conn().MaxPayload()); l.listDenied {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second) // the server does not answer a denied request
	defer cancel()
	for info := range js.ListStreams(ctx).Info() {
		if info.Config.MaxMsgSize > 0 {
			l.streams = append(l.streams, info.Config)
		}
	}
	l.listDenied = errors.Is(js.Conn().LastError(), nats.ErrPermissionViolation)
}

type publisher struct {
	server Server
	js     jetstream.JetStream
}

func (p *publisher) Close() { p.js.Conn().Close() }

// failoverTimeout is how long a publisher waits for a cluster to elect a stream leader.
const failoverTimeout = 30 * time.Second

// Publish retries in a cluster, because otherwise each election would use up several of the job's restarts. The server
// discards the messages that it already has, by their IDs.
func (p *publisher) Publish(ctx context.Context, messages []broker.OutgoingMessage) error {
	clustered, start := p.js.Conn().ConnectedClusterName() != "", time.Now()
	for {
		err := p.publishOnce(ctx, messages)
		if err != nil && hasExceededControlLine(p.js.Conn()) {
			return p.rejectLongestSubject(messages)
		}
		err = markOutage(p.js.Conn(), err)
		refusal, refused := errors.AsType[*jetstream.APIError](err)
		permanent := refused && refusal.Code != 503 && !outage.Is(err) || errors.Is(err, nats.ErrMaxPayload)
		if err == nil || !clustered || permanent || time.Since(start) > failoverTimeout || !outage.MayRetry(ctx, err, start) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(500 * time.Millisecond):
		}
		p.Close()
		if js, err := p.server.connect(); err == nil { // otherwise the next attempt fails on the closed connection
			p.js = js
		}
	}
}

func (p *publisher) publishOnce(ctx context.Context, messages []broker.OutgoingMessage) (err error) {
	acks := make([]jetstream.PubAckFuture, len(messages))
	for i, m := range messages {
		// The client's own retries would reorder messages.
		if acks[i], err = p.js.PublishAsync(m.Route, m.Data, jetstream.WithMsgID(m.ID), jetstream.WithRetryAttempts(0)); err != nil {
			return publishError(messages, i, err)
		}
	}
	for i, ack := range acks {
		select {
		case <-ack.Ok():
		case err := <-ack.Err():
			if errors.Is(err, jetstream.ErrNoStreamResponse) {
				err = explainNoResponse(ctx, p.js, messages[i].Route, err)
			}
			return publishError(messages, i, err)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// messageTooLarge is the error code for a message that exceeds the max_msg_size of its stream.
const messageTooLarge jetstream.ErrorCode = 10054

// publishError returns the error for the message with index i.
func publishError(messages []broker.OutgoingMessage, i int, err error) error {
	err = fmt.Errorf("subject %q: %w", messages[i].Route, err)
	refusal, refused := errors.AsType[*jetstream.APIError](err)
	if refused && refusal.ErrorCode == messageTooLarge || errors.Is(err, nats.ErrMaxPayload) {
		return broker.RejectedError{Index: i, Err: err}
	}
	return err
}
