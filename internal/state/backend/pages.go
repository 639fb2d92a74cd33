package backend

import (
	"bytes"
	"math/bits"

	"github.com/millrace/millrace/model"
)

// compressedPages holds the compressed entries of one table, or of [sharedPages], in memory. A key's hash determines
// its page, so no index is needed. The pages grow up to their budget; after that, a full page spills its oldest records
// to the owner.
type compressedPages struct {
	owner     pagesOwner
	allocate  func(n int) (b []byte, free func()) // nil to use the Go heap
	shards    []pageShard                         // nil until the first record is added
	pageSize  int
	minPages  int   // minimum page count of a non-empty shard
	bytes     int64 // total size of all pages
	usedBytes int64 // total size of all records, including tags and sizes

	referenceValue deltaBase
	stepListCache  deltaStepListCache
	// referenceTime is the reference time: records store their [DueTimes] as deltas from it. It is taken from the entry whose
	// value became referenceValue, and is 0 if that entry had no such time.
	referenceTime model.Timestamp

	dueTimesByShard [3]minTree // earliest due time per shard
	earliestDue     [3]earliestDueCache
	saveCursor      recordLocation // position at which the save method resumes
	drainCursor     recordLocation // position at which anyRecordLocation resumes
	draining        bool           // anyRecordLocation was called since the last record was added
}

// A pagesOwner owns the entries stored in pages.
type pagesOwner interface {
	// hashOf returns the hash of an encoded key.
	hashOf(key []byte) uint64
	// spill receives a record that is evicted from memory.
	spill(r compressedRecord)
}

// A pageShard holds the pages for one hash range. Shards are resized independently, which bounds the time and memory of
// a resize.
type pageShard struct {
	memory     []byte
	freeMemory func()
	// dirtyEpochs holds, per page, the checkpoint intervals in which its records may have changed.
	dirtyEpochs         []entryEpoch
	dueTimesByPage      [3]minTree // earliest due time per page
	usedBytes           int
	addedSinceMakeSpace int // records added since makeSpace last freed space in all pages of the shard
}

// A recordLocation identifies a record. It is valid until the next put or shrinkTo.
type recordLocation struct{ shard, page, slot int }

const (
	// shardBytes is the approximate size of a full shard, unless that would require more than maxShards.
	shardBytes = 4 << 20
	maxShards  = 256
	// smallBudgetBytes is the memory budget below which pages are small and few, so that small simulations also spill to
	// disk.
	smallBudgetBytes = 32 << 10
)

// initShards creates empty shards for about budget bytes.
func (p *compressedPages) initShards(budget int64) {
	p.shards, p.pageSize = make([]pageShard, max(1, min(maxShards, budget/shardBytes))), 1<<10
	if budget < smallBudgetBytes {
		p.pageSize = 128
	}
	p.minPages = max(1, int(budget/64)/len(p.shards)/p.pageSize)
}

func (p *compressedPages) isEmpty() bool { return p.usedBytes == 0 }

// maxRecordLen returns the maximum size of a record.
func (p *compressedPages) maxRecordLen() int { return min(maxRecordBytes, p.pageSize/8*7) }

// remixHash scrambles a key's hash, so that the result is not correlated with the key's group or with its slot in an
// [Index].
func remixHash(hash uint64) uint64 {
	hash = nonzeroHash(hash)
	return (hash ^ hash>>32) * 0x9E3779B97F4A7C15
}

// locate returns the page of a hash, and its tag. The shard may have no pages.
func (p *compressedPages) locate(hash uint64) (at recordLocation, tag byte) {
	hash = remixHash(hash)
	s, rest := bits.Mul64(hash, uint64(len(p.shards)))
	n, _ := bits.Mul64(rest, uint64(len(p.shards[s].dirtyEpochs)))
	return recordLocation{shard: int(s), page: int(n)}, max(1, byte(hash>>24))
}

func (p *compressedPages) page(at recordLocation) slottedPage {
	if memory := p.shards[at.shard].memory; memory != nil {
		return memory[at.page*p.pageSize:][:p.pageSize]
	}
	return nil
}

