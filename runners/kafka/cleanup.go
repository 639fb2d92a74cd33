package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/runners/restart"
)

// runCleanupLoop periodically aborts the transactions of dead workers, and deletes obsolete records. Only permanent errors
// end the session; others are retried in the next round.
func (s *session) runCleanupLoop() error {
	tick := time.NewTicker(min(s.SessionTimeout/2, 3*time.Second))
	defer tick.Stop()
	purged, collected := kadm.Offsets{}, map[int]uint64{}
	for {
		var err error
		select {
		case <-s.ctx.Done():
			return nil
		case <-s.membersLost:
			err = s.abortOrphanTransactions()
		case <-tick.C:
			// A worker that has left the group may resume after a process pause, begin a transaction, and die. Check
			// periodically for such orphaned transactions.
			if s.shouldAbortOrphanTransactions() {
				err = s.abortOrphanTransactions()
			}
			if err == nil {
				err = errors.Join(s.deleteObsoleteRecords(purged), s.deleteObsoleteSnapshots(collected))
			}
			s.refreshShuffleEndOffsets()
			s.localStateDir.RemoveExpiredStores(time.Now(), localStoreRetention, s.needsLocalStore)
		}
		if err = s.addRemedyToError(err); restart.IsPermanent(err) {
			return err
		} else if err != nil && s.ctx.Err() == nil {
			s.Logger.Warn("cleanup failed; retrying", "error", err)
		}
	}
}

// localStoreRetention is how long a local store is kept after its key group has moved to another worker. The key group
// may move back, for example when a worker restarts.
const localStoreRetention = 10 * time.Minute

func (s *session) needsLocalStore(group int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.workers[group] != nil || s.standbys[group] != nil
}

// shouldAbortOrphanTransactions reports whether the worker owns key group 0, or a key group whose restore may be blocked by an
// open transaction.
func (s *session) shouldAbortOrphanTransactions() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.workers {
		if u.index == 0 || !u.isOpen {
			return true
		}
	}
	return false
}

// deleteObsoleteRecords deletes the processed records of the blocks topic, and the changelog records before the last
// snapshot (rule 7 in doc.go). The purged argument holds the offsets up to which earlier calls have deleted records.
func (s *session) deleteObsoleteRecords(purged kadm.Offsets) error {
	old := kadm.Offsets{}
	s.mu.Lock()
	for _, u := range s.workers {
		for topic, offset := range map[string]int64{s.blocksTopic(): u.committedPosition.nextOffset, s.stateTopic(): u.changelogStartOffset} {
			if previous, _ := purged.Lookup(topic, int32(u.index)); offset > previous.At {
				old.AddOffset(topic, int32(u.index), offset, -1)
			}
		}
	}
	s.mu.Unlock()
	if len(old) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, kafkautil.RequestTimeout)
	defer cancel()
	responses, err := s.admin.DeleteRecords(ctx, old)
	if err == nil {
		err = responses.Error()
	}
	if err != nil {
		return fmt.Errorf("deleting old records: %w", s.addRequiredACLToError(err, "DELETE"))
	}
	old.Each(purged.Add)
	return nil
}
