package backend

import (
	"bytes"
	"fmt"
)

// This file implements spilling for broadcast state. All tasks of a stage read evicted keys from one stored copy, which
// only checkpoints write. A checkpoint reaches the spill store only after all tasks have processed its barrier, and by
// then they have all received the same rows.
//
// Invariant: a key that changed since the last committed checkpoint is in memory or has a tombstone. The spill store
// therefore holds the current value of every other key, even if a later checkpoint is partly written.

// A sharedBudget enforces a task's memory limit for shared state.
type sharedBudget struct {
	lastCommittedEpoch      checkpointEpoch // last committed checkpoint interval, as of the last EvictExcessShared
	raisedEvictionThreshold int64           // raised eviction threshold, if the last eviction could not free enough
	needsCheckpoint         bool
	hasEvicted              bool         // some key has been evicted
	changedRows             int64        // rows added or removed since the last Freeze
	fetchedKeys             []fetchedKey // keys fetched since the last EvictExcessShared
	bytes                   int64        // estimated memory use of the fetched keys
}

type fetchedKey struct {
	tracker *BroadcastStateTracker
	packed  any
}

// A sharedStateSize holds the counts from which the memory use of a shared state is estimated, summed over all windows.
type sharedStateSize struct {
	entries, rows, tombstones int64
	meanRowBytes              float64 // the mean size of a row
	samples, untilSample      int
}

const (
	// sharedEntryBytes is the size of an entry excluding its key and rows. tombstoneBytes is the size of a deleted
	// key.
	sharedEntryBytes = 72
	tombstoneBytes   = 64
	// minCheckpointRequestBytes is the minimum size of dirty data for which a checkpoint is requested, however small the
	// budget.
	minCheckpointRequestBytes = 1 << 10
	// maxSpilledRows is the maximum row count of an evictable key, because every lookup or insertion reads all of
	// its rows.
	maxSpilledRows = 4096
	// maxWriteAmplification is the number of rows that a requested checkpoint may write per changed row.
	maxWriteAmplification = 32
	// scanBatchSize is the maximum number of keys that a Scan reads ahead.
	scanBatchSize = 256
)

// lastCommittedEpoch returns the latest checkpoint interval whose changes have been committed.
func (d *Store) lastCommittedEpoch() checkpointEpoch {
	if d.commitPending {
		return d.committedEpoch
	}
	return d.currentEpoch() - 1
}

func (t *TaskCells) canSpill() bool {
	return t.isSavedByOneTask() && t.shared.isEvictable() && t.state.IsSpillable()
}

// bytesOf estimates the in-memory size of the given numbers of keys and rows.
func (s *broadcastState) bytesOf(entries, rows int64) int64 {
	row := max(float64(s.RowBytes), decodedSizeFactor*s.size.meanRowBytes)
	return gcOverheadFactor * (entries*(sharedEntryBytes+int64(s.Key.Size())) + int64(float64(rows)*row))
}

func (d *Store) sharedStateBytes() (n int64) {
	for _, t := range d.spillableShared {
		s := t.shared
		n += s.bytesOf(s.size.entries, s.size.rows) + s.size.tombstones*tombstoneBytes
	}
	return n
}

// sampleEntrySize measures an entry. The interval to the next sample grows with the entry's size. Errors are ignored
// here and surface at the next checkpoint.
func (c *BroadcastStateTracker) sampleEntrySize(i, rows int) {
	size := &c.cells.shared.size
	size.samples++
	size.untilSample = max(min(size.samples, minSizeSampleInterval), sampleGrowthFactor*rows)
	if c.cells.canSpill() {
		b, _ := c.cells.appendPacked(nil, c.value.Pack(i, i+1))
		size.meanRowBytes += (float64(len(b))/float64(max(1, rows)) - size.meanRowBytes) / float64(min(size.samples, movingAverageSamples))
	}
}

