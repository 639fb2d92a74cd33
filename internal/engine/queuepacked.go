package engine

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file reduces the memory use of timer queues with millions of keys. When the heap is full, its latest entries are
// sorted and delta-encoded into a compressed block, called a pack, where each entry takes about 7 bytes instead of 32.
// Packs are read sequentially, which avoids the cache misses of a large heap.

const (
	// maxHeapLen is the heap size at which the latest entries are moved into a compressed block.
	maxHeapLen = 1 << 14
	// decompressBatchSize is the number of queue entries that are decoded at a time from the compressed blocks.
	decompressBatchSize = 32
)

type queuedKey = queueEntry[backend.Entry]

// A keyQueue is a queue of per-key windows. Entries may refer to keys that were removed or whose numbers were
// reused, so consumers must check each entry against its window.
//
// The earliest entry is always at the top of the heap. Later entries may be in the heap, in compressedBlocks, or in
// decodedEntries, the buffer of entries decoded from those blocks.
type keyQueue struct {
	windowHeap[backend.Entry]
	heapLimit          int                 // maximum number of entries in the heap; 0 disables compression
	decodedEntries     []queuedKey         // sorted, and earlier than all compressed entries; empty only if no compressed block exists
	compressedBlocks   []compressedWakeups // compressed blocks, as a min-heap ordered by each block's first entry
	entriesOutsideHeap int                 // total number of entries in decodedEntries and compressedBlocks

	decodedBuf    []queuedKey // backing array of decodedEntries
	encodeScratch []byte      // scratch
}

// A compressedWakeups is a sorted, delta-encoded sequence of queue entries.
type compressedWakeups struct {
	first queuedKey
	rest  []byte
}

func (q *keyQueue) len() int { return len(q.items) + q.entriesOutsideHeap }

// add queues a window of key k, and returns the queue entry's sequence number.
func (q *keyQueue) add(at model.Timestamp, w model.Window, k backend.Entry) uint32 {
	if q.heapLimit > 0 && len(q.items) >= q.heapLimit {
		q.compressLatestWakeups()
	}
	return q.windowHeap.add(at, w, k)
}

// popDue removes and returns the first entry, if it is due at t.
func (q *keyQueue) popDue(t model.Timestamp) (first queuedKey, ok bool) {
	if q.entriesOutsideHeap == 0 || q.items[0].at > t {
		return q.windowHeap.popDue(t)
	}
	next := &q.decodedEntries[0]
	for i := 1; i <= heapArity && i < len(q.items); i++ {
		if q.items[i].before(next) {
			return q.windowHeap.popDue(t)
		}
	}
	first, q.items[0] = q.items[0], *next
	q.entriesOutsideHeap--
	if q.decodedEntries = q.decodedEntries[1:]; len(q.decodedEntries) == 0 {
		q.decompressEarliestWakeups()
	}
	return first, true
}

// compressLatestWakeups moves the latest three quarters of the heap's entries into a delta-encoded block.
func (q *keyQueue) compressLatestWakeups() {
	q.addDeltaEncodedRun(q.decodedEntries) // recompress the decoded entries, because the new block may begin before them
	slices.SortFunc(q.items, func(a, b queuedKey) int {
		if a.at != b.at {
			return cmp.Compare(a.at, b.at)
		}
		if a.window != b.window {
			return a.window.Compare(b.window)
		}
		return cmp.Compare(a.seq, b.seq)
	})
	kept := max(len(q.items)/4, 1)
	q.addDeltaEncodedRun(q.items[kept:])
	q.entriesOutsideHeap += len(q.items) - kept
	q.items = q.items[:kept] // a sorted slice is a valid heap
	q.decompressEarliestWakeups()
}