// find returns the record of an encoded key, or nil.
func (p *compressedPages) find(hash uint64, key []byte) (at recordLocation, r compressedRecord) {
	if p.isEmpty() {
		return at, nil
	}
	at, tag := p.locate(hash)
	if page := p.page(at); page != nil {
		at.slot, r = page.find(tag, key)
	}
	return at, r
}

// mayContain reports whether the hash's tag occurs in its page. This avoids encoding most absent keys.
func (p *compressedPages) mayContain(hash uint64) bool {
	at, tag := p.locate(hash)
	page := p.page(at)
	return page != nil && bytes.IndexByte(page.tags(), tag) >= 0
}

// prefetch loads the page headers for the given hashes, and then their likely records, into the CPU caches.
func (p *compressedPages) prefetch(hashes []uint64) (checksum int) {
	var pages [pagePrefetchLen]slottedPage
	var tags [pagePrefetchLen]byte
	n, checksum := p.prefetchHeaders(hashes, &pages, &tags)
	found := 0
	for i, page := range pages[:n] {
		if slot := bytes.IndexByte(page.tags(), tags[i]); slot >= 0 {
			pages[found] = []byte(page.record(slot))
			found++
		}
	}
	for _, r := range pages[:found] {
		checksum += int(r[0]) + int(r[len(r)-1])
	}
	return checksum
}

// prefetchHeaders looks up the page and tag of up to pagePrefetchLen hashes, and loads the page headers into the CPU
// caches.
func (p *compressedPages) prefetchHeaders(hashes []uint64, pages *[pagePrefetchLen]slottedPage, tags *[pagePrefetchLen]byte) (n, checksum int) {
	for _, hash := range hashes[:min(len(hashes), pagePrefetchLen)] {
		at, tag := p.locate(hash)
		if pages[n], tags[n] = p.page(at), tag; pages[n] != nil {
			n++
		}
	}
	for _, page := range pages[:n] { // a tight loop lets the CPU overlap the cache misses
		checksum += int(page[0]) + int(page[len(page)/slotBytes])
	}
	return n, checksum
}

// prefetchForPut loads the page headers for the given hashes, and then the positions of their next records, into the
// CPU caches.
func (p *compressedPages) prefetchForPut(hashes []uint64) (checksum int) {
	var pages [pagePrefetchLen]slottedPage
	var tags [pagePrefetchLen]byte
	n, checksum := p.prefetchHeaders(hashes, &pages, &tags)
	for _, page := range pages[:n] {
		checksum += int(page[min(len(page)/8+page.usedBytes()+slotBytes/2, len(page)-1)])
	}
	return checksum
}

// remove removes a record. Its bytes stay valid until the next put or shrinkTo.
func (p *compressedPages) remove(at recordLocation, r compressedRecord) {
	p.page(at).free(at.slot)
	p.shards[at.shard].usedBytes -= len(r) + 2
	p.usedBytes -= int64(len(r) + 2)
	p.recordRemoved(at)
}

// addIfFits adds a record if it fits in its page, and reports whether it did. The pages must not already have a record
// for the same key.
func (p *compressedPages) addIfFits(hash uint64, r compressedRecord) bool {
	p.earliestDue, p.draining = [3]earliestDueCache{}, false
	at, tag := p.locate(hash)
	if page := p.page(at); page == nil || !page.hasSpace(1, len(r)) {
		return false
	}
	p.add(at, tag, r)
	return true
}

// put is like addIfFits, but grows the pages up to maxBytes or spills other records to make space. It returns false if
// the budget allows no pages at all.
func (p *compressedPages) put(hash uint64, r compressedRecord, maxBytes int64) bool {
	for !p.addIfFits(hash, r) {
		at, _ := p.locate(hash)
		s := &p.shards[at.shard]
		pageCount := len(s.dirtyEpochs)
		want := min(max(p.minPages, pageCount+pageCount/2+1), p.maxShardPages(maxBytes))
		switch {
		case want > pageCount+pageCount/16 && 4*s.usedBytes >= len(s.memory): // otherwise rehashing all records is not worthwhile
			p.resize(at.shard, want)
		case pageCount == 0:
			return false
		default:
			p.makeSpace(at, len(r))
		}
	}
	return true
}