// NeedsCheckpointToEvict reports whether dirty shared state fills the memory budget. Dirty state can be evicted only
// after a checkpoint, so the task should receive no more work until a checkpoint starts.
func (d *Store) NeedsCheckpointToEvict() bool {
	return d.sharedBudget.needsCheckpoint && !d.commitPending
}

// EvictExcessShared adds the keys read by [BroadcastStateTracker.FetchSpilledEntry] to memory, and then evicts keys if
// the broadcast state exceeds the memory budget. Call it after user code has read the state and before the state
// changes, never while user code is using it.
func (d *Store) EvictExcessShared() {
	if len(d.spillableShared) == 0 || !d.IsSpillable() || d.spillErr != nil {
		return
	}
	r := &d.sharedBudget
	for _, f := range r.fetchedKeys {
		f.tracker.fetchedEntries = nil
		f.tracker.addLoadedEntry(f.packed)
	}
	clear(r.fetchedKeys)
	r.fetchedKeys, r.bytes = r.fetchedKeys[:0], 0
	if r.lastCommittedEpoch != d.lastCommittedEpoch() {
		r.lastCommittedEpoch, r.raisedEvictionThreshold, r.needsCheckpoint = d.lastCommittedEpoch(), 0, false
		d.forEachBroadcastTracker((*BroadcastStateTracker).dropCommittedTombstones)
	}
	n, budget := d.sharedStateBytes(), d.spillConfig.Bytes
	r.raisedEvictionThreshold = min(r.raisedEvictionThreshold, n+max(n, budget)/8) // lower the threshold if memory use fell, as when windows are dropped
	if n > max(budget, r.raisedEvictionThreshold) && d.shouldEvict(n, d.keyedStateLimit()) {
		d.evictSharedState(n, budget-budget/8)
		n = d.sharedStateBytes()
		r.raisedEvictionThreshold = n + max(n, budget)/8
	}
	d.spillConfig.Resident = n
}

// AddSharedToResident completes the memory use that [Table.EvictExcess] has just reported, for a task that also has shared state.
func (d *Store) AddSharedToResident() { d.spillConfig.Resident += d.sharedStateBytes() }

func (d *Store) forEachBroadcastTracker(visit func(c *BroadcastStateTracker)) {
	for _, t := range d.spillableShared {
		for c := t.oldest; c != nil; c = c.newer {
			visit(c.tracker)
		}
	}
}

// evictSharedState evicts keys to reduce the broadcast state from its current size of n bytes to maxBytes. As far as
// possible, every window gives up the same fraction of its size.
func (d *Store) evictSharedState(n, maxBytes int64) {
	fraction := float64(n-maxBytes) / float64(n)
	d.forEachBroadcastTracker(func(c *BroadcastStateTracker) {
		c.evict(int64(fraction * float64(c.cells.shared.bytesOf(int64(len(c.entries)), int64(c.rowCount)))))
	})
	d.forEachBroadcastTracker(func(c *BroadcastStateTracker) {
		c.evict(d.sharedStateBytes() - maxBytes)
		c.resyncKeyCount()
	})
	d.sharedBudget.needsCheckpoint = d.sharedStateBytes() > maxBytes && d.shouldCheckpointToEvict(maxBytes)
}

// shouldCheckpointToEvict reports whether a checkpoint would make more than the given number of bytes evictable at an
// acceptable write cost. Without this check, one large hot key, or round-robin updates to keys with many rows, would
// trigger checkpoints continuously.
func (d *Store) shouldCheckpointToEvict(bytes int64) bool {
	var changed, largest, rows int64
	d.forEachBroadcastTracker(func(c *BroadcastStateTracker) {
		changed += int64(len(c.tombstones)) * tombstoneBytes
		for _, e := range c.entries {
			if size := c.cells.shared.bytesOf(1, int64(e.rows)); e.modifiedEpoch&^epochSavedBit > d.lastCommittedEpoch() {
				if rows += int64(e.rows); e.rows <= maxSpilledRows {
					changed, largest = changed+size, max(largest, size)
				}
			}
		}
	})
	return changed-largest > max(bytes, minCheckpointRequestBytes) && rows <= maxWriteAmplification*d.sharedBudget.changedRows
}

