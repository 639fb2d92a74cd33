package kafkautil

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/util/stalls"
)

// This file finds open transactions that block readers, with the requests of KIP-664. A partition's leader lists the
// transactions that are open in its log. A transaction's coordinator lists the partitions in which it has yet to write
// a marker. A transaction that only the leader lists never ends by itself.

// TransactionCheckInterval is the interval between calls of [TransactionWatcher.Check]. Tests shorten it.
var TransactionCheckInterval = 5 * time.Second

// abortDelay is how long a coordinator may take to abort an expired transaction. By default, it checks every 10 s.
const abortDelay = 30 * time.Second

// An OpenTransaction is a producer's transaction in one partition.
type OpenTransaction struct {
	// DescribedProducer is the leader's view. Its ProducerID is -1 if the leader does not describe its producers.
	kadm.DescribedProducer
	// Latest is the coordinator's view of the producer's latest transaction, which may be a later one. It is nil if the
	// transactional ID has expired, or the user may not describe it.
	Latest *kadm.DescribedTransaction
}

// IsAbandoned reports whether the coordinator is known to write no more markers to the partition.
func (t OpenTransaction) IsAbandoned() bool {
	return t.Latest != nil && !t.Latest.Topics.Lookup(t.Topic, t.Partition)
}

// IsSuperseded reports whether Latest is known to be a later transaction. The end of a transaction raises the epoch by
// at most one. A later transaction may also have the same epoch, so false proves nothing.
func (t OpenTransaction) IsSuperseded() bool {
	return t.Latest != nil && int(t.Latest.ProducerEpoch) > int(t.ProducerEpoch)+1
}

// DescribeCoordinatorState returns a sentence about the producer's latest transaction.
func (t OpenTransaction) DescribeCoordinatorState() string {
	l := t.Latest
	if l == nil {
		return "Its transactional ID is unknown: the ID has expired, or the user lacks DESCRIBE on it."
	}
	began := ""
	if l.StartTimestamp > 0 {
		began = ", began at " + time.UnixMilli(l.StartTimestamp).UTC().Format(time.RFC3339)
	}
	return fmt.Sprintf("According to broker %d, the latest transaction of %s has epoch %d%s, and is in the state %s.", l.Coordinator, l.TxnID, l.ProducerEpoch, began, l.State)
}

// OpenTransactions returns the open transactions in some partitions, in order. After an error, the list may be
// incomplete.
func OpenTransactions(ctx context.Context, admin *kadm.Client, partitions kadm.TopicsSet) (list []OpenTransaction, err error) {
	before, err := admin.DescribeProducers(ctx, partitions)
	var producers []int64
	before.EachProducer(func(p kadm.DescribedProducer) {
		if p.CurrentTxnStartOffset >= 0 {
			list, producers = append(list, OpenTransaction{DescribedProducer: p}), append(producers, p.ProducerID)
		}
	})
	before.EachPartition(func(p kadm.DescribedProducersPartition) { err = cmp.Or(err, p.Err) })
	if list == nil {
		return nil, err
	}
	listed, listErr := admin.ListTransactions(ctx, producers, nil)
	var described kadm.DescribedTransactions
	if len(listed) > 0 {
		described, listErr = admin.DescribeTransactions(ctx, listed.TransactionalIDs()...)
	}
	for _, d := range described {
		listErr = cmp.Or(listErr, d.Err)
		for i := range list {
			if d.Err == nil && d.ProducerID == list[i].ProducerID {
				list[i].Latest = &d
			}
		}
	}
	// Ask the leaders again, because a transaction that has ended in the meantime would appear abandoned.
	after, afterErr := admin.DescribeProducers(ctx, partitions)
	after.EachPartition(func(p kadm.DescribedProducersPartition) { afterErr = cmp.Or(afterErr, p.Err) })
	list = slices.DeleteFunc(list, func(t OpenTransaction) bool {
		p, ok := after[t.Topic].Partitions[t.Partition].ActiveProducers[t.ProducerID]
		return !ok || p.CurrentTxnStartOffset != t.CurrentTxnStartOffset
	})
	slices.SortFunc(list, func(a, b OpenTransaction) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.CurrentTxnStartOffset, b.CurrentTxnStartOffset))
	})
	return list, errors.Join(err, listErr, afterErr)
}

// A TransactionWatcher finds partitions whose last stable offset is held by an open transaction. It measures ages with
// its own clock, because record timestamps may be event times. It needs only DESCRIBE on the topics; with READ on them
// it names producers, and with DESCRIBE on their transactional IDs it uses their actual timeouts.
type TransactionWatcher struct {
	Client *kgo.Client
	// DefaultTimeout applies to a transaction whose own timeout is unknown.
	DefaultTimeout time.Duration

	held map[topicPartition]heldOffset
}

type topicPartition struct {
	topic     string
	partition int32
}

