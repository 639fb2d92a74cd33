package backend

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/model"
)

// A WindowMerger merges the tables of several spillable windows a few keys at a time, without loading them fully. The values
// must be [AccumulatorSlab]. It proceeds in stored key order, so each table is scanned once.
//
// The tables must not be modified until the merge ends, and they evict nothing in the meantime.
type WindowMerger struct {
	windows         *spillableWindows
	tables          []*Table
	cursors         tableCursorHeap
	merger          valueMerger
	key             []byte
	value           []byte
	bytesRead       int // bytes read for the current keys
	currentKeyGroup int // key group of the current keys; -1 before the first
}

// maxMergeBatchKeys is the number of keys that a WindowMerger merges at a time, and maxMergeReadAhead is its read-ahead per table
// in bytes.
const (
	maxMergeBatchKeys = 1024
	maxMergeReadAhead = 256 << 10
)

// NewMerger starts merging the tables of the given windows, in the given order. The from argument is the first key
// group to merge. NewMerger returns nil if all the tables are [Table.FullyInMemory].
func (ws *Windows) NewMerger(windows []model.Window, from int) *WindowMerger {
	if ws.spill == nil || !slices.ContainsFunc(windows, func(w model.Window) bool { t := ws.tables[w]; return t != nil && !t.FullyInMemory() }) {
		return nil
	}
	k := &WindowMerger{windows: ws.spill, merger: valueMerger{state: ws.state}, currentKeyGroup: -1}
	ws.state.budget.mergeInProgress, from = true, max(from, ws.state.lo)
	readAheadBytes := int(min(maxMergeReadAhead, ws.state.spillConfig.Bytes/16/int64(len(windows))))
	for order, w := range windows {
		t := ws.tables[w]
		if t == nil {
			continue
		}
		t.beingMerged, k.tables = true, append(k.tables, t)
		in := &tableCursor{order: order, memory: newSortedIterator(t, 0), disk: newStoredEntryReader(t, readAheadBytes), segments: newSegmentReader(t, from)}
		in.memory.skipTo(from)
		if in.disk.resumeKey = t.state.appendGroupPrefix(nil, t.window, from); !t.hasStoredEntries && t.valueChunkCounts == nil || from >= t.state.hi {
			in.disk.resumeKey = nil
		}
		if in.findNextKey() {
			k.cursors = append(k.cursors, in)
		}
	}
	slices.SortFunc(k.cursors, (*tableCursor).compare) // a sorted slice is a valid heap
	return k
}

// Next fills the given empty in-memory table with the next keys of one key group and their merged values. It returns
// false if the merge has ended or the store has failed.
func (k *WindowMerger) Next(into *Table) bool {
	d := k.windows.state.Store
	maxKeys := min(maxMergeBatchKeys, d.spillConfig.Bytes/16/k.windows.entryBytes)
	k.currentKeyGroup, _ = k.AtKeyGroupBoundary()
	for k.bytesRead = 0; len(k.cursors) > 0 && k.nextKeyGroup() == k.currentKeyGroup && d.spillErr == nil; {
		if err := k.mergeNextKey(into); err != nil {
			d.fail(err)
		}
		if int64(into.Len()) >= maxKeys || k.windows.estimateBytes(0, int64(k.bytesRead)) >= d.spillConfig.Bytes/16 {
			break
		}
	}
	if into.Len() > 0 && d.spillErr == nil {
		return true
	}
	k.Stop()
	return false
}

// AtKeyGroupBoundary returns the key group of the next keys, and reports whether the merger is at the start of that group.
// It reports false once the merge has ended.
func (k *WindowMerger) AtKeyGroupBoundary() (group int, atBoundary bool) {
	if len(k.cursors) == 0 {
		return k.currentKeyGroup, false
	}
	return k.nextKeyGroup(), k.nextKeyGroup() > k.currentKeyGroup
}

func (k *WindowMerger) nextKeyGroup() int { return keyGroupAt(k.cursors[0].key, 0) }

