package backend

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/model"
)

// This file supports scanning a spillable table in key order. The spill store sorts by key group and encoded key, so
// the table's index gets two more kinds of entries:
//
//   - (index, sortIndexEntryKind, key group, sort key, key, key size) for each stored key, with no value; these entries form the
//     sort index;
//   - (index, keyCountEntryKind, key group), whose value is the number of keys in the key group.
//
// A table writes both kinds of entries from its first eviction onward. A key group's count is committed in the same
// checkpoint as its sort index, so a stored count also shows that the sort index is complete.

// Index entry kinds, numbered after those of [DueTimes].
const (
	sortIndexEntryKind = 3
	keyCountEntryKind  = 4
)

// A SortKeyEncoder appends an order-preserving, prefix-free encoding of the key that key points to.
type SortKeyEncoder func(dst []byte, key any) []byte

// A sortIndexState holds the sort key encoder and the key counts of a spillable table that can be scanned in key order.
type sortIndexState struct {
	encodeSortKey    SortKeyEncoder
	keyCounts        []int64 // keys per key group of the task; nil until the sort index is stored
	keyCountsChanged bool    // counts changed since the last freeze
}

// OpenOrdered is [OpenSpillable] for tables that have no timers and support [Table.StoredKeys]. The codec must not be
// a [JournalCodec].
func OpenOrdered(d *Store, decl Declaration, keys Keys, values Values, listener SpillListener, entrySize EntrySize, rank SortKeyEncoder) *Table {
	entrySize.Memory -= timerQueueEntryBytes
	t := OpenSpillable(d, decl, keys, values, listener, entrySize)
	if t.spill != nil {
		t.spill.sortIndex = &sortIndexState{encodeSortKey: rank}
	}
	return t
}

// hasSortIndex reports whether the spill store holds the table's sort index.
func (p *spillableTable) hasSortIndex() bool {
	return p.sortIndex != nil && p.sortIndex.keyCounts != nil
}

// Count is the number of entries of an ordered table, in memory or not.
func (t *Table) Count() (n int64) {
	if t.spill == nil || !t.spill.hasSortIndex() {
		return int64(t.Len())
	}
	for _, count := range t.spill.sortIndex.keyCounts {
		n += count
	}
	return n
}

// addKeyCount adds n to the key count of the key group to which the given key hash belongs.
func (p *spillableTable) addKeyCount(hash uint64, n int64) {
	if o := p.sortIndex; p.hasSortIndex() {
		o.keyCounts[KeyGroup(hash, p.state.keyGroupCount)-p.state.lo] += n
		o.keyCountsChanged = true
	}
}

// appendSortIndexKey appends the sort index key for a key.
func (p *spillableTable) appendSortIndexKey(c *Changes, hash uint64, key any) byteSpan {
	start := c.beginKey()
	c.bytes = p.sortIndex.encodeSortKey(p.appendDueIndexPrefix(c.bytes, sortIndexEntryKind, KeyGroup(hash, p.state.keyGroupCount)), key)
	mid := len(c.bytes)
	var err error
	if c.bytes, err = p.state.keyCoder.Append(c.bytes, key); err != nil {
		p.state.recordSaveError(fmt.Errorf("saving %s of key %s: %w", p.state.name, formatTruncated(key), err))
	}
	c.bytes = binary.BigEndian.AppendUint32(c.bytes, uint32(len(c.bytes)-mid))
	return byteSpan{start, len(c.bytes)}
}

func (p *spillableTable) putSortIndexEntry(c *Changes, hash uint64, key any) {
	s := p.appendSortIndexKey(c, hash, key)
	c.puts = append(c.puts, putSpan{key: s})
}

// addToSortIndex adds an entry to the sort index when it is first written.
func (p *spillableTable) addToSortIndex(i Entry, c *Changes) {
	if p.hasSortIndex() && p.entryEpochs[i]&entrySavedBit == 0 {
		p.putSortIndexEntry(c, p.hash(i), p.Keys.Key(i))
	}
}

// removeFromSortIndex removes a deleted entry from the sort index.
func (p *spillableTable) removeFromSortIndex(i Entry, c *Changes) {
	if p.addKeyCount(p.hash(i), -1); p.hasSortIndex() && p.entryEpochs[i]&entrySavedBit != 0 {
		s := p.appendSortIndexKey(c, p.hash(i), p.Keys.Key(i))
		c.deletes = append(c.deletes, s)
	}
}

