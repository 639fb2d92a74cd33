package backend

import (
	"fmt"
	"iter"
	"math"
	"reflect"

	"github.com/millrace/millrace/internal/state/bytetable"
	"github.com/millrace/millrace/model"
)

// A SpillStore is an ordered key-value store for state that is not in memory.
type SpillStore interface {
	// Get appends to dst the value of key; found is false if there is none.
	Get(key, dst []byte) (value []byte, found bool, err error)
	// Scan iterates in order over the entries with keys in [start, end). The slices are valid until the next
	// iteration. The second result returns the error that ended the scan early, if any.
	Scan(start, end []byte) (iter.Seq2[[]byte, []byte], func() error)
	// Write applies changes and makes them visible to Get and Scan. They become part of the next committed
	// checkpoint. During Save, Write receives changes of the checkpoint being saved.
	Write(c *Changes) error
}

// SpillConfig configures a [Store] to spill state that exceeds a memory budget and reload it on demand. A task has either
// one spillable keyed table or spillable windows.
type SpillConfig struct {
	Store SpillStore
	// Bytes is the approximate memory budget, including garbage collector overhead.
	Bytes int64
	// TaskCount, if not 0, is the number of tasks that share the memory which is granted against thrashing.
	TaskCount int64
	// MaxRewriteBytes, if not 0, lowers the size limit for append-only values that each checkpoint rewrites in full.
	// Larger values are saved incrementally, in chunks. A low limit is useful when checkpoints are frequent.
	MaxRewriteBytes int
	// Sweeps lets expiring keys do without an index; see sweep.go. A sweep deletes all expired keys of a key group in one
	// burst, so it does not suit a Store that holds its writes in memory until a commit, or sends them to a cluster.
	Sweeps bool

	// Allocate, if set, returns n zeroed bytes to hold compressed entries. The bytes must stay valid until the returned
	// free function is called or becomes unreachable.
	Allocate func(n int) (b []byte, free func())

	// Compressed, Evicted and Loaded count entries, except those of [Table.CompressEarly].
	// Resident is the estimated memory use in bytes.
	Compressed, Evicted, Loaded, Resident int64
	// HasThrashed is set once the budget has been too small for the large entries that are in use; see thrashingGuard.
	HasThrashed bool
}

// EnableSpilling enables spilling for all state opened afterwards.
func (d *Store) EnableSpilling(p *SpillConfig) {
	d.spillConfig = p
}

// IsSpillable reports whether any of the store's state is spillable.
func (d *Store) IsSpillable() bool {
	return len(d.indexStateIDs)+len(d.budget.windowedStates)+len(d.spillableShared) > 0
}

// IsNearlyFull reports whether the state used most of the memory budget when it was last measured, so that a buffer
// of [Store.BufferBytes] would exceed it. A nil Store has no budget.
func (d *Store) IsNearlyFull() bool {
	return d != nil && d.spillConfig != nil && d.spillConfig.Resident+d.BufferBytes() > d.spillConfig.Bytes
}

// BufferBytes returns the memory that an operator may fill with data that is not state yet: the part of the budget that the
// state did not use when it was last measured, but at least a quarter. Spilled state is cheaper to update in large batches.
func (d *Store) BufferBytes() int64 {
	if d.spillConfig == nil {
		return math.MaxInt64
	}
	return max(d.spillConfig.Bytes-d.spillConfig.Resident, d.spillConfig.Bytes/4)
}

// NotifyCommitted notifies the store that the last frozen checkpoint was committed. Nothing is spilled between Freeze and
// NotifyCommitted, because an eviction would leak into that checkpoint and the entries saved for it are not yet readable. If
// a checkpoint fails, NotifyCommitted is not called, and the next checkpoint includes its changes.
func (d *Store) NotifyCommitted() {
	d.commitPending = false
	for _, c := range d.states {
		if t, ok := c.(*Table); ok && t.spill != nil {
			t.spill.onCheckpointCommitted()
		}
	}
}

// OverBudget reports whether a checkpoint is in progress and either the state exceeds its memory budget by 50% or a
// value has outgrown the maximum size of a chunk (valuechunks.go). If so, the task should receive no more work until
// NotifyCommitted.
func (d *Store) OverBudget() bool {
	return d.spillConfig != nil && d.commitPending && (d.spillConfig.Resident > d.spillConfig.Bytes+d.spillConfig.Bytes/2 || d.HasOversizedValue())
}

// DueTimes holds a key's next event-time wakeup, its next processing-time wakeup and its earliest watermark hold. A
// time that does not apply is [Never].
type DueTimes [3]model.Timestamp

// The indexes of DueTimes.
const (
	EventTime      = 0
	ProcessingTime = 1
	WatermarkHold  = 2
)

// Never stands for a time that is never reached. It is later than MaxTimestamp, because work can still be scheduled at
// MaxTimestamp.
const Never = bytetable.Never

