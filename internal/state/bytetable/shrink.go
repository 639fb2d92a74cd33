package bytetable

// prefetchLen is the number of records whose slots are loaded into the CPU caches together.
const prefetchLen = 32

// IsSparse reports whether Shrink would free memory even without a limit.
func (t *Table) IsSparse() bool {
	return len(t.chunks) > 0 && (t.Len() == 0 || t.garbageBytes() > t.liveBytes)
}

// garbageBytes returns a lower bound on the memory that compaction would free.
func (t *Table) garbageBytes() int64 {
	// Even a compacted chunk may have unused space at its end, but two adjacent chunks hold more than one does.
	unused := min(t.MaxRecordBytes(), 1<<t.chunkShift/2)
	return int64(len(t.chunks)-2)*int64(1<<t.chunkShift-unused) - t.liveBytes
}

// Shrink frees memory until the table has at most maxBytes. It passes the oldest records to evict and removes them, unless
// compaction frees enough. Any record may move to a later position. The evict function must not add or remove records.
//
// If the table is sparse, Shrink also compacts one chunk, so that no call takes long.
func (t *Table) Shrink(maxBytes int64, evict func(Position)) {
	if t.IsSparse() {
		t.freeOldestChunk(t.moveToEnd)
	}
	for len(t.chunks) > 0 && t.Bytes() > maxBytes {
		if t.garbageBytes() > t.liveBytes/4 {
			t.freeOldestChunk(t.moveToEnd)
			continue
		}
		t.freeOldestChunk(func(at Position) {
			evict(at)
			t.Remove(at)
		})
	}
}

// freeOldestChunk calls vacate for each record of the chunk, which must move or remove it.
func (t *Table) freeOldestChunk(vacate func(Position)) {
	limit := t.start + 1<<t.chunkShift
	var positions [prefetchLen]Position
	var homes [prefetchLen]int
	for at := t.Seek(0, limit); at < limit; {
		n := 0
		for ; n < prefetchLen && at < limit; n++ {
			positions[n] = at
			homes[n] = t.index.home(slotOf(hashOf(t.bytesFrom(at)), 0))
			at = t.Next(at, limit)
		}
		for _, home := range homes[:n] { // a short loop lets the CPU overlap the cache misses
			t.prefetchSum += int(t.index.at(home))
		}
		for _, position := range positions[:n] {
			vacate(position)
		}
	}
	if t.Len() == 0 {
		t.Clear()
		return
	}

	t.chunks[0].release()
	t.chunks[0] = allocation{}
	t.chunks = t.chunks[1:]
	t.start = limit
	t.oldest = max(t.oldest, limit)
	t.index.shrinkIfSparse(t.allocator)
	t.due.forget(t.start, t.end)
}

// moveToEnd copies a record of the oldest chunk, which is about to be freed. A table with garbage has later chunks.
func (t *Table) moveToEnd(from Position) {
	b := t.bytesFrom(from)
	to, space := t.reserve(sizeOf(b))
	copy(space, b)
	t.liveBytes -= int64(len(space))

	hash := hashOf(b)
	t.index.set(t.index.placeOf(slotOf(hash, from)), slotOf(hash, to))
	t.due.add(to, t.dueTimesOf(b))
}
