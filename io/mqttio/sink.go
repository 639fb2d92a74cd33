package mqttio

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"unicode"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/io/internal/broker"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model/sink"
)

// SinkOptions configure a [Sink].
type SinkOptions[T any] struct {
	Broker Broker
	// Topic returns an element's topic.
	Topic func(T) string
	// Retain makes the broker keep the last message of each topic for new subscribers.
	Retain bool
	// Codec encodes the elements; nil means [message.JSON].
	Codec message.Codec[T]
	// MaxPacketBytes is the broker's maximum packet size, which MQTT 3.1.1 does not report. The sink rejects an element
	// whose packet, with its topic and header, is larger. That includes the messages in a checkpoint, which can then be
	// quarantined. 0 means the protocol's limit of 256 MiB.
	MaxPacketBytes int
}

// Sink returns a sink that publishes the elements of each checkpoint with QoS 1, once the checkpoint is durable.
// Delivery is at least once.
//
// The sink connects for each commit, with a random client ID that starts with "millrace".
//
// Cost: the messages between two checkpoints are held in memory and stored in the checkpoint.
func Sink[T any](opts SinkOptions[T]) sink.Sink[T] {
	if opts.Codec == nil {
		opts.Codec = message.JSON[T]()
	}
	err := opts.Broker.validate()
	if err == nil && opts.Topic == nil {
		err = errors.New("the Topic function is nil; set it to choose each element's topic")
	}
	if err == nil && opts.MaxPacketBytes < 0 {
		err = fmt.Errorf("MaxPacketBytes is %d; set it to the broker's limit, or to 0 for the protocol's", opts.MaxPacketBytes)
	}
	return &broker.Sink[T]{
		Target: broker.Target{
			Name: "mqttio", Destination: "MQTT", Address: outage.AddressOfURL(opts.Broker.URL), Err: err,
			CheckSize:  func(topic string, bodyBytes int) error { return checkPacketSize(topic, bodyBytes, opts.MaxPacketBytes) },
			Duplicates: "after a failure, messages are republished, and MQTT has no message IDs to deduplicate them",
			Connect: func(ctx context.Context) (broker.Publisher, error) {
				// Commits may be concurrent, so each needs its own client ID.
				p := publisher{mqtt.NewClient(opts.Broker.clientOptions(randomClientID())), opts.Retain, opts.MaxPacketBytes}
				err := awaitToken(ctx, p.client.Connect())
				if err != nil {
					p.Close()
				}
				return p, err
			},
		},
		Marshal: opts.Codec.Marshal,
		Route: func(v T) (string, error) {
			topic := opts.Topic(v)
			if !validTopic(topic, false) {
				return "", fmt.Errorf("invalid topic %.100q; it must be non-empty UTF-8 without wildcards", topic)
			}
			// MQTT allows a broker to close the connection on these characters, which would fail every retry of the commit.
			if strings.ContainsFunc(topic, func(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Noncharacter_Code_Point, r) }) {
				return "", fmt.Errorf("invalid topic %.100q; brokers reject control characters and Unicode noncharacters, so remove or escape them in the Topic function", topic)
			}
			return topic, nil
		},
	}
}

// checkPacketSize rejects a QoS 1 PUBLISH packet that exceeds the protocol's limit, or limitBytes unless that is 0.
func checkPacketSize(topic string, bodyBytes, limitBytes int) error {
	const maxRemainingLength = 1<<28 - 1
	remaining := 2 + len(topic) + 2 + bodyBytes // the topic with its length, the packet ID and the body
	if remaining > maxRemainingLength {
		return fmt.Errorf("the message for topic %.100q has %d bytes, but MQTT allows %d; shrink the element", topic, remaining, maxRemainingLength)
	}
	lengthBytes := (bits.Len(uint(remaining)) + 6) / 7
	if size := 1 + lengthBytes + remaining; limitBytes > 0 && size > limitBytes {
		return fmt.Errorf("the packet for topic %.100q has %d bytes, but MaxPacketBytes is %d; shrink the element, or raise that option and the broker's limit", topic, size, limitBytes)
	}
	return nil
}

type publisher struct {
	client         mqtt.Client
	retain         bool
	maxPacketBytes int
}

func (p publisher) Close() { p.client.Disconnect(disconnectMillis) }

func (p publisher) Publish(ctx context.Context, messages []broker.OutgoingMessage) error {
	// A broker answers a large packet by closing the connection, which cannot be told from an outage. Only the option
	// identifies such a message, and it may have been set since the checkpoint.
	for i, m := range messages {
		if err := checkPacketSize(m.Route, len(m.Data), p.maxPacketBytes); err != nil {
			return broker.RejectedError{Index: i, Err: err}
		}
	}

	acks := make([]mqtt.Token, len(messages))
	for i, m := range messages {
		acks[i] = p.client.Publish(m.Route, 1, p.retain, m.Data)
	}
	for i, ack := range acks {
		if err := awaitToken(ctx, ack); err != nil {
			largest := slices.MaxFunc(messages[i:], func(a, b broker.OutgoingMessage) int { return len(a.Data) - len(b.Data) })
			return fmt.Errorf("topic %q: %w; if this repeats, check whether the broker's size limit allows a body of %d bytes: "+
				"raise that limit, or set MaxPacketBytes to it and restart with -quarantine-after 1, which quarantines larger messages", messages[i].Route, err, len(largest.Data))
		}
	}
	return nil
}
