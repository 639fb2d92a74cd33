package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/kafkautil"
)

// This file detects and ends transactions that a fault of the cluster has left open.

// offsetsTopic is the topic in which Kafka stores the offsets of consumer groups.
const offsetsTopic = "__consumer_offsets"

// watchTransactions reports open transactions that block the application, until ctx is done. It belongs to the job,
// because such a transaction also makes sessions fail.
func (j *job) watchTransactions(ctx context.Context, a *application) {
	watcher := kafkautil.TransactionWatcher{Client: a.client, DefaultTimeout: transactionTimeout}
	var partitions kadm.TopicsSet
	partitions.Add(a.blocksTopic(), a.allKeyGroups()...)
	partitions.Add(a.stateTopic(), a.allKeyGroups()...)
	partitions.Add(a.plansTopic(), 0)
	tick := time.NewTicker(kafkautil.TransactionCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		j.stalls.Set(j, watcher.Check(ctx, partitions, time.Now()))
	}
}

// explainUnstableOffsets adds the cause and the remedy to an UNSTABLE_OFFSET_COMMIT error that has outlasted the
// transaction timeout. If only the offsets topic lacks a marker, this error is the only sign of the fault.
func explainUnstableOffsets(err error) error {
	return fmt.Errorf("%w: a transaction with these offsets is still open after its timeout, which is a fault of the cluster; restarting workers does not help. "+
		"The diagnostic transaction-hangs names the producer; if there is none, find the producer with `kafka-transactions.sh find-hanging --topic %s`. "+
		"Then run `millrace end-transaction`", err, offsetsTopic)
}

// An Outcome is the way in which a transaction ends.
type Outcome string

// The outcomes.
const (
	Commit Outcome = "commit"
	Abort  Outcome = "abort"
)

// PlanEndTransaction plans to end a producer's hanging transaction, by writing the markers that its coordinator has
// failed to write. It searches all topics, so r needs READ on all of them, including __consumer_offsets, DESCRIBE on
// the transactional ID, and ALTER on the cluster. It ignores r.App, and workers may keep running.
//
// The outcome must be the one that the producer was told. It is never inferred, because the coordinator keeps only the
// outcome of the producer's latest transaction. If outcome is "", the error describes that transaction.
func (r Runner) PlanEndTransaction(ctx context.Context, producer int64, outcome Outcome) (*Operation, error) {
	if outcome != Commit && outcome != Abort && outcome != "" {
		return nil, fmt.Errorf("invalid outcome %q; use commit or abort", outcome)
	}
	r.App = "APP" // the placeholder in messages about permissions
	a, err := connect(ctx, r)
	if err != nil {
		return nil, err
	}
	defer a.close()
	planned, err := a.findHangingTransaction(ctx, producer)
	if err != nil {
		return nil, err
	}
	o := &Operation{apply: func(ctx context.Context) error { return r.endTransaction(ctx, planned, outcome) }}
	if len(planned) == 0 {
		return o, nil
	}
	first := planned[0]
	if outcome == "" && (first.Latest == nil || first.IsSuperseded()) {
		return nil, fmt.Errorf("producer %d has an open transaction with epoch %d, whose outcome is not available from the coordinator. %s See \"Ending a hanging transaction\" in docs/operations/kafka-operations.md",
			producer, first.ProducerEpoch, first.DescribeCoordinatorState())
	}
	if outcome == "" {
		return nil, fmt.Errorf("producer %d has an open transaction with epoch %d. %s If that transaction began before reading stopped, pass its outcome: -outcome commit for CompleteCommit, "+
			"or -outcome abort for CompleteAbort. Otherwise see \"Ending a hanging transaction\" in docs/operations/kafka-operations.md", producer, first.ProducerEpoch, first.DescribeCoordinatorState())
	}
	for _, t := range planned {
		o.addEffect("%s the records of producer %d (epoch %d) in partition %d of topic %s, from offset %d on", outcome, producer, t.ProducerEpoch, t.Partition, t.Topic, t.CurrentTxnStartOffset)
	}
	if l := first.Latest; l == nil || first.IsSuperseded() || l.State != map[Outcome]string{Commit: "CompleteCommit", Abort: "CompleteAbort"}[outcome] {
		o.addEffect("lose or duplicate records if that outcome is wrong; the coordinator does not confirm it. %s", first.DescribeCoordinatorState())
	} else {
		o.addEffect("apply the outcome of the producer's latest transaction, which is correct only if that transaction began before reading stopped. %s", first.DescribeCoordinatorState())
	}
	return o, nil
}

// findHangingTransaction returns the partitions in which a producer's oldest open transaction lacks a marker. It fails
// if the coordinator can still write one of the markers.
func (a *application) findHangingTransaction(ctx context.Context, producer int64) ([]kafkautil.OpenTransaction, error) {
	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	list, err := kafkautil.OpenTransactions(ctx, a.admin, nil)
	if err != nil {
		return nil, fmt.Errorf("searching all topics for open transactions: %w; all partitions must be available, and the user needs READ on all topics", err)
	}
	if list = slices.DeleteFunc(list, func(t kafkautil.OpenTransaction) bool { return t.ProducerID != producer }); len(list) == 0 {
		return nil, nil
	}
	oldest := slices.MinFunc(list, func(a, b kafkautil.OpenTransaction) int { return cmp.Compare(a.ProducerEpoch, b.ProducerEpoch) }).ProducerEpoch
	list = slices.DeleteFunc(list, func(t kafkautil.OpenTransaction) bool { return t.ProducerEpoch != oldest })
	for _, t := range list {
		if t.Latest != nil && !t.IsAbandoned() {
			return nil, fmt.Errorf("the transaction of producer %d in partition %d of topic %s is still in progress. %s Stop the producer and wait for its timeout of %d ms; if the transaction stays open, restart that broker",
				producer, t.Partition, t.Topic, t.DescribeCoordinatorState(), t.Latest.TimeoutMillis)
		}
	}
	return list, nil
}

// endTransaction writes the markers of a planned transaction, unless the transaction has changed since.
func (r Runner) endTransaction(ctx context.Context, planned []kafkautil.OpenTransaction, outcome Outcome) error {
	a, err := connect(ctx, r)
	if err != nil {
		return err
	}
	defer a.close()
	current, err := a.findHangingTransaction(ctx, planned[0].ProducerID)
	if err != nil {
		return err
	}
	if !slices.EqualFunc(planned, current, func(a, b kafkautil.OpenTransaction) bool { return a.DescribedProducer == b.DescribedProducer }) {
		return errors.New("the transaction has changed since the plan was made, so nothing was written; run the command again")
	}
	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	for _, t := range current {
		// A partition in which the producer has never ended a transaction reports the coordinator epoch -1.
		marker := kadm.TxnMarkers{ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch, Commit: outcome == Commit, CoordinatorEpoch: max(0, t.CoordinatorEpoch)}
		marker.Topics.Add(t.Topic, t.Partition)
		responses, err := a.admin.WriteTxnMarkers(ctx, marker)
		responses.EachPartition(func(p kadm.TxnMarkersPartitionResponse) { err = cmp.Or(err, p.Err) })
		if err != nil {
			return fmt.Errorf("writing a marker to partition %d of topic %s: %w; the user needs ALTER on the cluster (CLUSTER_ACTION on older brokers). Run the command again with the same outcome", t.Partition, t.Topic, err)
		}
	}
	return nil
}
