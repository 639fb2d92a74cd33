package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/runners/restart"
)

// This file keeps a fenced worker from failing the job with errors that fencing has caused. Such errors arise because
// the next owner of the worker's key groups may already have deleted records and files. If an error has another cause,
// the key group's owner encounters it again in its next session.

// blocksTopicGap identifies records missing from the blocks topic, by the key group's partition and committed offset.
type blocksTopicGap struct {
	partition       int32
	committedOffset int64
}

type blocksTopicGapError struct {
	error
	blocksTopicGap
}

func (e blocksTopicGapError) Unwrap() error { return e.error }

// annotateBlocksTopicGap annotates an out-of-range fetch error with the partition and committed offset of u's key group.
func (s *session) annotateBlocksTopicGap(u *groupWorker, err error) error {
	if u == nil || !errors.Is(err, kerr.OffsetOutOfRange) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return blocksTopicGapError{err, blocksTopicGap{int32(u.index), u.committedPosition.nextOffset}}
}

// retryIfFenced replaces a potentially fatal error with an error that makes the worker rejoin the consumer group, if
// fencing may have caused it.
func (s *session) retryIfFenced(err error) error {
	id, final := s.firstMemberID.Load(), restart.IsPermanent(s.addRemedyToError(err))
	if id == nil || !final && !errors.As(err, new(pipelineError)) {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), kafkautil.RequestTimeout)
	defer cancel()
	heartbeatErr := s.sendHeartbeat(ctx, *id)
	conclusive := heartbeatErr == nil || isAnyError(heartbeatErr, kerr.RebalanceInProgress, kerr.IllegalGeneration) || restart.IsPermanent(s.addRemedyToError(heartbeatErr))
	var missing blocksTopicGapError
	switch {
	case errors.Is(heartbeatErr, kerr.UnknownMemberID):
		return fmt.Errorf("%w; before detecting the eviction, the worker failed with: %v", errFenced, err)
	case errors.As(err, &missing):
		// Only the key group's changelog shows whether another owner has processed the missing records. Rejoin, so that the
		// next session reads the changelog.
		if !s.job.knownBlocksTopicGaps[missing.blocksTopicGap] && s.isOutOfRangePossiblyTransient(ctx, missing.blocksTopicGap) {
			s.job.knownBlocksTopicGaps[missing.blocksTopicGap] = true
			return fmt.Errorf("another worker may have processed the records that this worker cannot find in the blocks topic (consumer group response: %v): %v", cmp.Or(heartbeatErr, errStillGroupMember), err)
		}
	case final && !conclusive:
		return fmt.Errorf("the cluster does not confirm whether this worker still owns its key groups (%v); the worker failed with: %v", heartbeatErr, err)
	}
	return err
}

var errStillGroupMember = errors.New("the worker is still a member of the consumer group")

// sendHeartbeat sends a heartbeat and returns its result.
func (s *session) sendHeartbeat(ctx context.Context, member string) error {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.MemberID = s.App, member
	_, req.Generation = s.groupClient.GroupMetadata()
	return kafkautil.Retry(ctx, func() error {
		resp, err := req.RequestWith(ctx, s.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// isOutOfRangePossiblyTransient reports whether an out-of-range error for g may be transient. That is the case if the
// key group's next owner deleted the first records, or if a former partition leader rejected a valid offset. It returns
// false if the partition was truncated below the committed offset. A retry would be unsafe then, because newly written
// records would hide the loss from the next session.
func (s *session) isOutOfRangePossiblyTransient(ctx context.Context, g blocksTopicGap) bool {
	endOffsets, err := s.admin.ListEndOffsets(ctx, s.blocksTopic())
	end, ok := endOffsets.Lookup(s.blocksTopic(), g.partition)
	return err != nil || !ok || end.Err != nil || end.Offset >= g.committedOffset
}
