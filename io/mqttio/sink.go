package mqttio

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"unicode"

	mqtt "github.com/eclipse/paho.mqtt.golang"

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
}

// Sink returns a sink that publishes the elements of each checkpoint with QoS 1, once the checkpoint is durable.
// Delivery is at least once.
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
	return &broker.Sink[T]{
		Name: "mqttio", Destination: "MQTT", Err: err, Marshal: opts.Codec.Marshal,
		Duplicates: "after a failure, messages are republished, and MQTT has no message IDs to deduplicate them",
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
		Connect: func(ctx context.Context) (broker.Publisher, error) {
			// Commits may be concurrent, so each needs its own client ID. The ID has 23 alphanumeric characters, the most
			// that MQTT requires brokers to accept.
			p := publisher{mqtt.NewClient(opts.Broker.clientOptions("millrace" + rand.Text()[:15])), opts.Retain}
			err := awaitToken(ctx, p.client.Connect())
			if err != nil {
				p.Close()
			}
			return p, err
		},
	}
}

type publisher struct {
	client mqtt.Client
	retain bool
}

func (p publisher) Close() { p.client.Disconnect(disconnectMillis) }

func (p publisher) Publish(ctx context.Context, messages []broker.OutgoingMessage) error {
	acks := make([]mqtt.Token, len(messages))
	for i, m := range messages {
		acks[i] = p.client.Publish(m.Route, 1, p.retain, m.Data)
	}
	for i, ack := range acks {
		if err := awaitToken(ctx, ack); err != nil {
			return fmt.Errorf("topic %q: %w", messages[i].Route, err)
		}
	}
	return nil
}
