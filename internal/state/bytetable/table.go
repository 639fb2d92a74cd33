// Package bytetable is a hash table of encoded keys and values, whose memory the garbage collector does not scan.
//
// Records are appended to a log of equal chunks, and found through an open-addressing index. A removed record stays in
// its chunk until that is the oldest one and is reclaimed. The log is therefore ordered by age, which gives both the
// order of eviction and the records that were added since a checkpoint.
package bytetable

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/millrace/millrace/model"
)

// An Allocator returns n zeroed bytes, which stay valid until free is called or becomes unreachable.
type Allocator func(n int) (b []byte, free func())

// A Position is the offset of a record in the log. Positions increase, and are never reused.
type Position uint64

// A Table holds at most one record for each key. The zero value is empty, and needs [Table.Configure] before the first Add.
type Table struct {
	allocator  Allocator
	chunkShift int
	chunks     []allocation // oldest first; the length of the bytes is the part in use
	start, end Position     // of the oldest chunk, and of the next record
	oldest     Position     // all earlier records have been removed
	liveBytes  int64

	index index
	due   dueQueues
	// baseTime is the first due time. Records store the differences from it, which are short.
	baseTime    model.Timestamp
	hasBaseTime bool

	prefetchSum int // accumulates prefetched slots, so that the compiler keeps the loads
}

type allocation struct {
	bytes []byte
	free  func()
}

func (a Allocator) allocate(n int) allocation {
	if a == nil {
		return allocation{bytes: make([]byte, n)}
	}
	b, free := a(n)
	return allocation{b, free}
}

func (a allocation) release() {
	if a.free != nil {
		a.free()
	}
}

const (
	minChunkBytes, maxChunkBytes = 256, 256 << 10
	// MinBytes is the least memory in which a table can hold a record, and MaxBytes the most that it should be given.
	MinBytes = 2 * minChunkBytes
	MaxBytes = 1 << (positionBits - 1)
)

// Configure prepares the table for the given amount of memory, unless it is in use. A nil allocator selects the Go heap.
func (t *Table) Configure(allocator Allocator, expectedBytes int64) {
	if len(t.chunks) > 0 {
		return
	}
	t.allocator = allocator
	chunkBytes := min(max(expectedBytes/32, minChunkBytes), maxChunkBytes)
	t.chunkShift = bits.Len64(uint64(chunkBytes)) - 1
}

// Len returns the number of records.
func (t *Table) Len() int { return t.index.used }

// Bytes returns the memory that the table holds.
func (t *Table) Bytes() int64 { return t.logBytes() + int64(len(t.index.bytes)) + t.due.bytes() }

func (t *Table) logBytes() int64 { return int64(len(t.chunks)) << t.chunkShift }

// MaxRecordBytes is the size above which Add rejects a record. It bounds the unused space at the end of a chunk.
func (t *Table) MaxRecordBytes() int { return max(minChunkBytes, 1<<t.chunkShift/16) }

// End returns a position after all present records, and not after any future one.
func (t *Table) End() Position { return t.end }

// Add copies a record whose key is not in the table. It returns false if the record or the table is too large.
func (t *Table) Add(r *Record) bool {
	dueTimes, dueKinds := t.appendDueTimes(make([]byte, 0, len(r.Due)*binary.MaxVarintLen64), r.Due)
	bodyBytes := len(r.Key) + len(dueTimes) + len(r.Value)
	header := appendHeader(make([]byte, 0, longHeaderBytes), r, dueKinds, bodyBytes)
	size := len(header) + bodyBytes
	if size > t.MaxRecordBytes() || t.logBytes() > MaxBytes+MaxBytes/2 {
		return false
	}
	at, space := t.reserve(size)
	n := copy(space, header)
	n += copy(space[n:], r.Key)
	n += copy(space[n:], dueTimes)
	copy(space[n:], r.Value)
	t.index.insert(t.allocator, slotOf(r.Hash, at))
	t.due.add(at, r.Due)
	return true
}

