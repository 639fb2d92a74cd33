package mqttio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/internal/broker"
	"github.com/millrace/millrace/io/internal/readahead"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model/source"
)

// Options configure a [Source].
type Options struct {
	Broker Broker
	// ClientID names the persistent session, in which the broker queues messages while the job is down. It must stay
	// the same across restarts, and no other client may use it.
	ClientID string
	// Topics are the topic filters, such as "sensors/+/temperature".
	Topics []string
	// ID returns a message's unique ID, usually from its payload. MQTT has no message IDs, so without this function
	// redelivered messages are duplicated. An empty result declares that the message has no ID: it is kept, and
	// processed at least once.
	ID func(message.Message) string
	// Inbox configures the inbox. Its default name is "mqtt".
	Inbox inbox.Options
}

// Source returns an unbounded source of the messages published to the topics. Decode them with [message.Read]. It
// ignores the retained messages that a broker replays on each subscription.
//
// Processing is exactly once with [Options.ID], and at least once without it.
//
// A restart subscribes again only in these cases:
//   - The session was lost, or ClientID is new: to all filters, at once.
//   - A filter is new: to that filter, at once.
//   - The session delivers nothing for a minute: to all filters.
//   - The broker's address is new, and it has a session for ClientID: at once to filters with at most 100 retained
//     messages in total, and to each other filter if it delivers nothing within a minute. A message that matches
//     several filters counts for none.
//
// MQTT cannot show whether two addresses lead to one broker. At a new address, the source therefore counts each
// filter's retained messages on a temporary connection, with a random client ID that starts with "millrace". If a
// filter has too many, or the count fails, the source logs a warning and waits.
//
// The source warns that the broker may have dropped messages if a resumed session delivers 1,000 within ten seconds, or
// if the inbox accepts none for a minute.
func Source(opts Options) source.Source[message.Message] {
	opts.Inbox.Name, opts.Topics = cmp.Or(opts.Inbox.Name, "mqtt"), slices.Clone(opts.Topics)
	s := new(subscriber)
	r := inbox.Receiver{Consume: func(ctx context.Context, _ *inbox.Inbox) error { return opts.consumeIntoInbox(ctx, s) }}
	if err := opts.validate(); err != nil {
		r.Err = fmt.Errorf("mqttio: %w", err)
	}
	if opts.ID == nil {
		r.Duplicates = "MQTT messages have no ID, so redelivered ones are duplicated; set mqttio.Options.ID"
	}
	s.Inbox = inbox.New(opts.Inbox, r)
	s.markConnected = broker.DeclareServer(s.Inbox, outage.AddressOfURL(opts.Broker.URL))
	broker.SetConnected(s.Inbox, false)
	return s
}

func (o Options) validate() error {
	if o.ClientID == "" {
		return errors.New("ClientID is empty; set a stable, unique one, because it names the session that queues messages")
	}
	if len(o.Topics) == 0 {
		return errors.New(`Topics is empty; set at least one filter, such as "sensors/#"`)
	}
	for _, topic := range o.Topics {
		if !validTopic(topic, true) {
			return fmt.Errorf(`invalid topic filter %q; use a form such as "sensors/+/temperature" or "sensors/#"`, topic)
		}
	}
	return o.Broker.validate()
}

const (
	// Two clients with one ID disconnect each other after at most their reconnection delay. More than maxBriefSessions
	// consecutive connections that are shorter than briefSession count as failed attempts.
	briefSession     = 10 * time.Second
	maxBriefSessions = 5
	// resubscribeAfter is how long a resumed session may deliver nothing before the source distrusts its stored filters.
	resubscribeAfter = time.Minute
	// manyRetained is the number of retained messages that fill a queue of Mosquitto's default size.
	manyRetained = defaultQueueLength
)

func (o Options) consumeIntoInbox(ctx context.Context, in *subscriber) error {
	briefSessions := 0
	err := broker.Reconnect(ctx, in.String(), func(ctx context.Context, connected func()) error {
		start, worked := time.Now(), false
		err := o.runSession(ctx, in, func() {
			worked = true
			in.markConnected()
		})
		if briefSessions++; !worked || time.Since(start) > briefSession {
			briefSessions = 0
		}
		if worked && briefSessions <= maxBriefSessions {
			connected()
		}
		return err
	})
	return fmt.Errorf("mqttio: client %s: %w", o.ClientID, err)
}

