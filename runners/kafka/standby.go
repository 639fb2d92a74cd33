package kafka

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/assign"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/localstate"
)

// This file maintains standby replicas: local stores that hold the state of other workers' key groups.

// A standbyReplica is a key group that the worker replicates. Its first three fields are guarded by the session's lock.
type standbyReplica struct {
	caughtUp         bool // the replica has reached the end of the changelog
	promotionPending bool // the key group moves to this worker once the replica has caught up
	lag              int64

	localStore            *localstate.KeyGroupStore // nil until fetching of the changelog starts
	nextOffset, endOffset int64
	err                   error // the local store must be acquired again
}

// setStandbys applies the worker's standby assignment.
func (s *session) setStandbys(assignment assign.Assignment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous := s.standbys
	s.standbys = map[int]*standbyReplica{}
	for _, g := range assignment.Follows {
		if s.standbys[g] = previous[g]; previous[g] == nil {
			s.standbys[g] = new(standbyReplica)
		}
		s.standbys[g].promotionPending = slices.Contains(assignment.Awaits, g)
	}
	s.standbysChanged.send()
}

// describeLocalStores describes the worker's local stores for the balancer.
func (s *session) describeLocalStores() assign.Member {
	m := assign.Member{Standbys: s.Standbys}
	for g := range s.KeyGroups {
		if s.localStateDir.ChangelogBytes(g) > 0 {
			m.Copies = append(m.Copies, g)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for g := range s.KeyGroups {
		if b := s.standbys[g]; b != nil && b.caughtUp {
			m.Current = append(m.Current, g)
		}
	}
	return m
}

// replicateStandbys keeps the standby replicas current. Errors do not end the session, because the next owner fetches whatever a
// local store lacks.
func (s *session) replicateStandbys() error {
	if s.Standbys == 0 || s.maintenance != nil {
		return nil
	}
	cl, err := s.newConsumer(s.stateTopic(), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(200*time.Millisecond), kgo.FetchMaxPartitionBytes(8<<20),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return err
	}
	defer cl.close()
	followed := map[int32]*standbyReplica{}
	for s.ctx.Err() == nil {
		err := errors.Join(s.updateStandbyFetches(cl, followed), s.catchUpStandbys(cl, followed))
		if err != nil && s.ctx.Err() == nil {
			s.Logger.Warn("updating a standby replica failed; retrying", "error", s.addRemedyToError(err))
			select {
			case <-s.ctx.Done():
			case <-time.After(s.SessionTimeout / 2):
				s.standbysChanged.send()
			}
		}
		cl.pollUntil(s.ctx, s.standbysChanged).EachPartition(func(p kgo.FetchTopicPartition) {
			if b := followed[p.Partition]; b != nil && len(p.Records) > 0 {
				b.appendRecords(p.Records)
				b.endOffset = p.LastStableOffset
			}
		})
	}
	return nil
}

func (b *standbyReplica) appendRecords(records []*kgo.Record) {
	for _, r := range records {
		if b.nextOffset = r.Offset + 1; !r.Attrs.IsControl() && b.err == nil {
			b.err = b.localStore.Append(r.Offset, changelog.Record{Key: r.Key, Value: r.Value})
		}
	}
}

// updateStandbyFetches makes the client fetch the changelogs of the standbys, except for key groups that the worker owns.
func (s *session) updateStandbyFetches(cl *consumer, followed map[int32]*standbyReplica) error {
	topic, added := s.stateTopic(), map[int32]int64{}
	s.mu.Lock()
	for g := range int32(s.KeyGroups) {
		b := s.standbys[int(g)]
		if s.workers[int(g)] != nil {
			b = nil
		}
		if followed[g] != nil && followed[g] != b {
			cl.remove(g)
			delete(followed, g)
		}
		if b != nil && followed[g] == nil {
			added[g] = 0
		}
	}
	s.mu.Unlock()
	if len(added) == 0 {
		return nil
	}
	spans, err := s.offsetRanges(s.ctx, topic, added)
	if err != nil {
		return err
	}
	for g := range added {
		b, err := s.acquireStandbyStore(int(g))
		if err != nil {
			return err
		} else if b == nil {
			continue
		}
		b.nextOffset, b.endOffset = max(b.localStore.Next(), spans[g].begin), spans[g].end
		followed[g] = b
		cl.add(map[int32]kgo.Offset{g: kgo.NewOffset().At(b.nextOffset)})
	}
	return nil
}

// acquireStandbyStore acquires the local store for a key group's standby. It returns nil if the key group is no longer a
// standby.
func (s *session) acquireStandbyStore(g int) (_ *standbyReplica, err error) {
	s.localStoreMu.Lock()
	defer s.localStoreMu.Unlock()
	s.mu.Lock()
	b, owned := s.standbys[g], s.workers[g] != nil
	s.mu.Unlock()
	if b == nil || owned {
		return nil, nil
	}
	b.err = nil
	b.localStore, err = s.localStateDir.Acquire(g, s.snapshotOpener(s.ctx, new(atomic.Int64)))
	return b, err
}

// catchUpStandbys marks the standby replicas that have reached the end of their changelog, and stops fetching for
// replicas that have failed. If key groups are due to move to this worker, it triggers a rebalance once all their
// replicas have caught up.
func (s *session) catchUpStandbys(cl *consumer, followed map[int32]*standbyReplica) (all error) {
	for g, b := range followed {
		if b.err == nil && b.nextOffset >= b.endOffset { // check for gaps only at the end of the changelog, because a later snapshot may fill them
			_, b.err = b.localStore.Progress()
		}
		if b.err == nil {
			continue
		}
		cl.remove(g)
		delete(followed, g)
		if !s.ownsKeyGroup(int(g)) { // otherwise the key group's groupWorker has taken over the local store
			all = errors.Join(all, fmt.Errorf("key group %d: %w", g, b.err))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range followed {
		b.lag = max(0, b.endOffset-b.nextOffset)
		b.caughtUp = b.caughtUp || b.lag == 0
	}
	anyPending, ready := false, true
	for _, b := range s.standbys {
		anyPending, ready = anyPending || b.promotionPending, ready && (!b.promotionPending || b.caughtUp)
	}
	if anyPending && ready {
		for _, b := range s.standbys {
			b.promotionPending = false
		}
		s.groupClient.ForceRebalance()
	}
	return all
}

func (s *session) ownsKeyGroup(group int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.workers[group] != nil
}

// standbyReports describes the standbys. The caller holds s.mu.
func (s *session) standbyReports() (list []runners.StandbyReport) {
	for g := range s.KeyGroups {
		if b := s.standbys[g]; b != nil && s.workers[g] == nil {
			list = append(list, runners.StandbyReport{Group: g, Current: b.caughtUp, Behind: b.lag})
		}
	}
	return list
}