// reserve extends the log by the given number of bytes.
func (t *Table) reserve(size int) (Position, []byte) {
	if limit := t.start + Position(t.logBytes()); t.end+Position(size) > limit {
		chunk := t.allocator.allocate(1 << t.chunkShift)
		chunk.bytes = chunk.bytes[: 0 : 1<<t.chunkShift]
		t.chunks = append(t.chunks, chunk)
		t.end = limit
	}
	last := &t.chunks[len(t.chunks)-1]
	used := len(last.bytes)
	last.bytes = last.bytes[:used+size]

	at := t.end
	t.end += Position(size)
	t.liveBytes += int64(size)
	return at, last.bytes[used:]
}

// bytesFrom returns the used part of a chunk, from the given position.
func (t *Table) bytesFrom(at Position) []byte {
	offset := at - t.start
	return t.chunks[offset>>t.chunkShift].bytes[offset&(1<<t.chunkShift-1):]
}

// Find returns the position of a key.
func (t *Table) Find(hash uint64, key []byte) (at Position, found bool) {
	if t.Len() == 0 {
		return 0, false
	}
	x := &t.index
	wanted := slotOf(hash, 0)
	for i := x.probe(wanted, x.home(wanted)); i >= 0; i = x.probe(wanted, x.next(i)) {
		at = x.at(i).position(t.start)
		if bytes.Equal(keyOf(t.bytesFrom(at)), key) {
			return at, true
		}
	}
	return 0, false
}

// MayContain is false for nearly all absent keys. It saves the caller from encoding them.
func (t *Table) MayContain(hash uint64) bool {
	wanted := slotOf(hash, 0)
	return t.Len() > 0 && t.index.probe(wanted, t.index.home(wanted)) >= 0
}

// Prefetch loads the slots for the given hashes, and then their records, into the CPU caches. The caller must keep the result.
func (t *Table) Prefetch(hashes []uint64) (checksum int) {
	if t.Len() == 0 {
		return 0
	}
	x := &t.index
	for _, hash := range hashes { // a short loop lets the CPU overlap the cache misses
		checksum += int(x.at(x.home(slotOf(hash, 0))))
	}
	for _, hash := range hashes {
		wanted := slotOf(hash, 0)
		if i := x.probe(wanted, x.home(wanted)); i >= 0 {
			checksum += int(t.bytesFrom(x.at(i).position(t.start))[0])
		}
	}
	return checksum
}

// Remove removes a record. Its bytes stay valid until the next Shrink or Clear.
func (t *Table) Remove(at Position) {
	b := t.bytesFrom(at)
	b[contentsOffset] |= removedBit
	t.liveBytes -= int64(sizeOf(b))
	t.index.remove(slotOf(hashOf(b), at))
}

// Seek returns the position of the first record in [from, limit), or limit. The first argument must be 0, or a result of
// another method.
func (t *Table) Seek(from, limit Position) Position {
	for at := max(from, t.oldest); at < min(limit, t.end); {
		b := t.bytesFrom(at)
		switch {
		case len(b) == 0:
			at += Position(cap(b))
		case isRemoved(b):
			at += Position(sizeOf(b))
		default:
			return at
		}
	}
	return limit
}

// Next is Seek from the end of a record, which may have been removed.
func (t *Table) Next(at, limit Position) Position {
	return t.Seek(at+Position(sizeOf(t.bytesFrom(at))), limit)
}

// Oldest returns the position of the oldest record, or End.
func (t *Table) Oldest() Position {
	t.oldest = t.Seek(t.oldest, t.end)
	return t.oldest
}

// Clear removes all records, and frees all memory.
func (t *Table) Clear() {
	for _, chunk := range t.chunks {
		chunk.release()
	}
	t.index.release()
	*t = Table{allocator: t.allocator, chunkShift: t.chunkShift, start: t.end, end: t.end, oldest: t.end}
}
