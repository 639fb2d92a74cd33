// Package pubsubio reads from and writes to cloud queues through gocloud.dev/pubsub: Amazon SQS and SNS, Google
// Pub/Sub, Azure Service Bus and RabbitMQ. A program imports the driver that it needs:
//
//	import _ "gocloud.dev/pubsub/awssnssqs"
//
// [Source] feeds an inbox (package io/inbox). [Sink] publishes after each checkpoint.
//
// Invariant: a message is acknowledged only after it is durable in the inbox. See docs/connectors/cloud-queues.md.
package pubsubio

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// Attributes that [Sink] sets.
const (
	// IDAttribute holds an ID that is the same each time the sink publishes a message.
	IDAttribute = "millrace_id"
	// KeyAttribute holds the result of [SinkOptions.Key]. [Source] copies it to the message's Key.
	KeyAttribute = "millrace_key"
)

// parseURL parses a subscription or topic URL. Its errors omit the URL, which may contain a secret by mistake.
func parseURL(raw string, registered func(scheme string) bool) (*url.URL, error) {
	u, err := url.Parse(raw)
	switch {
	case err != nil || u.Scheme == "" || u.Opaque != "":
		return &url.URL{}, errors.New(`invalid URL; use a form such as "gcppubsub://projects/p/subscriptions/s" or "rabbit://queue"`)
	case u.User != nil:
		return &url.URL{}, errors.New("the URL contains credentials; drivers read them from the environment, such as RABBIT_SERVER_URL")
	case !registered(u.Scheme):
		return u, fmt.Errorf("no driver supports the scheme %q here; import one, such as gocloud.dev/pubsub/awssnssqs, gcppubsub, azuresb or rabbitpubsub", u.Scheme)
	}
	return u, nil
}

// urlWithoutQuery returns u without its query, which has only client settings.
func urlWithoutQuery(u *url.URL) string { return u.Scheme + "://" + u.Host + u.Path }

// shutDown flushes and closes a topic or subscription. A failure is harmless: at worst, messages are redelivered.
func shutDown(u *url.URL, shutdown func(context.Context) error) {
	if u.Scheme == "mem" { // the in-memory driver reuses one instance per URL, which cannot be reopened after shutdown
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_ = shutdown(ctx)
}

func isFIFO(u *url.URL) bool {
	return strings.HasPrefix(u.Scheme, "aws") && strings.HasSuffix(u.Host+u.Path, ".fifo")
}
