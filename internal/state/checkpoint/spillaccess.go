package checkpoint

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// Write adds spilled state to the next checkpoint. It is like [Store.Apply], but Get and Scan see the changes as soon
// as it returns. The next Commit includes everything written. Therefore, between freezing its state for a checkpoint
// and that checkpoint's Commit, a task may write only changes that belong to that checkpoint.
//
// Cost: that of Apply. If c has a range deletion, Write writes, syncs and ingests tables.
func (s *Store) Write(c Changes) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return s.errClosed()
	}
	return s.wrapError("writing spilled state", s.writeSpilledChanges(c))
}

func (s *Store) writeSpilledChanges(c Changes) error {
	if err := s.apply(c); err != nil {
		return err
	}
	if int64(s.buffer.size)/16 > s.opts.CacheBytes { // so that simulations with tiny budgets read from tables too
		return s.ingestPending()
	}
	return s.publish()
}

// publish makes all changes readable. Readers of the buffer ignore its range deletions.
func (s *Store) publish() error {
	if len(s.buffer.rangeDeletions) > 0 {
		return s.ingestPending()
	}
	s.buffer.publish()
	return s.ingest()
}

// Get appends the value of key to dst and reports whether it exists. It sees the last checkpoint and all later
// Writes, and does not block on a Commit in progress.
//
// Cost: unless the key was written recently, a lookup in each overlapping table, and the read of a block that is not cached.
func (s *Store) Get(key, dst []byte) (value []byte, found bool, err error) {
	s.readMu.RLock()
	defer s.readMu.RUnlock()
	if s.workingDB == nil {
		return dst, false, s.wrapError("reading", errors.New("the state database is not open"))
	}
	if s.rebuildErr != nil {
		return dst, false, s.wrapError("reading", fmt.Errorf("the state database failed and could not be rebuilt: %w", s.rebuildErr))
	}
	if c := s.buffer.get(key); c != nil {
		return append(dst, c.value()...), !c.isDeletion(), nil
	}
	v, closer, err := s.workingDB.db.Get(key)
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		return dst, false, nil
	case err != nil:
		return dst, false, s.wrapError("reading", s.workingDB.wrapCorruptionError(err))
	}
	dst = append(dst, v...)
	return dst, true, s.wrapError("reading", closer.Close())
}

// EstimateRangeSize estimates the table bytes used by the keys in [start, end), excluding the buffer. It never waits for a lock:
// known is false while the database is being rebuilt.
func (s *Store) EstimateRangeSize(start, end []byte) (bytes int64, known bool) {
	if !s.readMu.TryRLock() {
		return 0, false
	}
	defer s.readMu.RUnlock()
	if s.workingDB == nil {
		return 0, false
	}
	n, err := s.workingDB.db.EstimateDiskUsage(start, end)
	return int64(n), err == nil
}
