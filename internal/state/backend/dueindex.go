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
	groups []dueIndexCursor // one per key group of the task
	from   model.Timestamp  // lower bound on the times in all groups
}

// A dueIndexCursor is the read position in one key group of a dueTimeIndex.
type dueIndexCursor struct {
	readAheadBuf []dueIndexEntry // read-ahead buffer
	at           int             // index of the next unused entry in readAheadBuf
	// next is a lower bound on the times of the index entries that follow readAheadBuf. resumeKey is the index key at
	// which to resume reading. If it is nil, reading resumes at the time in the next field.
	next      model.Timestamp
	resumeKey []byte
	// earliestPendingChange is the earliest time, in the unread part of the index, of an index update that may not have
	// been written to the spill store yet.
	earliestPendingChange model.Timestamp
	// last is an upper bound on the indexed times of spilled keys. Reading stops at this time, because later index
	// entries belong only to keys that are in memory.
	last model.Timestamp
}

// rewindIndex restarts reading the index from its beginning.
func (p *spillableTable) rewindIndex() {
	for what := range p.index {
		p.index[what].readFrom(model.MinTimestamp)
	}
}

// markExhausted records that the index has nothing left to read, because no keys are spilled.
func (x *dueTimeIndex) markExhausted() { x.readFrom(Never) }

func (x *dueTimeIndex) readFrom(t model.Timestamp) {
	x.from = t
	for g := range x.groups {
		x.groups[g] = dueIndexCursor{next: t, earliestPendingChange: Never, last: Never}
	}
}

