package mirror

import (
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/warncode"
)

const (
	// maxSharingTime is how long rows may share a key without a warning. They do so briefly when a key passes from one row
	// to another, because the two changes arrive in any order.
	maxSharingTime = time.Minute
	// maxSharedKeys limits the keys that are tracked at a time.
	maxSharedKeys = 10_000
)

// SharedKeys warns about keys of a destination that several rows keep sharing. It does not affect the rows.
type SharedKeys struct {
	// report logs the warning, given one of the keys and their total number.
	report func(example string, times int)

	mu    sync.Mutex
	since map[string]time.Time // the shared keys that have not been reported
	timer *time.Timer          // nil unless a check is scheduled
	// found is the number of keys that stayed shared, and logged is that number at the last warning.
	found, logged int
}

// NewSharedKeys returns a tracker for the rows that one task sends to a destination.
func NewSharedKeys(ctx context.Context, to *Destination) *SharedKeys {
	report := func(example string, times int) {
		log := warncode.KeyCollision.Report(ctx, to.Location, example)
		log.Warn("several rows have the same key, and the destination holds only one of them",
			"destination", Describe(to.Location, to.Key), "key", example, "times", times,
			"to do", "unless the key is passing from one row to another, add the columns that distinguish the rows to the sink's key, which is the PRIMARY KEY in SQL; "+DeterminismAdvice)
	}
	return &SharedKeys{report: report, since: map[string]time.Time{}}
}

// NewRevertedKeys is like [NewSharedKeys], for the keys that have reverted to an older row because their latest row was
// deleted. The older row is stale if a function has dropped its retraction, which nothing else reveals.
func NewRevertedKeys(ctx context.Context, to *Destination) *SharedKeys {
	report := func(_ string, times int) { // the encoded key is not readable
		ctxlog.FromContext(ctx).Warn("a deletion has restored an older row with the same key", "destination", Describe(to.Location, to.Key), "times", times,
			"to do", "nothing, if the result had both rows; "+DeterminismAdvice)
	}
	return &SharedKeys{report: report, since: map[string]time.Time{}}
}

// DeterminismAdvice names the other cause of shared keys.
const DeterminismAdvice = "if the rows are versions of one row, a function upstream is not deterministic, like a filter that reads the clock, and has dropped a retraction; make it deterministic"

// Observe records whether a key has several rows after a change.
func (s *SharedKeys) Observe(key string, shared bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !shared {
		delete(s.since, key)
		return
	}
	if _, known := s.since[key]; known || len(s.since) >= maxSharedKeys {
		return
	}
	s.since[key] = time.Now()
	if s.timer == nil {
		s.timer = time.AfterFunc(maxSharingTime, s.check)
	}
}

// check reports the keys that have been shared for too long, and schedules the next check.
func (s *SharedKeys) check() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.warn(maxSharingTime)
	s.timer = nil
	if len(s.since) > 0 {
		s.timer = time.AfterFunc(maxSharingTime, s.check)
	}
}

// Close ends the tracking. If the task has ended cleanly, Close reports the keys that are still shared.
func (s *SharedKeys) Close(clean bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer != nil {
		s.timer.Stop()
	}
	if clean {
		s.warn(0)
	}
	clear(s.since)
}

// warn reports the keys that have been shared for at least the given time. It logs again when their number has doubled.
func (s *SharedKeys) warn(after time.Duration) {
	example := ""
	before := s.found
	for key, since := range s.since {
		if time.Since(since) >= after {
			example = max(example, key)
			s.found++
			delete(s.since, key)
		}
	}
	if s.found == before || s.found < 2*s.logged {
		return
	}
	s.logged = s.found
	s.report(example, s.found)
}
