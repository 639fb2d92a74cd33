package backend

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/model"
)

// If accumulators are read only by a [WindowMerger], a new element does not require reloading its key's evicted
// accumulator. A large table evicts such accumulators in batches, called segments, and starts an empty accumulator when
// a key appears again. This avoids point reads and writes.
//
// A segment is an immutable set of entries from one window and key group, sorted by encoded key. A key's value is
// the merge of its segment values (oldest first), its value chunks and its own value.
//
// Each window and key group has a segment list, stored under the group number plus segmentKeyFlag. The list holds three
// uvarints per segment: its number, block count and size. A block's key is the list's key followed by the segment
// and block numbers, four bytes each. A block holds alternating length-prefixed keys and values.

// segmentKeyFlag is added to the key group number in the stored keys of segments. It is greater than any key group number.
const segmentKeyFlag = 1 << 15

type segment struct{ number, blocks, bytes uint64 }

// The next three limits are lower for small budgets, so that simulations exercise them.

// blockBytes is the size at which a segment's block is full.
func (d *Store) blockBytes() int { return int(max(16, min(8<<10, d.spillConfig.Bytes/256))) }

// minSegmentedEntries is the minimum table size for which segments are worthwhile, given that a WindowMerger reads the
// segment list of every key group.
func (d *Store) minSegmentedEntries() int { return int(min(256, d.spillConfig.Bytes/4096)) }

// compactionFanIn is the number of equally sized segments that are compacted into one.
func (d *Store) compactionFanIn() uint64 { return uint64(max(3, min(16, d.spillConfig.Bytes/4096))) }

func (t *Table) segmentListKey(dst []byte, group int) []byte {
	return t.state.appendGroupPrefix(dst, t.window, segmentKeyFlag|group)
}

func appendBlockNumbers(dst []byte, number, block uint64) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(dst, uint32(number)), uint32(block))
}

var errCorruptSegment = errors.New("truncated or missing segment")

func (c *declaredState) segmentReadError(t *Table, err error) error {
	return fmt.Errorf("reading %s of the window %v: %w", c.name, t.window, err)
}

// parseSegments appends the segments of a saved list.
func parseSegments(list []segment, src []byte) ([]segment, error) {
	for len(src) > 0 {
		var s segment
		for _, field := range [...]*uint64{&s.number, &s.blocks, &s.bytes} {
			n, size := binary.Uvarint(src)
			if size <= 0 {
				return nil, errCorruptSegment
			}
			*field, src = n, src[size:]
		}
		list = append(list, s)
	}
	return list, nil
}

// cutLengthPrefixed decodes the length-prefixed key or value at the start of block.
func cutLengthPrefixed(block []byte) (field, rest []byte, ok bool) {
	n, size := binary.Uvarint(block)
	if size <= 0 || n > uint64(len(block)-size) {
		return nil, nil, false
	}
	return block[size : size+int(n)], block[size+int(n):], true
}

// cutEntry decodes the key and value at the start of block.
func cutEntry(block []byte) (key, value, rest []byte, err error) {
	key, rest, _ = cutLengthPrefixed(block)
	value, rest, ok := cutLengthPrefixed(rest)
	if !ok {
		return nil, nil, nil, errCorruptSegment
	}
	return key, value, rest, nil
}

// segments reads the segment list of a key group.
func (t *Table) segments(group int) (list []segment) {
	p, c := t.owner, t.state
	if !t.segmented || c.spillErr != nil {
		return nil
	}
	var err error
	p.key = t.segmentListKey(p.key[:0], group)
	if p.value, _, err = c.spillConfig.Store.Get(p.key, p.value[:0]); err == nil {
		list, err = parseSegments(nil, p.value)
	}
	if err != nil {
		c.fail(c.segmentReadError(t, err))
	}
	return list
}

// A segmentWriter adds a segment to the pending spill writes. No other changes may be added while a block is open.
type segmentWriter struct {
	table *Table
	group int
	segment
	block *putSpan // the open block, or nil
}

// newSegment begins a new segment of a key group, numbered after the existing segments in list.
func (t *Table) newSegment(group int, list []segment) segmentWriter {
	w := segmentWriter{table: t, group: group}
	if len(list) > 0 {
		w.number = list[len(list)-1].number + 1
	}
	return w
}

// add adds a key and its value to the segment. The value function appends the encoded value, whose size add returns.
func (w *segmentWriter) add(key []byte, value func(dst []byte) ([]byte, error)) (size int, err error) {
	to := &w.table.state.pendingChanges
	if w.block == nil {
		start := to.beginKey()
		to.bytes = appendBlockNumbers(w.table.segmentListKey(to.bytes, w.group), w.number, w.blocks)
		to.puts = append(to.puts, putSpan{byteSpan{start, len(to.bytes)}, byteSpan{start: len(to.bytes)}})
		w.block = &to.puts[len(to.puts)-1]
	}
	b := append(binary.AppendUvarint(to.bytes, uint64(len(key))), key...)
	at := len(b)
	if b, err = value(append(b, 0)); err != nil {
		return 0, err
	}
	if size = len(b) - at - 1; size < 0x80 {
		b[at] = byte(size)
	} else if err := checkValueSize(size); err != nil {
		return 0, err
	} else {
		b = slices.Replace(b, at, at+1, binary.AppendUvarint(nil, uint64(size))...)
	}
	to.bytes, w.block.value.end = b, len(b)
	if len(b)-w.block.value.start >= w.table.state.blockBytes() {
		w.closeBlock()
	}
	return size, nil
}

