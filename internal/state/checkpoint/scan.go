package checkpoint

import (
	"bytes"
	"errors"
	"iter"
)

// Entries iterates over a snapshot of a store's entries in key order. It sees all changes applied before it was
// opened and none applied later. It is not safe for concurrent use and must be closed before the store.
type Entries struct {
	store     *Store
	workingDB *workingDB
	it        iterator // nil if opening the iterator failed
	started   bool
	value     []byte
	err       error
}

// Entries returns an iterator over the keys in [start, end). A nil end means no limit.
func (s *Store) Entries(start, end []byte) *Entries {
	e := &Entries{store: s}
	e.open(start, end, true)
	return e
}

// Next advances to the next entry, or to the first on the first call, and reports whether there is one.
func (e *Entries) Next() bool {
	switch {
	case e.err != nil:
		return false
	case e.started:
		return e.loadCurrent(e.it.Next())
	}
	e.started = true
	return e.loadCurrent(e.it.First())
}

// Seek moves to the first entry at or after key and reports whether there is one.
func (e *Entries) Seek(key []byte) bool {
	if e.err != nil {
		return false
	}
	e.started = true
	return e.loadCurrent(e.it.SeekGE(key))
}

// loadCurrent reads the current value if the iterator is positioned at an entry, and its error otherwise.
func (e *Entries) loadCurrent(positioned bool) bool {
	if positioned {
		e.value, e.err = e.it.ValueAndErr()
	} else {
		e.err = e.it.Error()
	}
	return positioned && e.err == nil
}

// Key returns the current key, which is valid until the iterator moves.
func (e *Entries) Key() []byte { return e.it.Key() }

// Value returns the current value, which is valid until the iterator moves.
func (e *Entries) Value() []byte { return e.value }

// Close closes the iterator and returns the error that ended it early, if any.
func (e *Entries) Close() error {
	err := e.err
	if e.it != nil {
		failed := errors.Join(e.it.Error(), e.it.Close())
		if err == nil {
			err = failed
		}
		err = e.workingDB.wrapCorruptionError(err)
		e.it = nil
		e.store.mu.Lock()
		e.store.openIterators--
		e.store.mu.Unlock()
	}
	e.err = errIteratorClosed
	return e.store.wrapError("reading", err)
}

var errIteratorClosed = errors.New("the iterator is closed")

// Scan iterates over the keys in [start, end), like [Store.Entries]. The slices are valid until the next iteration.
// Afterwards, the second result returns the error that ended the scan early, if any.
func (s *Store) Scan(start, end []byte) (iter.Seq2[[]byte, []byte], func() error) {
	var failed error
	seq := func(yield func(key, value []byte) bool) {
		e := &Entries{store: s}
		newer := e.open(start, end, false).within(start, end)
		defer func() { failed = e.Close() }()
		hasEntry := e.Next()
		for i := range newer.order {
			c := newer.at(i)
			for ; hasEntry && bytes.Compare(e.Key(), c.key()) <= 0; hasEntry = e.Next() {
				if !bytes.Equal(e.Key(), c.key()) && !yield(e.Key(), e.Value()) {
					return
				}
			}
			if e.err != nil || !c.isDeletion() && !yield(c.key(), c.value()) {
				return
			}
		}
		for hasEntry && yield(e.Key(), e.Value()) {
			hasEntry = e.Next()
		}
	}
	return seq, func() error { return failed }
}

// open opens the database iterator. Unless flush is set, the caller must merge the returned changes with its entries.
func (e *Entries) open(start, end []byte, flush bool) (newer sortedChanges) {
	s := e.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		e.err = s.errClosed()
		return newer
	}
	// Each flush adds a table, which slows all reads until a compaction.
	if flush && s.buffer.hasChangesIn(start, end) {
		e.err = s.ingestPending()
	} else {
		e.err = s.publish()
	}
	if e.err != nil {
		return newer
	}
	it, err := s.workingDB.db.iterate(start, end)
	if err != nil {
		e.err = s.workingDB.wrapCorruptionError(err)
		return newer
	}
	s.openIterators++
	e.it, e.workingDB = it, s.workingDB
	return s.buffer.sorted()
}
