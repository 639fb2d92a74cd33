package pubsubio_test

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"

	"gocloud.dev/gcerrors"
	"gocloud.dev/pubsub"
	"gocloud.dev/pubsub/driver"

	"github.com/millrace/millrace/internal/testutil/ontime"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/pubsubio"
	"github.com/millrace/millrace/model/source"
)

// A slowQueue delivers its messages in order, with a delay. A new subscription receives all unacknowledged ones. As with
// SQS, opening a subscription succeeds during an outage, and receiving fails only after a while.
type slowQueue struct {
	mu             sync.Mutex
	unacknowledged []int64
	isUnreachable  bool
}

var theSlowQueue = func() *slowQueue {
	q := new(slowQueue)
	pubsub.DefaultURLMux().RegisterSubscription("slow", q)
	return q
}()

func (q *slowQueue) update(change func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	change()
}

func (q *slowQueue) OpenSubscriptionURL(context.Context, *url.URL) (*pubsub.Subscription, error) {
	return pubsub.NewSubscription(&slowSubscription{queue: q}, nil, nil), nil
}

type slowSubscription struct {
	driver.Subscription
	queue     *slowQueue
	delivered int64 // the last message
	hasWorked bool
}

func (s *slowSubscription) ReceiveBatch(ctx context.Context, limit int) (batch []*driver.Message, err error) {
	delay := 100 * time.Millisecond
	s.queue.update(func() {
		if s.queue.isUnreachable {
			err = errors.New("unreachable")
			return
		}
		s.hasWorked = true
		for _, second := range s.queue.unacknowledged {
			if second > s.delivered && len(batch) < limit {
				batch = append(batch, &driver.Message{Body: ontime.Encode(second), AckID: second})
				s.delivered = second
			}
		}
	})
	if err != nil && !s.hasWorked {
		delay = 8 * time.Second
	}
	select {
	case <-time.After(delay):
		return batch, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *slowSubscription) SendAcks(_ context.Context, ids []driver.AckID) error {
	s.queue.update(func() {
		s.queue.unacknowledged = slices.DeleteFunc(s.queue.unacknowledged, func(second int64) bool { return slices.Contains(ids, driver.AckID(second)) })
	})
	return nil
}

func (*slowSubscription) CanNack() bool                      { return false }
func (*slowSubscription) IsRetryable(error) bool             { return false }
func (*slowSubscription) ErrorCode(error) gcerrors.ErrorCode { return gcerrors.Unknown }
func (*slowSubscription) Close() error                       { return nil }

func TestOrderedInputIsNeverLate(t *testing.T) {
	q := theSlowQueue
	newSource := func() source.Source[message.Message] {
		return pubsubio.Source(pubsubio.Options{URL: "slow://events", ID: func(m *pubsub.Message) string { return string(m.Body) }})
	}
	outage := ontime.Obstacle{Name: "an outage", Duration: 20 * time.Second, Begin: func() func() {
		q.update(func() { q.isUnreachable = true })
		return func() { q.update(func() { q.isUnreachable = false }) }
	}}
	ontime.ForEachSeed(t, func(t *testing.T, seed uint64) {
		q.update(func() { q.unacknowledged = nil })
		ontime.InFakeTime(t, func(t *testing.T) {
			ontime.Check(t, seed, ontime.Backend{
				Read:      ontime.Reading(newSource, func(m message.Message) int64 { return ontime.Decode(m.Data) }),
				Append:    func(_ int, second int64) { q.update(func() { q.unacknowledged = append(q.unacknowledged, second) }) },
				Obstacles: []ontime.Obstacle{outage},
			})
		})
	})
}
