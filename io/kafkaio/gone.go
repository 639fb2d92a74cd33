package kafkaio

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file deals with topics that are deleted, if OnGap lets a run go on without their
// records. The partition stays a split of the source: a topic of the same name may come back, and is
// then read from its first record on.

// begin begins to fetch the partition, unless its topic was deleted.
func (r *reader) begin(ctx context.Context) error {
	err := r.src.settled(ctx, r.src.goneForGood, func() error {
		err := unknownAt(r.topic, r.partition, r.fetch(ctx))
		if isGone(err) { // so that the next try does not go by what this client knows
			_, _ = r.src.freshBounds(ctx, r.place)
		}
		return err
	})
	if isGone(err) {
		return r.leave(err)
	}
	return err
}

// leave stops fetching a partition whose topic does not exist any more. If a run must not go on without
// it, leave returns err.
func (r *reader) leave(err error) error {
	if r.src.OnGap == GapFails {
		return err
	}
	r.src.logger().Warn("a topic was deleted; its partition is looked for again from time to time", "topic", r.topic, "partition", r.partition, "read", r.next, "every", r.src.lookEvery())
	if r.end >= 0 {
		r.next = r.end
	}
	r.missed = time.Now()
	return r.Close()
}

// lookEvery is how often a deleted topic is looked for.
func (s *records) lookEvery() time.Duration {
	if s.ReadOptions.RefreshEvery > 0 {
		return s.ReadOptions.RefreshEvery
	}
	return defaultRefresh
}

// back looks whether a topic that was deleted is there again, and begins to fetch it.
func (r *reader) back(ctx context.Context) (bool, error) {
	if time.Since(r.missed) < r.src.lookEvery() {
		return false, nil
	}
	now := time.Now()
	_, err := r.src.freshBounds(ctx, r.place)
	if err == nil {
		if err = r.fetch(ctx); !isGone(err) {
			return true, err
		}
	}
	if isGone(err) {
		r.missed = now
	}
	return false, ctx.Err() // if no broker answers, the next Read asks again
}

// endAnew ends the queues of topics that were made anew. Later brokers do so themselves. Those before Kafka 3.1 are
// asked for a topic by its name, and notice nothing if the new one has the wanted offset, too.
func (s *records) endAnew(places []place) {
	s.mu.Lock()
	fetchers := slices.Clone(s.fetchers)
	s.mu.Unlock()
	for _, f := range fetchers {
		for _, p := range places {
			if f.hasOther(p) {
				f.deliver(kgo.FetchTopicPartition{Topic: p.topic, FetchPartition: kgo.FetchPartition{Partition: p.partition, Err: kerr.UnknownTopicID}})
			}
		}
	}
}

// endUnknown ends the queues of partitions that the cluster has not known for a while. Their readers then find out whether
// those are gone for good. The client may never tell: within a fetch session, a deleted topic looks like one that is moving.
func (f *fetcher) endUnknown(ends []kgo.ResponseShard) {
	end := func(topic string, partition int32, err error) {
		if isGone(err) && f.unheardOf(partitionKey{topic, partition}) {
			f.deliver(kgo.FetchTopicPartition{Topic: topic, FetchPartition: kgo.FetchPartition{Partition: partition, Err: err}})
		}
	}
	for _, shard := range ends {
		if resp, ok := shard.Resp.(*kmsg.ListOffsetsResponse); ok && shard.Err == nil {
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					end(t.Topic, p.Partition, kerr.ErrorForCode(p.ErrorCode))
				}
			}
		} else if req, ok := shard.Req.(*kmsg.ListOffsetsRequest); ok {
			for _, t := range req.Topics {
				for _, p := range t.Partitions {
					end(t.Topic, p.Partition, shard.Err)
				}
			}
		}
	}
}

// unheardOf reports whether no leader has said lately where a partition ends.
func (f *fetcher) unheardOf(k partitionKey) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if q := f.queues[k]; q != nil {
		looked := q.looked.Load()
		return looked != nil && time.Since(*looked) > sureFor
	}
	return false
}

// hasOther reports whether f fetches the partition of an earlier topic with the same name.
func (f *fetcher) hasOther(p place) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	id := f.ids[p.topic]
	return f.queues[partitionKey{p.topic, p.partition}] != nil && id != p.id && id != kadm.TopicID{} && p.id != kadm.TopicID{}
}

// startAnew turns to the first record of a topic that was deleted and made anew.
func (r *reader) startAnew(id kadm.TopicID, from int64) {
	r.src.logger().Warn("a topic was deleted and made anew", "topic", r.topic, "partition", r.partition, "read", r.next, "goingOnAt", from)
	r.place.id, r.epoch = id, -1
	if r.end >= 0 {
		r.next = r.end // what was to be read is gone
		return
	}
	r.first, r.next = from, from
}