// Stop ends the merge.
func (k *WindowMerger) Stop() {
	for _, t := range k.tables {
		t.beingMerged = false
	}
	k.windows.state.budget.mergeInProgress = false
}

// mergeNextKey merges the values of the next key.
func (k *WindowMerger) mergeNextKey(into *Table) error {
	k.key = append(k.key[:0], k.cursors[0].key...)
	hash, err := k.windows.state.decodeKey(k.key[keyGroupBytes:], into.Keys)
	if err != nil {
		return err
	}
	i, isNew := into.Keys.findOrInsertScratch(hash)
	if !isNew {
		return fmt.Errorf("duplicate stored entry in %s for key %s", k.windows.state.name, into.keyText(i))
	}
	k.merger.begin(into, i)
	for len(k.cursors) > 0 && bytes.Equal(k.cursors[0].key, k.key) {
		if err := k.mergeTableValues(k.cursors[0]); err != nil {
			return err
		}
		if last := len(k.cursors) - 1; !k.cursors[0].findNextKey() {
			k.cursors[0] = k.cursors[last]
			k.cursors = k.cursors[:last]
		}
		k.cursors.siftDown()
	}
	return nil
}

// mergeTableValues merges one table's values for the current key.
func (k *WindowMerger) mergeTableValues(in *tableCursor) error {
	if s := in.segments; bytes.Equal(s.key, k.key) {
		for ; s.isAtKey(k.key[keyGroupBytes:]); s.next() {
			k.bytesRead += len(s.heap[0].value)
			k.windows.state.spillConfig.Loaded++
			if err := k.merger.mergeStoredValue(s.heap[0].value); err != nil {
				return err
			}
		}
		if s.findNextKey(); !bytes.Equal(in.nextNonSegmentKey, k.key) {
			return nil
		}
	}
	return k.mergeValueChunksAndValue(in)
}

// mergeValueChunksAndValue merges the current key's value chunks and then its own value. An in-memory value supersedes the
// stored one.
func (k *WindowMerger) mergeValueChunksAndValue(in *tableCursor) error {
	var parts uint32
	t := in.disk.table
	key, i := in.memory.peek()
	here := bytes.Equal(key, k.key)
	if key, value := in.disk.peek(); bytes.Equal(key, k.key) {
		if in.disk.readAheadPos++; !here {
			value, parts = cutChunkCount(value)
			k.value = append(k.value[:0], value...)
		}
	}
	if here {
		in.memory.pos++
		parts = t.valueChunkCounts[i]
	}
	for n := range parts {
		key, value := in.disk.peek()
		if !isChunkKey(key, k.key, n) {
			return k.merger.missingChunkError(n, parts)
		}
		in.disk.readAheadPos++
		k.bytesRead += len(value)
		if err := k.merger.mergeStoredValue(value); err != nil {
			return err
		}
	}
	if here {
		k.bytesRead += int(t.tableValueBytes / int64(t.Len()))
		k.merger.mergeEntry(t, i)
		return nil
	}
	k.bytesRead += len(k.value)
	t.state.spillConfig.Loaded++
	return k.merger.mergeStoredValue(k.value)
}

type tableCursor struct {
	order    int
	memory   *sortedIterator
	disk     *storedEntryReader
	segments *segmentReader
	// The key field is the lowest next key of the memory, disk and segments iterators, prefixed by its key group. The
	// nextNonSegmentKey field is the same, but considers only the memory and disk iterators.
	key, nextNonSegmentKey []byte
}

// findNextKey finds the next key and reports whether there is one.
func (w *tableCursor) findNextKey() bool {
	inMemory, _ := w.memory.peek()
	onDisk, _ := w.disk.peek()
	w.nextNonSegmentKey = minKey(inMemory, onDisk)
	w.key = minKey(w.nextNonSegmentKey, w.segments.key)
	return w.key != nil
}

// minKey returns the lower of two keys, ignoring nil.
func minKey(a, b []byte) []byte {
	if a == nil || b != nil && bytes.Compare(b, a) < 0 {
		return b
	}
	return a
}

