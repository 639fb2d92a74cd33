package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafkautil"
)

// A keyGroupPosition records the offsets up to which a key group has committed. Each transaction stores the position as
// the key group's consumer group offset and its metadata, so the position becomes visible atomically with the records
// that it describes.
//
// A new owner checks the topics' end offsets against the position (rule 11 in doc.go), because a former partition
// leader can report a stale end offset. The zero position disables the check. It is used for offsets that have expired,
// were reset, or have no metadata.
type keyGroupPosition struct {
	nextOffset        int64  // offset of the next record in the blocks topic
	transactionNumber uint64 // number of the last transaction in the changelog
	changelogEnd      int64  // offset after the last record in the changelog
	versionsTopicEnd  int64  // offset after the last pipeline version that the owner has read
}

// positionFormat is the format of a committed offset's metadata. It includes the application ID, so that offsets left
// over from deleted topics can be ignored.
const positionFormat = "app=%s step=%d state=%d plans=%d"

func (a *application) encodePosition(p keyGroupPosition) string {
	return fmt.Sprintf(positionFormat, a.id, p.transactionNumber, p.changelogEnd, p.versionsTopicEnd)
}

func (a *application) parsePosition(offset int64, metadata *string) keyGroupPosition {
	p, id := keyGroupPosition{nextOffset: offset}, ""
	if metadata == nil {
		return keyGroupPosition{}
	}
	if _, err := fmt.Sscanf(*metadata, positionFormat, &id, &p.transactionNumber, &p.changelogEnd, &p.versionsTopicEnd); err != nil || id != a.id {
		return keyGroupPosition{}
	}
	return p
}

// committedPositions returns the committed positions of some key groups. If stable is set, it first waits for the outcome of
// transactions that contain their offsets.
func (s *session) committedPositions(ctx context.Context, groups []int32, stable bool) (map[int32]keyGroupPosition, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*transactionTimeout) // long enough for the cluster to abort an abandoned transaction
	defer cancel()
	found, unstable := map[int32]keyGroupPosition{}, false
	err := kafkautil.Retry(ctx, func() error {
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Group, req.RequireStable = s.App, stable
		req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: s.blocksTopic(), Partitions: groups}}
		// Use the consumer group's client. It has just been assigned these key groups, so it is connected to the current
		// coordinator.
		resp, err := req.RequestWith(ctx, s.groupClient)
		if err != nil {
			return markUnknownTopicRetriable(err)
		}
		err = kerr.ErrorForCode(resp.ErrorCode)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
				found[p.Partition] = s.parsePosition(p.Offset, p.Metadata)
			}
		}
		unstable = errors.Is(err, kerr.UnstableOffsetCommit)
		return markUnknownTopicRetriable(err)
	})
	if unstable && ctx.Err() == context.DeadlineExceeded {
		err = explainUnstableOffsets(kerr.UnstableOffsetCommit)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the offsets of consumer group %s: %w", s.App, err)
	}
	return found, nil
}

func (a *application) allKeyGroups() (all []int32) {
	for g := range a.KeyGroups {
		all = append(all, int32(g))
	}
	return all
}

// refreshVersionsTopicEnd makes later reads of the plans topic include every version under which a key group has committed.
func (s *session) refreshVersionsTopicEnd() error {
	positions, err := s.committedPositions(s.ctx, s.allKeyGroups(), false)
	for _, p := range positions {
		s.advanceVersionsTopicEnd(p.versionsTopicEnd)
	}
	return err
}

// advanceVersionsTopicEnd records that the plans topic has committed records up to end.
func (a *application) advanceVersionsTopicEnd(end int64) {
	for previous := a.versionsTopicEnd.Load(); end > previous && !a.versionsTopicEnd.CompareAndSwap(previous, end); previous = a.versionsTopicEnd.Load() {
	}
}