// buildSortIndex builds the sort index from the in-memory entries, unless it already exists.
func (p *spillableTable) buildSortIndex() (err error) {
	if p.sortIndex == nil || p.hasSortIndex() {
		return nil
	}
	p.sortIndex.keyCounts, p.sortIndex.keyCountsChanged = make([]int64, p.state.hi-p.state.lo), true
	c := &Changes{}
	p.Each(func(i Entry) bool {
		if p.addKeyCount(p.hash(i), 1); p.entryEpochs[i]&entrySavedBit != 0 { // unsaved entries are indexed when they are written
			p.putSortIndexEntry(c, p.hash(i), p.Keys.Key(i))
		}
		err = p.flushSortIndex(c, batchBytes)
		return err == nil
	})
	if err != nil {
		return err
	}
	return p.flushSortIndex(c, 1)
}

// flushSortIndex writes the buffered sort index changes c to the spill store if their size has reached minBytes.
func (p *spillableTable) flushSortIndex(c *Changes, minBytes int) error {
	if err := p.state.saveErr; err != nil || len(c.fullBatches) == 0 && len(c.bytes) < minBytes {
		return err
	}
	defer c.clear()
	if err := p.state.spillConfig.Store.Write(c); err != nil {
		return fmt.Errorf("writing the key order index of %s: %w", p.state.name, err)
	}
	return nil
}

// freezeKeyCounts adds the key counts to the checkpoint.
func (p *spillableTable) freezeKeyCounts() {
	if !p.hasSortIndex() || !p.sortIndex.keyCountsChanged {
		return
	}
	c := &p.state.frozenChanges
	p.sortIndex.keyCountsChanged = false
	for g, n := range p.sortIndex.keyCounts {
		start := c.beginKey()
		c.bytes = p.appendDueIndexPrefix(c.bytes, keyCountEntryKind, p.state.lo+g)
		_ = c.put(byteSpan{start, len(c.bytes)}, func(dst []byte) ([]byte, error) { return binary.AppendVarint(dst, n), nil })
	}
}

// loadOrdered restores an ordered table. If every key group has a stored key count, it loads only the counts. Otherwise
// it loads entries until the memory budget is used up, and adds the remaining keys to the sort index.
func (p *spillableTable) loadOrdered(open func(start, end []byte) Entries, checkCanceled func() error) error {
	d := p.state.Store
	found, err := p.readKeyCounts(open(p.appendDueIndexPrefix(nil, keyCountEntryKind, d.lo), p.appendDueIndexPrefix(nil, keyCountEntryKind, d.hi)))
	if err != nil {
		return fmt.Errorf("reading the key counts of %s: %w", p.state.name, err)
	}
	if len(found) == d.hi-d.lo {
		p.sortIndex.keyCounts, p.mayHaveSpilled = found, true
		return nil
	}
	c := &Changes{}
	if len(found) > 0 { // only some of the previous owners of these key groups had spilled
		p.dropIndex(c, sortIndexEntryKind)
		p.dropIndex(c, keyCountEntryKind)
		if err := p.flushSortIndex(c, 1); err != nil {
			return err
		}
	}
	if err := d.load(orderedLoader{p.Table, c}, open(p.state.appendGroupPrefix(nil, model.Window{}, d.lo), p.state.appendGroupPrefix(nil, model.Window{}, d.hi)), checkCanceled); err != nil {
		return err
	}
	d.spillConfig.Resident = p.bytes()
	return p.flushSortIndex(c, 1)
}

func (p *spillableTable) readKeyCounts(entries Entries) (found []int64, err error) {
	for err == nil && entries.Next() {
		n, size := binary.Varint(entries.Value())
		if found = append(found, n); size <= 0 || n < 0 {
			err = errors.New("corrupt key count")
		}
	}
	return found, errors.Join(err, entries.Close())
}

// An orderedLoader loads a table that has no sort index yet.
type orderedLoader struct {
	*Table
	sortIndexChanges *Changes
}

func (l orderedLoader) load(key, value []byte) error {
	p := l.spill
	if !p.mayHaveSpilled && p.bytes() > p.state.spillConfig.Bytes {
		p.mayHaveSpilled = true
		if err := p.buildSortIndex(); err != nil {
			return err
		}
	}
	hash, _, err := p.state.decodeStoredKey(key, p.Keys)
	if err != nil {
		return err
	}
	if p.mayHaveSpilled {
		p.addKeyCount(hash, 1)
		p.putSortIndexEntry(l.sortIndexChanges, hash, p.Keys.scratch())
		return p.flushSortIndex(l.sortIndexChanges, batchBytes)
	}
	i, err := p.addEmpty(hash)
	if err != nil {
		return err
	}
	p.recordEncodedSize(i, len(value))
	return p.decodeValue(i, value)
}

