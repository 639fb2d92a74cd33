package backend

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
)

// A restore finds out which spillable windows exist, but leaves their entries to be loaded on demand. While memory is
// available, the entries are also loaded gradually ahead of use, because a table that is entirely in memory is much
// faster.

const (
	// initialPreloadBytes is the approximate number of bytes that a restore loads eagerly. preloadStepBytes is the number
	// that each call to PreloadSpilled loads.
	initialPreloadBytes = 2 << 20
	preloadStepBytes    = 128 << 10
	// scanStartCostBytes is the cost of starting a table scan, in equivalent bytes read.
	scanStartCostBytes = 512
)

// openStoredWindows opens the windows that have entries in the task's key groups, and closes the iterator.
func (p *spillableWindows) openStoredWindows(entries Entries, checkCanceled func() error) (err error) {
	defer func() {
		if failed := entries.Close(); err == nil {
			err = failed
		}
	}()
	head, lo, hi := p.state.windowPrefixLen(), p.state.lo, p.state.hi
	var target []byte
	for n, ok := 0, entries.Next(); ok; n++ {
		if n%loadBatchSize == loadBatchSize-1 {
			if err := checkCanceled(); err != nil {
				return err
			}
		}
		key := entries.Key()
		group, next := keyGroupAt(key, head), 1<<16-1
		switch {
		case group < 0 || group == next:
			return fmt.Errorf("reading a key of %s: missing key group: %x", p.state.name, key)
		case group < lo:
			next = lo
		case group < hi:
			t, _ := p.Window(decodeWindowPrefix(key[stateIDBytes:]))
			t.setHasSpilledEntries(true)
			t.evictedFilter.disabled = true
			next = segmentKeyFlag + lo
		case group < segmentKeyFlag+lo:
			next = segmentKeyFlag + lo
		case group < segmentKeyFlag+hi:
			t, _ := p.Window(decodeWindowPrefix(key[stateIDBytes:]))
			t.segmented, t.mayHaveSavedEntries = true, true
		}
		target = binary.BigEndian.AppendUint16(append(target[:0], key[:head]...), uint16(next))
		ok = entries.Seek(target)
	}
	return nil
}

// PreloadSpilled loads some spilled window entries if memory is available. It modifies only tables with spilled keys,
// and must not be called while an entry is in use.
func (d *Store) PreloadSpilled() {
	r, budget := &d.budget, preloadStepBytes
	if d.commitPending || r.mergeInProgress { // a scan would block until the commit
		return
	}
	limit := d.spillConfig.Bytes / 4 * 3
	if r.hasEvicted { // entries loaded now may be evicted again
		limit = d.spillConfig.Bytes / 2
		if d.thrashing.elements*r.windowedStates[0].entryBytes < limit { // too few elements since the last eviction to assume that memory stays free
			limit = 0
		}
	}
	for _, p := range r.windowedStates {
		for p.spilledTables > 0 && budget > 0 && r.bytes() < limit && d.spillErr == nil {
			budget -= p.preloadNextEntry()
		}
		// While a table has individually spilled entries, every new key requires a spill store read. If the table evicts
		// into segments, which need no such reads, its spilled entries are therefore reloaded whenever the memory budget
		// allows.
		for p.drainingTable != nil && budget > 0 && r.bytes() <= d.spillConfig.Bytes && d.spillErr == nil {
			if p.preloader == nil || p.preloader.table != p.drainingTable {
				p.preloader = newStoredEntryReader(p.drainingTable, preloadStepBytes)
			}
			budget -= p.preloadNextEntry()
		}
	}
	d.spillConfig.Resident = r.bytes()
}

// preloadNextEntry loads the next spilled entry and returns the number of bytes scanned.
func (p *spillableWindows) preloadNextEntry() (read int) {
	if p.preloader == nil {
		p.preloader = p.nextSpilledReader(p.oldest)
	}
	r := p.preloader
	t := r.table
	key, value := r.peek()
	if key == nil {
		if p.state.spillErr == nil {
			if t.setHasSpilledEntries(false); p.drainingTable == t {
				p.drainingTable = nil
			}
			p.preloader = p.nextSpilledReader(t.newer)
		}
		return scanStartCostBytes
	}
	r.readAheadPos++
	k := t.Keys.scratch()
	rest, err := p.state.keyCoder.Decode(key[keyGroupBytes:], k)
	if err == nil && len(rest) == chunkNumberBytes {
		r.skipUnreadValueChunks()
		return len(key) + len(value)
	}
	if err = checkConsumed(rest, err); err != nil {
		p.state.fail(fmt.Errorf("reading a key of %s: %w", p.state.name, err))
		return 0
	}
	hash := p.state.hashKey(k)
	if _, inMemory := t.Keys.findScratch(hash); !inMemory && !t.hasCompressedRecord(hash, k) {
		t.insertScratch(hash, value)
	}
	return p.state.windowPrefixLen() + len(key) + len(value)
}