// maxShardPages returns the number of pages that each shard may have if the total size of all shards is limited to the
// given number of bytes.
func (p *compressedPages) maxShardPages(bytes int64) int {
	return int(bytes / int64(len(p.shards)*p.pageSize))
}

func (p *compressedPages) add(at recordLocation, tag byte, r compressedRecord) {
	s := &p.shards[at.shard]
	p.page(at).add(tag, r)
	s.dirtyEpochs[at.page] |= r.epoch() &^ entrySavedBit
	s.usedBytes, s.addedSinceMakeSpace = s.usedBytes+len(r)+2, s.addedSinceMakeSpace+1
	p.usedBytes += int64(len(r) + 2)
	p.recordDueTimes(at, r)
}

// makeSpace frees space for a record in a page. It usually frees an eighth of every page in the shard, because the
// spill store handles large batches much more efficiently.
func (p *compressedPages) makeSpace(at recordLocation, size int) {
	if s := &p.shards[at.shard]; s.addedSinceMakeSpace > len(s.dirtyEpochs) {
		s.addedSinceMakeSpace = 0
		for n := range s.dirtyEpochs {
			p.spillOldest(recordLocation{shard: at.shard, page: n}, p.pageSize/slotBytes/8, p.pageSize/8*7/8)
		}
	}
	p.spillOldest(at, 1, size)
}

// spillOldest spills the oldest records of a page until the given number of records and bytes fit.
func (p *compressedPages) spillOldest(at recordLocation, slots, size int) {
	page := p.page(at)
	if page.hasSpace(slots, size) {
		return
	}
	slots, size = slots-(page.slotCount()-len(page.tags())), size-(len(page.data())-page.usedBytes()) // the number of slots and bytes that must be freed
	for at.slot = 0; slots > 0 || size > 0; at.slot++ {
		r := page.record(at.slot)
		p.owner.spill(r)
		p.remove(at, r)
		slots, size = slots-1, size-len(r)
	}
}

// removeRecordsIf removes the records of a shard for which the callback returns true.
func (p *compressedPages) removeRecordsIf(shard int, shouldRemove func(r compressedRecord) bool) {
	for n := range p.shards[shard].dirtyEpochs {
		p.page(recordLocation{shard: shard, page: n}).forEachRecord(func(slot int, r compressedRecord) {
			if shouldRemove(r) {
				p.remove(recordLocation{shard, n, slot}, r)
			}
		})
	}
}

// resize changes the page count of shard n, spilling the records that no longer fit.
func (p *compressedPages) resize(n, pages int) {
	s := &p.shards[n]
	old := *s
	*s = pageShard{dirtyEpochs: make([]entryEpoch, pages)}
	switch {
	case pages == 0:
	case p.allocate != nil:
		s.memory, s.freeMemory = p.allocate(pages * p.pageSize)
	default:
		s.memory = make([]byte, pages*p.pageSize)
	}
	p.bytes, p.usedBytes = p.bytes+int64(len(s.memory)-len(old.memory)), p.usedBytes-int64(old.usedBytes)
	p.clearDueTimes(n)
	for rest := old.memory; len(rest) > 0; rest = rest[p.pageSize:] {
		slottedPage(rest[:p.pageSize]).forEachRecord(func(_ int, r compressedRecord) {
			if !p.addIfFits(p.owner.hashOf(r.key()), r) {
				p.owner.spill(r)
			}
		})
	}
	if old.freeMemory != nil {
		old.freeMemory()
	}
}

// isSparse reports whether the pages are mostly empty, so that shrinkTo would release memory. It returns false while a
// caller is emptying the pages one by one with anyRecordLocation, because the pages not yet reached are still full.
func (p *compressedPages) isSparse() bool {
	return p.bytes > 16*p.usedBytes && p.bytes > int64(2*p.minPages*len(p.shards)*p.pageSize) && (!p.draining || p.isEmpty())
}