func (w *segmentWriter) closeBlock() {
	if w.block == nil {
		return
	}
	w.blocks, w.bytes, w.block = w.blocks+1, w.bytes+uint64(w.block.value.end-w.block.value.start), nil
	if c := w.table.state; len(c.pendingChanges.fullBatches) > 0 {
		c.writePendingChanges(c.name)
	}
}

// finish appends the new segment to the given list of older segments. It writes the result as the key group's segment
// list and returns it.
func (w *segmentWriter) finish(older []segment) []segment {
	w.closeBlock()
	list, to := append(older, w.segment), &w.table.state.pendingChanges
	start := to.beginKey()
	to.bytes = w.table.segmentListKey(to.bytes, w.group)
	_ = to.put(byteSpan{start, len(to.bytes)}, func(dst []byte) ([]byte, error) {
		for _, s := range list {
			dst = binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(dst, s.number), s.blocks), s.bytes)
		}
		return dst, nil
	})
	return list
}

// shrinkToSegments evicts the newest entries into segments until t uses at most maxBytes, assuming that all entries
// have the average size. If the remaining entries turn out to be too large, it evicts them too.
func (t *Table) shrinkToSegments(maxBytes int64) {
	keepCount := min(t.Len()-1, int(float64(t.Len())*float64(maxBytes)/float64(t.bytes())))
	if keepCount >= max(1, len(t.entryEpochs)/2) {
		t.evictToSegments(Entry(keepCount))
	}
	if t.Len() > keepCount || t.bytes() > maxBytes+maxBytes/8 {
		t.evictToSegments(0)
	}
}

// evictToSegments evicts all entries from the given entry number onward.
func (t *Table) evictToSegments(from Entry) {
	p, c := t.owner, t.state
	var toCompact []int
	for s := newSortedIterator(t, from); c.spillErr == nil && s.sortNextKeyGroup(); {
		if group := s.keyGroupOf(s.keys[0].entry); c.compactionStart(t.writeSegment(group, s)) >= 0 {
			toCompact = append(toCompact, group)
		}
	}
	for n := Entry(t.Len()); n > from && c.spillErr == nil; n-- {
		if c.spillConfig.Evicted++; t.valueChunkCounts != nil && t.valueChunkCounts[n-1] > 0 { // not into a segment, whose values would be merged ahead of the entry's older value chunks
			t.spillEntryWithValueChunks(n - 1)
			continue
		}
		t.deleteStoredValue(n - 1)
		t.unload(n - 1)
	}
	t.segmented, t.mayHaveSavedEntries = true, true
	if t.hasStoredEntries && p.drainingTable == nil {
		p.drainingTable = t
	}
	c.writePendingChanges(c.name)
	for _, group := range toCompact {
		t.compact(group)
	}
}

// spillEntryWithValueChunks evicts an entry that has value chunks. The entry is stored under its own key, not in a
// segment.
func (t *Table) spillEntryWithValueChunks(i Entry) {
	if t.spilledWithValueChunks == nil {
		t.spilledWithValueChunks = map[uint64]bool{}
	}
	t.spilledWithValueChunks[t.hash(i)] = true
	t.releaseEntry(i, t.writeIfChanged(i))
}

// dropSegments deletes all of the task's segments for a window.
func (c *declaredState) dropSegments(to *Changes, w model.Window) {
	to.deleteKeyGroups(func(dst []byte, group int) []byte { return c.appendGroupPrefix(dst, w, segmentKeyFlag+group) }, c.lo, c.hi)
}

// writeSegment writes the sorted entries of s as a new segment, and returns the key group's updated segment list.
func (t *Table) writeSegment(group int, s *sortedIterator) []segment {
	c, list := t.state, t.segments(group)
	w, evicted := t.newSegment(group, list), 0
	for _, k := range s.keys {
		if t.valueChunkCounts != nil && t.valueChunkCounts[k.entry] > 0 {
			continue
		}
		size, err := w.add(s.bytes[k.key.start+keyGroupBytes:k.key.end], func(dst []byte) ([]byte, error) { return c.codec.Append(dst, t.Values, k.entry) })
		if err != nil {
			c.fail(fmt.Errorf("saving %s of key %s: %w", c.name, t.keyText(k.entry), err))
			return nil
		}
		evicted += size
	}
	if evicted == 0 {
		return list
	}
	t.accountBytes(-int64(evicted))
	list = w.finish(list)
	t.owner.compactionCredit = min(t.owner.compactionCredit+compactionRate*int64(w.bytes), c.spillConfig.Bytes)
	return list
}
