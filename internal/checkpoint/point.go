package checkpoint

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"
)

// Write adds one task's changes to the next checkpoint, as [Store.Apply] does. When it
// returns, Get and Scan see them. It is for cells that are no longer kept in memory.
// Between the first Apply for a checkpoint and its Commit there must be no Write: its
// changes would be in that checkpoint.
//
// Cost: Write writes, syncs and ingests a table. It is meant for many changes at once.
func (s *Store) Write(c Changes) error {
	if err := s.Apply(c); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return s.errClosed()
	}
	return s.wrap("writing cells", s.settle())
}

// Get appends to dst the value of key, and reports whether there is one. It sees the last
// checkpoint, and everything that Write has written since. It does not wait for a Commit
// that is under way.
//
// Cost: a filter recognizes all but one in a hundred of the missing keys. For other keys,
// Get reads a block, unless it is in the cache.
func (s *Store) Get(key, dst []byte) (value []byte, found bool, err error) {
	s.reading.RLock()
	defer s.reading.RUnlock()
	if s.live == nil {
		return dst, false, s.wrap("reading", errors.New("its database is not open"))
	}
	v, closer, err := s.live.db.Get(key)
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		return dst, false, nil
	case err != nil:
		return dst, false, s.wrap("reading", s.live.wrap(err))
	}
	dst = append(dst, v...)
	return dst, true, s.wrap("reading", closer.Close())
}

// Size estimates how many bytes the keys from start up to end take on the disk. It waits for nothing but the disk: known is
// false while the database is being changed.
func (s *Store) Size(start, end []byte) (bytes int64, known bool) {
	if !s.reading.TryRLock() {
		return 0, false
	}
	defer s.reading.RUnlock()
	if s.live == nil {
		return 0, false
	}
	n, err := s.live.db.EstimateDiskUsage(start, end)
	return int64(n), err == nil
}