// NotDue is the DueTimes of a key that is never due.
var NotDue = DueTimes{Never, Never, Never}

// A SpillListener is the operator that owns a spillable table. The operator's timer and watermark hold queues contain
// only the keys in memory. The table indexes the [DueTimes] of all other keys.
type SpillListener interface {
	// DueAt returns an entry's due times. The result must be the same after the entry is saved and reloaded.
	DueAt(i Entry) DueTimes
	// PageIn is called for a reloaded entry, which the operator must add to its queues. PageOut is called for an entry
	// that is being evicted.
	PageIn(i Entry)
	PageOut(i Entry)
	// PagedOut removes the evicted entries from the operator's queues. If the table has no entries left in memory, it may
	// then call Clear on its [Values].
	PagedOut()
}

// spillableTable holds the fields that let a Table keep only some entries in memory. It uses the CLOCK replacement
// algorithm to choose cold entries to compress (compress.go) or evict. A key that is loaded to process an element
// starts out cold, so that rarely used keys do not displace hot ones.
//
// Invariants: the spill store holds the current value of every entry that is not in memory, unless the key has a
// tombstone. Unless the table sweeps, the stored index holds the exact due times of those entries.
type spillableTable struct {
	*Table
	listener        SpillListener
	referenceCounts []uint8 // CLOCK reference count per entry: incremented on use, up to maxReferenceCount
	indexedDueTimes indexedTimes
	indexBytes      int64 // see Table.IndexBytes
	clockHand       int
	prefetchSum     int  // accumulates prefetched bytes, so that the compiler keeps the loads
	mayHaveSpilled  bool // some entries may be spilled
	// tombstones holds the encodings of deleted keys. tombstones[1] is for the current checkpoint interval, and
	// tombstones[0] is for earlier intervals whose checkpoints are not yet committed.
	tombstones    [2]Index[string]
	dueIndexes    [3]dueTimeIndex
	prefix        []byte // key prefix of the index
	indexOutdated bool   // the stored index is missing or stale
	loadCursor    []byte // key at which LoadNextSpilledBatch resumes
	entrySize     EntrySize
	keySize       int // shallow in-memory size of a key

	// valueSizes holds the last encoded size of each entry's user values, and totalValueBytes is their sum. Entries
	// that have not been encoded yet are assumed to have medianSize, the estimated median size.
	valueSizes                                  []uint32
	totalValueBytes, medianSize                 int64
	sampleCursor, sampleCount, callsUntilSample int
	lastUsedEntry                               Entry // most recently used entry
	// raisedEvictionThreshold is the memory use, in bytes, that triggers the next eviction if the last eviction could not free
	// enough memory.
	raisedEvictionThreshold int64

	sweeper *sweeper // nil unless it replaces the dueIndexes

	stored storedKeys
	hot    hotSet

	hasIndexedGroups bool // indexBytes has been positive

	sortIndex    *sortIndexState    // nil unless the table is ordered
	journalCodec JournalCodec       // nil unless the codec supports journals
	journals     map[Entry]*journal // journals of in-memory entries

	records      recordTable
	frozenWriter frozenRecordWriter

	key, value, dueTimesBuf []byte // scratch
}

// OpenSpillable opens keyed state that can spill.
func OpenSpillable(d *Store, decl Declaration, keys Keys, values Values, listener SpillListener, entrySize EntrySize) *Table {
	t := OpenTable(d, decl, keys, values)
	if t.state == nil || d.spillConfig == nil {
		return t
	}
	p := &spillableTable{Table: t, listener: listener, entrySize: entrySize, medianSize: 32, keySize: int(reflect.TypeOf(keys.scratch()).Elem().Size())}
	index := d.stateIDOf(indexStateName(decl.Name))
	d.indexStateIDs = append(d.indexStateIDs, index)
	p.openIndex(index)
	p.indexOutdated = d.isDueTimeIndexOutdated(decl.Name)
	p.journalCodec = asJournalCodec(t.state.codec)
	t.spill = p
	return t
}

// IsSpillable reports whether the table is spillable.
func (t *Table) IsSpillable() bool { return t.spill != nil }

// FreeBytes returns the part of the memory budget that is unused.
func (t *Table) FreeBytes() int64 {
	if t.spill == nil {
		return math.MaxInt64
	}
	return t.state.spillConfig.Bytes - t.spill.bytes()
}

func (p *spillableTable) beginRestore(open func(start, end []byte) Entries, checkCanceled func() error) error {
	p.beginScan()
	if p.sortIndex != nil {
		return p.loadOrdered(open, checkCanceled)
	}
	p.mayHaveSpilled = true
	p.stored.isRestoring = true
	if p.sweeper != nil {
		return p.beginSweeps()
	}
	p.rewindIndex()
	if !p.indexOutdated {
		return nil
	}
	return p.rebuildIndex(nil)
}

