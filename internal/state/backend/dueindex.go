package backend

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/model"
)

// A dueTimeIndex finds the spilled keys with the earliest timer or watermark hold. There is one index for each kind of
// time in [DueTimes]. The index is kept in the spill store, as keys of the form (state, time kind, key group, time,
// key) without values. It also has entries for keys that are in memory; readers skip those entries, because their times
// may be stale.
type dueTimeIndex struct {
	keyGroupCursors []dueIndexCursor // one per key group of the task
	timeLowerBound  model.Timestamp  // lower bound on the times in all groups
}

// A dueIndexCursor is the read position in one key group of a dueTimeIndex.
type dueIndexCursor struct {
	readAheadBuf []dueIndexEntry // read-ahead buffer
	readAheadPos int             // index of the next unused entry in readAheadBuf
	// unreadTimeLowerBound is a lower bound on the times of the index entries that follow readAheadBuf. resumeKey is the
	// index key at which to resume reading. If it is nil, reading resumes at unreadTimeLowerBound.
	unreadTimeLowerBound model.Timestamp
	resumeKey            []byte
	// earliestPendingChange is the earliest time, in the unread part of the index, of an index update that may not have
	// been written to the spill store yet.
	earliestPendingChange model.Timestamp
	// spilledTimeUpperBound is an upper bound on the indexed times of spilled keys. Reading stops at this time, because later index
	// entries belong only to keys that are in memory.
	spilledTimeUpperBound model.Timestamp
}

// rewindIndex restarts reading the index from its beginning.
func (p *spillableTable) rewindIndex() {
	for timeKind := range p.dueIndexes {
		p.dueIndexes[timeKind].readFrom(model.MinTimestamp)
	}
}

// markExhausted records that the index has nothing left to read, because no keys are spilled.
func (x *dueTimeIndex) markExhausted() { x.readFrom(Never) }

func (x *dueTimeIndex) readFrom(t model.Timestamp) {
	x.timeLowerBound = t
	for g := range x.keyGroupCursors {
		x.keyGroupCursors[g] = dueIndexCursorAt(t)
	}
}

func dueIndexCursorAt(t model.Timestamp) dueIndexCursor {
	return dueIndexCursor{unreadTimeLowerBound: t, earliestPendingChange: Never, spilledTimeUpperBound: Never}
}

// A dueIndexEntry is an index entry: a due time and an encoded key.
type dueIndexEntry struct {
	dueTime model.Timestamp
	key     []byte
}

// indexedTimes holds the [DueTimes] of each table entry, as last written to the dueTimeIndex. It has a separate slice
// for each of the three kinds of time, because most operators use at most one kind.
type indexedTimes [3]timesByEntry

// A timesByEntry holds one time per entry. Entries beyond its length have the time Never.
type timesByEntry []model.Timestamp

func (c timesByEntry) at(i Entry) model.Timestamp {
	if int(i) < len(c) {
		return c[i]
	}
	return Never
}

func (x *indexedTimes) timesOfEntry(i Entry) DueTimes {
	return DueTimes{x[0].at(i), x[1].at(i), x[2].at(i)}
}

func (x *indexedTimes) set(i Entry, times DueTimes) {
	for timeKind, at := range times {
		for at < Never && len(x[timeKind]) <= int(i) {
			x[timeKind] = append(x[timeKind], Never)
		}
		if int(i) < len(x[timeKind]) {
			x[timeKind][i] = at
		}
	}
}

// dueIndexReadAheadEntries is the number of due-time index entries that are read at once for a key group.
const dueIndexReadAheadEntries = 64

func (p *spillableTable) openIndex(id uint32) {
	p.prefix = binary.BigEndian.AppendUint32(nil, id)
	for i := range p.dueIndexes {
		p.dueIndexes[i].keyGroupCursors = make([]dueIndexCursor, max(0, p.state.hi-p.state.lo))
		p.dueIndexes[i].markExhausted()
	}
}

// appendDueIndexKey appends the index key for an encoded key that is being added to or removed from the index, and
// records the pending change.
func (p *spillableTable) appendDueIndexKey(c *Changes, timeKind int, at model.Timestamp, group int, key []byte) byteSpan {
	start := c.beginKey()
	if g := &p.dueIndexes[timeKind].keyGroupCursors[group-p.state.lo]; at >= g.earliestTime() {
		g.earliestPendingChange = min(g.earliestPendingChange, at)
	}
	c.bytes = append(binary.BigEndian.AppendUint64(p.appendDueIndexPrefix(c.bytes, timeKind, group), sortableTime(at)), key...)
	return byteSpan{start, len(c.bytes)}
}

func (p *spillableTable) appendDueIndexPrefix(dst []byte, timeKind, group int) []byte {
	dst = append(append(dst, p.prefix...), byte(timeKind))
	return binary.BigEndian.AppendUint16(dst, uint16(group))
}