// A heldOffset is a last stable offset below the partition's end, and the time at which it was first seen.
type heldOffset struct {
	offset int64
	since  time.Time
}

// Check returns a stall for each of the partitions that an earlier call found blocked at the same offset. Failed
// requests only make the result less complete.
func (w *TransactionWatcher) Check(ctx context.Context, partitions kadm.TopicsSet, now time.Time) (list []stalls.Stall) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	if w.held == nil {
		w.held = map[topicPartition]heldOffset{}
	}
	const uncommitted, committed = 0, 1
	ends := w.endOffsets(ctx, partitions, uncommitted) // first, so that new records are not mistaken for an open transaction
	var blocked kadm.TopicsSet
	for p, stable := range w.endOffsets(ctx, partitions, committed) {
		switch h, ok := w.held[p]; {
		case ok && h.offset == stable && stable < ends[p]:
			blocked.Add(p.topic, p.partition)
		case stable < ends[p]:
			w.held[p] = heldOffset{stable, now}
		}
	}
	if blocked == nil {
		return nil
	}
	open, err := OpenTransactions(ctx, kadm.NewClient(w.Client), blocked)
	blocked.Each(func(topic string, partition int32) {
		h := w.held[topicPartition{topic, partition}]
		t := OpenTransaction{DescribedProducer: kadm.DescribedProducer{Topic: topic, Partition: partition, ProducerID: -1}}
		if i := slices.IndexFunc(open, func(t OpenTransaction) bool { return t.Topic == topic && t.Partition == partition }); i >= 0 {
			t = open[i]
		} else if err == nil {
			return
		}
		if t.CurrentTxnStartOffset <= h.offset { // otherwise the blocking transaction has just ended
			list = append(list, w.describe(t, h.offset, now.Sub(h.since)))
		}
	})
	return list
}

func (w *TransactionWatcher) describe(t OpenTransaction, offset int64, age time.Duration) stalls.Stall {
	timeout, producer := w.DefaultTimeout, "an unknown producer"
	if t.Latest != nil {
		timeout = time.Duration(t.Latest.TimeoutMillis) * time.Millisecond
	}
	s := stalls.Stall{Hangs: t.IsAbandoned() || age > timeout+abortDelay}
	s.Why = fmt.Sprintf("No committed record from offset %d on can be read until the transaction ends. It has been open for at least %v. %s", offset, age.Round(time.Second), t.DescribeCoordinatorState())
	if t.ProducerID >= 0 {
		producer = fmt.Sprintf("producer %d (epoch %d)", t.ProducerID, t.ProducerEpoch)
	}
	s.What = fmt.Sprintf("An open transaction of %s blocks partition %d of topic %s", producer, t.Partition, t.Topic)
	switch {
	case !s.Hangs:
		s.ToDo = fmt.Sprintf("Check the producer. The cluster aborts the transaction after its timeout, which is taken to be %v.", timeout)
	case t.ProducerID < 0:
		s.ToDo = fmt.Sprintf("The broker does not describe the partition's producers. As an administrator, find the producer with `kafka-transactions.sh describe-producers --topic %s --partition %d`, and pass it to `millrace end-transaction`.", t.Topic, t.Partition)
	case t.Latest != nil && !t.IsAbandoned():
		s.ToDo = fmt.Sprintf("The transaction has exceeded its timeout of %v, but its coordinator has not ended it. Check that all replicas are in sync, then restart broker %d.", timeout, t.Latest.Coordinator)
	default:
		s.ToDo = fmt.Sprintf("Restarting the job does not help. As an administrator of the cluster, run `millrace end-transaction -brokers ADDRESSES -producer %d`. Do not simply abort the transaction: if it was committed, its records would be lost.", t.ProducerID)
	}
	return s
}

// endOffsets returns the end offsets at an isolation level. It omits the partitions for which the request fails.
func (w *TransactionWatcher) endOffsets(ctx context.Context, partitions kadm.TopicsSet, isolationLevel int8) map[topicPartition]int64 {
	if len(partitions) == 0 {
		return nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = isolationLevel
	for _, t := range partitions.IntoList() {
		topic := kmsg.NewListOffsetsRequestTopic()
		topic.Topic = t.Topic
		for _, index := range t.Partitions {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = index, -1 // the latest offset
			topic.Partitions = append(topic.Partitions, p)
		}
		req.Topics = append(req.Topics, topic)
	}
	ends := map[topicPartition]int64{}
	for _, shard := range w.Client.RequestSharded(ctx, req) {
		if resp, ok := shard.Resp.(*kmsg.ListOffsetsResponse); ok && shard.Err == nil {
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					if p.ErrorCode == 0 {
						ends[topicPartition{t.Topic, p.Partition}] = p.Offset
					}
				}
			}
		}
	}
	return ends
}
