package kafka

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
)

// This file restores newly assigned key groups. If a key group has a local state store, only the changelog records that
// the store lacks are applied. Otherwise the whole changelog is replayed in memory.

// A restoringKeyGroup is a groupWorker whose changelog is being replayed.
type restoringKeyGroup struct {
	*groupWorker
	reader *changelog.Reader // unused if the key group has a local store
}

// readChangelogs restores key groups from their changelogs. Each key group starts processing as soon as its own
// changelog has been replayed.
func (s *session) readChangelogs(units []*groupWorker) error {
	if len(units) == 0 {
		return nil
	}
	all := map[int32]restoringKeyGroup{}
	for _, u := range units {
		all[int32(u.index)] = restoringKeyGroup{u, new(changelog.Reader)}
	}
	positions, err := s.committedPositions(s.ctx, slices.Collect(maps.Keys(all)), true) // see rules 3 and 11 in doc.go
	if err != nil {
		return err
	}
	logEnds, blockEnds := map[int32]int64{}, map[int32]int64{}
	for g, u := range all {
		u.minPosition, logEnds[g], blockEnds[g] = positions[g], positions[g].changelogEnd, positions[g].nextOffset
	}
	// Check that the shuffle topic, APP-blocks, has not been truncated. Otherwise new records would reuse old offsets,
	// and the key group would skip them as already processed.
	if _, err := s.offsetRanges(s.ctx, s.blocksTopic(), blockEnds); err != nil {
		return err
	}
	spans, err := s.offsetRanges(s.ctx, s.stateTopic(), logEnds)
	if err != nil {
		return err
	}
	for g, u := range all {
		if spans[g], err = u.acquireLocalStore(spans[g]); err != nil {
			return err
		}
	}
	return s.readRemainingChangelogs(all, spans)
}

// readRemainingChangelogs reads changelogs from the cluster. A changelog that turns out to be large moves to its own
// goroutine, so that it does not delay the others.
func (s *session) readRemainingChangelogs(all map[int32]restoringKeyGroup, spans map[int32]offsetRange) error {
	return s.readCommitted(s.ctx, s.stateTopic(), spans, func(r *kgo.Record) error {
		u, record := all[r.Partition], changelog.Record{Key: r.Key, Value: r.Value}
		if u.ctx.Err() != nil { // the key group was revoked
			*u.reader = changelog.Reader{}
			return errStopReadingPartition
		}
		if len(spans) > 1 && u.restoredBytes.Load()+record.MaxEntrySize() > maxFetchQueueBytes {
			rest := map[int32]offsetRange{r.Partition: {r.Offset, spans[r.Partition].end}}
			s.runInBackground(func() error { return s.readRemainingChangelogs(all, rest) })
			return errStopReadingPartition
		}
		u.restoredBytes.Add(int64(len(r.Value)))
		apply := u.reader.ReplayRecord
		if u.localStore != nil {
			apply = u.localStore.Append
		}
		switch err := apply(r.Offset, record); {
		case u.ctx.Err() != nil: // the key group was revoked, and its local store may have a new lease holder
			return errStopReadingPartition
		case err != nil:
			return u.corruptionError(err)
		}
		return nil
	}, func(g int32) { all[g].replayedChangelog <- all[g].reader })
}

// acquireLocalStore acquires the key group's local store, and returns the offset range that remains to be read.
func (u *groupWorker) acquireLocalStore(log offsetRange) (left offsetRange, err error) {
	s := u.s
	if s.localStateDir == nil {
		return log, nil
	}
	s.localStoreMu.Lock()
	defer s.localStoreMu.Unlock()
	if u.ctx.Err() != nil {
		return offsetRange{}, nil
	}
	if u.localStore, err = s.localStateDir.Acquire(u.index, s.snapshotOpener(u.ctx, &u.restoredBytes)); err != nil && s.memory != nil {
		return left, fmt.Errorf("key group %d: %w; check the disk of -local-dir", u.index, err)
	} else if err != nil {
		return log, nil
	}
	at, _ := u.localStore.Progress()
	u.localStoreBytes.Store(int64(at.SnapshotBytes + at.Since))
	if next := u.localStore.Next(); next > log.end {
		return left, keygroup.MarkPermanent(fmt.Errorf("partition %d of topic %s ends at offset %d, but this worker has seen committed records up to %d; the cluster has lost records, as after an unclean leader election, "+
			"and results may be lost or duplicated. To continue anyway, remove the directory %s; to start from scratch, %s", u.index, s.stateTopic(), log.end, next, s.localStateDir.Path, s.resetAdvice()))
	}
	return offsetRange{max(u.localStore.Next(), log.begin), log.end}, nil
}

// recoverState returns the key group's state after its changelog has been replayed.
func (u *groupWorker) recoverState(log *changelog.Reader) (changelog.RecoveredState, error) {
	if u.localStore != nil {
		return u.localStore.RecoverValues()
	}
	return log.TakeRecoveredState(func(stored changelog.SnapshotRef) (changelog.Entry, error) {
		return u.s.readStoredSnapshot(u.ctx, stored, &u.restoredBytes)
	})
}

// corruptionError returns the error for an unreadable changelog. If some of the state came from the local store, it removes
// the local store, so that the next session retries without it.
func (u *groupWorker) corruptionError(err error) error {
	if !errors.Is(err, changelog.ErrCorrupt) && !errors.Is(err, changelog.ErrNewerFormat) {
		return err
	}
	if u.localStoreBytes.Load() > 0 {
		u.localStore.Clear()
		return fmt.Errorf("the local store of key group %d does not match its changelog, and is removed: %v", u.index, err)
	}
	return keygroup.MarkPermanent(fmt.Errorf("partition %d of topic %s: %w; to start from scratch, %s", u.index, u.s.stateTopic(), err, u.s.resetAdvice()))
}
