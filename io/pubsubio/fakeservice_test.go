package pubsubio_test

import (
	"context"
	"net/url"
	"time"

	"gocloud.dev/pubsub"
	"gocloud.dev/pubsub/driver"
	"gocloud.dev/pubsub/mempubsub"
)

// A fakeService is an in-memory driver. Each subscription has fixed messages, and each topic records its messages. The tests
// with the real drivers are in testing/queues.
type fakeService struct {
	bodies    []string
	published chan string
}

// A scheme can be registered only once.
var (
	fakeGoogle = registerFakeService("gcppubsub")
	fakeRabbit = registerFakeService("rabbit")
	_          = registerFakeService("awssns")
)

func registerFakeService(scheme string) *fakeService {
	s := &fakeService{published: make(chan string, 100)}
	pubsub.DefaultURLMux().RegisterSubscription(scheme, s)
	pubsub.DefaultURLMux().RegisterTopic(scheme, s)
	return s
}

func (s *fakeService) OpenSubscriptionURL(ctx context.Context, _ *url.URL) (*pubsub.Subscription, error) {
	topic := mempubsub.NewTopic()
	subscription := mempubsub.NewSubscription(topic, time.Minute)
	for _, body := range s.bodies {
		if err := topic.Send(ctx, &pubsub.Message{Body: []byte(body)}); err != nil {
			return nil, err
		}
	}
	return subscription, nil
}

func (s *fakeService) OpenTopicURL(context.Context, *url.URL) (*pubsub.Topic, error) {
	return pubsub.NewTopic(recordingTopic{published: s.published}, nil), nil
}

type recordingTopic struct {
	driver.Topic
	published chan<- string
}

func (recordingTopic) Close() error { return nil }

func (t recordingTopic) SendBatch(_ context.Context, batch []*driver.Message) error {
	for _, m := range batch {
		t.published <- string(m.Body)
	}
	return nil
}