func (w *tableCursor) compare(o *tableCursor) int {
	return cmp.Or(bytes.Compare(w.key, o.key), w.order-o.order)
}

// A tableCursorHeap is a min-heap of cursors, ordered by key.
type tableCursorHeap []*tableCursor

// siftDown moves the first cursor down to restore the heap order.
func (h tableCursorHeap) siftDown() {
	for at, child := 0, 1; child < len(h); at, child = child, 2*child+1 {
		if child+1 < len(h) && h[child+1].compare(h[child]) < 0 {
			child++
		}
		if h[at].compare(h[child]) < 0 {
			return
		}
		h[at], h[child] = h[child], h[at]
	}
}

// A sortedIterator iterates over a table's in-memory entries in stored key order. It encodes and sorts one key group
// at a time.
type sortedIterator struct {
	table            *Table
	remainingEntries []Entry // entries of the remaining key groups, ordered by group
	keys             []sortedKey
	bytes            []byte
	pos              int
}

type sortedKey struct {
	keyPrefix uint64 // first 8 bytes after the key group
	key       byteSpan
	entry     Entry
}

// newSortedIterator returns an iterator over the entries from the given entry number onward.
func newSortedIterator(t *Table, from Entry) *sortedIterator {
	s := &sortedIterator{table: t, remainingEntries: make([]Entry, t.Len()-int(from))}
	if len(s.remainingEntries) == 0 {
		return s
	}
	starts := make([]int, t.state.keyGroupCount+1)
	for i := from; int(i) < t.Len(); i++ {
		starts[s.keyGroupOf(i)+1]++
	}
	for g := range t.state.keyGroupCount {
		starts[g+1] += starts[g]
	}
	for i := from; int(i) < t.Len(); i++ {
		g := s.keyGroupOf(i)
		s.remainingEntries[starts[g]] = i
		starts[g]++
	}
	return s
}

func (s *sortedIterator) keyGroupOf(i Entry) int {
	return KeyGroup(s.table.hash(i), s.table.state.keyGroupCount)
}

// skipTo skips the key groups before group. It must be called before peek.
func (s *sortedIterator) skipTo(group int) {
	at, _ := slices.BinarySearchFunc(s.remainingEntries, group, func(i Entry, group int) int { return s.keyGroupOf(i) - group })
	s.remainingEntries = s.remainingEntries[at:]
}

// peek returns the current entry. The key is nil at the end.
func (s *sortedIterator) peek() (key []byte, i Entry) {
	if s.pos == len(s.keys) && !s.sortNextKeyGroup() {
		return nil, 0
	}
	k := &s.keys[s.pos]
	return s.bytes[k.key.start:k.key.end], k.entry
}

func (s *sortedIterator) sortNextKeyGroup() bool {
	if len(s.remainingEntries) == 0 {
		return false
	}
	t, group := s.table, s.keyGroupOf(s.remainingEntries[0])
	s.keys, s.bytes, s.pos = s.keys[:0], s.bytes[:0], 0
	for ; len(s.remainingEntries) > 0 && s.keyGroupOf(s.remainingEntries[0]) == group; s.remainingEntries = s.remainingEntries[1:] {
		i, start := s.remainingEntries[0], len(s.bytes)
		b, err := t.state.keyCoder.Append(binary.BigEndian.AppendUint16(s.bytes, uint16(group)), t.Keys.Key(i))
		if err != nil {
			t.state.fail(fmt.Errorf("saving %s of key %s: %w", t.state.name, t.keyText(i), err))
			s.keys, s.remainingEntries = nil, nil
			return false
		}
		s.bytes, s.keys = b, append(s.keys, sortedKey{keyPrefixUint64(b[start+keyGroupBytes:]), byteSpan{start, len(b)}, i})
	}
	slices.SortFunc(s.keys, func(a, b sortedKey) int {
		if a.keyPrefix != b.keyPrefix {
			return cmp.Compare(a.keyPrefix, b.keyPrefix)
		}
		return bytes.Compare(s.bytes[a.key.start:a.key.end], s.bytes[b.key.start:b.key.end])
	})
	return true
}
