package backend

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
)

// A large append-only value is saved in pieces, called value chunks, so that an element can be appended without reading
// or rewriting the whole value.
//
// A value chunk is immutable. Its key is the entry's key followed by a 4-byte sequence number starting at 0. The entry's
// own value starts with the byte chunkCountMarker and the value chunk count as a uvarint, followed by the data appended since the
// last value chunk. Key encodings are prefix-free, so a key's chunks sort directly after it.

const (
	chunkCountMarker = 255 // not a valid schema version
	chunkNumberBytes = 4
)

// evictedValueChunkThreshold is the size from which an evicted value is saved as a value chunk. It is lower for small budgets, so that
// simulations exercise this path.
func (d *Store) evictedValueChunkThreshold() int {
	return int(max(8, min(512, d.spillConfig.Bytes/256)))
}

// residentValueChunkThreshold is the size from which a value is saved as a value chunk even if it fits in memory, because every
// checkpoint would otherwise rewrite it.
func (d *Store) residentValueChunkThreshold() int {
	return int(max(16, min(256<<10, d.spillConfig.Bytes/64)))
}

// immediateValueChunkThreshold is the size from which a value is saved as a value chunk without waiting for a checkpoint. Value
// chunks must stay small, because the spill store copies a value several times on each write and read.
func (d *Store) immediateValueChunkThreshold() int { return 16 * d.residentValueChunkThreshold() }

// appendChunkCount appends the value chunk count header of an entry's value, if it has chunks.
func appendChunkCount(dst []byte, n uint32) []byte {
	if n == 0 {
		return dst
	}
	return binary.AppendUvarint(append(dst, chunkCountMarker), uint64(n))
}

// cutChunkCount decodes the header written by appendChunkCount. A malformed value is returned unchanged, for the codec to
// reject.
func cutChunkCount(value []byte) (rest []byte, n uint32) {
	if len(value) > 0 && value[0] == chunkCountMarker {
		if n, size := binary.Uvarint(value[1:]); size > 0 {
			return value[1+size:], uint32(n)
		}
	}
	return value, 0
}

// isChunkKey reports whether key identifies value chunk n of the entry whose key is entryKey.
func isChunkKey(key, entryKey []byte, n uint32) bool {
	number, ok := bytes.CutPrefix(key, entryKey)
	return ok && len(number) == chunkNumberBytes && binary.BigEndian.Uint32(number) == n
}

// appendValueWithoutValueChunks appends the saved value of an entry, without its value chunks.
func (t *Table) appendValueWithoutValueChunks(dst []byte, i Entry) ([]byte, error) {
	if t.hasValueOrInlineChunks() {
		if dst = append(appendChunkCount(dst, t.valueChunkCounts[i]), t.inlineChunksOf(i)...); t.owner.hasListValues() && t.owner.kind.Len(t.Values, i) == 0 {
			return dst, nil
		}
	}
	return t.state.codec.Append(dst, t.Values, i)
}

// hasValueOrInlineChunks reports whether some entries may have value chunks or inline chunks.
func (t *Table) hasValueOrInlineChunks() bool {
	return t.valueChunkCounts != nil || t.owner != nil && t.inlineChunks != nil
}

func (t *Table) setValueChunkCount(i Entry, n uint32) {
	if n == 0 {
		return
	}
	if t.valueChunkCounts == nil {
		t.valueChunkCounts = map[Entry]uint32{}
	}
	t.valueChunkCounts[i] = n
}

