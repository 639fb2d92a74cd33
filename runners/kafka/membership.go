package kafka

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafkautil"
)

// This file manages the worker's membership in the consumer group, which assigns the key groups. The group's client
// fetches no records.

type membership struct {
	groupClient   *kgo.Client
	memberID      atomic.Pointer[string] // the worker's member ID at its first assignment
	firstMemberID atomic.Pointer[string] // like memberID, but not cleared when the key groups are lost
}

// groupErrorHook is a hook that ends the session on any consumer group error. The client would otherwise rejoin
// silently.
type groupErrorHook struct{ *session }

func (s groupErrorHook) OnGroupManageError(err error) {
	if isAnyError(err, kerr.UnknownMemberID, kerr.IllegalGeneration) {
		err = errFenced
	}
	s.cancel(fmt.Errorf("maintaining membership of the group %s: %w", s.App, err))
}

// coordinatorTimeout is how long a worker retries requests to the group's coordinator. By default, the client gives up
// after the session timeout, but a cluster takes 9 s to replace a crashed broker, so all workers would discard their
// state. Retrying for longer works because the new coordinator restarts the session timers, and frequent retries reach
// it before they expire. It is safe because a worker that was evicted meanwhile cannot commit (rule 2 in doc.go).
const coordinatorTimeout = 30 * time.Second

func (s *session) joinGroup() (err error) {
	s.groupClient, err = s.newClient(
		kgo.ClientID(s.name), kgo.ConsumerGroup(s.App), kgo.DisableAutoCommit(), kgo.Balancers(keyGroupBalancer{kgo.CooperativeStickyBalancer(), s}),
		kgo.SessionTimeout(s.SessionTimeout), kgo.HeartbeatInterval(s.heartbeatInterval()), kgo.RebalanceTimeout(transactionTimeout),
		kgo.OnPartitionsAssigned(s.onPartitionsAssigned), kgo.OnPartitionsRevoked(s.onPartitionsRevoked), kgo.WithHooks(groupErrorHook{s}),
		kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) { s.memberID.Store(new(string)) }),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
		kgo.RetryTimeout(max(s.SessionTimeout, coordinatorTimeout)), kgo.RequestRetries(math.MaxInt32),
		kgo.RetryBackoffFn(func(int) time.Duration { return s.heartbeatInterval() }),
	)
	if err == nil {
		s.groupClient.PauseFetchTopics(s.blocksTopic())
		s.groupClient.AddConsumeTopics(s.blocksTopic())
	}
	return err
}

// pollGroupErrors polls the group's client for authorization errors.
func (s *session) pollGroupErrors() error {
	for s.ctx.Err() == nil {
		if err := s.groupClient.PollFetches(s.ctx).Err(); isAnyError(err, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed) {
			return err
		}
	}
	return nil
}

func (s *session) onPartitionsAssigned(_ context.Context, cl *kgo.Client, added map[string][]int32) {
	id, _ := cl.GroupMetadata()
	s.firstMemberID.CompareAndSwap(nil, &id)
	s.memberID.CompareAndSwap(nil, &id)
	if *s.memberID.Load() != id {
		s.cancel(errFenced)
	}
	s.job.setJoinBlockedReason("", "")
	if groups := slices.Sorted(slices.Values(added[s.blocksTopic()])); len(groups) > 0 && s.ctx.Err() == nil {
		if int(groups[len(groups)-1]) >= s.KeyGroups {
			groups = slices.DeleteFunc(groups, func(g int32) bool { return int(g) >= s.KeyGroups })
			s.Logger.Warn("partitions were added to the topic; they are not used, and the next start rejects them", "topic", s.blocksTopic())
		}
		if err := s.openKeyGroups(groups); err != nil {
			s.cancel(err)
		}
	}
}

// onPartitionsRevoked releases the revoked key groups. It returns only when this worker can no longer commit for them.
func (s *session) onPartitionsRevoked(_ context.Context, _ *kgo.Client, revoked map[string][]int32) {
	groups := slices.Sorted(slices.Values(revoked[s.blocksTopic()]))
	units := slices.DeleteFunc(s.ownedGroupWorkers(), func(u *groupWorker) bool { return !slices.Contains(groups, int32(u.index)) })
	if len(units) > 0 && s.ctx.Err() == nil {
		s.Logger.Info("the worker releases key groups", "groups", fmt.Sprint(groups))
		s.releaseKeyGroups(units, false)
	}
	if s.ctx.Err() != nil { // a session that has ended may still be in a transaction
		s.transactionMu.Lock()
		defer s.transactionMu.Unlock()
	}
}

// groupGeneration returns the member ID and generation with which a transaction proves that the worker owns its key
// groups (rule 2 in doc.go).
func (s *session) groupGeneration() (member string, generation int32, err error) {
	member, generation = s.groupClient.GroupMetadata()
	// Read the session's recorded member ID after the metadata, because the client may have rejoined under a new ID.
	// Reject an empty ID, for which the cluster would skip its generation check.
	if pinned := s.memberID.Load(); pinned == nil || *pinned != member || member == "" || generation < 0 {
		return "", 0, errFenced
	}
	return member, generation, context.Cause(s.ctx)
}

// leaveGroup leaves the group, which triggers an immediate rebalance. If no broker responds, the others notice after the
// session timeout.
func (s *session) leaveGroup() {
	if s.groupClient == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.SessionTimeout)
	defer cancel()
	if err := s.groupClient.LeaveGroupContext(ctx); errors.Is(err, context.DeadlineExceeded) {
		go s.groupClient.Close() // close in the background, because Close would wait for the response that just timed out
		return
	}
	s.groupClient.Close()
}

// abortOrphanTransactions aborts the open transactions of members that have left the consumer group (rule 6 in doc.go).
func (s *session) abortOrphanTransactions() error {
	ctx, cancel := context.WithTimeout(s.ctx, kafkautil.RequestTimeout)
	defer cancel()
	open, err := s.admin.ListTransactions(ctx, nil, []string{"Ongoing"}) // list transactions before members, or a member that joins in between would appear departed
	if err != nil && len(open) == 0 {
		return err
	}
	described, err := s.admin.DescribeGroups(ctx, s.App)
	if err = errors.Join(err, described[s.App].Err); err != nil {
		return err
	}
	delete(open, s.name)
	for _, m := range described[s.App].Members {
		delete(open, m.ClientID)
	}
	for name := range open {
		if !strings.HasPrefix(name, s.namePrefix()) {
			continue
		}
		if err := s.fenceMember(ctx, name); err != nil {
			return fmt.Errorf("aborting the transaction of %s: %w", name, err)
		}
		s.Logger.Info("aborted the transaction of a departed worker", "member", name)
	}
	return nil
}

// fenceMember aborts the transaction of a member, unless the cluster is committing it. The member can write nothing afterwards.
func (s *session) fenceMember(ctx context.Context, name string) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = &name, int32(transactionTimeout/time.Millisecond), -1, -1
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil {
		return err
	}
	if err = kerr.ErrorForCode(resp.ErrorCode); errors.Is(err, kerr.ConcurrentTransactions) { // the abort is in progress
		return nil
	}
	return err
}

// heartbeatInterval returns the heartbeat interval, which bounds how soon a worker learns of a rebalance.
func (r Runner) heartbeatInterval() time.Duration {
	return min(r.SessionTimeout/6, 200*time.Millisecond)
}
