package backend

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"reflect"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// Shared state is broadcast state: every task of a stage holds a copy. If the tasks have [Peers], only the first
// task saves its copy, in chunks, so a checkpoint writes each change once. After [Store.SaveOwnCopy], every
// task saves such chunks. Otherwise every task saves whole values, the form in which state moves between runners.
//
// Invariant: a checkpoint contains the first task's copy of every window that any task needs at the barrier.
//
// A window's stored keys have the prefix of key group 0:
//
//	headerTag              broadcastChunkMarker, layout, chunk count, row count, and the value without rows
//	chunkTag, the key    broadcastChunkMarker, position, and the value with that key's rows
//	chunkTag, a number   broadcastChunkMarker, position, and the value with the rows from that position (unkeyed rows)
//
// The numbers in stored values are uvarints. The layout field identifies the key encoding, and the position fields give
// the order of the chunks. Headers and chunks use the same schema as an unchunked value, so a schema upgrade handles
// all three in the same way.
const (
	headerTag            = 0
	chunkTag             = 1
	broadcastChunkMarker = 254 // not a valid schema version

	// ownCopyTagBit is set in the tags of a task's own copy. It makes releases that save whole values reject the chunks. They
	// would otherwise leave the chunks in place, and later restore both forms.
	ownCopyTagBit = 2
)

// Peers represents the other tasks of a stage, if all tasks save to the same store.
type Peers interface {
	// Passed records that this task no longer needs the windows that end at or before the given time. The cells argument
	// is the ID of the state, and interval is the number of checkpoint barriers that the task has processed. Passed
	// returns the earliest such time that the other tasks have recorded up to the same interval.
	Passed(cells uint32, interval int, end model.Timestamp) model.Timestamp
	// Lock and Unlock guard this task's shared state, which user code may read from several goroutines.
	Lock()
	Unlock()
}

// SetPeers sets the task's peers. It must be called before any state is loaded.
func (d *Store) SetPeers(p Peers) {
	d.peers = p
	for _, t := range d.sharedStates {
		if t.shared.isEvictable() && d.spillConfig != nil {
			d.spillableShared = append(d.spillableShared, t)
		}
	}
}

// A SharedKind describes how the values of broadcast state are divided into chunks. The values implement
// [ChunkableValue].
type SharedKind struct {
	// Key is the key type of the rows (the elements of the side input). If it is nil, rows are append-only unless
	// [BroadcastStateTracker.RequireFullRewrite] is called.
	Key reflect.Type
	// Freezes is called just before the state is frozen for a checkpoint. It is the operator's last chance to drop
	// windows from that checkpoint.
	Freezes func()

	// Single is set if each key should have one row. A key with several rows is then never evicted.
	Single bool
	// RowBytes is the shallow in-memory size of a row.
	RowBytes int
	// StaysInMemory is set if keys must not be evicted, because the value is read as a whole.
	StaysInMemory bool
}

// ChunkableValue is a value made of separately savable entries: keys with their rows, or single rows.
//
// The state's codec must also be able to encode a result of Pack. When given a *any to decode into, the codec must
// store a value of the same type as Pack returns.
type ChunkableValue interface {
	// Track makes the value report its changes to c.
	Track(c *BroadcastStateTracker)
	// Len is the number of entries.
	Len() int
	// Pack returns a "packed" value, which holds only the entries with indexes in [from, to). Unpack adds the entries of
	// a packed value to the receiver.
	Pack(from, to int) (packed any)
	Unpack(packed any)
	// Key returns a pointer to the key of a single-entry value that Pack returned.
	Key(packed any) any
	// Rows returns the number of rows in a packed value.
	Rows(packed any) int
	// Forget removes entry i from memory without reporting a deletion to the [BroadcastStateTracker]. The last entry moves to
	// index i.
	Forget(i int)
	// Pool may replace the chunk that starts at entry first by the result of [BroadcastStateTracker.Intern].
	Pool(first int)
}

