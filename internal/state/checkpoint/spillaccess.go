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
// Cost: Write appends to log files without syncing, and is meant for large batches. If c has a range deletion, it
// writes, syncs and ingests tables.
func (s *Store) Write(c Changes) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return s.errClosed()
	}
	s.requireFormat(c)
	return s.wrapError("writing spilled state", s.writeSpilledChanges(c))
}

func (s *Store) writeSpilledChanges(c Changes) error {
	if !fitsSpillLogs(c) {
		if err := s.apply(c); err != nil {
			return err
		}
		return s.ingestPending()
	}
	err := s.ingestPending() // pending changes are older than c
	if err == nil {
		err = s.spillChanges(c)
	}
	if err != nil {
		_ = s.apply(c) // retain all changes in c; Commit retries any write that failed
		return err
	}
	return s.enforceSpillLimits()
}

// fitsSpillLogs reports whether c can go to the spill logs: it has no range deletions and fits in memory.
func fitsSpillLogs(c Changes) bool {
	for range c.Drops() {
		return false
	}
	size, large := 0, 0
	for key := range c.DeletedKeys() {
		size += len(key)
	}
	for key, value := range c.Puts() {
		if size += len(key) + len(value); len(value) > maxRecordBytes {
			large += len(value)
		}
	}
	return size < maxPendingBytes && large < maxRunBytes
}

// Get appends the value of key to dst and reports whether it exists. It sees the last checkpoint and all later
// Writes, and does not block on a Commit in progress.
//
// Cost: one small file read for most keys stored by Write. Most missing keys need no read, provided that the tables
// held few keys of that state at its first Write. Other keys require a table lookup, which reads a block unless it
// is cached.
func (s *Store) Get(key, dst []byte) (value []byte, found bool, err error) {
	return s.get(key, dst, false)
}

// Take is like Get, for a caller that will overwrite or delete the key, with Write or Apply, before the next Commit.
// Until the caller does so, Get and Scan may find an older value of the key, or none.
//
// Cost: the same as Get. After Take, a later Write of the key needs one read fewer.
func (s *Store) Take(key, dst []byte) (value []byte, found bool, err error) {
	return s.get(key, dst, true)
}

func (s *Store) get(key, dst []byte, take bool) (value []byte, found bool, err error) {
	s.readMu.RLock()
	defer s.readMu.RUnlock()
	if s.workingDB == nil {
		return dst, false, s.wrapError("reading", errors.New("the state database is not open"))
	}
	if s.rebuildErr != nil {
		return dst, false, s.wrapError("reading", fmt.Errorf("the state database failed and could not be rebuilt: %w", s.rebuildErr))
	}
	dst, found, definitive, err := s.spillLogForKey(key).get(key, dst, take)
	if definitive || err != nil {
		return dst, found, s.wrapError("reading", err)
	}
	if v, deleted, found := s.spill.loadRuns().get(key); found {
		return append(dst, v...), !deleted, nil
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

// EstimateRangeSize estimates the table bytes used by the keys in [start, end), excluding the logs. It never waits for a lock:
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
