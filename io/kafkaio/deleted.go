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

// This file handles deleted topics when OnGap allows the job to continue without their records. The partitions of a
// deleted topic remain splits of the source, because the topic may be recreated. A recreated topic is read from its
// first record.

// startFetching starts fetching the partition, unless its topic was deleted.
func (r *reader) startFetching(ctx context.Context) error {
	err := r.src.retryStaleMetadata(ctx, r.src.confirmDeleted, func() error {
		err := wrapUnknownPartition(r.topic, r.partition, r.validateAndFetch(ctx))
		if isUnknownTopic(err) { // refresh the cached bounds before the next attempt
			_, _ = r.src.currentOffsetBounds(ctx, r.partitionCursor)
		}
		return err
	})
	if isUnknownTopic(err) {
		return r.suspendFetching(err)
	}
	return err
}

// suspendFetching stops fetching a partition of a deleted topic. If OnGap is GapFails, it returns err instead.
func (r *reader) suspendFetching(err error) error {
	if r.src.OnGap == GapFails {
		return err
	}
	r.src.logger().Warn("topic was deleted; checking periodically whether it is recreated", "topic", r.topic, "partition", r.partition, "read", r.next, "every", r.src.recheckInterval())
	if r.end >= 0 {
		r.next = r.end
	}
	r.deletedAt = time.Now()
	return r.Close()
}

// recheckInterval is the interval between checks for a deleted topic.
func (s *topicSource) recheckInterval() time.Duration {
	if s.ReadOptions.RefreshEvery > 0 {
		return s.ReadOptions.RefreshEvery
	}
	return defaultDiscoveryInterval
}

// resumeIfRecreated checks whether a deleted topic exists again and, if so, starts fetching it.
func (r *reader) resumeIfRecreated(ctx context.Context) (bool, error) {
	if time.Since(r.deletedAt) < r.src.recheckInterval() {
		return false, nil
	}
	now := time.Now()
	_, err := r.src.currentOffsetBounds(ctx, r.partitionCursor)
	if err == nil {
		if err = r.validateAndFetch(ctx); !isUnknownTopic(err) {
			return true, err
		}
	}
	if isUnknownTopic(err) {
		r.deletedAt = now
	}
	return false, ctx.Err() // if no broker responds, the next Read retries
}

// failRecreatedTopics delivers an error to the readers of topics that were deleted and recreated. Brokers since Kafka
// 3.1 report that error themselves. Older brokers identify topics by name, and return no error if the new topic has the
// requested offset.
func (s *topicSource) failRecreatedTopics(cursors []partitionCursor) {
	s.mu.Lock()
	fetchers := slices.Clone(s.fetchers)
	s.mu.Unlock()
	for _, f := range fetchers {
		for _, p := range cursors {
			if f.hasStaleTopic(p) {
				f.deliver(kgo.FetchTopicPartition{Topic: p.topic, FetchPartition: kgo.FetchPartition{Partition: p.partition, Err: kerr.UnknownTopicID}})
			}
		}
	}
}

// failUnknownPartitions delivers an error to the readers of partitions that the cluster has reported as unknown for a
// while, so that the readers check whether the topic was deleted. The client may never report a deletion, because
// within a fetch session a deleted topic looks like a topic that is being reassigned.
func (f *fetcher) failUnknownPartitions(responses []kgo.ResponseShard) {
	end := func(topic string, partition int32, err error) {
		if isUnknownTopic(err) && f.isEndOffsetStale(partitionKey{topic, partition}) {
			f.deliver(kgo.FetchTopicPartition{Topic: topic, FetchPartition: kgo.FetchPartition{Partition: partition, Err: err}})
		}
	}
	for _, shard := range responses {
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

// isEndOffsetStale reports whether the end offset of a partition is older than endOffsetTTL.
func (f *fetcher) isEndOffsetStale(k partitionKey) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if q := f.queues[k]; q != nil {
		polledAt := q.endOffsetPolledAt.Load()
		return polledAt != nil && time.Since(*polledAt) > endOffsetTTL
	}
	return false
}

// hasStaleTopic reports whether p's topic was recreated while f is still fetching the partition from the old topic.
func (f *fetcher) hasStaleTopic(p partitionCursor) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	id := f.topicIDs[p.topic]
	return f.queues[partitionKey{p.topic, p.partition}] != nil && id != p.id && id != kadm.TopicID{} && p.id != kadm.TopicID{}
}

// resetToRecreatedTopic moves the position to the first record of a recreated topic.
func (r *reader) resetToRecreatedTopic(ctx context.Context, id kadm.TopicID, from int64) {
	r.src.reportRemoval(ctx, &r.partitionCursor).Warn("topic was deleted and recreated", "topic", r.topic, "partition", r.partition, "read", r.next, "goingOnAt", from)
	r.partitionCursor.id, r.leaderEpoch = id, -1
	if r.end >= 0 {
		r.next = r.end // the bounded range no longer exists
		return
	}
	r.startOffset, r.next = from, from
}
