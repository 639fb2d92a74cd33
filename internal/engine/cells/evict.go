package cells

import (
	"fmt"
	"math"

	"github.com/millrace/millrace/model"
)

// How paged tables keep within their room.

const (
	// valueFactor is the size of the user's values in memory, as a multiple of their encoding.
	// collectorFactor is the memory that Go's collector needs for each byte, by default.
	valueFactor     = 4
	collectorFactor = 2
	// queueBytes is the size of a key in the queues.
	queueBytes = 80
	// fixedBytes is the size of an entry in the index of the table and beside it.
	fixedBytes = 40
)

// measure notes the size of an entry's encoded value.
func (p *paged) measure(i Entry, n int) {
	of := min(math.MaxUint32, int64(max(0, n-p.takes.Encoded)))
	p.values += of - int64(p.sizes[i])
	p.sizes[i] = uint32(of)
	switch step := p.usual/16 + 1; { // towards the median, which a few large entries do not move
	case of > p.usual:
		p.usual += step
	case of < p.usual:
		p.usual -= step
	}
}

// noteWritten notes that an entry of some size was added to c.
func (p *paged) noteWritten(i Entry, size int, c *Changes) {
	p.measure(i, size)
	p.reindex(i, c)
	p.rankWritten(i, c)
}

// sample measures an entry in memory, since entries that are never saved grow, too. The more it
// encodes, the later is the next sample.
func (p *paged) sample() {
	p.untilSample = sampleEvery
	if len(p.marks) == 0 {
		return
	}
	p.sampled = (p.sampled + 1) % len(p.marks)
	i := Entry(p.sampled)
	if !p.Has(i) || p.sampleLarge(i) {
		return
	}
	var err error
	if p.value, err = p.cell.form.Append(p.value[:0], p.Values, i); err == nil {
		p.measure(i, len(p.value))
		p.untilSample = max(sampleEvery, len(p.value)/8)
	}
	if cap(p.value) > batchBytes {
		p.value = nil
	}
}

// sampleEvery is how many calls of Relieve there are at least for each entry that is measured.
const sampleEvery = 512

// entryBytes is about the size of an entry in memory, without the user's values.
func (p *paged) entryBytes() int64 {
	return collectorFactor * int64(p.keySize+p.takes.Memory+fixedBytes+queueBytes)
}

// bytes is about the size of all entries in memory.
func (p *paged) bytes() int64 {
	return int64(p.Len()+p.gone[0].s.len()+p.gone[1].s.len())*p.entryBytes() + collectorFactor*valueFactor*p.values
}

// Relieve evicts entries if there are too many in memory. Call it only when no code is at
// work on an entry.
func (t *Table) Relieve() {
	p := t.paged
	if p == nil {
		return
	}
	d := p.cell.Store
	if p.untilSample--; p.untilSample <= 0 {
		p.sample()
	}
	d.paging.Resident = p.bytes()
	p.tolerated = min(p.tolerated, d.paging.Resident+d.paging.Bytes/8) // a large entry may be gone
	if d.paging.Resident > max(d.paging.Bytes, p.tolerated) && !d.unsettled {
		p.evictSome()
	}
}

// evictSome evicts cold entries, until an eighth of the room is free. It never evicts the entry that was
// used last: that one would come back at once, however large it is.
func (p *paged) evictSome() {
	d := p.cell.Store
	if err := p.beginRanks(); err != nil {
		d.fail(err)
		return
	}
	most := d.paging.Bytes - d.paging.Bytes/8 + int64(p.gone[1].s.len())*p.entryBytes() // which this clears
	if len(p.marks) > 0 {
		// Keys that come in turn would be evicted just before they are needed, if the hand went on
		// from where it is.
		p.hand = (p.hand + len(p.marks)*618/1000) % len(p.marks)
	}
	for range (mostHeat + 1) * len(p.marks) {
		if p.bytes() <= most || d.err != nil {
			break
		}
		if p.hand >= len(p.marks) {
			p.hand = 0
		}
		i := Entry(p.hand)
		p.hand++
		switch {
		case !p.Has(i) || i == p.last:
		case p.heat[i] > 0:
			p.heat[i]--
		default:
			p.evict(i)
		}
	}
	if err := d.err; err != nil {
		d.fail(err)
		return
	}
	if err := d.paging.Backing.Write(&d.next); err != nil {
		d.fail(fmt.Errorf("evicting %s: %w", p.cell.name, err))
		return
	}
	d.next.clear()
	p.indexChanged(true)
	p.stored = true
	p.gone[1].Clear()
	p.pager.PagedOut()
	d.paging.Resident = p.bytes()
	p.tolerated = 0
	if d.paging.Resident > d.paging.Bytes { // because of the last entry
		p.tolerated = d.paging.Resident + d.paging.Bytes/8
	}
}

// evict writes an entry, if the backing has another version of it, and forgets it.
func (p *paged) evict(i Entry) {
	d := p.cell.Store
	if p.marks[i]&^savedMark != 0 {
		p.write(i, &d.next)
	}
	p.noteEvicted(KeyGroup(p.hash(i), d.groups), p.indexed.of(i))
	p.all = nil // RecallAny may be past the key
	d.paging.Evicted++
	p.pager.PageOut(i)
	p.marks[i] = 0
	p.leave(i)
	p.Values.Free(i)
	p.Keys.remove(i)
}

// leave notes that an entry is no longer in memory.
func (p *paged) leave(i Entry) {
	p.values -= int64(p.sizes[i])
	p.sizes[i] = 0
	p.forgetJournal(i)
}

// RecallAny reads some of the entries that are not in memory, and reports whether there were any.
func (t *Table) RecallAny() bool {
	p := t.paged
	if p == nil || !p.stored || p.cell.failed != nil {
		return false
	}
	d := p.cell.Store
	start := p.all
	if start == nil {
		start = p.cell.group(nil, model.Window{}, d.lo)
	}
	seq, failed := d.paging.Backing.Scan(start, p.cell.group(nil, model.Window{}, d.hi))
	n, most := 0, p.most()
	for key, value := range seq {
		p.all = append(append(p.all[:0], key...), 0)
		if isJournalPart(value) {
			continue
		}
		hash, own, err := p.cell.scan(key[len(p.cell.prefix):], p.Keys)
		if err != nil {
			d.fail(err)
			break
		}
		if _, here := p.Keys.findScratch(hash); !own || here || p.isGone(hash, key[len(p.cell.prefix)+groupBytes:]) {
			continue
		}
		p.took(p.bring(hash), value)
		if n++; n >= most {
			break
		}
	}
	if err := failed(); err != nil {
		d.fail(fmt.Errorf("reading %s: %w", p.cell.name, err))
	}
	return n > 0
}

// Forget removes the entries that are not in memory, without reading them. There must be no others.
func (t *Table) Forget() {
	p := t.paged
	if p == nil || !p.stored {
		return
	}
	d := p.cell.Store
	p.cell.drop(&d.next, model.Window{})
	for what := range p.index {
		p.dropIndex(&d.next, what)
		p.index[what].rewind()
	}
	p.stored, p.all = false, nil
}

// most is how many entries may be read ahead of their use.
func (p *paged) most() int {
	each := p.entryBytes() + collectorFactor*valueFactor*max(p.usual, p.values/int64(p.Len()+1))
	return max(1, min(4096, int(p.cell.paging.Bytes/8/each)))
}
