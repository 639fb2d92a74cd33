package mirror

import (
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/util/ctxlog"
)

const (
	// maxRevertedTime is how long a key may keep an older row without a warning. It does so briefly while rows exchange keys.
	maxRevertedTime = time.Minute
	// maxRevertedKeys limits the keys that are tracked at a time.
	maxRevertedKeys = 10_000
)

// RevertedKeys warns about keys that have reverted to an older row because their latest row was deleted. The older row is
// stale if a function has dropped its retraction, which nothing else reveals. It does not affect the rows.
type RevertedKeys struct {
	ctx context.Context // for its logger
	to  *Destination

	mu    sync.Mutex
	since map[string]time.Time // the reverted keys that have not been reported
	timer *time.Timer          // nil unless a check is scheduled
	// found is the number of keys that stayed reverted, and logged is that number at the last warning.
	found, logged int
}

// NewRevertedKeys returns a tracker for the rows that one task sends to a destination.
func NewRevertedKeys(ctx context.Context, to *Destination) *RevertedKeys {
	return &RevertedKeys{ctx: ctx, to: to, since: map[string]time.Time{}}
}

// DeterminismAdvice names a cause of rows with the same key.
const DeterminismAdvice = "if the rows are versions of one row, a function upstream is not deterministic, like a filter that reads the clock, and has dropped a retraction; make it deterministic"

// Observe records whether a key has reverted after a change.
func (s *RevertedKeys) Observe(key string, reverted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !reverted {
		delete(s.since, key)
		return
	}
	if _, known := s.since[key]; known || len(s.since) >= maxRevertedKeys {
		return
	}
	s.since[key] = time.Now()
	if s.timer == nil {
		s.timer = time.AfterFunc(maxRevertedTime, s.check)
	}
}

// check reports the keys that have been reverted for too long, and schedules the next check.
func (s *RevertedKeys) check() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.warn(maxRevertedTime)
	s.timer = nil
	if len(s.since) > 0 {
		s.timer = time.AfterFunc(maxRevertedTime, s.check)
	}
}

// Close ends the tracking. If the task has ended cleanly, Close reports the keys that are still reverted.
func (s *RevertedKeys) Close(clean bool) {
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

// warn reports the keys that have been reverted for at least the given time. It logs again when their number has doubled.
func (s *RevertedKeys) warn(after time.Duration) {
	before := s.found
	for key, since := range s.since {
		if time.Since(since) >= after {
			s.found++
			delete(s.since, key)
		}
	}
	if s.found == before || s.found < 2*s.logged {
		return
	}
	s.logged = s.found
	ctxlog.FromContext(s.ctx).Warn("a deletion has restored an older row with the same key", "destination", Describe(s.to.Location, s.to.Key),
		"times", s.found, "to do", "nothing, if the result had both rows; "+DeterminismAdvice)
}