// spillEntry adds an entry to the pending spill writes and returns the size of its value. An append-only value that
// reaches the given minimum size becomes a value chunk, and the entry is emptied.
func (t *Table) spillEntry(i Entry, minChunkBytes int) (size int64) {
	to := &t.state.pendingChanges
	if t.write(i, to); t.state.saveErr != nil {
		return 0
	}
	t.entryEpochs[i], t.mayHaveSavedEntries = entrySavedBit, true
	put := &to.puts[len(to.puts)-1]
	value, n := cutChunkCount(to.bytesAt(put.value))
	if t.owner.kind.Appends && len(value) >= minChunkBytes {
		start := len(to.bytes)
		to.bytes = binary.BigEndian.AppendUint32(append(to.bytes, to.bytesAt(put.key)...), n)
		put.key, put.value.start = byteSpan{start, len(to.bytes)}, put.value.end-len(value)
		t.setValueChunkCount(i, n+1)
		t.Values.(AccumulatorSlab).Start(i)
		if t.owner.hasListValues() { // defer writing the entry, because many more value chunks may follow
			t.clearInlineChunks(i)
			t.MarkDirty(i)
		} else {
			t.write(i, to)
		}
	}
	return int64(len(value))
}

// A largeEntry identifies an entry whose in-memory value is scheduled to be saved as a value chunk.
type largeEntry struct {
	table *Table
	entry Entry
}

// recordSavedEntry is called right after a checkpoint has written an entry to the changes c. If the entry's value is
// large, it is scheduled to be stored separately, as a value chunk.
func (p *spillableWindows) recordSavedEntry(t *Table, i Entry, c *Changes) {
	if v := c.puts[len(c.puts)-1].value; p.kind.Appends && v.end-v.start >= min(p.state.residentValueChunkThreshold(), cmp.Or(p.state.spillConfig.MaxRewriteBytes, math.MaxInt)) {
		p.largeEntries = append(p.largeEntries, largeEntry{t, i})
	}
}

// recordSampledSize records the sampled size of an entry. It schedules the next sample early enough that, at the
// current growth rate, no value grows by more than a value chunk in between.
func (p *spillableWindows) recordSampledSize(t *Table, i Entry, size int) {
	if !p.kind.Appends {
		return
	}
	d, m := p.state.Store, &p.sizeEstimator

	// A value with chunks has left memory anyway. A scan holds a chunk from each overlapping table, so small ones cost less.
	chunkBytes := d.immediateValueChunkThreshold()
	isOversized := size >= chunkBytes
	if (t.valueChunkCounts[i] > 0 || isOversized) && !d.commitPending {
		chunkBytes = d.residentValueChunkThreshold()
	}

	m.elementsUntilSample = min(m.elementsUntilSample, int64(float64(chunkBytes)/max(1, m.meanBytesPerElement)))
	if size >= chunkBytes {
		p.largeEntries = append(p.largeEntries, largeEntry{t, i})
	}
	p.hasOversizedEntry = p.hasOversizedEntry || isOversized
}

// ScheduleAppendedDataAsValueChunks applies to values that are already saved in chunks. It makes the next eviction save
// the data newly appended to each such value as another chunk, and reports whether there is any such data. Call it
// before a checkpoint to avoid writing that data twice.
func (d *Store) ScheduleAppendedDataAsValueChunks() (scheduled bool) {
	d.budget.forEachEvictableTable(func(t *Table) {
		for k := 0; t.valueChunkCounts != nil && k < len(t.dirtyEntries); k++ {
			if i := t.dirtyEntries[k]; t.valueChunkCounts[i] > 0 && t.entryEpochs[i]&^entrySavedBit != 0 {
				t.owner.largeEntries, scheduled = append(t.owner.largeEntries, largeEntry{t, i}), true
			}
		}
	})
	return scheduled
}

// flushLargeEntries saves the values of the scheduled large entries as value chunks, skipping removed entries. It
// reports whether any entries were scheduled.
func (p *spillableWindows) flushLargeEntries() bool {
	if len(p.largeEntries) == 0 {
		return false
	}
	d := p.state.Store
	for _, e := range p.largeEntries {
		if t := e.table; t.owner != nil && int(e.entry) < t.Len() {
			if size := t.spillEntry(e.entry, d.evictedValueChunkThreshold()); size >= int64(d.evictedValueChunkThreshold()) {
				t.accountBytes(-size)
			}
			if len(d.pendingChanges.fullBatches) > 0 {
				d.writePendingChanges(p.state.name)
			}
		}
	}
	p.largeEntries, p.hasOversizedEntry = nil, false
	d.writePendingChanges(p.state.name)
	return true
}

