package pubsubio

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"net/url"
	"strings"
	"unicode/utf8"

	"gocloud.dev/pubsub"
)

const (
	// maxBatchedBytes is the size up to which messages may share a request. The driver batches ten messages regardless
	// of their size, and SNS limits a request to 256 KiB.
	maxBatchedBytes = 24 << 10
	// maxSingleSends limits the concurrent requests for messages that are sent alone.
	maxSingleSends = 16
)

func isAmazon(u *url.URL) bool { return u.Scheme == "awssqs" || u.Scheme == "awssns" }

// needsBase64 reports whether SQS rejects a body that the driver sends unchanged. The driver encodes only invalid UTF-8,
// but SQS also rejects empty bodies and the characters that XML forbids.
func needsBase64(body []byte) bool {
	return len(body) == 0 || utf8.Valid(body) && bytes.ContainsFunc(body, func(r rune) bool {
		return r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0xFFFE || r == 0xFFFF
	})
}

// withBase64 returns a copy of m in the driver's own base64 format, which the driver decodes on receipt.
func withBase64(m *pubsub.Message) *pubsub.Message {
	encoded := &pubsub.Message{Body: base64.StdEncoding.AppendEncode(nil, m.Body), Metadata: map[string]string{"base64encoded": "true"}, BeforeSend: m.BeforeSend, AfterSend: m.AfterSend}
	if len(m.Body) == 0 {
		encoded.Body = []byte("\n") // decoders ignore line breaks
	}
	maps.Copy(encoded.Metadata, m.Metadata)
	return encoded
}

// amazonSize returns the size that Amazon counts for a message: its encoded body, and each attribute's name, type and
// escaped value.
func amazonSize(u *url.URL, m *pubsub.Message) int {
	size := len(m.Body)
	if !utf8.Valid(m.Body) || u.Scheme == "awssqs" && needsBase64(m.Body) {
		size = base64.StdEncoding.EncodedLen(size) + len("base64encoded"+"String"+"true")
	}
	for name, value := range m.Metadata {
		size += len(name) + len("String") + len(url.PathEscape(value))
	}
	return size
}

// checkAmazonSize rejects a message that exceeds the service's limit.
func checkAmazonSize(u *url.URL, m *pubsub.Message) error {
	limit := 1 << 20
	if u.Scheme == "awssns" {
		limit = 256 << 10
	}
	if size := amazonSize(u, m); size > limit {
		return fmt.Errorf("the message has %d bytes with its attributes and encoding, but %s accepts at most %d; shrink the element", size, urlWithoutQuery(u), limit)
	}
	return nil
}

func (p publisher) sendToAmazon(ctx context.Context, m *pubsub.Message) error {
	mayBeRejected := needsBase64(m.Body)
	if mayBeRejected && (p.url.Scheme == "awssqs" || len(m.Body) == 0) {
		m, mayBeRejected = withBase64(m), false
	}
	if !mayBeRejected && amazonSize(p.url, m) <= maxBatchedBytes {
		return p.topic.Send(ctx, m)
	}
	// The driver cannot batch a message if no other message uses its topic at the same time.
	topic := <-p.idleTopics
	defer func() { p.idleTopics <- topic }()
	if topic == nil {
		var err error
		if topic, err = openTopic(ctx, p.url); err != nil {
			return err
		}
	}
	// SNS may accept control characters, and its subscribers need not decode base64, so encode only after a rejection.
	err := topic.Send(ctx, m)
	if mayBeRejected && err != nil && strings.Contains(err.Error(), "Invalid") {
		err = topic.Send(ctx, withBase64(m))
	}
	return err
}
