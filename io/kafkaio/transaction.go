package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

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

func decodeTransactions(list []sink.Committable) ([]transaction, error) {
	all := make([]transaction, len(list))
	for i, c := range list {
		if err := stored.Decode("transaction", c.Data, transactionVersion, &all[i]); err != nil {
			return nil, fmt.Errorf("kafkaio: %w", err)
		}
	}
	return all, nil
}

// isSame ignores Records, which a listed transaction lacks.
func (t transaction) isSame(other transaction) bool {
	return t.ID == other.ID && t.Producer == other.Producer && t.Epoch == other.Epoch
}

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
	all, err := decodeTransactions(prepared)
	if err != nil {
		return err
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

// transactionalIDPrefix returns the transactional ID prefix for a state directory.
func (s *topicSink) transactionalIDPrefix(owner string) string {
	return s.Transactions + "-" + owner + "-"
}

// A shardID identifies the writers of one shard of a state directory.
type shardID struct {
	owner string
	index int
}

// transactionalIDsOf returns the transactional IDs that this process uses for a shard. They have the form
// PREFIX-OWNER-SHARD.RANDOM-NUMBER.
func (s *topicSink) transactionalIDsOf(shard shardID) *transactionalIDs {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ids[shard] == nil {
		prefix := fmt.Sprintf("%s%d.%08x", s.transactionalIDPrefix(shard.owner), shard.index, rand.Uint32())
		s.ids[shard] = &transactionalIDs{prefix: prefix, freedOnCommit: map[string][]string{}}
	}
	return s.ids[shard]
}

// shardOf returns the shard in one of an owner's transactional IDs. The IDs of earlier releases have none.
func (s *topicSink) shardOf(owner, id string) (shard shardID, ok bool) {
	number, _, ok := strings.Cut(strings.TrimPrefix(id, s.transactionalIDPrefix(owner)), ".")
	index, err := strconv.Atoi(number)
	return shardID{owner, index}, ok && err == nil
}

// recordTransactionEnded records that t was committed or aborted.
func (s *topicSink) recordTransactionEnded(t transaction, committed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ids := range s.ids {
		ids.recordTransactionEnded(t.ID, committed)
	}
}