// freeze retains the tombstones of earlier intervals, because the spill store still has those keys if their
// checkpoint failed.
func (p *spillableTable) freeze() {
	p.frozenWriter.freeze(p.state.Store, &p.records)
	p.freezeKeyCounts()
	if p.tombstones[0].hashTable.len() == 0 {
		p.tombstones[0], p.tombstones[1] = p.tombstones[1], p.tombstones[0]
		return
	}
	for i := range Entry(p.tombstones[1].hashTable.len()) {
		p.tombstones[0].FindOrInsert(p.tombstones[1].Hash(i), p.tombstones[1].At(i))
	}
	p.tombstones[1].Clear()
}

func (p *spillableTable) onCheckpointCommitted() {
	p.invalidateReadAhead(false)
	p.tombstones[0].Clear()
	p.raisedEvictionThreshold = 0
}

const maxReferenceCount = 3

// initEntry initializes the spill bookkeeping of a new entry.
func (p *spillableTable) initEntry(i Entry) {
	if int(i) == len(p.referenceCounts) {
		p.referenceCounts, p.valueSizes = append(p.referenceCounts, 1), append(p.valueSizes, 0)
	} else {
		p.referenceCounts[i] = 1
		p.indexedDueTimes.set(i, NotDue)
	}
	p.valueSizes[i] = uint32(p.medianSize)
	p.totalValueBytes += int64(p.valueSizes[i])
	p.lastUsedEntry = i
}

// addTombstone records the deletion of a key that the spill store may still contain.
func (p *spillableTable) addTombstone(hash uint64, key []byte) {
	if p.mayHaveSpilled {
		k := string(key[len(p.state.prefix)+keyGroupBytes:])
		p.tombstones[1].FindOrInsert(hash, &k)
	}
}

// isDeleted reports whether a key that is not in memory has a tombstone.
func (p *spillableTable) isDeleted(hash uint64, key []byte) bool {
	if p.tombstones[0].hashTable.len()+p.tombstones[1].hashTable.len() == 0 {
		return false
	}
	k := string(key)
	if _, deleted := p.tombstones[0].Find(hash, &k); deleted {
		return true
	}
	_, deleted := p.tombstones[1].Find(hash, &k)
	return deleted
}

// mayBeOnlyOnDisk reports whether the key that was decoded into p.Keys.scratch is not in memory, not compressed and not
// deleted. The arguments are that key's hash and encoding.
func (p *spillableTable) mayBeOnlyOnDisk(hash uint64, key []byte) bool {
	if _, inMemory := p.Keys.findScratch(hash); inMemory || p.isDeleted(hash, key) {
		return false
	}
	_, isCompressed := p.records.Find(hash, key)
	return !isCompressed
}

// loadValue loads the value of the new entry i from the byte table or from the spill store, and reports whether a
// value was found. The caller must then mark the entry dirty.
func (p *spillableTable) loadValue(i Entry) (found bool) {
	if !p.mayHaveSpilled && !p.records.MayContain(p.hash(i)) || p.state.spillErr != nil {
		return false
	}
	p.key = p.state.appendGroupPrefix(p.key[:0], model.Window{}, KeyGroup(p.hash(i), p.state.keyGroupCount))
	head := len(p.key)
	var err error
	p.key, err = p.state.keyCoder.Append(p.key, p.Keys.Key(i))
	if at, isCompressed := p.records.Find(p.hash(i), p.key[head:]); err == nil && isCompressed {
		return p.decompress(i, at)
	}
	if err == nil && p.needsPointRead(p.hash(i), p.key) && !p.isDeleted(p.hash(i), p.key[head:]) {
		p.value, found, err = p.state.spillConfig.Store.Get(p.key, p.value[:0])
	}
	if err != nil {
		p.state.fail(fmt.Errorf("reading %s of key %s: %w", p.state.name, p.keyText(i), err))
		return false
	}
	if !found {
		return false
	}
	p.stored.discountFoundKey()
	return p.decodeIntoEntry(i, p.value)
}

// decodeIntoEntry decodes a loaded value into a new entry.
func (p *spillableTable) decodeIntoEntry(i Entry, value []byte) bool {
	size, err := p.readEntry(i, value)
	if err != nil {
		p.state.fail(err)
		return false
	}
	p.entryEpochs[i] = entrySavedBit
	p.mayHaveSavedEntries = true
	p.indexedDueTimes.set(i, p.listener.DueAt(i))
	p.recordEncodedSize(i, size)
	p.state.spillConfig.Loaded++
	p.listener.PageIn(i)
	return true
}

// insertScratch creates an entry for the key that was decoded into p.Keys.scratch. The key must not be in the table
// yet.
func (p *spillableTable) insertScratch(hash uint64) Entry {
	i, _ := p.Keys.findOrInsertScratch(hash)
	p.Values.New(i)
	p.setEntryEpoch(i, p.state.currentEntryEpoch&^entrySavedBit)
	return i
}