// nextSpilledReader returns a reader for the first table with spilled entries, starting at t, or nil.
func (p *spillableWindows) nextSpilledReader(t *Table) *storedEntryReader {
	for ; t != nil; t = t.newer {
		if t.hasStoredEntries {
			return newStoredEntryReader(t, preloadStepBytes)
		}
	}
	return nil
}

// A storedEntryReader iterates over a table's stored entries in key order. It reads ahead and holds no spill store
// iterator open.
type storedEntryReader struct {
	table          *Table
	readAheadBytes int         // bytes to read at once
	resumeKey      []byte      // key at which to resume; nil at the end
	readAheadBuf   changeBatch // read-ahead buffer; its keys start with the key group
	readAheadPos   int
}

func newStoredEntryReader(t *Table, readAheadBytes int) *storedEntryReader {
	return &storedEntryReader{table: t, readAheadBytes: readAheadBytes, resumeKey: t.state.appendGroupPrefix(nil, t.window, t.state.lo)}
}

// peek returns the current entry, or nil at the end. The slices are valid until peek returns another entry.
func (r *storedEntryReader) peek() (key, value []byte) {
	if r.readAheadPos == len(r.readAheadBuf.puts) && !r.readAhead() {
		return nil, nil
	}
	put := r.readAheadBuf.puts[r.readAheadPos]
	return r.readAheadBuf.bytesAt(put.key), r.readAheadBuf.bytesAt(put.value)
}

// discardReadAhead discards the buffered entries, so that they are read again.
func (r *storedEntryReader) discardReadAhead() {
	if c := r.table.state; r.readAheadPos < len(r.readAheadBuf.puts) {
		r.resumeKey = append(c.appendGroupPrefix(nil, r.table.window, 0)[:c.windowPrefixLen()], r.readAheadBuf.bytesAt(r.readAheadBuf.puts[r.readAheadPos].key)...)
		r.readAheadPos = len(r.readAheadBuf.puts)
	}
}

// skipUnreadValueChunks follows a value chunk. If that ends the buffer, the next scan starts after the chunks of its entry.
func (r *storedEntryReader) skipUnreadValueChunks() {
	if r.readAheadPos < len(r.readAheadBuf.puts) || r.resumeKey == nil {
		return
	}
	number := r.resumeKey[len(r.resumeKey)-1-chunkNumberBytes:] // the chunk's key, and a zero byte
	binary.BigEndian.PutUint32(number, math.MaxUint32)
}

func (r *storedEntryReader) readAhead() bool {
	c, b := r.table.state, &r.readAheadBuf
	if r.resumeKey == nil || c.spillErr != nil {
		return false
	}
	b.bytes, b.puts, r.readAheadPos = b.bytes[:0], b.puts[:0], 0
	seq, failed := c.spillConfig.Store.Scan(r.resumeKey, c.appendGroupPrefix(nil, r.table.window, c.hi))
	r.resumeKey = nil
	for key, value := range seq {
		start := len(b.bytes)
		b.bytes = append(b.bytes, key[c.windowPrefixLen():]...)
		mid := len(b.bytes)
		b.bytes = append(b.bytes, value...)
		b.puts = append(b.puts, putSpan{byteSpan{start, mid}, byteSpan{mid, len(b.bytes)}})
		if r.isFull() {
			r.resumeKey = append(bytes.Clone(key), 0)
			break
		}
	}
	if err := failed(); err != nil {
		c.fail(fmt.Errorf("reading %s of the window %v: %w", c.name, r.table.window, err))
		b.puts = b.puts[:0]
	}
	return len(b.puts) > 0
}

// isFull reports whether enough entries have been read ahead. Starting a scan reads an entry from each overlapping table,
// so large entries get a larger buffer.
func (r *storedEntryReader) isFull() bool {
	const fewEntries = 8
	b := &r.readAheadBuf
	size := len(b.bytes) + len(b.puts)*r.table.state.windowPrefixLen()
	if len(b.puts) < fewEntries {
		return size >= fewEntries*r.readAheadBytes
	}
	return size >= r.readAheadBytes
}