// ReadStored decodes the value of a compressed or spilled key into entry 0 of the given Values. Like
// [Table.StoredKeys], it does not modify the table, so an error does not fail the task.
func (t *Table) ReadStored(key any, into Values) (found bool, err error) {
	if t.spill == nil || !t.spill.mayHaveSpilled {
		return false, nil
	}
	c, hash := t.state, t.state.hashKey(key)
	b := c.appendGroupPrefix(nil, model.Window{}, KeyGroup(hash, c.keyGroupCount))
	head := len(b)
	if b, err = c.keyCoder.Append(b, key); err != nil || t.spill.isDeleted(hash, b[head:]) {
		return false, err
	}
	if at, isCompressed := t.spill.records.Find(hash, b[head:]); isCompressed {
		r := t.spill.records.read(at)
		b = r.appendValue(nil)
		found = true
	} else {
		b, found, err = c.spillConfig.Store.Get(b, nil)
	}
	if err == nil && found {
		into.New(0)
		err = checkConsumed(c.codec.Decode(b, into, 0))
	}
	if err != nil {
		return false, fmt.Errorf("reading %s of key %s: %w", c.name, formatTruncated(key), err)
	}
	return found, nil
}

// A sortIndexEntry is an entry read from the sort index. It holds the entry's bytes, starting at the sort key, and a
// pointer to the decoded key.
type sortIndexEntry struct {
	sortKey []byte
	key     any
}

// StoredKeys returns pointers to up to n stored keys, in order. The from argument is the sort key at which to start.
// The scan stops at the first key that inRange rejects. Returned keys may also be in memory, and memory may
// hold keys that are not stored.
func (t *Table) StoredKeys(from []byte, inRange func(key any) bool, n int) (keys []any, err error) {
	if t.spill == nil || !t.spill.mayHaveSpilled {
		return nil, nil
	}
	var first []sortIndexEntry
	for g := t.state.lo; g < t.state.hi; g++ {
		if first, err = t.spill.mergeLowestKeys(first, g, from, inRange, n); err != nil {
			return nil, fmt.Errorf("reading the keys of %s: %w", t.state.name, err)
		}
	}
	for _, k := range first {
		keys = append(keys, k.key)
	}
	return keys, nil
}

// mergeLowestKeys merges the stored keys of one key group into the given sorted list, and returns the n lowest keys.
func (p *spillableTable) mergeLowestKeys(first []sortIndexEntry, group int, from []byte, inRange func(key any) bool, n int) (_ []sortIndexEntry, err error) {
	start := p.appendDueIndexPrefix(nil, sortIndexEntryKind, group)
	head, end := len(start), p.appendDueIndexPrefix(nil, sortIndexEntryKind, group+1)
	if len(first) == n {
		end = slices.Concat(start, first[n-1].sortKey)
	}
	seq, failed := p.state.spillConfig.Store.Scan(append(start, from...), end)
	limit := len(first) + n
	for entry := range seq {
		encoded, ok := keyOfSortIndexEntry(entry[head:])
		if !ok {
			err = errors.New("corrupt key order index entry")
			break
		}
		key := reflect.New(keyType(p.Keys)).Interface()
		if err = checkConsumed(p.state.keyCoder.Decode(encoded, key)); err != nil || !inRange(key) {
			break
		}
		if p.isDeleted(p.state.hashKey(key), encoded) {
			continue
		}
		if first = append(first, sortIndexEntry{slices.Clone(entry[head:]), key}); len(first) == limit {
			break
		}
	}
	slices.SortFunc(first, func(a, b sortIndexEntry) int { return bytes.Compare(a.sortKey, b.sortKey) })
	return first[:min(n, len(first))], errors.Join(err, failed())
}

// keyOfSortIndexEntry extracts the encoded key from an entry written by appendSortIndexKey.
func keyOfSortIndexEntry(entry []byte) (key []byte, ok bool) {
	end := len(entry) - 4
	if end < 0 || int64(binary.BigEndian.Uint32(entry[end:])) > int64(end) {
		return nil, false
	}
	return entry[end-int(binary.BigEndian.Uint32(entry[end:])) : end], true
}
