package backend

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
)

// This file reads and compacts segments, which are immutable sorted runs of evicted entries (segments.go). Compaction
// limits the number of segments that a WindowMerger reads at once, and the disk space used by repeatedly evicted keys.

// compactionRate is the number of bytes that may be compacted per byte evicted. The rate is limited because all key
// groups tend to need compaction at the same time, and compacting them all at once would stall the task.
const compactionRate = 8

// compactionStart returns the index in the list of the first segment to compact, or -1. Only the newest segments, a
// suffix of the list, are compacted, so that the values of a key stay in order. To limit write amplification, their
// total size must be at least compactionFanIn times the size of the largest one, unless the list is very long.
func (d *Store) compactionStart(list []segment) int {
	from, best := -1, 0.0
	var sum, largest uint64
	for i := len(list) - 1; i >= 0; i-- {
		sum, largest = sum+list[i].bytes, max(largest, list[i].bytes)
		if ratio := float64(sum) / float64(largest); ratio >= best {
			from, best = i, ratio
		}
	}
	if best < float64(d.compactionFanIn()) && uint64(len(list)) < 4*d.compactionFanIn() {
		return -1
	}
	return from
}

// compact merges the newest segments of a key group, subject to the compaction rate limit.
func (t *Table) compact(group int) {
	p, c, list := t.owner, t.state, t.segments(group)
	from := c.compactionStart(list)
	if from < 0 || p.compactionCredit <= 0 && uint64(len(list)) < 8*c.compactionFanIn() {
		return
	}
	if p.BeforeMerge != nil {
		p.BeforeMerge(t.window)
	}
	w, m := t.newSegment(group, list), segmentMerger{table: t}
	var key []byte
	for m.open(list[from:], group); len(m.heap) > 0 && c.spillErr == nil; {
		key = append(key[:0], m.heap[0].key...)
		if _, err := w.add(key, func(dst []byte) ([]byte, error) { return m.appendMerged(dst, key) }); err != nil {
			c.fail(fmt.Errorf("merging %s of the window %v: %w", c.name, t.window, err))
		}
	}
	if c.spillErr != nil {
		return
	}
	w.closeBlock()
	for _, s := range list[from:] {
		for block := range s.blocks {
			start := c.pendingChanges.beginKey()
			c.pendingChanges.bytes = appendBlockNumbers(t.segmentListKey(c.pendingChanges.bytes, group), s.number, block)
			c.pendingChanges.deletes = append(c.pendingChanges.deletes, byteSpan{start, len(c.pendingChanges.bytes)})
		}
		p.compactionCredit -= int64(s.bytes)
	}
	w.finish(list[:from])
	c.writePendingChanges(c.name)
}

// A segmentMerger iterates over segments of one key group in key order. The values of a key are returned oldest first.
type segmentMerger struct {
	table    *Table
	keyGroup int
	heap     []*segmentCursor
	cursors  []segmentCursor
	scratch  AccumulatorSlab
}

type segmentCursor struct {
	keyPrefix               uint64 // first 8 bytes of the key
	key, value, unreadBytes []byte // the current key and value, and the unread bytes; all point into block
	block                   []byte
	nextBlock               uint64 // the number of the next block
	segment
}

func (a *segmentCursor) sortsBefore(b *segmentCursor) bool {
	if a.keyPrefix != b.keyPrefix {
		return a.keyPrefix < b.keyPrefix
	}
	return cmp.Or(bytes.Compare(a.key, b.key), cmp.Compare(a.number, b.number)) < 0
}

// open starts iterating over the given segments of a key group.
func (m *segmentMerger) open(list []segment, group int) {
	for len(m.cursors) < len(list) {
		m.cursors = append(m.cursors, segmentCursor{})
	}
	m.keyGroup, m.heap = group, m.heap[:0]
	for i, s := range list {
		at := &m.cursors[i]
		if *at = (segmentCursor{segment: s, block: at.block}); m.advanceCursor(at) {
			m.heap = append(m.heap, at)
		}
	}
	for i := len(m.heap)/2 - 1; i >= 0; i-- {
		m.siftDown(i)
	}
}

