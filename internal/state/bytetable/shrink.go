package bytetable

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
// compaction frees enough. Any record may move to a later position.
//
// If the table is sparse, Shrink also compacts one chunk, so that no call takes long.
func (t *Table) Shrink(maxBytes int64, evict func(Position)) {
	if t.IsSparse() {
		t.freeOldestChunk(t.moveToEnd)
	}
	for len(t.chunks) > 0 && t.Bytes() > maxBytes {
		if t.garbageBytes() > t.liveBytes/4 {
			t.freeOldestChunk(t.moveToEnd)
		} else {
			t.freeOldestChunk(evict)
		}
	}
}

func (t *Table) freeOldestChunk(beforeRemoval func(Position)) {
	limit := t.start + 1<<t.chunkShift
	for at := t.Seek(0, limit); at < limit; at = t.Next(at, limit) {
		beforeRemoval(at)
		t.Remove(at)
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

func (t *Table) moveToEnd(from Position) {
	b := t.bytesFrom(from)
	to, space := t.reserve(sizeOf(b))
	copy(space, b)
	t.register(to, &Record{Hash: hashOf(b), Due: t.dueTimesOf(b)})
}
