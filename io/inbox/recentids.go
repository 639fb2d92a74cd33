package inbox

import (
	"crypto/sha256"
	"time"

	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/model"
)

// A recentIDs holds the IDs of recent log entries, for deduplication. Checkpoints need not store the set, because a reader
// rebuilds it by rereading the log from the oldest remembered entry.
//
// IDs expire according to a logical clock. The clock advances with the latest entry time, but by at most a tenth of the
// deduplication period per entry. The cap keeps IDs from expiring during downtime, which matters because a queue
// redelivers its unacknowledged messages however long the downtime was.
type recentIDs struct {
	retention       time.Duration
	counts          map[idHash]uint32
	queue           []recentID // oldest first
	elapsed         time.Duration
	latestEntryTime model.Timestamp // the maximum, because entries come from workers whose clocks differ
	behindSince     model.Timestamp // time of the first entry since latestEntryTime last changed, or 0
}

// An idHash is the hash of an ID of any length. Senders choose IDs, so it must resist deliberate collisions.
type idHash [16]byte

type recentID struct {
	idHash
	offset  int64
	addedAt time.Duration
}

// add remembers e's ID, and reports whether it was remembered already. A duplicate postpones the ID's expiry.
func (s *recentIDs) add(e *msglog.Entry) (duplicate bool) {
	if e.ID == "" {
		return false
	}
	switch {
	case len(s.queue) == 0 || e.Time >= s.latestEntryTime:
		s.elapsed += min(e.Time.Sub(s.latestEntryTime), s.retention/10)
		s.latestEntryTime, s.behindSince = e.Time, 0
	case s.behindSince == 0:
		s.behindSince = e.Time
	case e.Time.Sub(s.behindSince) > s.retention: // a clock was set back, which must not stop expiry forever
		s.latestEntryTime, s.behindSince = e.Time, 0
	}
	for len(s.queue) > 0 && s.elapsed-s.queue[0].addedAt > s.retention {
		old := s.queue[0].idHash
		if s.counts[old]--; s.counts[old] == 0 {
			delete(s.counts, old)
		}
		s.queue = s.queue[1:]
	}
	sum := sha256.Sum256([]byte(e.ID))
	d := idHash(sum[:])
	s.queue = append(s.queue, recentID{d, e.Offset, s.elapsed})
	s.counts[d]++
	return s.counts[d] > 1
}

// oldestOffset returns the offset of the oldest log entry whose ID is in the set. If the set is empty, it returns its
// argument.
func (s *recentIDs) oldestOffset(next int64) int64 {
	if len(s.queue) == 0 {
		return next
	}
	return min(s.queue[0].offset, next)
}
