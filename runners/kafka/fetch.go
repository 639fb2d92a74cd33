package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
)

// runFetchLoop delivers fetched records to the groupWorkers. Only this loop changes the set of fetched partitions, and
// only between polls. If a key group is reopened, its new groupWorker therefore never receives a record that was
// fetched for the old one.
func (s *session) runFetchLoop() error {
	fetched, paused, starts := map[int32]*groupWorker{}, map[int32]bool{}, map[int32]int64{}
	for s.ctx.Err() == nil {
		s.updateFetches(fetched, paused, starts)
		fetches := s.fetcher.pollUntil(s.ctx, s.fetchesChanged)
		errs := fetches.Errors()
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			start, first := starts[p.Partition]
			if !first || len(p.Records) == 0 {
				return
			}
			delete(starts, p.Partition)
			if err := kafkautil.CheckStartOffset(p.FetchPartition, start); err != nil {
				errs = append(errs, kgo.FetchError{Partition: p.Partition, Err: err})
			}
		})
		for _, e := range errs {
			u := fetched[e.Partition]
			if u != nil && u.ctx.Err() != nil { // ignore the error: the key group's new owner may have deleted the records
				continue
			}
			if !errors.Is(e.Err, context.Canceled) {
				return s.annotateBlocksTopicGap(u, fmt.Errorf("reading partition %d of topic %s: %w", e.Partition, s.blocksTopic(), s.addRequiredACLToError(e.Err, "READ")))
			}
		}
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if u := fetched[p.Partition]; u != nil && len(p.Records) > 0 {
				u.fetchQueue.put(p.Records)
				u.wake.send()
			}
		})
	}
	return nil
}

// updateFetches makes the client fetch the partitions of the open key groups, and pauses the partitions whose queue of
// fetched records is full. It records the offset at which each fetch began in the starts map.
func (s *session) updateFetches(fetched map[int32]*groupWorker, paused map[int32]bool, starts map[int32]int64) {
	var removed, pause, resume []int32
	from := map[int32]kgo.Offset{}
	s.mu.Lock()
	for g, u := range fetched {
		if s.workers[int(g)] != u {
			removed = append(removed, g)
			delete(fetched, g)
		}
	}
	for _, u := range s.workers {
		g := int32(u.index)
		if u.isOpen && fetched[g] == nil {
			fetched[g], starts[g], from[g] = u, u.committedPosition.nextOffset, kgo.NewOffset().At(u.committedPosition.nextOffset)
		}
		switch full := u.fetchQueue.isFull(); {
		case full && !paused[g]:
			pause, paused[g] = append(pause, g), true
		case !full && paused[g]:
			resume, paused[g] = append(resume, g), false
		}
	}
	s.mu.Unlock()
	if removed != nil {
		s.fetcher.remove(removed...)
	}
	if pause != nil {
		s.fetcher.pause(pause...)
	}
	if resume != nil {
		s.fetcher.resume(resume...)
	}
	if len(from) > 0 {
		s.fetcher.add(from)
	}
}

// A fetchedRecordQueue queues the fetched records of a key group.
type fetchedRecordQueue struct {
	mu      sync.Mutex
	records []*kgo.Record
	bytes   int
	limit   int // the size at which fetching pauses

	// See shufflebacklog.go.
	hasFetched    bool  // a fetch has returned records; a new owner always gets its own announcement
	elements      int64 // elements in records
	takenElements int64 // unprocessed elements in the record that the last call of take returned
	endOffset     int64 // the partition's end offset when the queue was last long
}

// maxFetchQueueBytes limits a key group's queue of fetched records. The limit may be lower if the worker has a memory
// budget.
const maxFetchQueueBytes = 8 << 20

func (b *fetchedRecordQueue) put(records []*kgo.Record) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.records, b.hasFetched = append(b.records, records...), true
	for _, r := range records {
		b.bytes += len(r.Value)
		b.elements += elementCount(r)
	}
}

// take returns the next record, or nil. The bool reports that the queue has just stopped being full.
func (b *fetchedRecordQueue) take() (r *kgo.Record, becameNonFull bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.takenElements = 0; len(b.records) == 0 {
		return nil, false
	}
	r, b.records[0], b.records = b.records[0], nil, b.records[1:]
	b.bytes -= len(r.Value)
	b.takenElements = elementCount(r)
	b.elements -= b.takenElements
	return r, b.bytes < b.limit && b.bytes+len(r.Value) >= b.limit
}

func (b *fetchedRecordQueue) isFull() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bytes >= b.limit
}

// oldestRecordAge returns the age of the oldest queued record.
func (b *fetchedRecordQueue) oldestRecordAge(now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.records) == 0 {
		return 0
	}
	return max(0, now.Sub(b.records[0].Timestamp))
}
