package checkpoint

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
)

// spillBuffer holds the changes from [Store.Write] until a checkpoint needs them in the database. A table per Write
// would cause constant compaction and make each Get search several tables.
//
// Entries with a value go to the logs, which support point reads and remain as a cache after a checkpoint. Other
// changes go to sorted runs, which also support scans: deletions, index keys and entries that the logs reject.
//
// Invariant: the latest change of a key is in its log, or else in the sorted runs, or else in the database. Any change
// in Store.pending is newer than those in all three places. After [Store.Take], only the caller has the key's latest
// value.
type spillBuffer struct {
	logs [spillLogCount]keyLog
	runs atomic.Pointer[sortedRuns]
	// loggedStates lists the IDs of the states whose changes are written to the logs. dirtyPrefixes lists the prefixes
	// (state ID and key group) of keys whose latest change is only in the logs. Both lists are sorted.
	loggedStates, dirtyPrefixes []uint64
	freeIndex                   func()   // frees the logs' hash index; nil until the index is allocated
	windowedStateIDs            []uint64 // IDs of the states whose keys start with a window; see [Store.DeclareWindowedStates]

	batch pendingChanges // batch and buf are scratch space
	buf   []byte
	// maxRunBytes is the size at which the runs are flushed. A log is never compacted below minCompactBytes, and is
	// reset at maxLogBytes.
	maxRunBytes                  int
	minCompactBytes, maxLogBytes int64
}

const (
	// spillLogCount is the number of logs. Each log covers a range of key groups, so a checkpoint can sort one log at a time.
	spillLogCount = 16
	// maxRunBytes and minCompactBytes are the upper bounds of the spillBuffer fields of the same names.
	maxRunBytes     = 8 << 20
	minCompactBytes = 1 << 20
	// sortBufferBytes is the approximate memory that a checkpoint uses to sort a log's entries.
	sortBufferBytes = 16 << 20
)

// setLimits sets the size limits. They are lower for small caches, so that simulations reach them.
func (p *spillBuffer) setLimits(cacheBytes int64) {
	p.maxRunBytes = 4 * int(min(cacheBytes, maxRunBytes/4))
	p.minCompactBytes = min(cacheBytes/2, minCompactBytes)
	p.maxLogBytes = maxLogBytes
}

// A spillable key's prefix is a 4-byte state ID and a 2-byte key group. Keys with another layout still work, but
// more slowly.
func stateIDOf(key []byte) uint64           { return keyWordAt(key, 0) >> 32 }
func stateAndGroupPrefix(key []byte) uint64 { return keyWordAt(key, 0) >> 16 }

// firstKeyOfState returns the lowest key with a state ID. Keys shorter than four bytes sort before the state's other keys.
func firstKeyOfState(id uint64) []byte {
	return bytes.TrimRight(binary.BigEndian.AppendUint32(nil, uint32(id)), "\x00")
}

// insertSorted adds n to a sorted set.
func insertSorted(set []uint64, n uint64) []uint64 {
	i, found := slices.BinarySearch(set, n)
	if found {
		return set
	}
	return slices.Insert(set, i, n)
}

// mayOverlapRange reports whether a set of keys may include a key between start and end. The set is given as the sorted
// results of applying the part function to its keys.
func mayOverlapRange(set []uint64, part func([]byte) uint64, start, end []byte) bool {
	i, _ := slices.BinarySearch(set, part(start))
	return i < len(set) && (end == nil || set[i] <= part(end))
}

// DeclareWindowedStates declares that the keys of the given states have a window before their key group. It is a performance
// hint, and must be called before any reads or writes.
func (s *Store) DeclareWindowedStates(cells ...uint32) {
	for _, cell := range cells {
		s.spill.windowedStateIDs = insertSorted(s.spill.windowedStateIDs, uint64(cell))
	}
}

// windowKeyEnd is the offset just past the window in a per-window key.
const windowKeyEnd = 20

func (s *Store) spillLogForKey(key []byte) *keyLog {
	group := int(uint16(stateAndGroupPrefix(key)))
	if slices.Contains(s.spill.windowedStateIDs, stateIDOf(key)) {
		group = int(keyWordAt(key, windowKeyEnd) >> 48)
	}
	return &s.spill.logs[group*spillLogCount/s.opts.KeyGroups%spillLogCount]
}

