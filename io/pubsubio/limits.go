package pubsubio

import (
	"fmt"
	"net/url"

	"gocloud.dev/pubsub"

	"github.com/millrace/millrace/io/internal/broker"
)

// This file keeps a message that exceeds a fixed limit of its service out of the checkpoint, where it would fail every commit.

const (
	maxRoutingKeyBytes      = 255     // of AMQP
	maxMessageGroupBytes    = 128     // of Amazon's FIFO queues and topics
	maxGoogleAttributeBytes = 1024    // of a value
	maxGoogleBodyBytes      = 8 << 20 // the driver's limit, which is below that of the service
)

// checkBeforeCheckpoint rejects a message that can never be sent. The function customize may be nil.
func checkBeforeCheckpoint(u *url.URL, o broker.OutgoingMessage, customize func(*pubsub.Message)) error {
	isGoogle := u.Scheme == "gcppubsub"
	switch {
	case u.Scheme == "rabbit" && len(o.Route) > maxRoutingKeyBytes:
		m := newMessage(u, o)
		customize(m) // RabbitMQ requires the function, which may shorten the key
		return checkRoutingKey(u, m)
	case customize != nil: // it may shrink the message, for example by storing the body elsewhere, so it is not tried
		return nil
	case isFIFO(u) && len(o.Route) > maxMessageGroupBytes:
		return longKeyError(u, o.Route, maxMessageGroupBytes)
	case isGoogle && len(o.Route) > maxGoogleAttributeBytes:
		return longKeyError(u, o.Route, maxGoogleAttributeBytes)
	case isGoogle && len(o.Data) > maxGoogleBodyBytes:
		return fmt.Errorf("the message has %d bytes, but %s accepts at most %d; shrink the element", len(o.Data), urlWithoutQuery(u), maxGoogleBodyBytes)
	case isAmazon(u) && len(o.Data) > maxBatchedBytes:
		return checkAmazonSize(u, newMessage(u, o))
	}
	return nil
}

// checkRoutingKey rejects a key that AMQP cannot encode. The driver's own error does not tell it from a lost connection.
func checkRoutingKey(u *url.URL, m *pubsub.Message) error {
	if u.Scheme != "rabbit" {
		return nil
	}
	if key := m.Metadata[u.Query().Get("key_name")]; len(key) > maxRoutingKeyBytes {
		return longKeyError(u, key, maxRoutingKeyBytes)
	}
	return nil
}

func longKeyError(u *url.URL, key string, limitBytes int) error {
	return fmt.Errorf("the key %.100q has %d bytes, but %s accepts at most %d; shorten or hash it in the Key function", key, len(key), urlWithoutQuery(u), limitBytes)
}
