package kafkaio

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafkautil"
)

// This file determines whether a reader has caught up with its partition. An empty fetch response does not prove
// that: a broker also sends one to a throttled client, or when other partitions fill the response. The fetcher
// therefore polls the leaders for end offsets and compares them with the reader's position.
//
// The end offset of a reader of committed records stops at the first open transaction, and hides the committed records of
// other producers after it. Such a reader was at the end only once it has passed a high watermark.

// A highWatermark is the end of a partition including open transactions, and the time at which it was requested.
type highWatermark struct {
	offset   int64
	polledAt time.Time
}

const (
	// endPollInterval is the minimum interval between end offset requests. They are sent that often only while a reader
	// has no records.
	endPollInterval = 2 * maxFetchWait
	// endOffsetTTL is how long an end offset stays valid. If the broker has not reported a newer one by then, the
	// partition may have more records.
	endOffsetTTL = 8 * maxFetchWait
)

// pollEndOffsets requests the partitions' end offsets in the background, at most once per endPollInterval.
func (f *fetcher) pollEndOffsets() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closing || f.pollingEndOffsets || time.Since(f.lastEndOffsetPoll) < endPollInterval {
		return
	}
	f.pollingEndOffsets, f.lastEndOffsetPoll = true, time.Now()
	req := f.endOffsetsRequest(f.readUncommitted)
	uncommittedReq := f.endOffsetsRequest(true)
	f.backgroundRequests.Go(func() { f.updateEndOffsets(req, uncommittedReq) })
}

// endOffsetsRequest builds a request for the end offsets of all partitions that have readers.
func (f *fetcher) endOffsetsRequest(uncommitted bool) *kmsg.ListOffsetsRequest {
	const latest = -1
	topics := map[string][]kmsg.ListOffsetsRequestTopicPartition{}
	for k := range f.queues {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = k.partition, latest
		topics[k.topic] = append(topics[k.topic], p)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1 // a consumer, not a replica
	if !uncommitted {
		req.IsolationLevel = 1
	}
	for name, partitions := range topics {
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic, t.Partitions = name, partitions
		req.Topics = append(req.Topics, t)
	}
	return req
}

// updateEndOffsets records the end offsets and high watermarks. Partitions whose leader does not respond are unchanged.
func (f *fetcher) updateEndOffsets(req, uncommittedReq *kmsg.ListOffsetsRequest) {
	polledAt := time.Now()
	ctx, cancel := context.WithTimeout(f.ctx, kafkautil.RequestTimeout)
	defer cancel()

	// The requests are concurrent, so that an unreachable broker delays the poll only once.
	var uncommittedShards []kgo.ResponseShard
	var second sync.WaitGroup
	if !f.readUncommitted {
		second.Go(func() { uncommittedShards = f.client.RequestSharded(ctx, uncommittedReq) })
	}
	shards := f.client.RequestSharded(ctx, req)
	f.failUnknownPartitions(shards)
	f.reportOutages(shards)
	second.Wait()
	if f.readUncommitted {
		uncommittedShards = shards
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.pollingEndOffsets = false
	f.forEachListedOffset(shards, func(q *partitionQueue, offset int64) {
		q.advanceEndOffset(offset)
		q.endOffsetPolledAt.Store(&polledAt)
	})
	f.forEachListedOffset(uncommittedShards, func(q *partitionQueue, offset int64) {
		q.recordHighWatermark(highWatermark{offset, polledAt})
	})
}

// recordHighWatermark updates stableAt. The caller holds the fetcher's lock.
func (q *partitionQueue) recordHighWatermark(latest highWatermark) {
	end := q.endOffset.Load()
	switch awaited := q.unstableEnd; {
	case end >= latest.offset:
		q.stableAt.Store(&latest.polledAt)
		q.unstableEnd = nil
	case awaited == nil:
		q.unstableEnd = &latest
	case end >= awaited.offset: // with overlapping transactions, the end offset never reaches the latest high watermark
		q.stableAt.Store(&awaited.polledAt)
		q.unstableEnd = &latest
	}
}

// forEachListedOffset calls fn for each partition with a reader whose leader has answered.
func (f *fetcher) forEachListedOffset(shards []kgo.ResponseShard, fn func(q *partitionQueue, offset int64)) {
	for _, shard := range shards {
		resp, ok := shard.Resp.(*kmsg.ListOffsetsResponse)
		if shard.Err != nil || !ok {
			continue
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if q := f.queues[partitionKey{t.Topic, p.Partition}]; q != nil && p.ErrorCode == 0 && p.Offset >= 0 {
					fn(q, p.Offset)
				}
			}
		}
	}
}

// isLagging reports whether the partition is known to have records after the reader's position.
func (r *reader) isLagging() bool {
	return r.openBatch.remainingRecords > 0 || len(r.batch) > 0 || r.next < r.queue.endOffset.Load()
}

// mayHaveUnreadRecords reports whether the partition has unread records or its end offset is out of date. In either case
// the partition must not be treated as idle.
func (r *reader) mayHaveUnreadRecords() bool {
	if r.queue == nil {
		return false
	}
	polledAt := r.queue.endOffsetPolledAt.Load()
	return polledAt == nil || time.Since(*polledAt) > endOffsetTTL || r.isLagging()
}

// MarkBacklog implements source.Backlogged. It records the end offset up to which a drain must read.
func (r *reader) MarkBacklog(ctx context.Context) error {
	if r.backlogEndOffset = r.end; r.end >= 0 || r.queue == nil { // the reader is bounded, or the topic was deleted
		return nil
	}
	b, err := r.src.currentOffsetBounds(ctx, r.partitionCursor)
	if err != nil {
		return err
	}
	if r.backlogEndOffset, err = lookupListedOffset(b.endOffsets, &r.partitionCursor); err != nil {
		return r.src.withRemedy(err)
	}
	r.queue.advanceEndOffset(r.backlogEndOffset)
	return nil
}

// BacklogRead implements source.Backlogged. It reports whether the reader has reached the offset set by MarkBacklog.
func (r *reader) BacklogRead() bool { return r.next >= r.backlogEndOffset || r.queue == nil }

// CaughtUp implements source.CaughtUp. It returns how long ago the reader was known to be at the partition's end.
func (r *reader) CaughtUp() (ago time.Duration, known bool) {
	if r.queue == nil { // the topic was deleted
		return time.Since(r.deletedAt), true
	}
	stableAt := r.queue.stableAt.Load() // load before the end offset, so that the offset is at least as recent
	if stableAt == nil || r.isLagging() {
		return 0, false
	}
	return time.Since(*stableAt), true
}
