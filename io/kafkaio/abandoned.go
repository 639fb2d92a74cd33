package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/sinkcontract/abandoned"
	"github.com/millrace/millrace/model/sink"
)

// This file aborts the transactions that earlier attempts have left open, because they block read_committed consumers.

var _ abandoned.Sink = (*topicSink)(nil)

// Sweep implements [sink.Sweeper].
func (s *topicSink) Sweep(ctx context.Context, owner string) (int, error) {
	cl, err := s.newCheckedClient(ctx)
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	open, err := s.listOpenIDs(ctx, cl, owner)
	if err != nil {
		return 0, err
	}
	for n, id := range open {
		limited, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
		err := s.fenceProducer(limited, cl, id)
		late := limited.Err() != nil && ctx.Err() == nil
		cancel()
		if late { // a partition may have no leader; the cluster eventually aborts the transaction
			slog.Warn("cannot abort the transaction of a dead process; consumers are blocked until it times out", "transaction", id, "error", err)
		} else if err != nil {
			return n, fmt.Errorf("aborting transaction %s: %w", id, s.withRemedy(err))
		}
		if shard, ok := s.shardOf(owner, id); ok {
			s.transactionalIDsOf(shard).recordFenced(id)
		}
	}
	return len(open), nil
}

// ListUncommitted implements [abandoned.Sink].
func (s *topicSink) ListUncommitted(ctx context.Context, owner string) (listed []sink.Committable, err error) {
	if s.AtLeastOnce {
		return nil, nil
	}
	cl, err := s.newCheckedClient(ctx)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ids, err := s.listOpenIDs(ctx, cl, owner)
	if err != nil || len(ids) == 0 {
		return nil, err
	}

	// The epoch distinguishes a transaction from a later one with the same ID.
	var described kadm.DescribedTransactions
	err = kafkautil.Retry(ctx, func() (err error) {
		described, err = kadm.NewClient(cl).DescribeTransactions(ctx, ids...)
		for _, d := range described {
			if err == nil && !errors.Is(d.Err, kerr.TransactionalIDNotFound) {
				err = d.Err
			}
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("describing open transactions: %w", s.withRemedy(err))
	}
	for _, d := range described.Sorted() {
		shard, ok := s.shardOf(owner, d.TxnID)
		if ok && d.State == "Ongoing" {
			t := transaction{Version: transactionVersion, ID: d.TxnID, Producer: d.ProducerID, Epoch: d.ProducerEpoch}
			listed = append(listed, sink.Committable{Shard: sink.Shard{Index: shard.index, Owner: owner}, Data: t.encode()})
		}
	}
	return listed, nil
}

// AbortExcept implements [abandoned.Sink].
func (s *topicSink) AbortExcept(ctx context.Context, listed, prepared []sink.Committable) error {
	open, err := decodeTransactions(listed)
	if err != nil {
		return err
	}
	kept, err := decodeTransactions(prepared)
	if err != nil {
		return err
	}
	var unwanted []sink.Committable
	for i, t := range open {
		if !slices.ContainsFunc(kept, t.isSame) {
			unwanted = append(unwanted, listed[i])
		}
	}
	return s.Abort(ctx, unwanted)
}

// listOpenIDs returns the IDs of an owner's open transactions. Clusters older than Kafka 3.0 cannot list transactions, so
// there they stay open until they time out.
func (s *topicSink) listOpenIDs(ctx context.Context, cl *kgo.Client, owner string) ([]string, error) {
	admin := kadm.NewClient(cl)
	known, err := admin.ApiVersions(ctx)
	if err != nil {
		return nil, fmt.Errorf("querying the brokers' API versions: %w", s.withRemedy(err))
	}
	for _, b := range known {
		if _, ok := b.KeyMaxVersion(kmsg.ListTransactions.Int16()); b.Err == nil && !ok {
			return nil, nil
		}
	}
	open, err := admin.ListTransactions(ctx, nil, []string{"Ongoing"})
	if err != nil {
		return nil, fmt.Errorf("listing transactions: %w", s.withRemedy(err))
	}
	maps.DeleteFunc(open, func(id string, t kadm.ListedTransaction) bool {
		return !strings.HasPrefix(id, s.transactionalIDPrefix(owner)) || t.State != "Ongoing"
	})
	return slices.Sorted(maps.Keys(open)), nil
}

// fenceProducer aborts the open transaction of an ID and fences its producer.
func (s *topicSink) fenceProducer(ctx context.Context, cl *kgo.Client, id string) error {
	return kafkautil.Retry(ctx, func() error {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = &id, int32(s.TransactionTimeout.Milliseconds())
		req.ProducerID, req.ProducerEpoch = -1, -1
		resp, err := req.RequestWith(ctx, cl)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}
