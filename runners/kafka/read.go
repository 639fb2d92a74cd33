package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
)

// This file reads partitions of the application's topics.

// An offsetRange is the offset range [begin, end).
type offsetRange struct{ begin, end int64 }

// errStopReadingPartition is returned by the take callback of readCommitted to stop reading a partition before the given
// record. The done callback is then not called for that partition.
var errStopReadingPartition = errors.New("the partition is read elsewhere")

// readCommitted reads the committed records in the given offset ranges. It waits for any open transactions in those
// ranges to end (rule 3 in doc.go). It calls the done callback for each partition that it has read completely.
func (a *application) readCommitted(ctx context.Context, topic string, spans map[int32]offsetRange, visit func(*kgo.Record) error, done func(int32)) error {
	from := map[int32]kgo.Offset{}
	for p, s := range spans {
		if s.begin >= s.end {
			done(p)
		} else {
			from[p] = kgo.NewOffset().At(s.begin)
		}
	}
	if len(from) == 0 {
		return nil
	}
	cl, err := a.newConsumer(topic, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(50*time.Millisecond), kgo.FetchMaxPartitionBytes(8<<20),
		kgo.KeepControlRecords(), // the record at the last offset may be a control record
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return err
	}
	defer cl.close()
	cl.add(from)
	drop := func(p int32) {
		delete(from, p)
		cl.pause(p)
	}
	for len(from) > 0 {
		fetches := cl.client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("reading topic %s: %w", topic, a.addRequiredACLToError(err, "READ"))
		}
		for r := range fetches.RecordsAll() {
			if _, reads := from[r.Partition]; !reads {
				continue
			}
			var err error
			if r.Offset < spans[r.Partition].end && !r.Attrs.IsControl() {
				err = visit(r)
			}
			switch {
			case err == errStopReadingPartition:
				drop(r.Partition)
			case err != nil:
				return err
			case r.Offset+1 >= spans[r.Partition].end:
				drop(r.Partition)
				done(r.Partition)
			}
		}
	}
	return nil
}

// staleOffsetTimeout is how long brokers may report an end offset below a committed one. A broker that has lost contact with
// the controller is replaced as a leader after 9 seconds by default. Tests shorten it.
var staleOffsetTimeout = 30 * time.Second

// offsetRanges returns the offset ranges of some partitions, up to their high watermarks. minEndOffsets gives, for
// each partition, an offset that is known to be committed. A lower end offset must have come from a former partition
// leader, so the request is then retried (rule 11 in doc.go).
func (a *application) offsetRanges(ctx context.Context, topic string, minEndOffsets map[int32]int64) (map[int32]offsetRange, error) {
	for start := time.Now(); ; {
		spans, err := a.listOffsetRanges(ctx, topic, slices.Sorted(maps.Keys(minEndOffsets)))
		if err != nil {
			return nil, err
		}
		err = a.checkOffsetRanges(topic, spans, minEndOffsets)
		if err == nil || time.Since(start) >= staleOffsetTimeout {
			return spans, err
		}
		if !ctxtime.Sleep(ctx, 100*time.Millisecond) {
			return nil, fmt.Errorf("topic %s may have a new leader: %v", topic, context.Cause(ctx))
		}
	}
}

func (a *application) checkOffsetRanges(topic string, spans map[int32]offsetRange, least map[int32]int64) error {
	for _, p := range slices.Sorted(maps.Keys(spans)) {
		switch s := spans[p]; {
		case s.end < least[p]:
			return keygroup.MarkPermanent(fmt.Errorf("partition %d of topic %s ends at offset %d, but records up to offset %d were committed; %s; to start from scratch, %s", p, topic, s.end, least[p], a.lostRecordsAdvice(), a.resetAdvice()))
		case s.end > 0 && s.begin >= s.end && topic != a.blocksTopic():
			return keygroup.MarkPermanent(fmt.Errorf("all records of partition %d of topic %s were deleted, so the application's state is lost; to start from scratch, %s", p, topic, a.resetAdvice()))
		}
	}
	return nil
}

// lostRecordsAdvice explains a log that is shorter than its committed position.
func (a *application) lostRecordsAdvice() string {
	return "either a broker is cut off from the controller, or the cluster has lost records, as after an unclean leader election. " +
		"Restart when all brokers are healthy. To continue from the older state, which loses or duplicates results, stop all workers and delete the consumer group " + a.App
}

func (a *application) listOffsetRanges(ctx context.Context, topic string, partitions []int32) (map[int32]offsetRange, error) {
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	spans := map[int32]offsetRange{}
	return spans, kafkautil.Retry(ctx, func() error {
		first, err := a.admin.ListStartOffsets(ctx, topic) // list starts first, so that a concurrent purge cannot move them past the ends
		if err != nil {
			return markUnknownTopicRetriable(err)
		}
		last, err := a.admin.ListEndOffsets(ctx, topic)
		if err != nil {
			return markUnknownTopicRetriable(err)
		}
		for _, p := range partitions {
			begin, ok := first.Lookup(topic, p)
			end, hasEnd := last.Lookup(topic, p)
			if !ok || !hasEnd {
				return markUnknownTopicRetriable(fmt.Errorf("topic %s has no partition %d: %w", topic, p, kerr.UnknownTopicOrPartition))
			}
			if err := cmp.Or(begin.Err, end.Err); err != nil {
				return markUnknownTopicRetriable(fmt.Errorf("topic %s: %w", topic, err))
			}
			spans[p] = offsetRange{begin.Offset, end.Offset}
		}
		return nil
	})
}
