package kafkautil

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// defaultBatchLimit is the batch size limit for topics whose limit is unknown. It is slightly below the brokers'
// default.
const defaultBatchLimit = 1_000_012

// BatchBytes returns the size that a producer compares with a topic's limit: that of an uncompressed batch with only r.
func BatchBytes(r *kgo.Record) int {
	const (
		batchHeader  = 65 // with the batch's length in the request
		recordHeader = 3  // the attributes, and the deltas of the timestamp and the offset
	)
	withLength := func(n int) int { return kbin.VarlongLen(int64(n)) + n }
	size := recordHeader + withLength(len(r.Key)) + withLength(len(r.Value)) + kbin.VarlongLen(int64(len(r.Headers)))
	for _, h := range r.Headers {
		size += withLength(len(h.Key)) + withLength(len(h.Value))
	}
	return batchHeader + withLength(size)
}

// BatchLimits caches the maximum batch size and the retention of each topic. It is safe for concurrent use.
type BatchLimits struct {
	mu               sync.Mutex
	maxBytesByTopic  map[string]int32
	retentionByTopic map[string]Retention
}

// Limit returns the maximum batch size of a topic.
func (l *BatchLimits) Limit(topic string) int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if bytes, ok := l.maxBytesByTopic[topic]; ok {
		return bytes
	}
	return defaultBatchLimit
}

// IsCached reports whether Fetch was called for a topic.
func (l *BatchLimits) IsCached(topic string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.maxBytesByTopic[topic]
	return ok
}

// Fetch fetches the limit of a topic from the cluster. The client must not have written to the topic yet, because the
// client calls Limit only once per topic. If the limit is unavailable, the default applies.
//
// Fetch returns the limit that applies. The error is nil if the topic does not exist or the user may not describe it,
// because another attempt would have the same result.
func (l *BatchLimits) Fetch(ctx context.Context, cl *kgo.Client, topic string) (int32, error) {
	bytes := int32(defaultBatchLimit)
	var retention Retention
	limited, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	err := Retry(limited, func() error {
		configs, err := kadm.NewClient(cl).DescribeTopicConfigs(limited, topic)
		if err != nil {
			return err
		}
		config, err := configs.On(topic, nil)
		if err != nil || config.Err != nil {
			return cmp.Or(err, config.Err)
		}
		retention = retentionOf(config.Configs)
		for _, c := range config.Configs {
			if n, err := strconv.ParseInt(c.MaybeValue(), 10, 32); c.Key == "max.message.bytes" && err == nil {
				bytes = int32(min(max(n, 512), 1<<30)) // the range that the client accepts
			}
		}
		return nil
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.maxBytesByTopic == nil {
		l.maxBytesByTopic = map[string]int32{}
		l.retentionByTopic = map[string]Retention{}
	}
	l.maxBytesByTopic[topic] = bytes
	l.retentionByTopic[topic] = retention
	if errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.InvalidTopicException) {
		err = nil // the producer reports the cause if it cannot write either
	}
	return bytes, err
}

// Clear empties the cache.
func (l *BatchLimits) Clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.maxBytesByTopic)
	clear(l.retentionByTopic)
}