// shrinkTo releases memory if the pages are sparse or well above maxBytes.
func (p *compressedPages) shrinkTo(maxBytes int64) {
	if p.isSparse() {
		maxBytes = min(maxBytes, max(4*p.usedBytes, int64(p.minPages*len(p.shards)*p.pageSize)))
	} else if p.bytes <= maxBytes+maxBytes/16 {
		return
	}
	for n := range p.shards {
		if pages := p.maxShardPages(maxBytes); len(p.shards[n].dirtyEpochs) > pages {
			p.resize(n, pages)
		}
	}
}

// clear removes all records and releases all memory.
func (p *compressedPages) clear() {
	for i := range p.shards {
		if free := p.shards[i].freeMemory; free != nil {
			free()
		}
	}
	*p = compressedPages{owner: p.owner, allocate: p.allocate}
}

// anyRecordLocation returns the location of an arbitrary record. The pages must not be empty.
func (p *compressedPages) anyRecordLocation() recordLocation {
	p.draining = true
	for at := &p.drainCursor; ; at.page++ {
		if at.page >= len(p.shards[at.shard].dirtyEpochs) {
			*at = recordLocation{shard: (at.shard + 1) % len(p.shards), page: -1}
			continue
		}
		page := p.page(*at)
		for slot, tag := range page.tags() {
			if tag != 0 {
				return recordLocation{at.shard, at.page, slot}
			}
		}
	}
}

// save visits the records that last changed in the given checkpoint interval. The budget argument is the approximate
// number of records to visit, and the result is the amount used. If the result is less than the budget, all such
// records have been visited. Until then, new records may be added only by addIfFits, and must not belong to that
// interval.
func (p *compressedPages) save(interval entryEpoch, budget int, visit func(r compressedRecord)) (spent int) {
	for at := &p.saveCursor; at.shard < len(p.shards); *at = (recordLocation{shard: at.shard + 1}) {
		for epochs := p.shards[at.shard].dirtyEpochs; at.page < len(epochs); at.page++ {
			if spent >= budget {
				return spent
			}
			if at.page%256 == 255 { // scanning pages without dirty records also counts against the budget
				spent++
			}
			if epochs[at.page]&interval == 0 {
				continue
			}
			epochs[at.page] &^= interval
			p.page(*at).forEachRecord(func(_ int, r compressedRecord) {
				if r.epoch()&^entrySavedBit == interval {
					visit(r)
					spent++
				}
			})
		}
	}
	return spent
}

// appendRecord appends the record of an entry. It returns nil if that would be too large.
func (p *compressedPages) appendRecord(dst, key, value []byte, m entryEpoch, due, indexed DueTimes) compressedRecord {
	if len(key) >= p.maxRecordLen() || len(value) > 4*maxRecordBytes {
		return nil
	}
	if p.isEmpty() {
		p.referenceValue, p.referenceTime, p.stepListCache = append(p.referenceValue[:0], value...), due.firstTimeOr(0), deltaStepListCache{}
	}
	dst = p.referenceValue.appendDelta(beginRecord(dst, key, m, due, indexed, p.referenceTime), value, p.dueTimeOffset(due), &p.stepListCache)
	if len(dst) > p.maxRecordLen() {
		return nil
	}
	return dst
}

// appendValue appends the stored encoding of a record's value. It also returns the record's due times and indexed
// due times.
func (p *compressedPages) appendValue(dst []byte, r compressedRecord) (value []byte, due, indexed DueTimes) {
	due, indexed, difference := r.decodeFields(p.referenceTime)
	return p.referenceValue.appendValue(dst, difference, p.dueTimeOffset(due), &p.stepListCache), due, indexed
}

// dueTimeOffset returns the difference between an entry's first applicable [DueTimes] value and p.referenceTime. The difference
// is doubled to match the zigzag varint encoding.
func (p *compressedPages) dueTimeOffset(due DueTimes) uint64 {
	return 2 * uint64(due.firstTimeOr(p.referenceTime)-p.referenceTime)
}

// firstTimeOr returns the first time that is not Never, or the given default if there is none.
func (d DueTimes) firstTimeOr(fallback model.Timestamp) model.Timestamp {
	for _, t := range d {
		if t < Never {
			return t
		}
	}
	return fallback
}
