package kafkaio

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafkautil"
)

// A trailingNonDataOffsets is an offset range [from, to) at the end of a partition that has no visible records, for
// example because their transaction was aborted.
type trailingNonDataOffsets struct{ from, to int64 }

// skipTrailingEmptyOffsets advances the position past offsets at the end of the partition that have no visible records.
// The client skips such offsets too, but the reader would notice only when the next record arrives, which another
// producer's open transaction may delay. The reader therefore fetches the offsets itself. It does so in the background,
// because a broker may throttle the request for a long time.
func (r *reader) skipTrailingEmptyOffsets() {
	if t := r.queue.emptyOffsets.Swap(nil); t != nil && t.from == r.next {
		r.next = t.to
		if r.end >= 0 {
			r.next = min(r.next, r.end)
		}
	}
	if r.consecutiveWaitTimeouts < maxEmptyWaits || !r.isLagging() {
		return
	}
	r.consecutiveWaitTimeouts = 0 // restart the count, to give the client time to fetch records before the next probe
	f, q, from := r.fetcher, r.queue, r.partitionCursor
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closing || q.probingEmptyOffsets {
		return
	}
	q.probingEmptyOffsets = true
	f.backgroundRequests.Go(func() {
		to := f.offsetAfterEmptyRange(from, q.endOffset.Load())
		f.mu.Lock()
		defer f.mu.Unlock()
		q.probingEmptyOffsets = false
		if to > from.next {
			q.emptyOffsets.Store(&trailingNonDataOffsets{from.next, to})
		}
	})
}

// offsetAfterEmptyRange skips the offsets without visible records that begin at p.next, and returns the following
// offset. The result does not exceed the given end offset.
func (f *fetcher) offsetAfterEmptyRange(p partitionCursor, end int64) int64 {
	ctx, cancel := context.WithTimeout(f.ctx, kafkautil.RequestTimeout)
	defer cancel()
	for p.next < end {
		next := f.probeNextOffset(ctx, p)
		if next <= p.next { // the probe found records or failed; the client's own fetch delivers either result
			break
		}
		p.next = next
	}
	return min(p.next, end)
}

// probeNextOffset sends one fetch request at offset p.next. If the response has no visible records, it returns the
// first offset that the response does not cover. Otherwise it returns p.next.
func (f *fetcher) probeNextOffset(ctx context.Context, p partitionCursor) int64 {
	leader, _, err := f.client.PartitionLeader(p.topic, p.partition)
	if err != nil || leader < 0 {
		return p.next
	}
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = p.partition, p.next, maxPartitionBytes
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.TopicID = p.topic, p.id
	topic.Partitions = append(topic.Partitions, partition)
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(maxFetchWait.Milliseconds()), 1, maxPartitionBytes
	req.Topics = append(req.Topics, topic)
	isolation := kgo.ReadUncommitted()
	if !f.readUncommitted {
		req.IsolationLevel, isolation = 1, kgo.ReadCommitted()
	}
	f.store.probeFetchesInFlight.Add(1)
	defer f.store.probeFetchesInFlight.Add(-1)
	resp, err := req.RequestWith(ctx, f.client.Broker(int(leader)))
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return p.next
	}
	opts := kgo.ProcessFetchPartitionOpts{Offset: p.next, IsolationLevel: isolation, Topic: p.topic, Partition: p.partition}
	got, next := kgo.ProcessFetchPartition(opts, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	if got.Err != nil || len(got.Records) > 0 {
		return p.next
	}
	return next
}
