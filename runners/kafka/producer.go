package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
)

// This file manages the session's transactional producer.
//
// A delayed EndTxn request must not commit part of a later transaction, so the later transaction needs a higher
// producer epoch (rule 10 in doc.go). Clusters with transaction.version 2 (KIP-890) raise the epoch at the end of every
// transaction. Older clusters raise it only when a producer registers, so the session registers a new producer after
// any request that got no response.

func (s *session) openProducer() error {
	unanswered := new(kafkautil.UnansweredRequests)
	producer, err := s.newClient(kgo.ClientID(s.name), kgo.TransactionalID(s.name), kgo.TransactionTimeout(transactionTimeout), kgo.WithHooks(unanswered),
		kgo.RecordPartitioner(sinkPartitioner{s}), kgo.WithCompressor(lz4BatchCompressor{}), kgo.ProducerBatchMaxBytesFn(s.batchLimits.Limit),
		kgo.ManualFlushing(), kgo.MaxBufferedRecords(1<<30))
	if err != nil {
		return err
	}
	if s.producer != nil {
		s.producer.Close()
	}
	s.producer, s.unansweredRequests = producer, unanswered
	return nil
}

// initProducerEpoch registers the producer if necessary, so that its epoch is higher than that of any request that got
// no response. The caller holds the transaction lock.
//
// The cluster retains a transactional ID for a week, so a worker without key groups does not register.
func (s *session) initProducerEpoch(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, transactionTimeout/2) // a new cluster must create its transaction log first
	defer cancel()
	if s.unansweredRequests.Any() { // rule 10
		if err := s.openProducer(); err != nil {
			return err
		}
	}
	if _, _, err := s.producer.ProducerID(ctx); err != nil {
		return fmt.Errorf("registering the transactional producer: %w", err)
	}
	return nil
}

// A sinkPartitioner is a partitioner that delegates sink records to their sink's Route. Other records already have a
// partition.
type sinkPartitioner struct{ *session }

func (r sinkPartitioner) ForTopic(string) kgo.TopicPartitioner { return r }

func (sinkPartitioner) RequiresConsistency(*kgo.Record) bool { return true }

func (r sinkPartitioner) Partition(rec *kgo.Record, n int) int {
	route, ok := rec.Context.(*kafkautil.Route)
	if !ok {
		return int(rec.Partition)
	}
	partition, err := route.Partition(rec, n)
	if err != nil {
		r.cancel(pipelineError{error: route.Explain(err)})
		return -1
	}
	return partition
}
