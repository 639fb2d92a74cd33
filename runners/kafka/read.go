package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/brokers"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
)

// This file reads partitions of the app's topics.

// A span has the offsets from begin up to end.
type span struct{ begin, end int64 }

// errElsewhere is what take returns to end the reading of a partition before its record. Done is not called then.
var errElsewhere = errors.New("the partition is read elsewhere")

// read reads the committed records of some partitions. So it waits for the transactions that are open in their spans (rule 3). It
// calls done for each partition that is read.
func (a *app) read(ctx context.Context, topic string, spans map[int32]span, take func(*kgo.Record) error, done func(int32)) error {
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
	cl, err := a.consume(topic, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(50*time.Millisecond), kgo.FetchMaxPartitionBytes(8<<20),
		kgo.KeepControlRecords(), // the last offset may be that of one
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
			return fmt.Errorf("reading topic %s: %w", topic, err)
		}
		for r := range fetches.RecordsAll() {
			if _, reads := from[r.Partition]; !reads {
				continue
			}
			var err error
			if r.Offset < spans[r.Partition].end && !r.Attrs.IsControl() {
				err = take(r)
			}
			switch {
			case err == errElsewhere:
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

// spans returns what some partitions have now, up to their high watermarks.
func (a *app) spans(ctx context.Context, topic string, partitions []int32) (map[int32]span, error) {
	ctx, cancel := context.WithTimeout(ctx, brokers.AnswerLimit)
	defer cancel()
	spans := map[int32]span{}
	return spans, brokers.Retried(ctx, func() error {
		first, err := a.admin.ListStartOffsets(ctx, topic) // before the end, so that it is not beyond that by a purge
		if err != nil {
			return err
		}
		last, err := a.admin.ListEndOffsets(ctx, topic)
		if err != nil {
			return err
		}
		for _, p := range slices.Sorted(slices.Values(partitions)) {
			begin, ok := first.Lookup(topic, p)
			end, also := last.Lookup(topic, p)
			switch err := cmp.Or(begin.Err, end.Err); {
			case !ok || !also || errors.Is(err, kerr.UnknownTopicOrPartition): // not all brokers may know it yet
				return fmt.Errorf("topic %s has no partition %d: %w", topic, p, kerr.LeaderNotAvailable)
			case err != nil:
				return fmt.Errorf("topic %s: %w", topic, err)
			case end.Offset > 0 && begin.Offset >= end.Offset:
				return keygroup.Permanent(fmt.Errorf("something has deleted all records of partition %d of topic %s, so the app's state is gone; to begin anew, %s", p, topic, a.anew()))
			}
			spans[p] = span{begin.Offset, end.Offset}
		}
		return nil
	})
}
