package kafkaio

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// An admission checks the records of one writer before a producer gets them. A producer reports its errors later, and
// they fail the whole transaction, so a runner could not quarantine the record.
type admission struct {
	sink *topicSink
	// limits are those of the producer, and fetchLimit updates them with the producer's credentials.
	limits     *kafkautil.BatchLimits
	fetchLimit func(ctx context.Context, topic string) (int32, error)
	// maxBytes is the producer's own limit for a record.
	maxBytes int

	// The settings of the last topic spare most records a lookup.
	topic     string
	limit     int
	retention kafkautil.Retention
}

// admit converts a record for the producer. An error that the record has caused is an [engine.RejectionError].
func (a *admission) admit(ctx context.Context, r *Record, m *model.Meta) (*kgo.Record, error) {
	out, err := a.convert(ctx, r, m)
	if !rejects.CausedByElement(err) {
		return out, err
	}

	effect := rejection.Missing
	switch {
	case a.sink.Upserts && m.Pane.Retraction:
		effect = rejection.NotDeleted
	case a.sink.Upserts:
		effect = rejection.Stale
	}
	rejected := &engine.RejectionError{Reason: err, Effect: string(effect)}
	return nil, fmt.Errorf("%w, or run with -quarantine-after 1 on the direct or Kafka runner", rejects.WithRemedy(rejected))
}

func (a *admission) convert(ctx context.Context, r *Record, m *model.Meta) (*kgo.Record, error) {
	out, err := a.sink.toClientRecord(r, m)
	if err != nil {
		return nil, err
	}
	if err := a.checkTopicAndSize(ctx, out); err != nil { // also looks up the retention
		return nil, err
	}

	if chosen := a.sink.chosenTimestamp(r, m); !chosen.IsZero() {
		out.Timestamp = chosen
		if a.sink.AllowExpiredTimestamps {
			return out, nil
		}
		return out, checkNotExpired(out, a.retention)
	}
	if !expiresEarly(out.Timestamp, a.retention) {
		return out, nil
	}
	moveEventTimeToHeader(out, m.Timestamp)
	return out, a.checkTopicAndSize(ctx, out)
}

func (a *admission) checkTopicAndSize(ctx context.Context, r *kgo.Record) error {
	if r.Topic != a.topic {
		a.topic = r.Topic
		a.limit = 0
		if a.limits.IsCached(r.Topic) {
			a.limit = min(int(a.limits.Limit(r.Topic)), a.maxBytes)
			a.retention = a.limits.Retention(r.Topic)
		}
	}
	size := kafkautil.BatchBytes(r)
	if size <= a.limit {
		return nil
	}

	// The topic is new to the producer, or an operator may have raised its limit.
	if err := checkTopicName(r.Topic); err != nil {
		return err
	}
	fetched, err := a.fetchLimit(ctx, r.Topic)
	a.limit = min(int(fetched), a.maxBytes)
	a.retention = a.limits.Retention(r.Topic)
	switch {
	case size <= a.limit:
		return nil
	case err != nil: // the topic may accept the record
		return transforms.NoDeadLetter(fmt.Errorf("kafkaio: looking up the max.message.bytes of topic %s for a record of %d bytes: %w", r.Topic, size, err))
	}
	return fmt.Errorf("kafkaio: the record with the key %.40q has %d bytes with its framing, but the limit for topic %s is %d (%w); %s",
		r.Key, size, r.Topic, a.limit, kerr.MessageTooLarge, sizeRemedy)
}
