package inbox

import (
	"cmp"
	"crypto/sha256"
	"strings"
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
	identity        identity
	hasOldEntries   bool // an entry of a version without checksums was added
	counts          map[idHash]idCount
	queue           []recentID // oldest first
	elapsed         time.Duration
	latestEntryTime model.Timestamp // the maximum, because entries come from workers whose clocks differ
	behindSince     model.Timestamp // time of the first entry since latestEntryTime last changed, or 0
}

func newRecentIDs(retention time.Duration, identity identity) recentIDs {
	return recentIDs{retention: retention, identity: identity, counts: map[idHash]idCount{}}
}

// An identity defines which entries are duplicates of each other.
type identity uint8

const (
	byID identity = iota
	byIDAndPayloads
)

func (o Options) identity() identity {
	if o.SkipReusedIDs {
		return byID
	}
	return byIDAndPayloads
}

// An idHash is the hash of an ID of any length. Senders choose IDs, so it must resist deliberate collisions.
type idHash [16]byte

// An idCount is the number of remembered entries with one ID, and the checksum of the first.
type idCount struct{ n, checksum uint32 }

type recentID struct {
	idHash
	offset  int64
	addedAt time.Duration
}

func hashID(id string) idHash {
	sum := sha256.Sum256([]byte(id))
	return idHash(sum[:])
}

// add remembers e's ID. It reports whether the ID was remembered already, and whether the ID was reused for other
// payloads. A duplicate postpones the ID's expiry.
func (s *recentIDs) add(e *msglog.Entry) (duplicate, reused bool) {
	if e.ID == "" {
		return false, false
	}
	id, checksum := splitEntryID(e.ID)
	if s.identity == byID && s.continuesReusedBatch(id, checksum) {
		return true, false // skips the whole batch, which may be longer than the original; its first entry was counted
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
		if c := s.counts[old]; c.n > 1 {
			s.counts[old] = idCount{c.n - 1, c.checksum}
		} else {
			delete(s.counts, old)
		}
		s.queue = s.queue[1:]
	}
	s.hasOldEntries = s.hasOldEntries || checksum == 0
	d := s.keyOf(e.ID)
	s.queue = append(s.queue, recentID{d, e.Offset, s.elapsed})
	c := s.counts[d]
	s.counts[d] = idCount{c.n + 1, cmp.Or(c.checksum, checksum)}
	dividedDifferently := c.checksum == 0 && e.ID[0] == 'C' // see batchIDPrefix
	return c.n > 0 && !dividedDifferently, c.differsFrom(checksum)
}

// keyOf returns the key in counts that an entry shares with its duplicates.
func (s *recentIDs) keyOf(entryID string) idHash {
	id, checksum := splitEntryID(entryID)
	if s.identity == byID || checksum == 0 {
		return hashID(id)
	}
	if s.hasOldEntries {
		if c := s.counts[hashID(id)]; c.n > 0 && !c.differsFrom(checksum) {
			return hashID(id)
		}
	}
	return hashID("c" + entryID[1:]) // the case of the first letter depends on attributes, which a retry may change
}

func (s *recentIDs) continuesReusedBatch(id string, checksum uint32) bool {
	index, batch, _ := strings.Cut(id, "/")
	return id[0] == 'b' && index != "b0" && s.isReused("b0/"+batch, checksum)
}

func (c idCount) differsFrom(checksum uint32) bool {
	return c.checksum != 0 && checksum != 0 && c.checksum != checksum
}

// isReused reports whether id is remembered with another checksum.
func (s *recentIDs) isReused(id string, checksum uint32) bool {
	return s.counts[hashID(id)].differsFrom(checksum)
}

// oldestOffset returns the offset of the oldest log entry whose ID is in the set. If the set is empty, it returns its
// argument.
func (s *recentIDs) oldestOffset(next int64) int64 {
	if len(s.queue) == 0 {
		return next
	}
	return min(s.queue[0].offset, next)
}
