package kafka

import (
	"context"
	"encoding/binary"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
)

// This file measures a key group's backlog. The offsets of APP-blocks do not show it, because a record holds any number
// of elements. The sender therefore stores that number in the record's key, which is used for nothing else.

// elementCountKeys returns the keys for records that hold the given number of elements in total. It apportions the
// elements by record size.
func elementCountKeys(records [][]byte, elements int64) (keys [][]byte) {
	var bytes int64
	for _, r := range records {
		bytes += int64(len(r))
	}
	for _, r := range records {
		share := elements * int64(len(r)) / bytes
		keys, elements, bytes = append(keys, binary.AppendUvarint(nil, uint64(share))), elements-share, bytes-int64(len(r))
	}
	return keys
}

// elementCount returns the number of elements in a record of APP-blocks.
func elementCount(r *kgo.Record) int64 {
	if n, size := binary.Uvarint(r.Key); size > 0 || keygroup.IsBroadcast(r.Value) {
		return int64(n)
	}
	return 1 // an older version of Millrace has written the record
}

// backlog returns the key group's unread input and unprocessed shuffled elements. The caller holds the session's lock.
func (u *groupWorker) backlog() int64 {
	n := u.fetchQueue.unprocessedElements()
	for _, stage := range u.stats {
		n += max(0, stage.Total-stage.Done)
	}
	return n
}

// isBacklogPartial reports whether a new owner has yet to look at the key group's splits or its shuffled records. The
// caller holds the session's lock.
func (u *groupWorker) isBacklogPartial() bool {
	u.fetchQueue.mu.Lock()
	defer u.fetchQueue.mu.Unlock()
	return !u.fetchQueue.hasFetched || slices.ContainsFunc(u.stats, func(s keygroup.StageStatus) bool { return s.LagUnknown })
}

// unprocessedElements counts the elements of the queued records and of the record being processed. It assumes that
// the records that did not fit into the queue have as many elements per offset as the queued ones.
func (b *fetchedRecordQueue) unprocessedElements() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := b.takenElements + b.elements
	if len(b.records) > 0 {
		first, next := b.records[0].Offset, b.records[len(b.records)-1].Offset+1
		n += b.elements * max(0, b.endOffset-next) / (next - first)
	}
	return n
}

// recordPartialProgress records that only the given fraction of r, the last record taken, is unprocessed.
func (b *fetchedRecordQueue) recordPartialProgress(r *kgo.Record, remaining float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.takenElements = int64(math.Ceil(remaining * float64(elementCount(r))))
}

// mayOmitRecords reports whether the queue is so long that fetching may have been paused.
func (b *fetchedRecordQueue) mayOmitRecords() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bytes >= b.limit/2
}

// refreshShuffleEndOffsets updates the end offsets of long queues. After a failure, the backlog is only less accurate.
func (s *session) refreshShuffleEndOffsets() {
	behind := slices.DeleteFunc(s.ownedGroupWorkers(), func(u *groupWorker) bool { return !u.fetchQueue.mayOmitRecords() })
	if len(behind) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(s.ctx, kafkautil.RequestTimeout)
	defer cancel()
	ends, _ := s.admin.ListCommittedOffsets(ctx, s.blocksTopic())
	for _, u := range behind {
		if end, ok := ends.Lookup(s.blocksTopic(), int32(u.index)); ok && end.Err == nil {
			u.fetchQueue.mu.Lock()
			u.fetchQueue.endOffset = end.Offset
			u.fetchQueue.mu.Unlock()
		}
	}
}
