package kafkaio

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/model/source"
)

// This file discovers partitions and topics that are added while a job runs.

const (
	// defaultDiscoveryInterval is the interval between checks for new partitions while the watermark does not advance.
	defaultDiscoveryInterval = 30 * time.Second
	// These are the intervals between checks for new partitions while the watermark advances; each advance waits for a
	// check. Checks for a topic pattern are less frequent, because they list all topics of the cluster.
	topicDiscoveryInterval   = 100 * time.Millisecond
	patternDiscoveryInterval = time.Second
)

// RefreshEvery implements source.Growing. It returns the partition discovery interval.
func (s *topicSource) RefreshEvery() time.Duration {
	every := s.ReadOptions.RefreshEvery
	switch {
	case s.ToEnd, len(s.Partitions) > 0, every < 0:
		return 0
	case every == 0:
		return defaultDiscoveryInterval
	}
	return every
}

// ListEvery implements source.Partitioned. It returns the partition discovery interval that applies while a watermark
// advance is waiting for discovery.
func (s *topicSource) ListEvery() time.Duration {
	if s.Pattern != "" {
		return min(s.RefreshEvery(), patternDiscoveryInterval)
	}
	return min(s.RefreshEvery(), topicDiscoveryInterval)
}

// NewSplits implements source.Growing. It returns a split for each newly discovered partition.
func (s *topicSource) NewSplits(ctx context.Context, known func(id string) bool) (splits []source.Split, err error) {
	if s.hasNoNewPartitions(ctx, known) {
		return nil, nil
	}
	err = s.retryStaleMetadata(ctx, s.confirmDeleted, func() (err error) {
		splits, err = s.listNewSplits(ctx, Earliest(), known)
		return err
	})
	return splits, err
}

// hasNoNewPartitions reports whether all partitions are already known, using one metadata request on a reader's
// connection. If this process has no reader or the response is unexpected, it returns false, and the caller lists all
// partitions.
func (s *topicSource) hasNoNewPartitions(ctx context.Context, known func(id string) bool) bool {
	f := s.borrowFetcher()
	if f == nil {
		return false
	}
	defer s.releaseFetcher(f)
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	for _, topic := range s.Topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	resp, err := req.RequestWith(ctx, f.client)
	if err != nil {
		return false
	}
	pattern, err := s.topicPattern()
	if err != nil {
		return false
	}
	var cursors []partitionCursor
	for _, t := range resp.Topics {
		switch {
		case t.Topic == nil:
			return false
		case s.Pattern != "" && (t.IsInternal || !pattern.MatchString(*t.Topic)):
			continue
		case s.OnGap != GapFails && isUnknownTopic(kerr.ErrorForCode(t.ErrorCode)):
			continue
		case t.ErrorCode != 0:
			return false
		}
		for _, p := range t.Partitions {
			cursors = append(cursors, partitionCursor{topic: *t.Topic, partition: p.Partition, id: t.TopicID})
			if !known(cursors[len(cursors)-1].splitID()) {
				return false
			}
		}
	}
	s.failRecreatedTopics(cursors)
	return true
}