// updateDueTimeIndex adds to c the changes that update entry i's timer and watermark hold times in the dueTimeIndex.
// The entry's value must already have been added to c.
func (p *spillableTable) updateDueTimeIndex(i Entry, c *Changes) {
	p.setIndexedTimes(i, p.listener.DueAt(i), c)
}

// removeFromDueTimeIndex removes an entry from the due-time index.
func (p *spillableTable) removeFromDueTimeIndex(i Entry, c *Changes) { p.setIndexedTimes(i, NotDue, c) }

func (p *spillableTable) setIndexedTimes(i Entry, now DueTimes, c *Changes) {
	previous := p.indexedDueTimes.timesOfEntry(i)
	if previous == now {
		return
	}
	var err error
	if p.dueTimesBuf, err = p.state.keyCoder.Append(p.dueTimesBuf[:0], p.Keys.Key(i)); err != nil {
		p.state.recordSaveError(fmt.Errorf("saving %s of key %s: %w", p.state.name, p.keyText(i), err))
	}
	p.updateIndexedDueTimes(c, KeyGroup(p.hash(i), p.state.keyGroupCount), p.dueTimesBuf, previous, now)
	p.indexedDueTimes.set(i, now)
}

// updateIndexedDueTimes changes the due times of an encoded key in the index.
func (p *spillableTable) updateIndexedDueTimes(c *Changes, group int, key []byte, was, now DueTimes) {
	if p.sweeper != nil {
		return
	}
	for what, at := range now {
		if was[what] == at {
			continue
		}
		if was[what] < Never {
			s := p.appendDueIndexKey(c, what, was[what], group, key)
			c.deletes = append(c.deletes, s)
		}
		if at < Never {
			s := p.appendDueIndexKey(c, what, at, group, key)
			c.puts = append(c.puts, putSpan{key: s})
		}
	}
}

// recordEvicted records that a key was evicted, so that its due times must now be read from the index.
func (p *spillableTable) recordEvicted(hash uint64, at DueTimes) {
	group := KeyGroup(hash, p.state.keyGroupCount)
	p.state.spillConfig.Evicted++
	p.addStoredKey(hash)
	p.mayHaveSpilled, p.loadCursor = true, nil // restart LoadNextSpilledBatch, which may have passed the key
	if p.sweeper != nil {
		p.sweeper.noteSpilled(group-p.state.lo, at[EventTime])
		return
	}
	for timeKind, t := range at {
		x := &p.dueIndexes[timeKind]
		g := &x.keyGroupCursors[group-p.state.lo]
		if t == Never {
			continue
		}
		if g.spilledTimeUpperBound < t || g.earliestTime() == Never {
			g.spilledTimeUpperBound = t
		}
		if t <= g.unreadTimeLowerBound {
			g.discardReadAhead()
			g.unreadTimeLowerBound, g.resumeKey, x.timeLowerBound = min(g.unreadTimeLowerBound, t), nil, min(x.timeLowerBound, t)
		}
	}
}

// invalidateReadAhead discards the buffered index entries that writes to the spill store have made stale. The argument
// reports whether all pending changes have now been written.
func (p *spillableTable) invalidateReadAhead(all bool) {
	for timeKind := range p.dueIndexes {
		for i := range p.dueIndexes[timeKind].keyGroupCursors {
			g := &p.dueIndexes[timeKind].keyGroupCursors[i]
			if g.earliestPendingChange <= g.unreadTimeLowerBound {
				g.discardReadAhead()
			}
			if all {
				g.earliestPendingChange = Never
			}
		}
	}
}

func (g *dueIndexCursor) discardReadAhead() {
	if g.readAheadPos < len(g.readAheadBuf) {
		g.unreadTimeLowerBound, g.resumeKey = g.readAheadBuf[g.readAheadPos].dueTime, nil
	}
	g.readAheadBuf, g.readAheadPos = g.readAheadBuf[:0], 0
}

// earliestTime returns a lower bound on the due time of the key group's next index entry. It returns Never if
// there is no such entry.
func (g *dueIndexCursor) earliestTime() model.Timestamp {
	if g.readAheadPos < len(g.readAheadBuf) {
		return g.readAheadBuf[g.readAheadPos].dueTime
	}
	return g.unreadTimeLowerBound
}