// A valueMerger assembles the value of one key by merging its stored and in-memory partial values.
type valueMerger struct {
	state       *declaredState
	targetTable *Table
	targetEntry Entry
	started     bool
	scratch     AccumulatorSlab
	// If keyTable is set, error messages name the key at index keyEntry in that table.
	keyTable *Table
	keyEntry Entry
}

func (j *valueMerger) keyText() string {
	if j.keyTable != nil {
		return j.keyTable.keyText(j.keyEntry)
	}
	return j.targetTable.keyText(j.targetEntry)
}

// begin starts a new value in entry i of the destination.
func (j *valueMerger) begin(into *Table, i Entry) {
	into.Values.New(i)
	j.targetTable, j.targetEntry, j.started = into, i, false
}

// mergeStoredValue merges in a stored value.
func (j *valueMerger) mergeStoredValue(value []byte) (err error) {
	into := j.targetTable.Values.(AccumulatorSlab)
	if !j.started {
		j.started, err = true, checkConsumed(j.state.codec.Decode(value, into, j.targetEntry))
	} else {
		if j.scratch == nil {
			j.scratch = into.Like()
		}
		j.scratch.New(0)
		if err = checkConsumed(j.state.codec.Decode(value, j.scratch, 0)); err == nil {
			into.Merge(j.targetEntry, j.scratch, 0)
		}
		j.scratch.Free(0)
	}
	if err != nil {
		return fmt.Errorf("reading %s of key %s: %w", j.state.name, j.keyText(), err)
	}
	return nil
}

// mergeEntry merges in the value of an entry of t.
func (j *valueMerger) mergeEntry(t *Table, i Entry) {
	into := j.targetTable.Values.(AccumulatorSlab)
	if !j.started {
		into.Start(j.targetEntry)
		j.started = true
	}
	into.Merge(j.targetEntry, t.Values.(AccumulatorSlab), i)
}

func (j *valueMerger) missingChunkError(part, total uint32) error {
	return fmt.Errorf("reading %s of key %s: value chunk %d of %d is missing", j.state.name, j.keyText(), part+1, total)
}

// A chunkedValueLoad is the state of an entry with value chunks that is being loaded into non-spillable windows.
type chunkedValueLoad struct {
	valueMerger
	key, value            []byte // the entry's own key and value
	nextChunk, chunkCount uint32
}

// loadValueChunk merges the next value chunk. After the last chunk, the entry is marked dirty, so that the next checkpoint
// saves it as a single value.
func (ws *Windows) loadValueChunk(key, value []byte) error {
	j, d := ws.chunkedLoad, ws.state.Store
	if !isChunkKey(key, j.key, j.nextChunk) {
		return j.missingChunkError(j.nextChunk, j.chunkCount)
	}
	if d.sourceKeyGroups == 0 { // a key group conversion writes to a new store, so there is nothing to delete
		start := d.pendingChanges.beginKey()
		d.pendingChanges.bytes = append(append(d.pendingChanges.bytes, ws.state.prefix...), key...)
		d.pendingChanges.deletes = append(d.pendingChanges.deletes, byteSpan{start, len(d.pendingChanges.bytes)})
	}
	err := j.mergeStoredValue(value)
	if j.nextChunk++; j.nextChunk < j.chunkCount || err != nil {
		return err
	}
	ws.chunkedLoad = nil
	if j.targetTable.MarkDirty(j.targetEntry); len(j.value) == 0 {
		return nil
	}
	return j.mergeStoredValue(j.value)
}
