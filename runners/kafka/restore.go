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

// This file replays the changelogs of newly assigned key groups: from their local copies first, and the rest from
// the cluster.

// restoreKeyGroups restores key groups in the background. Each opens as soon as its own changelog is replayed.
func (s *session) restoreKeyGroups(units []*groupWorker) {
	var small []*groupWorker
	for _, u := range units {
		if s.localCache.Bytes(u.index) < maxInboxBytes {
			small = append(small, u)
			continue
		}
		s.runInBackground(func() error { return s.readChangelogs([]*groupWorker{u}) })
	}
	s.runInBackground(func() error { return s.readChangelogs(small) })
}

// A restoringGroup is a groupWorker whose changelog is being replayed.
type restoringGroup struct {
	*groupWorker
	reader *changelog.Reader
}

func (s *session) readChangelogs(units []*groupWorker) error {
	if len(units) == 0 {
		return nil
	}
	all := map[int32]restoringGroup{}
	for _, u := range units {
		all[int32(u.index)] = restoringGroup{u, new(changelog.Reader)}
	}
	positions, err := s.committedPositions(s.ctx, slices.Collect(maps.Keys(all)), true) // rules 3 and 11
	if err != nil {
		return err
	}
	logEnds, blockEnds := map[int32]int64{}, map[int32]int64{}
	for g, u := range all {
		u.minPosition, logEnds[g], blockEnds[g] = positions[g], positions[g].logEnd, positions[g].next
	}
	// If the blocks topic had lost its end, new records would get offsets that the key group skips as already processed.
	if _, err := s.offsetRanges(s.ctx, s.blocksTopic(), blockEnds); err != nil {
		return err
	}
	spans, err := s.offsetRanges(s.ctx, s.stateTopic(), logEnds)
	if err != nil {
		return err
	}
	for g, u := range all {
		if spans[g], err = u.replayLocalCopy(spans[g]); err != nil {
			return err
		}
	}
	return s.readRemainingChangelogs(all, spans)
}

// readRemainingChangelogs reads changelogs from the cluster. One that turns out to be large moves to its own goroutine, so that it
// does not delay the others.
func (s *session) readRemainingChangelogs(all map[int32]restoringGroup, spans map[int32]offsetRange) error {
	return s.readCommitted(s.ctx, s.stateTopic(), spans, func(r *kgo.Record) error {
		u, record := all[r.Partition], changelog.Record{Key: r.Key, Value: r.Value}
		if u.ctx.Err() != nil { // the key group was revoked
			*u.reader = changelog.Reader{}
			return errStopPartition
		}
		if len(spans) > 1 && u.restoredBytes.Load()+record.MaxEntrySize() > maxInboxBytes {
			rest := map[int32]offsetRange{r.Partition: {r.Offset, spans[r.Partition].end}}
			s.runInBackground(func() error { return s.readRemainingChangelogs(all, rest) })
			return errStopPartition
		}
		u.restoredBytes.Add(int64(len(r.Value)))
		if err := u.reader.Take(r.Offset, record); err != nil {
			return u.corruptionError(err)
		}
		u.copy.Append(r.Offset, record)
		return nil
	}, func(g int32) { all[g].log <- all[g].reader })
}

// replayLocalCopy replays the local copy of a changelog, and returns the offset range that remains to be read.
func (u restoringGroup) replayLocalCopy(log offsetRange) (left offsetRange, err error) {
	u.s.copyMu.Lock()
	if u.ctx.Err() == nil {
		u.copy = u.s.localCache.Take(u.index)
	}
	u.s.copyMu.Unlock()
	next := u.copy.Replay(func(offset int64, r changelog.Record) {
		if offset >= log.begin && err == nil {
			u.localBytes.Add(int64(len(r.Value)))
			err = u.reader.Take(offset, r)
		}
	})
	switch {
	case u.ctx.Err() != nil:
		return offsetRange{}, nil
	case err != nil:
		return left, u.corruptionError(err)
	case next > log.end:
		return left, keygroup.Permanent(fmt.Errorf("partition %d of topic %s ends at offset %d, but this worker has seen committed records up to %d; the cluster has lost records, as after an unclean leader election, "+
			"and results may be lost or duplicated. To continue anyway, remove the directory %s; to start from scratch, %s", u.index, u.s.stateTopic(), log.end, next, u.s.localCache.Path, u.s.resetAdvice()))
	case next < log.begin:
		u.copy.Clear()
	}
	return offsetRange{max(next, log.begin), log.end}, nil
}

// corruptionError returns the error for an unreadable changelog. If part of it came from the local copy, it removes
// the copy, so that the next session retries without it.
func (u *groupWorker) corruptionError(err error) error {
	if !errors.Is(err, changelog.ErrCorrupt) && !errors.Is(err, changelog.ErrNewer) {
		return err
	}
	if u.localBytes.Load() > 0 {
		u.copy.Clear()
		return fmt.Errorf("the local copy of key group %d does not match its changelog, and is removed: %v", u.index, err)
	}
	return keygroup.Permanent(fmt.Errorf("partition %d of topic %s: %w; to start from scratch, %s", u.index, u.s.stateTopic(), err, u.s.resetAdvice()))
}
