package backend

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/model"
)

// A restored table starts empty, so that the job starts at once. Each unknown key then costs a point read, even if it is new.
// This file scans the stored keys, which is many times cheaper per key. It loads those that fit in memory, and adds the
// others to a Bloom filter. Point reads set the pace, so a job with little input does not pay for a scan that it does not need.

// storedKeys tells which keys may be only in the spill store.
type storedKeys struct {
	// filter has all such keys, or during a scan, those before the cursor.
	filter bloomFilter
	cursor []byte // nil unless a scan is in progress
	// isRestoring is set while the scan has loaded all keys before the cursor, and none has been evicted.
	isRestoring bool
	// isUntimed is set if no key that the scan loads has due times, so that it need not decode them.
	isUntimed bool

	readsSinceScan int
	// readsBeforeRescan is the number of point reads that pay for rebuilding a filter that has overflowed. Many of its
	// keys may have been deleted.
	readsBeforeRescan int
}

const (
	// scannedKeysPerRead is the number of keys scanned for each point read. More would save reads, but delay the input.
	scannedKeysPerRead = 32
	// loadedKeysPerRead replaces that number while the scan loads the keys. A loaded key saves its read whether or not it is
	// new, and the memory budget limits the delay.
	loadedKeysPerRead = 256
	// scannedBytesPerKey is the size of a value that costs as much as another key.
	scannedBytesPerKey = 1 << 10
)

func (p *spillableTable) beginScan() {
	p.stored = storedKeys{cursor: p.state.appendGroupPrefix(nil, model.Window{}, p.state.lo)}
}

// needsPointRead reports whether the spill store may have a key that is not in memory.
func (p *spillableTable) needsPointRead(hash uint64, key []byte) bool {
	s := &p.stored
	if !p.mayHaveSpilled {
		return false
	}
	if s.cursor != nil || s.filter.disabled {
		s.readsSinceScan++
	}
	return s.cursor != nil && bytes.Compare(key, s.cursor) >= 0 || s.filter.mayContain(hash)
}

// discountFoundKey stops a point read that has found its key from setting the pace, once the scan loads no more keys. The
// filter saves only the reads of missing keys.
func (s *storedKeys) discountFoundKey() {
	if s.cursor != nil && !s.isRestoring {
		s.readsSinceScan--
	}
}

func (s *storedKeys) keysPerRead() int {
	if s.isRestoring {
		return loadedKeysPerRead
	}
	return scannedKeysPerRead
}

// addStoredKey records that a key is only in the spill store.
func (p *spillableTable) addStoredKey(hash uint64) {
	s := &p.stored
	s.isRestoring = false
	if s.filter.disabled {
		return
	}
	s.readsBeforeRescan = max(s.filter.keyCount, 1024)
	s.filter.add(hash, 4*(p.Len()+p.records.Len()), p.state.spillConfig.Bytes/4-s.filter.bytes())
}

// continueScan scans the next stored keys, if enough point reads have been made.
func (p *spillableTable) continueScan() {
	s := &p.stored
	switch {
	case p.state.commitPending: // a scan would block until the commit
		return
	case s.filter.disabled:
		if s.readsSinceScan >= s.readsBeforeRescan {
			p.beginScan()
		}
		return
	case s.readsSinceScan*s.keysPerRead() < p.readAheadLimit():
		return
	}

	s.readsSinceScan = 0
	if err := p.scanNextKeys(); err != nil {
		p.state.fail(fmt.Errorf("reading %s: %w", p.state.name, err))
	}
	if p.state.spillErr != nil || !s.isRestoring {
		return
	}
	if s.cursor != nil {
		p.skipIndexesOfLoadedGroups()
		return
	}

	s.isRestoring = false
	p.mayHaveSpilled = false
	for timeKind := range p.dueIndexes {
		p.dueIndexes[timeKind].markExhausted()
	}
}

func (p *spillableTable) scanNextKeys() error {
	d, s := p.state.Store, &p.stored
	if s.isRestoring && p.hot.limit > 0 && p.sweeper == nil && !s.isUntimed {
		s.isUntimed = !p.hasSpilledDueKeys()
	}

	entries, failed := d.spillConfig.Store.Scan(s.cursor, p.state.appendGroupPrefix(nil, model.Window{}, d.hi))
	keysLeft := p.readAheadLimit()
	s.cursor = nil
	for key, value := range entries {
		if keysLeft <= 0 || d.spillErr != nil {
			s.cursor = bytes.Clone(key)
			break
		}
		keysLeft -= 1 + len(value)/scannedBytesPerKey
		if err := p.loadOrFilter(key[len(p.state.prefix):], value); err != nil {
			return err
		}
	}
	return failed()
}

func (p *spillableTable) hasSpilledDueKeys() bool {
	for timeKind := range p.dueIndexes {
		if d, _ := p.earliestSpilledKey(timeKind); d != nil {
			return true
		}
	}
	return false
}

// loadOrFilter processes a scanned entry, whose key starts with its key group.
func (p *spillableTable) loadOrFilter(key, value []byte) error {
	if isJournalChunk(value) {
		return nil
	}
	hash, owned, err := p.state.decodeStoredKey(key, p.Keys)
	if err != nil || !owned || !p.mayBeOnlyOnDisk(hash, key[keyGroupBytes:]) {
		return err
	}

	config := p.state.spillConfig
	switch {
	case !p.stored.isRestoring || p.bytes() > config.Bytes/4*3:
		p.addStoredKey(hash)
	case p.loadCompressed(hash, key[keyGroupBytes:], value):
		config.Loaded++
	default:
		p.decodeIntoEntry(p.insertScratch(hash), value)
	}
	return nil
}

// loadCompressed copies a stored entry to the byte table, if its due times are known without decoding it.
func (p *spillableTable) loadCompressed(hash uint64, key, value []byte) bool {
	due, isKnown := NotDue, p.stored.isUntimed
	if p.sweeper != nil && p.hot.limit > 0 {
		due[EventTime], isKnown = p.sweeper.expiryOf(value)
	}
	if !isKnown || hasJournal(value) || !p.state.shortHashKeepsGroup(hash) {
		return false
	}
	return p.prepareRecords() && p.records.add(hash, key, value, entrySavedBit, due, due)
}

// skipIndexesOfLoadedGroups stops reading the due times of the key groups that the scan has passed. As fewer keys remain on
// disk, the search for the earliest of them would otherwise read the index entries of nearly all others.
func (p *spillableTable) skipIndexesOfLoadedGroups() {
	current := int(binary.BigEndian.Uint16(p.stored.cursor[len(p.state.prefix):]))
	for timeKind := range p.dueIndexes {
		for group := range current - p.state.lo {
			p.dueIndexes[timeKind].keyGroupCursors[group] = dueIndexCursorAt(Never)
		}
	}
}