// evict evicts about n bytes of clean keys in round-robin order. It cannot use LRU order, because lookups may run
// concurrently and therefore do not record when a key was used. The newest entry moves into each freed position, so it
// is not considered until the next pass.
func (c *BroadcastStateTracker) evict(n int64) {
	for left := len(c.entries); left > 0 && n > 0; left-- {
		c.evictCursor = (c.evictCursor + 1) % len(c.entries)
		n -= c.evictEntry(c.evictCursor)
	}
	for i := len(c.entries) - 1; i >= 0 && n > 0; i-- { // also evict the entries that moved into freed positions, which the first loop skipped
		n -= c.evictEntry(i)
	}
}

func (c *BroadcastStateTracker) evictEntry(i int) (freed int64) {
	s, d, e := c.cells.shared, c.cells.state.Store, c.entries[i]
	if e.modifiedEpoch&^epochSavedBit > d.lastCommittedEpoch() || s.Single && e.rows > 1 || e.rows > maxSpilledRows {
		return 0
	}
	c.value.Forget(i)
	c.remove(i)
	c.hasSpilledKeys, c.spilledKeys, c.spilledRows = true, c.spilledKeys+1, c.spilledRows+int(e.rows)
	d.sharedBudget.hasEvicted = true
	d.spillConfig.Evicted++
	return s.bytesOf(1, int64(e.rows))
}

// addLoadedEntry adds an entry loaded from the spill store.
func (c *BroadcastStateTracker) addLoadedEntry(packed any) {
	rows := c.rowCount
	c.loading = true
	c.value.Unpack(packed)
	c.loading = false
	c.spilledKeys--
	c.spilledRows -= c.rowCount - rows
}

// dropCommittedTombstones drops the tombstones that a committed checkpoint has applied.
func (c *BroadcastStateTracker) dropCommittedTombstones() {
	c.trimTombstones()
	c.resyncKeyCount()
}

func (c *BroadcastStateTracker) trimTombstones() {
	if c.tombstonesSaved == 0 || c.tombstonesSavedEpoch > c.cells.state.lastCommittedEpoch() {
		return
	}
	offset := c.tombstones[c.tombstonesSaved-1].end
	rest := make([]byteSpan, 0, len(c.tombstones)-c.tombstonesSaved)
	for _, key := range c.tombstones[c.tombstonesSaved:] {
		rest = append(rest, byteSpan{key.start - offset, key.end - offset})
	}
	c.cells.shared.size.tombstones -= int64(c.tombstonesSaved)
	c.tombstones, c.tombstoneBuf, c.tombstonesSaved, c.deletedKeys, c.tombstonesIndexed = rest, bytes.Clone(c.tombstoneBuf[offset:]), 0, nil, 0
}

// isDeleted reports whether an encoded key has a tombstone. The spill store may still contain the key.
func (c *BroadcastStateTracker) isDeleted(key []byte) bool {
	if c.deletedKeys == nil && len(c.tombstones) > 0 {
		c.deletedKeys = map[string]bool{}
	}
	for ; c.tombstonesIndexed < len(c.tombstones); c.tombstonesIndexed++ {
		c.deletedKeys[string(c.tombstoneBuf[c.tombstones[c.tombstonesIndexed].start:c.tombstones[c.tombstonesIndexed].end])] = true
	}
	return c.deletedKeys[string(key)]
}