// broadcastState holds the additional fields of TaskCells for shared state.
type broadcastState struct {
	SharedKind
	keyCoder    *coder.Untyped // nil if rows have no keys
	layoutHash  uint64
	chunkLoader *broadcastChunkLoader
	seekKey     []byte // key to seek to during loading, or nil
	size        sharedStateSize

	scratchCell TaskCell // this field and the following ones are scratch space
	key, value  []byte
	packed      any
}

func (s *broadcastState) isEvictable() bool { return s.keyCoder != nil && !s.StaysInMemory }

// OpenBroadcastState opens state that is replicated in every task of a stage.
func OpenBroadcastState(d *Store, decl Declaration, kind TaskKind, sharedKind SharedKind) *TaskCells {
	t := OpenTaskCells(d, decl, kind)
	if t.state == nil {
		return t
	}
	t.shared = &broadcastState{SharedKind: sharedKind}
	if sharedKind.Key != nil {
		keys, err := coder.ForKeyType(sharedKind.Key)
		if err != nil {
			d.recordSaveError(fmt.Errorf("the state %q cannot be saved: %w", decl.Name, err))
			return t
		}
		h := fnv.New64a()
		h.Write([]byte(keys.Schema().String()))
		t.shared.keyCoder, t.shared.layoutHash = keys, h.Sum64()|1
	}
	d.sharedStates = append(d.sharedStates, t)
	return t
}

// isSavedByOneTask reports whether one task saves the state on behalf of all tasks.
func (t *TaskCells) isSavedByOneTask() bool { return t.shared != nil && t.state.peers != nil }

func (t *TaskCells) isSavedInChunks() bool {
	return t.isSavedByOneTask() || t.shared != nil && t.state.pool != nil
}

func (d *Store) savesSharedState() bool { return d.lo == 0 || d.pool != nil }

// AdvanceExpiredUntil records that the task no longer needs the windows that end at or before the given time. It
// returns a limit: the task may drop only windows that end at or before it. The task must keep all later windows up to
// date, because it saves them on behalf of the stage's other tasks.
func (t *TaskCells) AdvanceExpiredUntil(end model.Timestamp) model.Timestamp {
	if !t.isSavedByOneTask() {
		return model.MaxTimestamp
	}
	d := t.state.Store
	others := d.peers.Passed(binary.BigEndian.Uint32(t.state.prefix), int(d.currentEpoch()), end)
	if !d.savesSharedState() {
		return model.MaxTimestamp
	}
	return others
}

// currentEpoch returns the number of the current checkpoint interval, which began at the last Freeze.
func (d *Store) currentEpoch() checkpointEpoch { return d.epoch &^ epochSavedBit }

// A BroadcastStateTracker tracks how one task's value for a window differs from the saved value. A nil BroadcastStateTracker ignores changes.
//
// The value may be modified only after a call to [TaskCells.Window].
type BroadcastStateTracker struct {
	cells          *TaskCells
	window         model.Window
	value          ChunkableValue
	hasStaleChunks bool // the stored state has chunks that the next save will not overwrite
	loading        bool // entries being added come from the stored state
	savesAll       bool // the next save repeats the unchanged chunks, for a snapshot

	// For keyed rows:
	entries      []broadcastEntry // indexed like the value's entries
	rowCount     int              // total rows in entries
	tombstones   []byteSpan       // encoded saved keys that were deleted
	tombstoneBuf []byte           // backing buffer of tombstones
	// The checkpoints up to interval tombstonesSavedEpoch include tombstones[:tombstonesSaved]. The deletedKeys map
	// contains the keys in tombstones[:tombstonesIndexed].
	tombstonesSaved, tombstonesIndexed int
	tombstonesSavedEpoch               checkpointEpoch
	deletedKeys                        map[string]bool

	// For spilled keys:
	hasSpilledKeys           bool
	spilledKeys, spilledRows int
	evictCursor              int
	fetchedEntries           map[string]any  // entries read by Fetch, by encoded key, until they are added to the value
	savedKeys                int             // key count at the last checkpoint
	lastResyncEpoch          checkpointEpoch // checkpoint interval in which savedKeys was last compared with the stored key count

	// For unkeyed rows, the end position of each saved chunk:
	chunkEnds []int
}

