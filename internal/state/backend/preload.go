package backend

import (
	"bytes"
	"encoding/binary"
	"fmt"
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
			t, _ := p.Window(decodeWindowPrefix(key[idBytes:]))
			t.setHasSpilledEntries(true)
			t.evictedFilter.disabled = true
			next = segmentsBit + lo
		case group < segmentsBit+lo:
			next = segmentsBit + lo
		case group < segmentsBit+hi:
			t, _ := p.Window(decodeWindowPrefix(key[idBytes:]))
			t.segmented, t.saved = true, true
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
	most := d.spillConfig.Bytes / 4 * 3
	if r.hasEvicted { // entries loaded now may be evicted again
		most = d.spillConfig.Bytes / 2
		if r.elementsSinceEviction*r.all[0].entryBytes < most { // too few elements since the last eviction to assume that memory stays free
			most = 0
		}
	}
	for _, p := range r.all {
		for p.spilledTables > 0 && budget > 0 && r.bytes() < most && d.failed == nil {
			budget -= p.preloadNextEntry()
		}
		// While a table has individually spilled entries, every new key requires a spill store read. If the table evicts
		// into segments, which need no such reads, its spilled entries are therefore reloaded whenever the memory budget
		// allows.
		for p.drainingTable != nil && budget > 0 && r.bytes() <= d.spillConfig.Bytes && d.failed == nil {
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
		if p.state.failed == nil {
			if t.setHasSpilledEntries(false); p.drainingTable == t {
				p.drainingTable = nil
			}
			p.preloader = p.nextSpilledReader(t.newer)
		}
		return scanStartCostBytes
	}
	r.at++
	k := t.Keys.scratch()
	rest, err := p.state.keys.Decode(key[groupBytes:], k)
	if err == nil && len(rest) == chunkNumberBytes {
		return len(key) + len(value)
	}
	if err = checkConsumed(rest, err); err != nil {
		p.state.fail(fmt.Errorf("reading a key of %s: %w", p.state.name, err))
		return 0
	}
	hash := p.state.keys.Hash(k)
	if _, here := t.Keys.findScratch(hash); !here && !t.hasCompressedRecord(hash, k) {
		t.insertScratch(hash, value)
	}
	return p.state.windowPrefixLen() + len(key) + len(value)
}

// nextSpilledReader returns a reader for the first table with spilled entries, starting at t, or nil.
func (p *spillableWindows) nextSpilledReader(t *Table) *storedEntryReader {
	for ; t != nil; t = t.newer {
		if t.stored {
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
	from           []byte      // key at which to resume; nil at the end
	read           changeBatch // read-ahead buffer; its keys start with the key group
	at             int
}

func newStoredEntryReader(t *Table, ahead int) *storedEntryReader {
	return &storedEntryReader{table: t, readAheadBytes: ahead, from: t.state.appendGroupPrefix(nil, t.window, t.state.lo)}
}

// peek returns the current entry, or nil at the end. The slices are valid until peek returns another entry.
func (r *storedEntryReader) peek() (key, value []byte) {
	if r.at == len(r.read.puts) && !r.readAhead() {
		return nil, nil
	}
	put := r.read.puts[r.at]
	return r.read.at(put.key), r.read.at(put.value)
}

// discardReadAhead discards the buffered entries, so that they are read again.
func (r *storedEntryReader) discardReadAhead() {
	if c := r.table.state; r.at < len(r.read.puts) {
		r.from = append(c.appendGroupPrefix(nil, r.table.window, 0)[:c.windowPrefixLen()], r.read.at(r.read.puts[r.at].key)...)
		r.at = len(r.read.puts)
	}
}

func (r *storedEntryReader) readAhead() bool {
	c, b := r.table.state, &r.read
	if r.from == nil || c.failed != nil {
		return false
	}
	b.bytes, b.puts, r.at = b.bytes[:0], b.puts[:0], 0
	seq, failed := c.spillConfig.Store.Scan(r.from, c.appendGroupPrefix(nil, r.table.window, c.hi))
	r.from = nil
	for key, value := range seq {
		start := len(b.bytes)
		b.bytes = append(b.bytes, key[c.windowPrefixLen():]...)
		mid := len(b.bytes)
		b.bytes = append(b.bytes, value...)
		b.puts = append(b.puts, putSpan{byteSpan{start, mid}, byteSpan{mid, len(b.bytes)}})
		if len(b.bytes)+len(b.puts)*c.windowPrefixLen() >= r.readAheadBytes {
			r.from = append(bytes.Clone(key), 0)
			break
		}
	}
	if err := failed(); err != nil {
		c.fail(fmt.Errorf("reading %s of the window %v: %w", c.name, r.table.window, err))
		b.puts = b.puts[:0]
	}
	return len(b.puts) > 0
}
