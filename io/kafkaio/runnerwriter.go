package kafkaio

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/model"
)

// This file implements the sink for the Kafka runner when both use the same cluster. The records are part of the
// runner's transaction, so there is nothing to prepare or commit.

// ClusterID implements [kafkautil.Sink]. The Kafka runner uses it to detect that the sink writes to the same cluster.
func (s *topicSink) ClusterID(ctx context.Context) (string, error) {
	if err := s.retryStaleMetadata(ctx, s.isMissingOnReachableBrokers, func() error { return s.checkTopic(ctx, "DESCRIBE") }); err != nil {
		return "", err
	}
	cl, err := s.newLazyClient()
	if err != nil {
		return "", err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	m, err := kadm.NewClient(cl).BrokerMetadata(ctx)
	return m.Cluster, s.withRemedy(err)
}

// NewRoute implements [kafkautil.Sink].
func (s *topicSink) NewRoute(collector *kafkautil.RecordCollector) context.Context {
	return s.newKafkaRunnerWriter(collector).routingCtx
}

// WritesUpserts implements [kafkautil.Sink].
func (s *topicSink) WritesUpserts() bool { return s.Upserts }

// A kafkaRunnerWriter passes the records of one key group to the Kafka runner.
type kafkaRunnerWriter struct {
	sink               *topicSink
	collector          *kafkautil.RecordCollector
	admission          admission
	routingCtx         context.Context
	keyPartitioner     kgo.TopicPartitioner
	keylessRecordCount atomic.Uint32 // counts records without a key
}

func (s *topicSink) newKafkaRunnerWriter(collector *kafkautil.RecordCollector) *kafkaRunnerWriter {
	w := &kafkaRunnerWriter{sink: s, collector: collector, keyPartitioner: kgo.StickyKeyPartitioner(s.Partitioner.hashFunc()).ForTopic("")}
	w.keylessRecordCount.Store(rand.Uint32())
	w.routingCtx = kafkautil.NewRouteContext(s, w.partition, s.withRemedy)
	w.admission = admission{sink: s, limits: collector.Limits, fetchLimit: w.fetchLimit, maxBytes: math.MaxInt32}
	return w
}

func (w *kafkaRunnerWriter) fetchLimit(ctx context.Context, topic string) (int32, error) {
	return w.collector.Limits.Fetch(ctx, w.collector.Client, topic)
}

func (w *kafkaRunnerWriter) partition(r *kgo.Record, n int) (partition int, err error) {
	const recordsPerPartition = 256 // consecutive keyless records per partition
	switch {
	case w.sink.Partition != nil:
		err = engine.CallWithRecover(func() error {
			partition = w.sink.Partition(&Record{Topic: r.Topic, Key: r.Key, Value: r.Value, Headers: r.Headers}, n)
			if partition < 0 || partition >= n {
				return fmt.Errorf("returned partition %d, but the topic has %d partitions", partition, n)
			}
			return nil
		})
		if err != nil {
			err = fmt.Errorf("WriteOptions.Partition: %w", err)
		}
		return partition, err
	case r.Key != nil:
		return w.keyPartitioner.Partition(r, n), nil
	}
	return int(w.keylessRecordCount.Add(1)/recordsPerPartition) % n, nil
}

// Write implements [sink.Writer].
func (w *kafkaRunnerWriter) Write(ctx context.Context, r *Record, m *model.Meta) error {
	out, err := w.admission.admit(ctx, r, m)
	if err != nil {
		return err
	}
	out.Context = w.routingCtx
	w.collector.Add(out)
	return nil
}

func (*kafkaRunnerWriter) Prepare(context.Context) ([]byte, error) { return nil, nil }

func (*kafkaRunnerWriter) Close() error { return nil }