type broadcastEntry struct {
	modifiedEpoch checkpointEpoch
	rows          uint32
}

// RecordChange records that entry i was modified or appended, and now has the given number of rows.
func (c *BroadcastStateTracker) RecordChange(i, rows int) {
	if c == nil {
		return
	}
	size := &c.cells.shared.size
	if i == len(c.entries) {
		c.entries = append(c.entries, broadcastEntry{modifiedEpoch: c.cells.state.currentEpoch()})
		size.entries++
	}
	if size.untilSample--; size.untilSample < 0 {
		c.sampleEntrySize(i, rows)
	}
	e := &c.entries[i]
	c.rowCount += rows - int(e.rows)
	size.rows += int64(rows) - int64(e.rows)
	if e.rows = uint32(rows); c.loading {
		e.modifiedEpoch = epochSavedBit
		return
	}
	c.cells.state.sharedBudget.changedRows++
	c.markDirty(e)
}

// markDirty includes an entry in the next checkpoint. If the entry also changed in an earlier checkpoint interval, that
// change will already have been saved when the next checkpoint is taken.
func (c *BroadcastStateTracker) markDirty(e *broadcastEntry) {
	if d := c.cells.state.Store; e.modifiedEpoch != d.currentEpoch() {
		e.modifiedEpoch = d.epoch
	}
}

// RecordDeletion records that entry i, whose key is *key, was deleted and that the last entry moved to index i.
func (c *BroadcastStateTracker) RecordDeletion(i int, key any) {
	if c == nil {
		return
	}
	if c.cells.state.sharedBudget.changedRows++; c.entries[i].modifiedEpoch != c.cells.state.currentEpoch() {
		start := len(c.tombstoneBuf)
		c.tombstoneBuf = c.appendKey(c.tombstoneBuf, key)
		c.tombstones = append(c.tombstones, byteSpan{start, len(c.tombstoneBuf)})
		c.cells.shared.size.tombstones++
	}
	if c.remove(i); i < len(c.entries) && !c.hasSpilledKeys {
		c.markDirty(&c.entries[i]) // the moved entry's position is stored with its value
	}
}

func (c *BroadcastStateTracker) remove(i int) {
	last := len(c.entries) - 1
	c.rowCount -= int(c.entries[i].rows)
	c.cells.shared.size.rows -= int64(c.entries[i].rows)
	c.cells.shared.size.entries--
	c.entries[i] = c.entries[last]
	c.entries = c.entries[:last]
}

// RequireFullRewrite records that unkeyed rows changed other than by appending.
func (c *BroadcastStateTracker) RequireFullRewrite() {
	if c != nil {
		c.hasStaleChunks = c.hasStaleChunks || len(c.chunkEnds) > 1
		c.chunkEnds = c.chunkEnds[:0]
	}
}

func (c *BroadcastStateTracker) appendKey(dst []byte, key any) []byte {
	dst, err := c.cells.shared.keyCoder.Append(dst, key)
	if err != nil {
		c.cells.state.recordSaveError(fmt.Errorf("saving a key of %s: %w", c.cells.state.name, err))
	}
	return dst
}

// appendKeyPrefix appends the prefix of a stored key, ending in tag.
func (c *BroadcastStateTracker) appendKeyPrefix(dst []byte, tag byte) []byte {
	if c.cells.state.pool != nil {
		tag |= ownCopyTagBit
	}
	return append(c.cells.state.appendGroupPrefix(dst, c.window, 0), tag)
}

// save saves the changes that belong to the checkpoint in progress. The value must not have changed since Freeze.
func (c *BroadcastStateTracker) save() {
	d := c.cells.state.Store
	if c.trimTombstones(); d.savesSharedState() {
		c.write(&d.frozenChanges)
	}
	c.savesAll = false
	c.hasStaleChunks, c.tombstonesSaved, c.tombstonesSavedEpoch, c.savedKeys = false, len(c.tombstones), d.frozenEpoch, len(c.entries)+c.spilledKeys
}

// untrack removes a dropped window from the memory accounting.
func (c *BroadcastStateTracker) untrack() {
	size := &c.cells.shared.size
	size.entries -= int64(len(c.entries))
	size.rows -= int64(c.rowCount)
	size.tombstones -= int64(len(c.tombstones))
}