// next advances to the next value, invalidating the previous one.
func (m *segmentMerger) next() {
	if last := len(m.heap) - 1; !m.advanceCursor(m.heap[0]) {
		m.heap[0], m.heap = m.heap[last], m.heap[:last]
	}
	m.siftDown(0)
}

func (m *segmentMerger) siftDown(at int) {
	h := m.heap
	for child := 2*at + 1; child < len(h); at, child = child, 2*child+1 {
		if child+1 < len(h) && h[child+1].sortsBefore(h[child]) {
			child++
		}
		if h[at].sortsBefore(h[child]) {
			return
		}
		h[at], h[child] = h[child], h[at]
	}
}

// advanceCursor advances a cursor and reports whether it is positioned at an entry.
func (m *segmentMerger) advanceCursor(at *segmentCursor) bool {
	t := m.table
	var err error
	if len(at.unreadBytes) == 0 {
		if at.nextBlock == at.blocks {
			return false
		}
		t.owner.key = appendBlockNumbers(t.segmentListKey(t.owner.key[:0], m.keyGroup), at.number, at.nextBlock)
		at.block, _, err = t.state.spillConfig.Store.Get(t.owner.key, at.block[:0])
		at.unreadBytes, at.nextBlock = at.block, at.nextBlock+1
	}
	if err == nil {
		at.key, at.value, at.unreadBytes, err = cutEntry(at.unreadBytes)
	}
	if err != nil {
		t.state.fail(t.state.segmentReadError(t, err))
		return false
	}
	at.keyPrefix = keyPrefixUint64(at.key)
	return true
}

// keyPrefixUint64 returns the first eight bytes of a key as an integer, for faster comparison.
func keyPrefixUint64(key []byte) (head uint64) {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	for i, b := range key {
		head |= uint64(b) << (56 - 8*i)
	}
	return head
}

// isAtKey reports whether the current value belongs to key.
func (m *segmentMerger) isAtKey(key []byte) bool {
	return len(m.heap) > 0 && bytes.Equal(m.heap[0].key, key)
}

// appendMerged merges the next values of the given key and appends the result to dst. If the accumulators are
// append-only, it copies a single value without merging. The key then occurs several times in the new segment, and no
// stored value is larger than it was in memory.
func (m *segmentMerger) appendMerged(dst, key []byte) (_ []byte, err error) {
	start, codec := len(dst), m.table.state.codec
	dst = append(dst, m.heap[0].value...)
	if m.next(); m.table.owner.kind.Appends || !m.isAtKey(key) {
		return dst, nil
	}
	if m.scratch == nil {
		m.scratch = m.table.Values.(AccumulatorSlab).Like()
	}
	m.scratch.New(0)
	for err = checkConsumed(codec.Decode(dst[start:], m.scratch, 0)); err == nil && m.isAtKey(key); m.next() {
		m.scratch.New(1)
		if err = checkConsumed(codec.Decode(m.heap[0].value, m.scratch, 1)); err == nil {
			m.scratch.Merge(0, m.scratch, 1)
		}
	}
	if err != nil {
		return dst, err
	}
	return codec.Append(dst[:start], m.scratch, 0)
}

// A segmentReader iterates over all segments of a table.
type segmentReader struct {
	segmentMerger
	nextKeyGroup int    // the next key group to read
	key          []byte // current key, prefixed by its key group; nil at the end
}

func newSegmentReader(t *Table, from int) *segmentReader {
	r := &segmentReader{segmentMerger: segmentMerger{table: t}, nextKeyGroup: from}
	r.findNextKey()
	return r
}

// findNextKey positions the reader at the next key.
func (r *segmentReader) findNextKey() {
	t := r.table
	for ; len(r.heap) == 0; r.nextKeyGroup++ {
		if !t.segmented || r.nextKeyGroup >= t.state.hi {
			r.key = nil
			return
		}
		r.open(t.segments(r.nextKeyGroup), r.nextKeyGroup)
	}
	r.key = append(binary.BigEndian.AppendUint16(r.key[:0], uint16(r.keyGroup)), r.heap[0].key...)
}