func (o Options) runSession(ctx context.Context, in *subscriber, connected func()) error {
	ctx, fail := context.WithCancelCause(ctx)
	received := make(chan mqtt.Message, broker.BatchSize)
	budget := readahead.NewBudget()
	deliveries := &deliveryLog{filters: o.Topics, unconfirmed: in.movedFilters(o)}
	// Use the client's default handler, not a per-subscription one, because the broker sends the session's queued
	// messages before the client has subscribed again.
	client := mqtt.NewClient(o.Broker.clientOptions(o.ClientID).SetCleanSession(false).SetAutoAckDisabled(true).
		SetConnectionLostHandler(func(_ mqtt.Client, err error) {
			fail(fmt.Errorf("connection lost: %w; if the broker is running, check whether another job or client uses the client ID %q: "+
				"such clients disconnect each other and split the messages, so give each its own ClientID", err, o.ClientID))
		}).
		SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) {
			deliveries.record(m.Topic())
			if !budget.Acquire(ctx, len(m.Payload())) {
				return
			}
			select {
			case received <- m:
			case <-ctx.Done():
			}
		}))
	defer client.Disconnect(disconnectMillis)
	defer fail(nil)
	connecting := client.Connect()
	if err := awaitToken(ctx, connecting); err != nil {
		return fmt.Errorf("connecting: %w", err)
	}
	losses := lossWatch{client: o.ClientID}
	if connecting.(*mqtt.ConnectToken).SessionPresent() {
		losses.resumedAt = time.Now()
	} else {
		in.beginSession(ctx, o)
	}
	filters := newFilterWatch(o, &in.warned, in.missingFilters(o))
	silence := time.AfterFunc(resubscribeAfter, func() { filters.logSilentFilters(ctx) })
	defer silence.Stop()

	// Subscribe in the background. Before acknowledging the subscription, the broker may send more queued messages than
	// the channel holds, so they must be consumed concurrently.
	subscribed := make(chan bool, 1)
	defer broker.SetConnected(in.Inbox, false)
	go func() {
		missing := in.missingFilters(o)
		moved := in.movedFilters(o)
		err := subscribe(ctx, client, missing)
		if err == nil {
			in.setFilters(o, o.Topics, moved)
		}
		if err == nil && len(moved) > 0 {
			moved, err = o.subscribeAtNewAddress(ctx, client, in, deliveries)
		}
		broker.SetConnected(in.Inbox, err == nil)
		subscribed <- err == nil
		if err == nil && (len(missing) == 0 || len(moved) > 0) {
			err = o.verifySession(ctx, client, in, deliveries)
		}
		if err != nil {
			fail(fmt.Errorf("subscribing: %w", err))
		}
	}()
	var messages []message.Message
	retained := 0
	err := broker.StoreInBatches(ctx, received, func(batch []mqtt.Message) error {
		messages = messages[:0]
		for _, m := range batch {
			budget.Release(len(m.Payload()))
			if m.Retained() {
				if retained++; retained == manyRetained {
					warncode.MessagesAtRisk.Report(ctx, o.ClientID, "retained").Warn("a subscription replayed many retained messages; if they filled the MQTT broker's queue, live messages were lost; "+
						"raise the queue's limit (max_queued_messages in Mosquitto) above the number of retained topics", "client", o.ClientID)
				}
				continue
			}
			losses.observe(ctx, m.Topic(), m.Qos())
			filters.observe(ctx, m.Topic())
			next := message.Message{Topic: m.Topic(), Data: m.Payload()}
			if o.ID != nil {
				next.ID = o.ID(next)
			}
			messages = append(messages, next)
		}
		if err := in.Append(ctx, messages...); err != nil {
			return err
		}
		for _, m := range batch {
			m.Ack()
		}
		return nil
	})
	// Report the session as successful only if it ended by losing the connection. If it ended because messages could not
	// be stored in the inbox, it counts as a failed attempt, so that a permanent storage failure fails the job.
	lost := ctx.Err() != nil
	if fail(err); <-subscribed && lost {
		connected()
	}
	return context.Cause(ctx)
}

// subscribeAtNewAddress subscribes to the filters that were granted only at another address, which may belong to another
// broker. It leaves those with many retained messages to verifySession, and returns them.
func (o Options) subscribeAtNewAddress(ctx context.Context, client mqtt.Client, in *subscriber, deliveries *deliveryLog) ([]string, error) {
	moved := in.movedFilters(o)
	harmless := o.Broker.filtersWithFewRetained(ctx, moved)
	if err := subscribe(ctx, client, harmless); err != nil {
		return nil, err
	}

	deferred := slices.DeleteFunc(moved, func(filter string) bool { return slices.Contains(harmless, filter) })
	in.setFilters(o, o.Topics, deferred)
	deliveries.confirm(harmless)
	if len(deferred) > 0 {
		ctxlog.FromContext(ctx).Warn("the address of the MQTT broker changed, and the source resumes the session there without subscribing to filters that may have many retained messages; "+
			"if this is another broker, whose session lacks such a filter, its messages are lost for a minute or longer; give the job a new ClientID for another broker", "client", o.ClientID, "filters", deferred)
	}
	return deferred, nil
}

// verifySession waits, and then subscribes to the filters that the session may lack. The session is empty if the job was
// killed after the broker replaced the session and before it subscribed, and it has other filters if a new address leads
// to another broker.
func (o Options) verifySession(ctx context.Context, client mqtt.Client, in *subscriber, deliveries *deliveryLog) error {
	select {
	case <-ctx.Done():
		return nil
	case <-time.After(resubscribeAfter):
	}
	err := subscribe(ctx, client, deliveries.doubtfulFilters())
	if err == nil {
		in.setFilters(o, o.Topics, nil)
	}
	return err
}

func subscribe(ctx context.Context, client mqtt.Client, topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	filters := map[string]byte{}
	for _, topic := range topics {
		filters[topic] = 1
	}
	t := client.SubscribeMultiple(filters, nil)
	if err := awaitToken(ctx, t); err != nil {
		return err
	}
	for topic, granted := range t.(*mqtt.SubscribeToken).Result() {
		if granted != 1 {
			return fmt.Errorf("the broker did not grant QoS 1 for %q (return code %#x); check its access rules and maximum QoS", topic, granted)
		}
	}
	return nil
}