// resyncKeyCount recounts the keys if the stored copy of the broadcast state has a different number of keys than this
// task's copy. The counts can differ because a row may be late for one task but on time for another.
func (c *BroadcastStateTracker) resyncKeyCount() {
	d := c.cells.state.Store
	if !c.hasSpilledKeys || d.savesSharedState() || d.commitPending || c.lastResyncEpoch == d.currentEpoch() {
		return
	}
	c.lastResyncEpoch = d.currentEpoch()
	var head sharedHeader
	value, found, err := d.spillConfig.Store.Get(c.appendKeyPrefix(nil, headerTag), nil)
	if err == nil && found {
		_, err = decodeChunkHeader(value, &head.layoutHash, &head.chunks)
	}
	if c.recordIfError(err) || int(head.chunks) == c.savedKeys {
		return
	}
	c.evict(unlimitedBudget)
	inMemory := map[string]bool{}
	for i := range c.entries {
		inMemory[string(c.appendKey(nil, c.value.Key(c.value.Pack(i, i+1))))] = true
	}
	c.spilledKeys, c.savedKeys = 0, int(head.chunks)
	for s := c.Scan(); s.Next(); {
		if !inMemory[string(c.appendKey(nil, c.value.Key(s.Packed)))] {
			c.spilledKeys++
		}
	}
}

// ConcurrentFailure is like [Store.Failure], but safe while user goroutines read shared state.
func (d *Store) ConcurrentFailure() error {
	if !d.sharedBudget.hasEvicted {
		return nil
	}
	return d.failureWithLock()
}

func (d *Store) failureWithLock() error {
	d.peers.Lock()
	defer d.peers.Unlock()
	return d.spillErr
}

// recordIfError records err in the store and reports whether it is non-nil. It must not touch the task, because it may
// run in a user goroutine.
func (c *BroadcastStateTracker) recordIfError(err error) bool {
	if err != nil {
		c.cells.state.fail(c.cells.wrapReadError(err))
	}
	return err != nil
}

// HasSpilledKeys reports whether any keys may be spilled.
func (c *BroadcastStateTracker) HasSpilledKeys() bool { return c != nil && c.hasSpilledKeys }

// SpilledKeys returns the number of spilled keys.
func (c *BroadcastStateTracker) SpilledKeys() int {
	if c == nil {
		return 0
	}
	return max(0, c.spilledKeys)
}

// LoadKey loads a spilled key and its rows into the in-memory value, so that they can be modified. It reports whether
// the key was found.
func (c *BroadcastStateTracker) LoadKey(key any) (found bool) {
	if c.loading {
		return false
	}
	packed, _ := c.read(c.encodeKey(key))
	if packed != nil {
		c.addLoadedEntry(packed)
	}
	return packed != nil
}

// FetchSpilledEntry reads a spilled key and its rows, in the form that [ChunkableValue.Pack] returns, or returns nil if the key is
// not stored. It does not modify the in-memory value and is safe for concurrent use.
func (c *BroadcastStateTracker) FetchSpilledEntry(key any) (packed any) {
	d := c.cells.state.Store
	d.peers.Lock()
	defer d.peers.Unlock()
	encoded := c.encodeKey(key)
	if packed = c.fetchedEntries[string(encoded)]; packed != nil {
		return packed
	}
	packed, size := c.read(encoded)
	if r := &d.sharedBudget; packed != nil && (r.bytes <= d.spillConfig.Bytes/8 || c.value.Rows(packed) > maxSpilledRows) {
		if c.fetchedEntries == nil {
			c.fetchedEntries = map[string]any{}
		}
		c.fetchedEntries[string(encoded)] = packed
		r.fetchedKeys = append(r.fetchedKeys, fetchedKey{c, packed})
		r.bytes += c.cells.shared.bytesOf(1, 1) + gcOverheadFactor*decodedSizeFactor*int64(size)
	}
	return packed
}

// chunkKeyOffset is the offset of the encoded key within a chunk's stored key.
const chunkKeyOffset = stateIDBytes + windowBytes + keyGroupBytes + 1