// A dueIndexEntry is an index entry: a due time and an encoded key.
type dueIndexEntry struct {
	at  model.Timestamp
	key []byte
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

func (x *indexedTimes) of(i Entry) DueTimes { return DueTimes{x[0].at(i), x[1].at(i), x[2].at(i)} }

func (x *indexedTimes) set(i Entry, times DueTimes) {
	for what, at := range times {
		for at < Never && len(x[what]) <= int(i) {
			x[what] = append(x[what], Never)
		}
		if int(i) < len(x[what]) {
			x[what][i] = at
		}
	}
}

// dueReadAhead is the number of due-time index entries that are read at once for a key group.
const dueReadAhead = 64

func (p *spillableTable) openIndex(id uint32) {
	p.prefix = binary.BigEndian.AppendUint32(nil, id)
	for i := range p.index {
		p.index[i].groups = make([]dueIndexCursor, max(0, p.state.hi-p.state.lo))
		p.index[i].markExhausted()
	}
}

// appendDueIndexKey appends the index key for an encoded key that is being added to or removed from the index, and
// records the pending change.
func (p *spillableTable) appendDueIndexKey(c *Changes, timeKind int, at model.Timestamp, group int, key []byte) byteSpan {
	start := c.beginKey()
	if g := &p.index[timeKind].groups[group-p.state.lo]; at >= g.earliestTime() {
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
	p.setIndexedTimes(i, p.pager.DueAt(i), c)
}

// removeFromDueTimeIndex removes an entry from the due-time index.
func (p *spillableTable) removeFromDueTimeIndex(i Entry, c *Changes) { p.setIndexedTimes(i, NotDue, c) }

func (p *spillableTable) setIndexedTimes(i Entry, now DueTimes, c *Changes) {
	was := p.indexed.of(i)
	if was == now {
		return
	}
	var err error
	if p.dueBytes, err = p.state.keys.Append(p.dueBytes[:0], p.Keys.Key(i)); err != nil {
		p.state.recordSaveError(fmt.Errorf("saving %s of key %s: %w", p.state.name, p.keyText(i), err))
	}
	p.updateIndexedDueTimes(c, KeyGroup(p.hash(i), p.state.groups), p.dueBytes, was, now)
	p.indexed.set(i, now)
}

// updateIndexedDueTimes changes the due times of an encoded key in the index.
func (p *spillableTable) updateIndexedDueTimes(c *Changes, group int, key []byte, was, now DueTimes) {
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
func (p *spillableTable) recordEvicted(group int, at DueTimes) {
	p.state.spillConfig.Evicted++
	p.mayHaveSpilled, p.loadCursor = true, nil // restart LoadNextSpilledBatch, which may have passed the key
	for what, t := range at {
		x := &p.index[what]
		g := &x.groups[group-p.state.lo]
		if t == Never {
			continue
		}
		if g.last < t || g.earliestTime() == Never {
			g.last = t
		}
		if t <= g.next {
			g.discardReadAhead()
			g.next, g.resumeKey, x.from = min(g.next, t), nil, min(x.from, t)
		}
	}
}

// invalidateReadAhead discards the buffered index entries that writes to the spill store have made stale. The argument
// reports whether all pending changes have now been written.
func (p *spillableTable) invalidateReadAhead(all bool) {
	for what := range p.index {
		for i := range p.index[what].groups {
			g := &p.index[what].groups[i]
			if g.earliestPendingChange <= g.next {
				g.discardReadAhead()
			}
			if all {
				g.earliestPendingChange = Never
			}
		}
	}
}

func (g *dueIndexCursor) discardReadAhead() {
	if g.at < len(g.readAheadBuf) {
		g.next, g.resumeKey = g.readAheadBuf[g.at].at, nil
	}
	g.readAheadBuf, g.at = g.readAheadBuf[:0], 0
}

// earliestTime returns a lower bound on the due time of the key group's next index entry. It returns Never if
// there is no such entry.
func (g *dueIndexCursor) earliestTime() model.Timestamp {
	if g.at < len(g.readAheadBuf) {
		return g.readAheadBuf[g.at].at
	}
	return g.next
}

// earliestSpilledKey returns the index entry of the spilled key with the earliest time of the given kind, and the key's
// hash. It returns nil if there is no such key. The entry is valid until the next call. The key is also decoded into
// the scratch key of p.Keys.
func (p *spillableTable) earliestSpilledKey(timeKind int) (d *dueIndexEntry, hash uint64) {
	if !p.mayHaveSpilled {
		return nil, 0
	}
	groups := p.index[timeKind].groups
	for {
		lowest, at := -1, Never
		for i := range groups {
			if t := groups[i].earliestTime(); t < at {
				lowest, at = i, t
			}
		}
		if p.index[timeKind].from = at; lowest < 0 {
			return nil, 0
		}
		g := &groups[lowest]
		if g.at == len(g.readAheadBuf) {
			if !p.readAhead(timeKind, lowest) {
				return nil, 0
			}
			continue
		}
		d := &g.readAheadBuf[g.at]
		hash, err := p.state.decodeKey(d.key, p.Keys)
		if err != nil {
			p.failIndexRead(g, err)
			return nil, 0
		}
		if p.mayBeOnlyOnDisk(hash, d.key) {
			return d, hash
		}
		g.at++
	}
}

// readAhead reads the next due-time index entries of one key group into the read-ahead buffer.
func (p *spillableTable) readAhead(what, group int) bool {
	g := &p.index[what].groups[group]
	g.readAheadBuf, g.at = g.readAheadBuf[:0], 0
	from := p.appendDueIndexPrefix(nil, what, p.state.lo+group)
	head := len(from)
	start := g.resumeKey
	if start == nil {
		start = binary.BigEndian.AppendUint64(from, sortableTime(g.next))
	}
	end := binary.BigEndian.AppendUint64(p.appendDueIndexPrefix(nil, what, p.state.lo+group), sortableTime(min(g.last, Never-1)+1))
	seq, failed := p.state.spillConfig.Store.Scan(start, end)
	g.next = Never
	for key := range seq {
		n := len(g.readAheadBuf)
		var buf []byte
		if n < cap(g.readAheadBuf) {
			buf = g.readAheadBuf[:n+1][n].key
		}
		d := dueIndexEntry{at: decodeSortableTime(key[head:]), key: append(buf[:0], key[head+8:]...)}
		g.readAheadBuf = append(g.readAheadBuf, d)
		if len(g.readAheadBuf) == dueReadAhead {
			g.next, g.resumeKey = d.at, append(append(g.resumeKey[:0], key...), 0)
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
	g.next = model.MinTimestamp // keep the watermark from advancing
}

// NextDue returns the earliest due time of any compressed or spilled key, or MaxTimestamp if there is none.
func (t *Table) NextDue(what int) model.Timestamp {
	p := t.spill
	if p == nil {
		return model.MaxTimestamp
	}
	_, compressed := p.pages.earliestDueRecord(what, Never-1)
	d, _ := p.earliestSpilledKey(what)
	switch {
	case p.state.failed != nil:
		return model.MinTimestamp
	case d == nil:
		return min(compressed, model.MaxTimestamp)
	}
	return min(compressed, d.at)
}

// LoadDueKeys loads the compressed and spilled keys whose timer or watermark hold is at or before the now argument and
// before the queued argument. The queued argument is the earliest such time among the keys in memory. LoadDueKeys
// reports whether it loaded any key. It loads a limited number at a time, so call it again before processing each key's
// timer.
func (t *Table) LoadDueKeys(what int, queued, now model.Timestamp) bool {
	p := t.spill
	if p == nil {
		return false
	}
	now = min(now, queued-1)
	read := p.loadDueCompressed(what, now)
	if !p.mayHaveSpilled || p.index[what].from > now {
		return read
	}
	for range p.readAheadLimit() {
		d, hash := p.earliestSpilledKey(what)
		if d == nil || d.at > now || p.state.failed != nil {
			break
		}
		at := d.at
		i := p.insertScratch(hash)
		found := p.loadValue(i)
		switch {
		case p.state.failed != nil:
		case !found:
			p.state.fail(fmt.Errorf("reading %s of key %s: the key is in the timer index but missing from the state", p.state.name, p.keyText(i)))
		case p.indexed[what].at(i) != at: // fail on a mismatch, because the key would otherwise be reloaded forever
			p.state.fail(fmt.Errorf("reading %s of key %s: the key is due at %v, but the timer index has %v", p.state.name, p.keyText(i), p.indexed[what].at(i), at))
		default:
			t.MarkDirty(i) // a due entry is about to be modified
		}
		read = true
	}
	return read && p.state.failed == nil
}