func (c *BroadcastStateTracker) write(to *Changes) {
	if c.hasStaleChunks {
		c.deleteStoredWindow(to)
	}
	if c.cells.shared.keyCoder == nil {
		c.writeRows(to)
		c.writeHeader(to, len(c.chunkEnds), c.value.Len())
		return
	}
	c.writeKeys(to)
	c.writeHeader(to, len(c.entries)+c.spilledKeys, c.rowCount+c.spilledRows)
}

func (c *BroadcastStateTracker) writeHeader(to *Changes, chunks, rows int) {
	start := to.beginKey()
	to.bytes = c.appendKeyPrefix(to.bytes, headerTag)
	c.putChunk(to, start, c.value.Pack(0, 0), c.cells.shared.layoutHash, uint64(chunks), uint64(rows))
}

// writeRows saves the appended rows as a chunk. A snapshot keeps the boundaries of the chunks, so that later changes apply to
// both the snapshot and the state that it replaces.
func (c *BroadcastStateTracker) writeRows(to *Changes) {
	first := len(c.chunkEnds)
	if n := c.value.Len(); first == 0 || n != c.chunkEnds[first-1] {
		c.chunkEnds = append(c.chunkEnds, n)
	}
	if c.savesAll {
		first = 0
	}
	for i := first; i < len(c.chunkEnds); i++ {
		from := 0
		if i > 0 {
			from = c.chunkEnds[i-1]
		}
		start := to.beginKey()
		to.bytes = binary.BigEndian.AppendUint64(c.appendKeyPrefix(to.bytes, chunkTag), uint64(i))
		c.putChunk(to, start, c.value.Pack(from, c.chunkEnds[i]), uint64(from))
		c.poolChunk(from)
	}
}

func (c *BroadcastStateTracker) writeKeys(to *Changes) {
	for _, key := range c.tombstones[c.tombstonesSaved:] {
		start := to.beginKey()
		to.bytes = append(c.appendKeyPrefix(to.bytes, chunkTag), c.tombstoneBuf[key.start:key.end]...)
		to.deletes = append(to.deletes, byteSpan{start, len(to.bytes)})
	}
	d := c.cells.state.Store
	for i, e := range c.entries {
		if (c.savesAll || e.modifiedEpoch&^epochSavedBit == d.frozenEpoch) && d.saveErr == nil {
			packed, start := c.value.Pack(i, i+1), to.beginKey()
			to.bytes = c.appendKey(c.appendKeyPrefix(to.bytes, chunkTag), c.value.Key(packed))
			c.putChunk(to, start, packed, uint64(i))
			c.poolChunk(i)
		}
	}
}

// putChunk adds a chunk to the changes. Its key is already in to.bytes[start:].
func (c *BroadcastStateTracker) putChunk(to *Changes, start int, packed any, numbers ...uint64) {
	err := to.put(byteSpan{start, len(to.bytes)}, func(dst []byte) ([]byte, error) {
		dst = append(dst, broadcastChunkMarker)
		for _, n := range numbers {
			dst = binary.AppendUvarint(dst, n)
		}
		return c.cells.appendPacked(dst, packed)
	})
	if err != nil {
		c.cells.state.recordSaveError(fmt.Errorf("saving %s: %w", c.cells.state.name, err))
	}
}

func (t *TaskCells) appendPacked(dst []byte, packed any) ([]byte, error) {
	h := &t.shared.scratchCell
	h.V = packed
	dst, err := t.state.codec.Append(dst, h, 0)
	h.V = nil
	return dst, err
}

// deleteStoredWindow deletes all stored data of the window, whether it was saved whole or in chunks.
func (c *BroadcastStateTracker) deleteStoredWindow(to *Changes) {
	to.deleteKeyGroups(func(dst []byte, group int) []byte { return c.cells.state.appendGroupPrefix(dst, c.window, group) }, 0, keyGroupSentinel)
}

// keyGroupSentinel sorts after all key groups.
const keyGroupSentinel = 1<<16 - 1
