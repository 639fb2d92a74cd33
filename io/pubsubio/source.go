package pubsubio

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"gocloud.dev/pubsub"

	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/internal/broker"
	"github.com/millrace/millrace/io/internal/readahead"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model/source"
)

// Options configure a [Source].
type Options struct {
	// URL names the subscription or queue, as in [pubsub.OpenSubscription].
	URL string
	// ID returns a message's unique ID. If it is nil or returns "", the source uses the ID that SQS or Google Pub/Sub has
	// assigned. With other services, such a message is kept, and is duplicated if it is redelivered.
	ID func(*pubsub.Message) string
	// Inbox configures the inbox. Its default name is "pubsub".
	Inbox inbox.Options
}

// Source returns an unbounded source of a subscription's messages. Decode them with [message.Read].
//
// Processing is exactly once if messages have IDs (see [Options.ID]), and at least once otherwise.
func Source(opts Options) source.Source[message.Message] {
	opts.Inbox.Name = cmp.Or(opts.Inbox.Name, "pubsub")
	u, err := parseURL(opts.URL, pubsub.DefaultURLMux().ValidSubscriptionScheme)
	if q := u.Query(); u.Scheme == "rabbit" && !q.Has("prefetch_count") {
		// Without a limit, RabbitMQ sends the whole queue into the client's memory.
		q.Set("prefetch_count", strconv.Itoa(2*broker.BatchSize))
		u.RawQuery = q.Encode()
	}
	s := &subscription{url: u, messageID: opts.ID}
	r := inbox.Receiver{Consume: func(ctx context.Context, in *inbox.Inbox) error { return s.consumeIntoInbox(ctx, in) }}
	if err != nil {
		r.Err = fmt.Errorf("pubsubio: %w", err)
	}
	if s.messageID == nil && !hasStableIDs(u.Scheme) {
		r.Duplicates = "the " + u.Scheme + " driver provides no stable message ID, so redelivered messages are duplicated; set pubsubio.Options.ID"
	}
	in := inbox.New(opts.Inbox, r)
	s.markConnected = broker.DeclareServer(in, urlWithoutQuery(u))
	broker.SetConnected(in, false)
	return in
}

// hasStableIDs reports whether a driver's LoggableID is unique and stays the same on redelivery. On RabbitMQ, the ID
// falls back to the correlation ID or the delivery tag, and on Azure the sender chooses it. On both, distinct messages
// can have the same ID.
func hasStableIDs(scheme string) bool {
	return scheme == "awssqs" || scheme == "gcppubsub" || scheme == "gcppubsubv2"
}

type subscription struct {
	url           *url.URL
	messageID     func(*pubsub.Message) string
	markConnected func()
	// hasFailed is set if the last session ended with an error, also across restarts of the job in this process.
	hasFailed atomic.Bool
}

// connectionTimeout is longer than the connection timeouts of all drivers. Drivers do not report a successful connection,
// so a session without messages counts as connected once it has lasted that long.
const connectionTimeout = 2 * time.Minute

func (s *subscription) consumeIntoInbox(ctx context.Context, in *inbox.Inbox) error {
	err := broker.Reconnect(ctx, in.String(), func(ctx context.Context, connected func()) error {
		err := s.runSession(ctx, in, func() {
			s.markConnected()
			connected()
		})
		s.hasFailed.Store(ctx.Err() == nil)
		return err
	})
	return fmt.Errorf("pubsubio: %s: %w", urlWithoutQuery(s.url), err)
}

func (s *subscription) runSession(ctx context.Context, in *inbox.Inbox, connected func()) error {
	// The context must outlive this session, because some drivers keep it to refresh credentials.
	sub, err := pubsub.OpenSubscription(context.WithoutCancel(ctx), s.url.String())
	if err != nil {
		return err
	}
	defer shutDown(s.url, sub.Shutdown)
	ctx, fail := context.WithCancelCause(ctx)
	received := make(chan *pubsub.Message, broker.BatchSize)
	budget := readahead.NewBudget()
	go func() {
		defer close(received)
		fail(s.receive(ctx, sub, in, received, budget))
	}()
	defer func() {
		fail(nil)
		for m := range received {
			requestRedelivery(m)
		}
	}()
	start, topic := time.Now(), urlWithoutQuery(s.url)
	var messages []message.Message
	err = broker.StoreInBatches(ctx, received, func(batch []*pubsub.Message) error {
		if batch[0] == nil { // the channel is closed
			return context.Cause(ctx)
		}
		messages = messages[:0]
		for _, m := range batch {
			budget.Release(len(m.Body))
			next := message.Message{Topic: topic, Key: m.Metadata[KeyAttribute], Data: m.Body, Attributes: m.Metadata}
			if s.messageID != nil {
				next.ID = s.messageID(m)
			}
			if next.ID == "" && hasStableIDs(s.url.Scheme) {
				next.ID = m.LoggableID
			}
			messages = append(messages, next)
		}
		if err := in.Append(ctx, messages...); err != nil {
			for _, m := range batch {
				requestRedelivery(m)
			}
			return err
		}
		for _, m := range batch {
			m.Ack()
		}
		connected()
		return nil
	})
	if time.Since(start) > connectionTimeout {
		connected()
	}
	return err
}

// receive passes on messages until an error occurs, and tells the inbox whether the subscription is connected.
func (s *subscription) receive(ctx context.Context, sub *pubsub.Subscription, in *inbox.Inbox, received chan<- *pubsub.Message, budget *readahead.Budget) error {
	defer broker.SetConnected(in, false)
	enqueue := func(m *pubsub.Message) {
		if budget.Acquire(ctx, len(m.Body)) {
			received <- m
		} else {
			requestRedelivery(m)
		}
	}

	// Most drivers open a subscription without contacting the service, so that alone does not end an outage.
	if s.hasFailed.Load() {
		probeCtx, cancel := context.WithTimeout(ctx, connectionTimeout)
		defer cancel()
		m, err := sub.Receive(probeCtx)
		if err == nil {
			enqueue(m)
		} else if probeCtx.Err() == nil || ctx.Err() != nil {
			return err
		}
	}
	broker.SetConnected(in, true)
	for {
		m, err := sub.Receive(ctx)
		if err != nil {
			return err
		}
		enqueue(m)
	}
}

// requestRedelivery requests prompt redelivery of a message that was not stored.
func requestRedelivery(m *pubsub.Message) {
	if m.Nackable() {
		m.Nack()
	}
}