// encodeKey builds a key's stored key in the scratch buffer and returns the suffix that encodes the key itself.
func (c *BroadcastStateTracker) encodeKey(key any) []byte {
	s := c.cells.shared
	var err error
	s.key, err = s.keyCoder.Append(c.appendKeyPrefix(s.key[:0], chunkTag), key)
	if c.recordIfError(err) {
		return nil
	}
	return s.key[chunkKeyOffset:]
}

func (c *BroadcastStateTracker) read(encoded []byte) (packed any, size int) {
	s, d := c.cells.shared, c.cells.state.Store
	if d.spillErr != nil || c.isDeleted(encoded) {
		return nil, 0
	}
	value, found, err := d.spillConfig.Store.Get(s.key, s.value[:0])
	if cap(value) <= batchBytes {
		s.value = value
	}
	if c.recordIfError(err) || !found {
		return nil, 0
	}

	// Lookups in memory are concurrent and not counted, so the guard sees only the mean size of the loaded keys.
	d.thrashing.elements++
	d.thrashing.loadedBytes += int64(len(value))
	return c.decode(value), len(value)
}

// decode decodes a chunk, returning nil on failure. It recovers from panics in the user's decoder, so that they are
// not attributed to the current element.
func (c *BroadcastStateTracker) decode(value []byte) (packed any) {
	defer func() {
		if r := recover(); r != nil {
			c.recordIfError(fmt.Errorf("panic: %v", r))
		}
	}()
	s := c.cells.shared
	value, err := decodeChunkHeader(value, new(uint64))
	if err == nil {
		s.scratchCell.V = &s.packed
		err = checkConsumed(c.cells.state.codec.Decode(value, &s.scratchCell, 0))
	}
	if c.recordIfError(err) {
		return nil
	}
	c.cells.state.spillConfig.Loaded++
	packed, s.packed = s.packed, nil
	return packed
}

// A SpilledKeyIterator iterates over the stored keys that were not deleted. If a key is also in memory, the
// in-memory value takes precedence. The iterator holds no spill store resources between calls and need not be
// closed.
type SpilledKeyIterator struct {
	// Packed is the current key and its rows, in the form that [ChunkableValue.Pack] returns.
	Packed any

	tracker      *BroadcastStateTracker
	resumeKey    []byte // nil at the end
	readAheadBuf []any
}

// Scan returns a new SpilledKeyIterator, or nil if no keys are spilled. Like Fetch, it is safe for concurrent use.
func (c *BroadcastStateTracker) Scan() *SpilledKeyIterator {
	if !c.HasSpilledKeys() {
		return nil
	}
	return &SpilledKeyIterator{tracker: c, resumeKey: c.appendKeyPrefix(nil, chunkTag)}
}

// Next advances to the next entry and reports whether there is one.
func (s *SpilledKeyIterator) Next() bool {
	if s == nil {
		return false
	}
	if len(s.readAheadBuf) == 0 && s.resumeKey != nil {
		s.readAhead()
	}
	if len(s.readAheadBuf) == 0 {
		return false
	}
	s.Packed, s.readAheadBuf = s.readAheadBuf[0], s.readAheadBuf[1:]
	return true
}

func (s *SpilledKeyIterator) readAhead() {
	c, d := s.tracker, s.tracker.cells.state.Store
	d.peers.Lock()
	defer d.peers.Unlock()
	entries, failed := d.spillConfig.Store.Scan(s.resumeKey, c.appendKeyPrefix(nil, chunkTag+1))
	s.resumeKey = nil
	size := int64(0)
	for key, value := range entries {
		if len(s.readAheadBuf) == scanBatchSize || size > min(batchBytes, d.spillConfig.Bytes/64) {
			s.resumeKey = bytes.Clone(key)
			break
		}
		if !c.isDeleted(key[chunkKeyOffset:]) {
			s.readAheadBuf, size = append(s.readAheadBuf, c.decode(value)), size+int64(len(value))
		}
	}
	if c.recordIfError(failed()); d.spillErr != nil {
		s.resumeKey, s.readAheadBuf = nil, nil
	}
}