// earliestSpilledKey returns the index entry of the spilled key with the earliest time of the given kind, and the key's
// hash. It returns nil if there is no such key. The entry is valid until the next call. The key is also decoded into
// the scratch key of p.Keys.
func (p *spillableTable) earliestSpilledKey(timeKind int) (d *dueIndexEntry, hash uint64) {
	if !p.mayHaveSpilled {
		return nil, 0
	}
	groups := p.dueIndexes[timeKind].keyGroupCursors
	for {
		lowest, at := -1, Never
		for i := range groups {
			if t := groups[i].earliestTime(); t < at {
				lowest, at = i, t
			}
		}
		if p.dueIndexes[timeKind].timeLowerBound = at; lowest < 0 {
			return nil, 0
		}
		g := &groups[lowest]
		if g.readAheadPos == len(g.readAheadBuf) {
			if !p.readAhead(timeKind, lowest) {
				return nil, 0
			}
			continue
		}
		d := &g.readAheadBuf[g.readAheadPos]
		hash, err := p.state.decodeKey(d.key, p.Keys)
		if err != nil {
			p.failIndexRead(g, err)
			return nil, 0
		}
		if p.mayBeOnlyOnDisk(hash, d.key) {
			return d, hash
		}
		g.readAheadPos++
	}
}

// readAhead reads the next due-time index entries of one key group into the read-ahead buffer.
func (p *spillableTable) readAhead(timeKind, group int) bool {
	g := &p.dueIndexes[timeKind].keyGroupCursors[group]
	g.readAheadBuf, g.readAheadPos = g.readAheadBuf[:0], 0
	from := p.appendDueIndexPrefix(nil, timeKind, p.state.lo+group)
	head := len(from)
	start := g.resumeKey
	if start == nil {
		start = binary.BigEndian.AppendUint64(from, sortableTime(g.unreadTimeLowerBound))
	}
	end := binary.BigEndian.AppendUint64(p.appendDueIndexPrefix(nil, timeKind, p.state.lo+group), sortableTime(min(g.spilledTimeUpperBound, Never-1)+1))
	seq, failed := p.state.spillConfig.Store.Scan(start, end)
	g.unreadTimeLowerBound = Never
	for key := range seq {
		n := len(g.readAheadBuf)
		var buf []byte
		if n < cap(g.readAheadBuf) {
			buf = g.readAheadBuf[:n+1][n].key
		}
		d := dueIndexEntry{dueTime: decodeSortableTime(key[head:]), key: append(buf[:0], key[head+8:]...)}
		g.readAheadBuf = append(g.readAheadBuf, d)
		if len(g.readAheadBuf) == dueIndexReadAheadEntries {
			g.unreadTimeLowerBound, g.resumeKey = d.dueTime, append(append(g.resumeKey[:0], key...), 0)
			break
		}
	}
	if err := failed(); err != nil {
		p.failIndexRead(g, err)
		return false
	}
	return true
}

// failIndexRead fails the store because a key group of the index could not be read.
func (p *spillableTable) failIndexRead(g *dueIndexCursor, err error) {
	p.state.fail(fmt.Errorf("reading the timer index of %s: %w", p.state.name, err))
	g.unreadTimeLowerBound = model.MinTimestamp // keep the watermark from advancing
}

// NextDue returns the earliest due time of any compressed or spilled key, or MaxTimestamp if there is none.
func (t *Table) NextDue(timeKind int) model.Timestamp {
	p := t.spill
	if p == nil {
		return model.MaxTimestamp
	}
	_, compressed := p.records.Earliest(timeKind)
	d, _ := p.earliestSpilledKey(timeKind)
	switch {
	case p.state.spillErr != nil:
		return model.MinTimestamp
	case d == nil:
		return min(compressed, model.MaxTimestamp)
	}
	return min(compressed, d.dueTime)
}

// LoadDueKeys loads the compressed and spilled keys whose timer or watermark hold is at or before the now argument and
// before the queued argument. The queued argument is the earliest such time among the keys in memory. LoadDueKeys
// reports whether it loaded any key. It loads a limited number at a time, so call it again before processing each key's
// timer.
func (t *Table) LoadDueKeys(timeKind int, queued, now model.Timestamp) bool {
	p := t.spill
	if p == nil {
		return false
	}
	now = min(now, queued-1)
	read := p.loadDueCompressed(timeKind, now)
	if !p.mayHaveSpilled || p.dueIndexes[timeKind].timeLowerBound > now {
		return read
	}
	for range p.readAheadLimit() {
		d, hash := p.earliestSpilledKey(timeKind)
		if d == nil || d.dueTime > now || p.state.spillErr != nil {
			break
		}
		at := d.dueTime
		i := p.insertScratch(hash)
		found := p.loadValue(i)
		switch {
		case p.state.spillErr != nil:
		case !found:
			p.state.fail(fmt.Errorf("reading %s of key %s: the key is in the timer index but missing from the state", p.state.name, p.keyText(i)))
		case p.indexedDueTimes[timeKind].at(i) != at: // fail on a mismatch, because the key would otherwise be reloaded forever
			p.state.fail(fmt.Errorf("reading %s of key %s: the key is due at %v, but the timer index has %v", p.state.name, p.keyText(i), p.indexedDueTimes[timeKind].at(i), at))
		default:
			t.MarkDirty(i) // a due entry is about to be modified
		}
		read = true
	}
	return read && p.state.spillErr == nil
}
