package pubsubio

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"unicode/utf8"

	"gocloud.dev/pubsub"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/io/internal/broker"
	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model/sink"
)

// SinkOptions configure a [Sink].
type SinkOptions[T any] struct {
	// URL names the topic, exchange or queue, as in [pubsub.OpenTopic].
	URL string
	// Key, if set, returns an element's key. Messages with the same non-empty key are sent one after another. The key
	// is also the routing key on RabbitMQ, and the message group of an Amazon FIFO queue or topic.
	Key func(T) string
	// Codec encodes the elements; nil means [message.JSON].
	Codec message.Codec[T]
	// Customize, if set, is called concurrently to modify each message before it is sent. RabbitMQ requires it,
	// because only [pubsub.Message.BeforeSend] can make a message persistent. If it panics, the message is rejected at
	// its commit.
	Customize func(*pubsub.Message)
}

// Sink returns a sink that publishes the elements of each checkpoint once it is durable. Delivery is at least once.
// A republished message has the same [IDAttribute], by which a receiver can deduplicate.
//
// Before the checkpoint, the sink rejects a RabbitMQ routing key over 255 bytes. Unless Customize is set, it also rejects
// a body over 8 MiB or a key over 1,024 bytes on Google Pub/Sub, and a key over 128 bytes on an Amazon FIFO queue or topic.
//
// On SQS and SNS, these rules apply:
//   - A message over 24 KiB is sent in a request of its own, up to 16 at a time.
//   - The size limit includes attributes and encoding. It is not checked if Customize is set, which may shrink the
//     message.
//   - A message that is empty or not UTF-8 is sent as base64. So is one with characters that XML forbids, but on SNS
//     only after SNS has rejected it. The attribute base64encoded counts toward Amazon's limit of ten attributes.
//
// Cost: the messages between two checkpoints are held in memory and stored in the checkpoint.
func Sink[T any](opts SinkOptions[T]) sink.Sink[T] {
	if opts.Codec == nil {
		opts.Codec = message.JSON[T]()
	}
	u, err := parseURL(opts.URL, pubsub.DefaultURLMux().ValidTopicScheme)
	fifo := isFIFO(u)
	switch q := u.Query(); {
	case err != nil:
	case fifo && opts.Key == nil:
		err = errors.New("a FIFO queue or topic requires a message group; set Key")
	case u.Scheme == "rabbit" && opts.Customize == nil:
		err = errors.New("the RabbitMQ driver sends transient messages, which a broker restart loses; set their DeliveryMode in Customize, as docs/connectors/cloud-queues.md shows")
	case u.Scheme == "rabbit" && opts.Key != nil && !q.Has("key_name"):
		q.Set("key_name", KeyAttribute)
		u.RawQuery = q.Encode()
	}
	return &broker.Sink[T]{
		Target: broker.Target{
			Name: "pubsubio", Destination: urlWithoutQuery(u), Err: err,
			Duplicates: "after a failure, messages are republished with the same " + IDAttribute + " attribute: exactly once if the receiver deduplicates by it",
			Connect: func(ctx context.Context) (broker.Publisher, error) {
				topic, err := openTopic(ctx, u)
				p := publisher{u, topic, opts.Customize, make(chan *pubsub.Topic, maxSingleSends), new(sync.Map)}
				for range maxSingleSends {
					p.idleTopics <- nil
				}
				return p, err
			},
		},
		Marshal: func(v T) ([]byte, error) {
			data, err := opts.Codec.Marshal(v)
			if err != nil {
				return nil, err
			}
			o := broker.OutgoingMessage{ID: strings.Repeat("0", minIDBytes), Data: data}
			if opts.Key != nil {
				o.Route = opts.Key(v)
			}
			return data, checkBeforeCheckpoint(u, o, opts.Customize)
		},
		Route: func(v T) (key string, err error) {
			if opts.Key != nil {
				key = opts.Key(v)
			}
			if !utf8.ValidString(key) || fifo && key == "" {
				return "", fmt.Errorf("invalid key %q; it must be UTF-8, and not empty for a FIFO queue or topic", key)
			}
			return key, nil
		},
	}
}

// minIDBytes is the length of the shortest [IDAttribute].
const minIDBytes = 28

func openTopic(ctx context.Context, u *url.URL) (*pubsub.Topic, error) {
	// The context must outlive this commit, because some drivers keep it to refresh credentials.
	return pubsub.OpenTopic(context.WithoutCancel(ctx), u.String())
}

type publisher struct {
	url       *url.URL
	topic     *pubsub.Topic
	customize func(*pubsub.Message)
	// idleTopics holds the topics for messages that must be sent alone. A nil topic is opened on first use.
	idleTopics chan *pubsub.Topic
	// sent has the IDs of the acknowledged messages of the last Publish, which is repeated after a rejection.
	sent *sync.Map
}

func (p publisher) Close() {
	shutDown(p.url, p.topic.Shutdown)
	for range maxSingleSends {
		if topic := <-p.idleTopics; topic != nil {
			shutDown(p.url, topic.Shutdown)
		}
	}
}

// Publish implements [broker.Publisher].
func (p publisher) Publish(ctx context.Context, messages []broker.OutgoingMessage) error {
	err := p.sendConcurrently(ctx, p.unsent(messages))
	if isRejection(err) {
		err = p.findRejected(ctx, messages)
	}
	if err == nil {
		p.sent.Clear()
	}
	return err
}

// sendConcurrently sends messages concurrently, because gocloud.dev/pubsub batches only concurrent Send calls.
func (p publisher) sendConcurrently(ctx context.Context, messages []broker.OutgoingMessage) error {
	sequences := map[[2]string][]broker.OutgoingMessage{}
	for _, m := range messages {
		key := [2]string{m.Route}
		if m.Route == "" {
			key[1] = m.ID
		}
		sequences[key] = append(sequences[key], m)
	}

	// A failure does not cancel the other sequences, because the driver would still send their messages, and could batch
	// them with those of findRejected.
	var sending errgroup.Group
	for _, sequence := range sequences {
		sending.Go(func() error { return p.send(ctx, sequence) })
	}
	return sending.Wait()
}

func (p publisher) send(ctx context.Context, sequence []broker.OutgoingMessage) error {
	send := p.topic.Send
	if isAmazon(p.url) {
		send = p.sendToAmazon
	}
	for _, o := range sequence {
		m, err := p.finalMessage(o)
		if err != nil {
			return invalidMessageError{err}
		}
		if err := commitbuffer.CallWithRecover("a callback of the message", func() error { return send(ctx, m) }); err != nil {
			return err
		}
		p.sent.Store(o.ID, true)
	}
	return nil
}

// finalMessage customizes and checks a message.
func (p publisher) finalMessage(o broker.OutgoingMessage) (*pubsub.Message, error) {
	m := newMessage(p.url, o)
	if p.customize != nil {
		if err := commitbuffer.CallWithRecover("the function", func() error { p.customize(m); return nil }); err != nil {
			return nil, fmt.Errorf("SinkOptions.Customize: %w", err)
		}
	}
	return m, checkRoutingKey(p.url, m)
}

func newMessage(u *url.URL, o broker.OutgoingMessage) *pubsub.Message {
	m := &pubsub.Message{Body: o.Data, Metadata: map[string]string{IDAttribute: o.ID}}
	if o.Route != "" {
		m.Metadata[KeyAttribute] = o.Route
	}
	if isFIFO(u) { // the keys below are the values of the driver's MetadataKey constants
		m.Metadata["DeduplicationId"], m.Metadata["MessageGroupId"] = o.ID, o.Route
	}
	return m
}
