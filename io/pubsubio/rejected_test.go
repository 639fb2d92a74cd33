package pubsubio

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"sync"
	"testing"

	"gocloud.dev/gcerrors"
	"gocloud.dev/pubsub"
	"gocloud.dev/pubsub/driver"

	"github.com/millrace/millrace/io/internal/broker"
)

// A strictTopic fails each batch that has the body "bad".
type strictTopic struct {
	driver.Topic
	failure error
	code    gcerrors.ErrorCode

	mu     sync.Mutex
	bodies []string
}

func (*strictTopic) IsRetryable(error) bool               { return false }
func (s *strictTopic) ErrorCode(error) gcerrors.ErrorCode { return s.code }
func (*strictTopic) Close() error                         { return nil }

func (s *strictTopic) SendBatch(_ context.Context, batch []*driver.Message) error {
	if slices.ContainsFunc(batch, func(m *driver.Message) bool { return string(m.Body) == "bad" }) {
		return s.failure
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range batch {
		s.bodies = append(s.bodies, string(m.Body))
	}
	return nil
}

func TestOnlyARejectedMessageIsReportedAsSuch(t *testing.T) {
	for _, c := range []struct {
		failure    string
		code       gcerrors.ErrorCode
		isRejected bool
	}{
		{"the attribute is too long", gcerrors.InvalidArgument, true},
		{"sqs.SendMessageBatch failed for 1 message(s): InvalidParameterValue, too long", gcerrors.Unknown, true},
		{"InvalidParameter: Invalid parameter: TopicArn", gcerrors.InvalidArgument, false},
		{"UnsupportedOperation: not supported", gcerrors.InvalidArgument, false},
		{"Invalid resource name given (name=projects/p/topics/1)", gcerrors.InvalidArgument, false},
		{"InvalidClientTokenId", gcerrors.Unknown, false},
		{"unavailable", gcerrors.Internal, false},
	} {
		t.Run(c.failure, func(t *testing.T) {
			service := &strictTopic{failure: errors.New(c.failure), code: c.code}
			p := publisher{url: new(url.URL), topic: pubsub.NewTopic(service, nil), sent: new(sync.Map)}
			defer shutDown(p.url, p.topic.Shutdown)
			var messages []broker.OutgoingMessage
			for _, body := range []string{"a", "b", "bad", "c", "d"} {
				messages = append(messages, broker.OutgoingMessage{ID: body, Data: []byte(body)})
			}

			err := p.Publish(t.Context(), messages)
			rejected, isRejected := errors.AsType[broker.RejectedError](err)
			if err == nil || isRejected != c.isRejected || isRejected && rejected.Index != 2 {
				t.Fatalf("got the error %#v", err)
			}

			if err := p.Publish(t.Context(), slices.Delete(messages, 2, 3)); err != nil {
				t.Fatal(err)
			}
			slices.Sort(service.bodies)
			if !slices.Equal(service.bodies, []string{"a", "b", "c", "d"}) {
				t.Errorf("the service has received %q", service.bodies)
			}
		})
	}
}