func (p *spillBuffer) loadRuns() sortedRuns {
	if rs := p.runs.Load(); rs != nil {
		return *rs
	}
	return nil
}

// hashIndexBytes returns the share of the cache budget that the logs' hash index uses once allocated.
func (s *Store) hashIndexBytes() int {
	const unit = spillLogCount * bucketBytes
	return max(1, int(min(s.opts.CacheBytes/8*7, 1<<31-1))/unit) * unit
}

// minBlockCacheBytes is the minimum block cache size. The cache must fit the tables' filters and indexes. Otherwise
// every lookup of a key that is not in the logs' hash index rereads them from disk, which is ten times slower.
const minBlockCacheBytes = 16 << 20

// openSpillLogs allocates the logs' hash index. It is never called in a job that does not spill.
func (s *Store) openSpillLogs() {
	all, free := Allocate(s.hashIndexBytes())
	s.spill.freeIndex = free
	s.workingDB.db.reserveCacheMemory(len(all))
	for i := range s.spill.logs {
		l, n := &s.spill.logs[i], len(all)/spillLogCount
		l.mu.Lock()
		l.fs, l.baseName, l.index = s.fs, s.join(stagedDirName, fmt.Sprintf("%02d", i)), all[i*n:(i+1)*n]
		l.mu.Unlock()
	}
}

// enableLogsForState starts writing a state's changes to the logs. If the database has only a few keys of that state,
// those keys are added to the filters of the hash index, so that most lookups of missing keys need no read. The
// database typically has few keys when a job first spills, because all keys were in memory until then.
func (s *Store) enableLogsForState(cell uint64) error {
	p := &s.spill
	if p.freeIndex == nil {
		s.openSpillLogs()
	}
	if err := s.flushRuns(); err != nil {
		return err
	}
	it, err := s.workingDB.db.iterate(nil, nil)
	if err != nil {
		return s.workingDB.wrapCorruptionError(err)
	}
	keysLeft := s.hashIndexBytes() / bucketBytes * bucketSlots / 2 // maximum number of keys; more would saturate the hash index's filters
	for it.SeekGE(firstKeyOfState(cell)); it.Valid() && stateIDOf(it.Key()) == cell && keysLeft >= 0; it.Next() {
		s.spillLogForKey(it.Key()).markInDatabase(it.Key())
		keysLeft--
	}
	if err := it.Close(); err != nil {
		return s.workingDB.wrapCorruptionError(err)
	}
	p.loggedStates = insertSorted(p.loggedStates, cell)
	for i := 0; i < spillLogCount && keysLeft >= 0; i++ {
		p.logs[i].markFullyIndexed(cell)
	}
	return nil
}

// close removes the logs. No Get may be in progress.
func (p *spillBuffer) close() {
	for i := range p.logs {
		p.logs[i].removeFile()
		p.logs[i].index = nil
	}
	if p.freeIndex != nil {
		p.freeIndex()
	}
	p.runs.Store(nil)
}

// spillChanges adds changes that have no range deletions. After an error, only some have been added.
func (s *Store) spillChanges(c Changes) error {
	p := &s.spill
	for key, value := range c.Puts() {
		if len(value) > 0 && !slices.Contains(p.loggedStates, stateIDOf(key)) {
			if err := s.enableLogsForState(stateIDOf(key)); err != nil {
				return err
			}
		}
	}
	s.prefetch(c)
	defer p.batch.reset()
	var failed error
	change := func(key, value []byte, deleted bool) bool {
		accepted := false
		switch {
		case len(key) == 0:
			failed = errEmptyKey
		case slices.Contains(p.loggedStates, stateIDOf(key)):
			accepted, failed = s.spillLogForKey(key).appendChange(key, value, deleted, &p.buf)
		}
		if accepted {
			p.dirtyPrefixes = insertSorted(p.dirtyPrefixes, stateAndGroupPrefix(key))
		} else if failed == nil {
			p.batch.addChange(key, value, deleted)
		}
		return failed == nil
	}
	for key := range c.DeletedKeys() {
		if !change(key, nil, true) {
			break
		}
	}
	for key, value := range c.Puts() {
		if failed != nil || !change(key, value, false) {
			break
		}
	}
	if !p.batch.isEmpty() {
		rs := p.loadRuns().withChanges(&p.batch)
		p.runs.Store(&rs)
	}
	return failed
}

