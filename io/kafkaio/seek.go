package kafkaio

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/model"
)

// seekEventTime returns the offset of each partition's first record whose event time is t or later, or else its end
// offset. The brokers have found the offsets byTimestamp. Those are too early if a record has its event time in a header,
// so the search continues from there. It usually ends at the first record.
func (s *topicSource) seekEventTime(ctx context.Context, cursors []partitionCursor, t model.Timestamp, byTimestamp, ends kadm.ListedOffsets) (kadm.Offsets, error) {
	var found kadm.Offsets
	pending := map[string]map[int32]kgo.Offset{}
	for i := range cursors {
		p := &cursors[i]
		from, _ := lookupListedOffset(byTimestamp, p)
		end, _ := lookupListedOffset(ends, p) // the caller reports a missing partition
		if from >= end {
			found.AddOffset(p.topic, p.partition, end, -1)
			continue
		}
		if pending[p.topic] == nil {
			pending[p.topic] = map[int32]kgo.Offset{}
		}
		pending[p.topic][p.partition] = kgo.NewOffset().At(from)
	}
	if len(pending) == 0 {
		return found, nil
	}

	// The last offset may be that of a transaction's marker, or of an aborted record.
	client, err := s.newLazyClient(kgo.ConsumePartitions(pending), kgo.KeepControlRecords())
	if err != nil {
		return nil, err
	}
	defer client.Close()

	for remaining := len(cursors) - len(found.Sorted()); remaining > 0; {
		limited, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
		fetches := client.PollFetches(limited)
		cancel()
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("searching %s for the time %v: %w", s.describeInput(), t.Time().UTC(), s.withRemedy(err))
		}

		for r := range fetches.RecordsAll() {
			if _, isDone := found.Lookup(r.Topic, r.Partition); isDone {
				continue
			}
			end, _ := ends.Lookup(r.Topic, r.Partition)
			at := takeEventTime(&Record{Headers: r.Headers}, eventTime(r.Timestamp))
			switch {
			case at >= t && !r.Attrs.IsControl():
				found.AddOffset(r.Topic, r.Partition, min(r.Offset, end.Offset), -1)
			case r.Offset+1 >= end.Offset:
				found.AddOffset(r.Topic, r.Partition, end.Offset, -1)
			default:
				continue
			}
			client.PauseFetchPartitions(map[string][]int32{r.Topic: {r.Partition}})
			remaining--
		}
	}
	return found, nil
}