// addDeltaEncodedRun delta-encodes the given queue entries, which must be sorted.
func (q *keyQueue) addDeltaEncodedRun(entries []queuedKey) {
	if len(entries) == 0 {
		return
	}
	b := q.encodeScratch[:0]
	for i := 1; i < len(entries); i++ {
		e, last := &entries[i], &entries[i-1]
		b = binary.AppendVarint(b, int64(e.at-last.at)) // overflow is harmless: decoding wraps around too
		b = binary.AppendVarint(b, int64(e.window.Start-last.window.Start))
		b = binary.AppendVarint(b, int64(e.window.End-last.window.End))
		b = binary.AppendVarint(b, int64(int32(e.payload-last.payload)))
		b = binary.AppendVarint(b, int64(int32(e.seq-last.seq)))
	}
	q.encodeScratch = b
	q.compressedBlocks = append(q.compressedBlocks, compressedWakeups{entries[0], slices.Clone(b)})
	for h, i := q.compressedBlocks, len(q.compressedBlocks)-1; i > 0 && h[i].first.before(&h[(i-1)/2].first); i = (i - 1) / 2 {
		h[i], h[(i-1)/2] = h[(i-1)/2], h[i]
	}
}

// dropFirst drops the first entry of p. It reports whether any entries remain.
func (p *compressedWakeups) dropFirst() bool {
	if len(p.rest) == 0 {
		return false
	}
	r, e := fieldReader{src: p.rest}, &p.first
	e.at += r.readTimestamp()
	e.window.Start += r.readTimestamp()
	e.window.End += r.readTimestamp()
	e.payload += backend.Entry(r.readInt())
	e.seq += uint32(r.readInt())
	p.rest = r.rest()
	return true
}

// decompressEarliestWakeups refills q.decodedEntries by decoding the earliest entries of the compressed blocks.
func (q *keyQueue) decompressEarliestWakeups() {
	q.decodedBuf = q.decodedBuf[:0]
	for len(q.decodedBuf) < decompressBatchSize && len(q.compressedBlocks) > 0 {
		h := q.compressedBlocks
		q.decodedBuf = append(q.decodedBuf, h[0].first)
		if last := len(h) - 1; !h[0].dropFirst() {
			h[0], h[last] = h[last], compressedWakeups{}
			h = h[:last]
			q.compressedBlocks = h
		}
		for i, c := 0, 1; c < len(h); i, c = c, 2*c+1 {
			if c+1 < len(h) && h[c+1].first.before(&h[c].first) {
				c++
			}
			if !h[c].first.before(&h[i].first) {
				break
			}
			h[i], h[c] = h[c], h[i]
		}
	}
	q.decodedEntries = q.decodedBuf
}

// retain keeps the entries for which keep returns true. keep may change their times if it preserves their order.
func (q *keyQueue) retain(keep func(*queuedKey) bool) {
	q.windowHeap.retain(keep)
	if q.entriesOutsideHeap == 0 {
		return
	}
	q.addDeltaEncodedRun(q.decodedEntries)
	blocks := q.compressedBlocks
	q.compressedBlocks, q.entriesOutsideHeap = nil, 0
	var kept []queuedKey
	for i := range blocks {
		kept = kept[:0]
		for p, more := &blocks[i], true; more; more = p.dropFirst() {
			if kept = append(kept, p.first); !keep(&kept[len(kept)-1]) {
				kept = kept[:len(kept)-1]
			}
		}
		blocks[i] = compressedWakeups{}
		q.addDeltaEncodedRun(kept)
		q.entriesOutsideHeap += len(kept)
	}
	if q.decompressEarliestWakeups(); q.entriesOutsideHeap == 0 {
		return
	}
	q.push(q.decodedEntries[0]) // it may now be the earliest entry
	q.entriesOutsideHeap--
	if q.decodedEntries = q.decodedEntries[1:]; len(q.decodedEntries) == 0 {
		q.decompressEarliestWakeups()
	}
}

// retainResidentKeys removes the queue entries of keys that are not in memory. It also disables compression of the
// queue, because all compressed blocks would otherwise be rebuilt after every eviction.
func (q *keyQueue) retainResidentKeys(keys *backend.Table) {
	q.heapLimit = 0
	q.retain(func(e *queuedKey) bool { return keys.Has(e.payload) })
}