// prefetch loads the hash buckets for c into the CPU caches.
func (s *Store) prefetch(c Changes) {
	var batch prefetcher
	add := func(key []byte) {
		if slices.Contains(s.spill.loggedStates, stateIDOf(key)) && batch.add(s.spillLogForKey(key).index, key) {
			batch.prefetch()
		}
	}
	for key := range c.DeletedKeys() {
		add(key)
	}
	for key := range c.Puts() {
		add(key)
	}
}

// enforceSpillLimits keeps the spill buffer's memory and files within their limits.
func (s *Store) enforceSpillLimits() error {
	p := &s.spill
	for i := range p.logs {
		l := &p.logs[i]
		err := l.flushWriteBuffer()
		switch {
		case err != nil:
		case l.size() >= p.maxLogBytes:
			if err = s.flushSpillBuffer(); err == nil {
				l.reset()
			}
		case l.size() > 4*l.compactedSize+p.minCompactBytes:
			err = l.compact(&p.buf)
		}
		if err != nil {
			return err
		}
	}
	if p.loadRuns().size() > p.maxRunBytes {
		return s.flushRuns()
	}
	return nil
}

// flushSpillBuffer writes the logs and runs to the database. It may omit keys covered by a pending range deletion.
func (s *Store) flushSpillBuffer() error {
	p := &s.spill
	if err := s.flushRuns(); err != nil || len(p.dirtyPrefixes) == 0 {
		return err
	}
	w := tableStager{store: s}
	// Skip windows that were opened and dropped since the last checkpoint. The pending deletions are written next.
	dropping := pendingChanges{rangeDeletions: slices.Clone(s.pending.rangeDeletions)}
	dropping.normalize()
	var sorted pendingChanges
	var err error
	for _, cell := range p.loggedStates {
		w.splitAtWindows = slices.Contains(p.windowedStateIDs, cell)
		for i := 0; i < spillLogCount && err == nil; i++ {
			// Each log's keys sort after those of the previous log, so the logs can be sorted one at a time. For a windowed
			// state this holds only within each window, so the entries of all logs are sorted together.
			if err = w.addSpillLogEntries(&p.logs[i], cell, &dropping, &sorted); err == nil && (!w.splitAtWindows || i == spillLogCount-1) {
				err = w.addAll(&sorted)
			}
		}
	}
	if err = w.ingest(err); err == nil {
		p.markClean()
	}
	return err
}

func (p *spillBuffer) markClean() {
	for i := range p.logs {
		p.logs[i].flushedOffset = p.logs[i].size()
	}
	p.dirtyPrefixes = p.dirtyPrefixes[:0]
}

// flushRuns writes the sorted runs to the database.
func (s *Store) flushRuns() error {
	rs := s.spill.loadRuns()
	if len(rs) == 0 {
		return nil
	}
	w := tableStager{store: s}
	var err error
	for c := rs.iterateRange(nil, nil); c.key != nil && err == nil; c.next() {
		err = w.add(c.key, c.value, c.deleted)
	}
	if err = w.ingest(err); err == nil {
		s.spill.runs.Store(nil)
	}
	return err
}

// refreshSpillLogs updates the logs with newer changes that were written to a staged table. It is called after the logs
// were flushed to the database. The logs are then only a cache, so they are simply emptied if the update fails.
func (s *Store) refreshSpillLogs(staged *pendingChanges) {
	p := &s.spill
	if len(p.loggedStates) == 0 {
		return
	}
	mustReset := false
	if slices.ContainsFunc(staged.rangeDeletions, func(d rangeDeletion) bool { return mayOverlapRange(p.loggedStates, stateIDOf, d.start, d.end) }) {
		for i := 0; i < spillLogCount && !mustReset; i++ {
			mustReset = p.logs[i].removeKeys(staged.isRangeDeleted, &p.buf) != nil
		}
	}
	for i := 0; i < len(staged.entries) && !mustReset; i++ {
		if e := &staged.entries[i]; slices.Contains(p.loggedStates, stateIDOf(e.key)) {
			_, err := s.spillLogForKey(e.key).appendChange(e.key, e.value, e.deleted, &p.buf)
			mustReset = err != nil
		}
	}
	p.markClean()
	// Enforce the size limits here too. Otherwise the logs would grow with every checkpoint after spilling stops.
	if mustReset || s.enforceSpillLimits() != nil {
		for i := range p.logs {
			p.logs[i].reset()
		}
		p.loggedStates = nil
	}
}
