package backend

import "github.com/millrace/millrace/model"

// This file finds the compressed entry with the earliest timer or watermark hold ([DueTimes]). Each page has a lower
// bound on the times of its records, and is searched only when that bound is reached. Compressed entries therefore need
// no memory in a priority queue.

// A minTree is a tournament tree of times. The leaves are in the second half of the slice, and each inner node holds
// the minimum of its children. It is nil while all times are Never.
type minTree []model.Timestamp

func (e minTree) minTime() model.Timestamp {
	if e == nil {
		return Never
	}
	return e[1]
}

// minIndex returns the index of the earliest leaf.
func (e minTree) minIndex() int {
	i := 1
	for i < len(e)/2 {
		if i *= 2; e[i] != e[i/2] {
			i++
		}
	}
	return i - len(e)/2
}

// lowerTo reduces the time of leaf i to at most t. The tree has n leaves.
func (e *minTree) lowerTo(i, n int, t model.Timestamp) {
	if *e == nil {
		*e = make(minTree, 2*n)
		for i := range *e {
			(*e)[i] = Never
		}
	}
	for i += n; i > 0 && t < (*e)[i]; i /= 2 {
		(*e)[i] = t
	}
}

func (e minTree) set(i int, t model.Timestamp) {
	for i += len(e) / 2; i > 0 && e[i] != t; i /= 2 {
		if e[i] = t; i > 1 {
			t = min(t, e[i^1])
		}
	}
}

// An earliestDueCache caches the location of the record with the earliest time, for one of the [DueTimes]. The
// secondEarliestTime field holds the second-earliest time in that record's page.
type earliestDueCache struct {
	valid bool
	recordLocation
	secondEarliestTime model.Timestamp
}

// recordDueTimes updates the due-time trees for a new record.
func (p *compressedPages) recordDueTimes(at recordLocation, r compressedRecord) {
	s := &p.shards[at.shard]
	for timeKind := range p.dueTimesByShard {
		if r.hasDueTime(timeKind) {
			t := r.dueTime(timeKind, p.referenceTime)
			s.dueTimesByPage[timeKind].lowerTo(at.page, len(s.dirtyEpochs), t)
			p.dueTimesByShard[timeKind].lowerTo(at.shard, len(p.shards), t)
		}
	}
}

// recordRemoved updates the cached earliest record after a removal, which saves earliestDueRecord a second page search.
func (p *compressedPages) recordRemoved(at recordLocation) {
	for timeKind := range p.earliestDue {
		if f := &p.earliestDue[timeKind]; f.valid && f.recordLocation == at {
			f.valid = false
			p.setDueTime(timeKind, at, f.secondEarliestTime)
		}
	}
}

func (p *compressedPages) setDueTime(timeKind int, at recordLocation, t model.Timestamp) {
	pageTimes := p.shards[at.shard].dueTimesByPage[timeKind]
	pageTimes.set(at.page, t)
	p.dueTimesByShard[timeKind].set(at.shard, pageTimes.minTime())
}

// clearDueTimes resets the due times of an emptied shard.
func (p *compressedPages) clearDueTimes(shard int) {
	p.earliestDue = [3]earliestDueCache{}
	for _, e := range p.dueTimesByShard {
		if e != nil {
			e.set(shard, Never)
		}
	}
}

// earliestDueRecord returns the location and time of the record whose [DueTimes] value of the given kind is earliest.
// If all such times are after limit, the location is meaningless, and the returned time is only a lower bound, which is
// also after limit.
func (p *compressedPages) earliestDueRecord(timeKind int, limit model.Timestamp) (recordLocation, model.Timestamp) {
	f := &p.earliestDue[timeKind]
	for {
		bound := p.dueTimesByShard[timeKind].minTime()
		if f.valid || bound > limit {
			return f.recordLocation, bound
		}
		f.shard = p.dueTimesByShard[timeKind].minIndex()
		f.page = p.shards[f.shard].dueTimesByPage[timeKind].minIndex()
		first, second := Never, Never
		p.page(f.recordLocation).forEachRecord(func(slot int, r compressedRecord) {
			if t := r.dueTime(timeKind, p.referenceTime); t < first {
				f.slot, first, second = slot, t, first
			} else {
				second = min(second, t)
			}
		})
		if f.valid, f.secondEarliestTime = first == bound, second; !f.valid {
			p.setDueTime(timeKind, f.recordLocation, first)
		}
	}
}
