package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/model/source"
)

// This file determines whether a topic exists. A single broker's metadata may be stale, for example just after a
// restart, so a topic counts as deleted only if all brokers report it unknown several times in a row.

const (
	// deletionConfirmations is the number of consecutive rounds of metadata requests in which a topic must be unknown to
	// all brokers.
	deletionConfirmations = 6
	// metadataRetryInterval is the delay between rounds of metadata requests.
	metadataRetryInterval = time.Second
	// maxMetadataAttempts limits the rounds spent waiting for brokers to agree.
	maxMetadataAttempts = 30
	// deletionTTL is how long the confirmation that a topic was deleted is cached for the topic's other partitions.
	deletionTTL = 10 * time.Second
)

// An unknownPartitionError reports that a partition is unknown to one broker. Other brokers may have it.
type unknownPartitionError struct {
	topic     string
	partition int32
	id        kadm.TopicID // if set, other topics with the same name are ignored
	error
}

func (e *unknownPartitionError) Unwrap() error { return e.error }

// wrapUnknownPartition wraps an unknown-topic error in an unknownPartitionError for the partition. It returns other errors unchanged.
func wrapUnknownPartition(topic string, partition int32, err error) error {
	if !isUnknownTopic(err) {
		return err
	}
	return &unknownPartitionError{topic: topic, partition: partition, error: err}
}

// isUnknownTopic reports whether err means that a topic does not exist.
func isUnknownTopic(err error) bool {
	return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID)
}

// retryStaleMetadata retries a request that fails with an unknownPartitionError, because the broker's metadata may be
// stale. It stops retrying once the first callback confirms that the partition does not exist.
func (c Cluster) retryStaleMetadata(ctx context.Context, isMissing func(context.Context, *unknownPartitionError) (bool, error), request func() error) error {
	var unknown *unknownPartitionError
	for range maxMetadataAttempts {
		err := request()
		if !errors.As(err, &unknown) {
			return err
		}
		if is, cause := isMissing(ctx, unknown); cause != nil {
			return cause
		} else if is {
			return err
		}
		if err := c.waitBeforeRetry(ctx); err != nil {
			return err
		}
	}
	return fmt.Errorf("kafkaio: brokers disagree on whether partition %d of topic %q exists: check that all brokers can reach the controller", unknown.partition, unknown.topic)
}

// waitBeforeRetry waits before the next metadata request.
func (c Cluster) waitBeforeRetry(ctx context.Context) error {
	every := metadataRetryInterval
	if c.retryInterval > 0 {
		every = c.retryInterval
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(every):
		return nil
	}
}

// isMissingOnReachableBrokers reports whether a partition is unknown to all brokers that respond. This weaker check
// suffices at startup, when an unknown topic usually means a misspelled name.
func (c Cluster) isMissingOnReachableBrokers(ctx context.Context, u *unknownPartitionError) (bool, error) {
	count, err := c.maxPartitions(ctx, u, 0)
	return int(u.partition) >= count, err
}

// isMissingOnAllBrokers reports whether a partition is unknown to all brokers. Unlike confirmDeleted, it needs only one
// response from each broker, so it suits operations that will soon be repeated anyway.
func (c Cluster) isMissingOnAllBrokers(ctx context.Context, u *unknownPartitionError) (bool, error) {
	count, err := c.maxPartitions(ctx, u, 1)
	return int(u.partition) >= count, err
}

// confirmDeleted reports whether a partition was deleted. The result is cached per topic.
func (s *topicSource) confirmDeleted(ctx context.Context, u *unknownPartitionError) (bool, error) {
	s.deletionMu.Lock()
	defer s.deletionMu.Unlock()
	key := topicKey{u.topic, u.id}
	if j := s.deletionChecks[key]; time.Since(j.observedAt) < deletionTTL && int(u.partition) >= j.count {
		return true, nil
	}
	count, err := s.maxPartitions(ctx, u, deletionConfirmations)
	if err != nil || int(u.partition) < count {
		return false, err
	}
	if s.deletionChecks == nil {
		s.deletionChecks = map[topicKey]partitionCount{}
	}
	s.deletionChecks[key] = partitionCount{time.Now(), count}
	return true, nil
}

type topicKey struct {
	name string
	id   kadm.TopicID // may be zero
}

// A partitionCount is the largest number of partitions that any broker reported for a topic at a given time.
type partitionCount struct {
	observedAt time.Time
	count      int
}

// maxPartitions returns the largest partition count that any broker reports for u's topic. It polls all brokers until
// one of them has u's partition, or until every broker has responded the given number of times. If that number is 0, it
// polls once, even if some brokers do not respond.
func (c Cluster) maxPartitions(ctx context.Context, u *unknownPartitionError, times int) (count int, err error) {
	cl, err := c.newCheckedClient(ctx)
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	for range times + maxMetadataAttempts {
		reported, all := queryAllBrokers(ctx, cl, u.topic)
		for _, t := range reported {
			if u.id == t.TopicID || u.id == (kadm.TopicID{}) {
				count = max(count, len(t.Partitions))
			}
		}
		if all {
			times--
		}
		if int(u.partition) < count || times <= 0 {
			return count, nil
		}
		if err := c.waitBeforeRetry(ctx); err != nil {
			return 0, err
		}
	}
	return 0, fmt.Errorf("kafkaio: cannot determine whether topic %q was deleted, because some brokers do not respond", u.topic)
}

// checkAllPartitionsListed returns an unknownPartitionError if any broker reports a partition that is missing from the
// given splits.
func (s *topicSource) checkAllPartitionsListed(ctx context.Context, splits []source.Split) error {
	cl, err := s.newCheckedClient(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	pattern, err := s.topicPattern()
	if err != nil {
		return err
	}
	found := map[string]int{}
	for _, split := range splits {
		p, err := decodePartitionCursor(split)
		if err != nil {
			return err
		}
		found[p.topic]++
	}
	reported, _ := queryAllBrokers(ctx, cl, s.Topics...)
	for _, t := range reported {
		name := *t.Topic
		if n := found[name]; len(t.Partitions) > n && (s.Pattern == "" || pattern.MatchString(name) && !t.IsInternal) {
			return wrapUnknownPartition(name, int32(n), kerr.UnknownTopicOrPartition)
		}
	}
	return nil
}

// queryAllBrokers requests metadata for the given topics from every broker; an empty list means all topics. It returns
// the topics that were reported without an error, and whether every broker responded.
func queryAllBrokers(ctx context.Context, cl *kgo.Client, topics ...string) (reported []kmsg.MetadataResponseTopic, all bool) {
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	query := func(requestor kmsg.Requestor) []kmsg.MetadataResponseTopic {
		req := kmsg.NewPtrMetadataRequest()
		for _, topic := range topics {
			t := kmsg.NewMetadataRequestTopic()
			t.Topic = &topic
			req.Topics = append(req.Topics, t)
		}
		resp, err := req.RequestWith(ctx, requestor)
		if err != nil {
			return nil
		}
		return resp.Topics
	}
	first := query(cl) // also discovers the brokers
	brokers := cl.DiscoveredBrokers()
	all = len(first) > 0 && len(brokers) > 0
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, b := range brokers {
		wg.Go(func() {
			response := query(b)
			mu.Lock()
			defer mu.Unlock()
			all = all && len(response) > 0
			for _, t := range response {
				switch err := kerr.ErrorForCode(t.ErrorCode); {
				case err == nil:
					reported = append(reported, t)
				case !isUnknownTopic(err):
					all = false // the topic exists, or access is denied
				}
			}
		})
	}
	wg.Wait()
	return reported, all
}
