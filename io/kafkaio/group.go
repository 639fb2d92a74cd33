package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/model/source"
)

// Acknowledges implements source.Acknowledging. It reports whether the source commits consumer group offsets.
func (s *topicSource) Acknowledges() bool { return s.Group != "" }

// StartsAtAcknowledged reports whether a job without state skips the records that an earlier job has acknowledged.
func (s *topicSource) StartsAtAcknowledged() bool { return s.Start.at == atCommitted }

// Replayable implements source.Replayable. Records can be read again, because committing an offset does not delete
// them.
func (*topicSource) Replayable() bool { return true }

// ReadSideEffects implements source.SideEffecting. Readers fetch by offset, and never join the group.
func (*topicSource) ReadSideEffects() string { return "" }

// Acknowledge implements source.Acknowledging. It commits the consumer group's offsets.
func (s *topicSource) Acknowledge(ctx context.Context, left []source.Split) error {
	offsets := kadm.Offsets{}
	for _, split := range left {
		p, err := decodePartitionCursor(split)
		if err != nil {
			return err
		}
		offsets.Add(kadm.Offset{Topic: p.topic, Partition: p.partition, At: p.next, LeaderEpoch: -1})
	}
	cl, err := s.newCheckedClient(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	for len(offsets) > 0 {
		err = s.retryStaleMetadata(ctx, s.isMissingOnAllBrokers, func() error { return s.commitGroupOffsets(ctx, kadm.NewClient(cl), offsets) })
		var unknown *unknownPartitionError
		if !errors.As(err, &unknown) {
			break
		}
		err = nil // deleted partitions need no offsets
		maps.DeleteFunc(offsets[unknown.topic], func(p int32, _ kadm.Offset) bool { return p >= unknown.partition })
		if len(offsets[unknown.topic]) == 0 {
			delete(offsets, unknown.topic)
		}
	}
	if errors.Is(err, kerr.UnknownMemberID) {
		return fmt.Errorf("kafkaio: cannot commit offsets: group %s has active consumers; use a dedicated group", s.Group)
	}
	if err != nil {
		return fmt.Errorf("kafkaio: committing the offsets of group %s: %w", s.Group, s.withRemedy(err))
	}
	return nil
}

// commitGroupOffsets commits the consumer group's offsets. If the group coordinator reports partitions as unknown, it
// returns an unknownPartitionError for the first of them.
func (s *topicSource) commitGroupOffsets(ctx context.Context, admin *kadm.Client, offsets kadm.Offsets) error {
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	return kafkautil.Retry(ctx, func() error {
		responses, err := admin.CommitOffsets(ctx, s.Group, offsets)
		if err != nil {
			return err
		}
		for _, o := range responses.Sorted() {
			if isUnknownTopic(o.Err) {
				return wrapUnknownPartition(o.Topic, o.Partition, o.Err)
			}
		}
		return responses.Error()
	})
}
