package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/io/internal/stored"
	"github.com/millrace/millrace/model/sink"
)

// A transaction is the committable for the records that one task wrote between two checkpoints. Any process can
// commit or abort it, given its ID, producer and epoch.
type transaction struct {
	Version  int    `json:"v"`
	ID       string `json:"id"`
	Producer int64  `json:"producer"`
	Epoch    int16  `json:"epoch"`
	Records  int    `json:"records"`
}

const transactionVersion = 1

func (t transaction) encode() []byte { return stored.Encode(t) }

// transactionalOptions returns the options of a transactional producer. The client retries if a new connection is
// closed immediately. That would normally indicate wrong TLS settings or credentials, but Open has already connected
// with the same ones.
func transactionalOptions(id string, timeout time.Duration) []kgo.Opt {
	return []kgo.Opt{kgo.TransactionalID(id), kgo.TransactionTimeout(timeout), pinIdempotentEndTxnVersions(), kgo.AlwaysRetryEOF()}
}

// pinIdempotentEndTxnVersions pins clients to the transaction protocol of Kafka 3. In Kafka 4 each EndTxn bumps the producer
// epoch, so a process that repeats the request cannot determine whether the first one succeeded.
func pinIdempotentEndTxnVersions() kgo.Opt {
	v := kversion.V3_7_0()
	return kgo.MaxVersions(v)
}

// wasAborted reports whether err means that the cluster aborted the transaction or its producer was fenced.
func wasAborted(err error) bool {
	for _, e := range []error{kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping, kerr.InvalidTxnState} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// commitOrAbort commits or aborts t. It is idempotent. A commit is retried for a minute, which is long enough for a broker to
// restart.
func (t transaction) commitOrAbort(ctx context.Context, cl *kgo.Client, commit bool) error {
	limit := time.Minute
	if !commit { // the cluster eventually aborts the transaction anyway
		limit = kafkautil.RequestTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return kafkautil.Retry(ctx, func() error {
		req := kmsg.NewPtrEndTxnRequest()
		req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = t.ID, t.Producer, t.Epoch, commit
		resp, err := req.RequestWith(ctx, cl)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// Commit implements [sink.Sink]. It commits the transactions concurrently.
func (s *topicSink) Commit(ctx context.Context, prepared []sink.Committable) error {
	missing := sink.MissingOutputError{Lost: true}
	err := s.commitOrAbortAll(ctx, prepared, true, func(t transaction) {
		missing.Things = append(missing.Things, fmt.Sprintf("%d records in transaction %s, which the cluster has aborted, as it does %v after a transaction begins (or another job restored this checkpoint and committed them, in which case the loss can be allowed)", t.Records, t.ID, s.TransactionTimeout))
	})
	if err != nil {
		return err
	}
	if len(missing.Things) > 0 {
		return &missing
	}
	return nil
}

// Abort implements [sink.Sink].
func (s *topicSink) Abort(ctx context.Context, prepared []sink.Committable) error {
	return s.commitOrAbortAll(ctx, prepared, false, func(transaction) {})
}

// commitOrAbortAll commits or aborts all the prepared transactions. It invokes the callback for each transaction that
// the cluster has already aborted.
func (s *topicSink) commitOrAbortAll(ctx context.Context, prepared []sink.Committable, commit bool, aborted func(transaction)) error {
	if len(prepared) == 0 {
		return nil
	}
	all := make([]transaction, len(prepared))
	for i, c := range prepared {
		if err := stored.Decode("transaction", c.Data, transactionVersion, &all[i]); err != nil {
			return fmt.Errorf("kafkaio: %w", err)
		}
	}
	cl, err := s.newLazyClient(pinIdempotentEndTxnVersions())
	if err != nil {
		return err
	}
	defer cl.Close()
	// The errgroup has no context, because one failure must not leave other transactions open.
	var group errgroup.Group
	errs, alreadyAborted := make([]error, len(all)), make([]bool, len(all))
	for i, t := range all {
		group.Go(func() error {
			err := t.commitOrAbort(ctx, cl, commit)
			if alreadyAborted[i] = wasAborted(err); err != nil && !alreadyAborted[i] {
				errs[i] = fmt.Errorf("ending transaction %s: %w", t.ID, s.withRemedy(err))
			}
			return errs[i]
		})
	}
	// If any commit failed, the runner retries all of them, so none of the transactional IDs may be reused yet.
	willRetry := group.Wait() != nil && commit
	for i, t := range all {
		switch {
		case alreadyAborted[i]:
			aborted(t)
		case errs[i] == nil && !willRetry:
			s.recordTransactionEnded(t, commit)
		}
	}
	return errors.Join(errs...)
}

// Sweep implements [sink.Sweeper]. It aborts transactions left open by earlier attempts, because they block
// read_committed consumers. Clusters older than Kafka 3.0 cannot list transactions, so there they stay open until
// they time out.
func (s *topicSink) Sweep(ctx context.Context, owner string) (int, error) {
	cl, err := s.newCheckedClient(ctx)
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	admin := kadm.NewClient(cl)
	known, err := admin.ApiVersions(ctx)
	if err != nil {
		return 0, fmt.Errorf("querying the brokers' API versions: %w", s.withRemedy(err))
	}
	for _, b := range known {
		if _, ok := b.KeyMaxVersion(kmsg.ListTransactions.Int16()); b.Err == nil && !ok {
			return 0, nil
		}
	}
	open, err := admin.ListTransactions(ctx, nil, []string{"Ongoing"})
	if err != nil {
		return 0, fmt.Errorf("listing transactions: %w", s.withRemedy(err))
	}
	n := 0
	for id, t := range open {
		if !strings.HasPrefix(id, s.transactionalIDPrefix(owner)) || t.State != "Ongoing" {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
		err := s.fenceProducer(limited, cl, id)
		late := limited.Err() != nil && ctx.Err() == nil
		cancel()
		if late { // a partition may have no leader; the cluster eventually aborts the transaction
			slog.Warn("cannot abort the transaction of a dead process; consumers are blocked until it times out", "transaction", id, "error", err)
		} else if err != nil {
			return n, fmt.Errorf("aborting transaction %s: %w", id, s.withRemedy(err))
		}
		s.transactionalIDsOf(owner).recordFenced(id)
		n++
	}
	return n, nil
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

// transactionalIDPrefix returns the transactional ID prefix for a state directory.
func (s *topicSink) transactionalIDPrefix(owner string) string {
	return s.Transactions + "-" + owner + "-"
}

// transactionalIDsOf returns the transactional IDs that this process uses for a state directory.
func (s *topicSink) transactionalIDsOf(owner string) *transactionalIDs {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ids[owner] == nil {
		s.ids[owner] = &transactionalIDs{prefix: fmt.Sprintf("%s%08x", s.transactionalIDPrefix(owner), rand.Uint32()), freedOnCommit: map[string][]string{}}
	}
	return s.ids[owner]
}

// recordTransactionEnded records that t was committed or aborted.
func (s *topicSink) recordTransactionEnded(t transaction, committed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ids := range s.ids {
		ids.recordTransactionEnded(t.ID, committed)
	}
}
