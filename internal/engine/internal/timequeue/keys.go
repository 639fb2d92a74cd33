package timequeue

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/engine/internal/fields"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file reduces the memory use of timer queues with millions of keys. When the heap is full, its latest entries are
// sorted and delta-encoded into a compressed block, called a pack, where each entry takes about 7 bytes instead of 32.
// Packs are read sequentially, which avoids the cache misses of a large heap.

const (
	// MaxHeapLen is the heap size at which the latest entries are moved into a compressed block.
	MaxHeapLen = 1 << 14
	// decompressBatchSize is the number of queue entries that are decoded at a time from the compressed blocks.
	decompressBatchSize = 32
)

// QueuedKey is an entry of a KeyQueue.
type QueuedKey = Entry[backend.Entry]

// A KeyQueue is a queue of per-key windows. Entries may refer to keys that were removed or whose numbers were
// reused, so consumers must check each entry against its window.
//
// The earliest entry is always at the top of the heap. Later entries may be in the heap, in compressedBlocks, or in
// decodedEntries, the buffer of entries decoded from those blocks.
type KeyQueue struct {
	Heap[backend.Entry]
	HeapLimit          int                 // maximum number of entries in the heap; 0 disables compression
	decodedEntries     []QueuedKey         // sorted, and earlier than all compressed entries; empty only if no compressed block exists
	compressedBlocks   []compressedWakeups // compressed blocks, as a min-heap ordered by each block's first entry
	entriesOutsideHeap int                 // total number of entries in decodedEntries and compressedBlocks
	// addsUntilCompression suspends compression after an eviction; see RetainResidentKeys.
	addsUntilCompression int

	decodedBuf    []QueuedKey // backing array of decodedEntries
	encodeScratch []byte      // scratch
}

// A compressedWakeups is a sorted, delta-encoded sequence of queue entries.
type compressedWakeups struct {
	first QueuedKey
	rest  []byte
}

// Len returns the number of entries, including compressed ones.
func (q *KeyQueue) Len() int { return len(q.Items) + q.entriesOutsideHeap }

// Add queues a window of key k, and returns the queue entry's sequence number.
func (q *KeyQueue) Add(at model.Timestamp, w model.Window, k backend.Entry) uint32 {
	if q.addsUntilCompression > 0 {
		q.addsUntilCompression--
	} else if q.HeapLimit > 0 && len(q.Items) >= q.HeapLimit {
		q.compressLatestWakeups()
	}
	return q.Heap.Add(at, w, k)
}

// Upcoming returns entries that are probably popped soon, for prefetching. If isSorted is set, the first of them
// follows the heap's top. Otherwise they are the heap, whose first entries are among its earliest.
func (q *KeyQueue) Upcoming() (entries []QueuedKey, isSorted bool) {
	if q.isSecondEntryDecoded() {
		return q.decodedEntries, true
	}
	return q.Items, false
}

// isSecondEntryDecoded reports whether the successor of the heap's top is the first of decodedEntries.
func (q *KeyQueue) isSecondEntryDecoded() bool {
	if q.entriesOutsideHeap == 0 {
		return false
	}
	for i := 1; i <= heapArity && i < len(q.Items); i++ {
		if q.Items[i].before(&q.decodedEntries[0]) {
			return false
		}
	}
	return true
}

// PopDue removes and returns the first entry, if it is due at t.
func (q *KeyQueue) PopDue(t model.Timestamp) (first QueuedKey, ok bool) {
	if q.EarliestTime() > t || !q.isSecondEntryDecoded() {
		return q.Heap.PopDue(t)
	}
	first = q.Items[0]
	q.Items[0] = q.decodedEntries[0]
	q.entriesOutsideHeap--
	if q.decodedEntries = q.decodedEntries[1:]; len(q.decodedEntries) == 0 {
		q.decompressEarliestWakeups()
	}
	return first, true
}

// compressLatestWakeups moves the latest three quarters of the heap's entries into a delta-encoded block.
func (q *KeyQueue) compressLatestWakeups() {
	q.addDeltaEncodedRun(q.decodedEntries) // recompress the decoded entries, because the new block may begin before them
	slices.SortFunc(q.Items, func(a, b QueuedKey) int {
		if a.At != b.At {
			return cmp.Compare(a.At, b.At)
		}
		if a.Window != b.Window {
			return a.Window.Compare(b.Window)
		}
		return cmp.Compare(a.Seq, b.Seq)
	})
	kept := max(len(q.Items)/4, 1)
	q.addDeltaEncodedRun(q.Items[kept:])
	q.entriesOutsideHeap += len(q.Items) - kept
	q.Items = q.Items[:kept] // a sorted slice is a valid heap
	q.decompressEarliestWakeups()
}

// addDeltaEncodedRun delta-encodes the given queue entries, which must be sorted.
func (q *KeyQueue) addDeltaEncodedRun(entries []QueuedKey) {
	if len(entries) == 0 {
		return
	}
	b := q.encodeScratch[:0]
	for i := 1; i < len(entries); i++ {
		e, last := &entries[i], &entries[i-1]
		b = binary.AppendVarint(b, int64(e.At-last.At)) // overflow is harmless: decoding wraps around too
		b = binary.AppendVarint(b, int64(e.Window.Start-last.Window.Start))
		b = binary.AppendVarint(b, int64(e.Window.End-last.Window.End))
		b = binary.AppendVarint(b, int64(int32(e.Payload-last.Payload)))
		b = binary.AppendVarint(b, int64(int32(e.Seq-last.Seq)))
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
	r, e := fields.Reader{Src: p.rest}, &p.first
	e.At += r.ReadTimestamp()
	e.Window.Start += r.ReadTimestamp()
	e.Window.End += r.ReadTimestamp()
	e.Payload += backend.Entry(r.ReadInt())
	e.Seq += uint32(r.ReadInt())
	p.rest = r.Rest()
	return true
}

// decompressEarliestWakeups refills q.decodedEntries by decoding the earliest entries of the compressed blocks.
func (q *KeyQueue) decompressEarliestWakeups() {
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

// Retain keeps the entries for which keep returns true. keep may change their times if it preserves their order.
func (q *KeyQueue) Retain(keep func(*QueuedKey) bool) {
	q.Heap.Retain(keep)
	if q.entriesOutsideHeap == 0 {
		return
	}
	q.addDeltaEncodedRun(q.decodedEntries)
	blocks := q.compressedBlocks
	q.compressedBlocks, q.entriesOutsideHeap = nil, 0
	var kept []QueuedKey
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

// RetainResidentKeys removes the queue entries of keys that are not in memory. That rebuilds all compressed blocks,
// so compression is suspended until as many entries have been added as remain. Frequent evictions thus find no blocks.
func (q *KeyQueue) RetainResidentKeys(keys *backend.Table) {
	q.Retain(func(e *QueuedKey) bool { return keys.Has(e.Payload) })
	q.addsUntilCompression = q.Len()
}
