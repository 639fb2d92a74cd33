package checkpoint

import (
	"encoding/binary"
	"math/bits"
)

// hashIndex is the hash index of a [keyLog]. It stores no keys, so a match is only a candidate. It has a fixed size: a
// key whose bucket is full gets no slot.
//
// A bucket is one cache line, holding a tag per slot, a 32-bit filter and an offset per slot. A tag is one byte of
// the hash, or 0 for a free slot. The filter records the tags of keys that exist without a slot.
type hashIndex []byte

const (
	bucketBytes      = 64
	bucketSlots      = 12
	filterOffset     = 12
	slotOffsetsStart = 16
)

type hashBucket [bucketBytes]byte

// bucketFor returns the bucket and the tag of a key.
func (s hashIndex) bucketFor(key []byte) (*hashBucket, byte) {
	h := hashOf(key)
	n, _ := bits.Mul64(h, uint64(len(s)/bucketBytes))
	return (*hashBucket)(s[n*bucketBytes:]), max(byte(h), 1)
}

// A prefetcher loads several hash buckets into the CPU caches together, so that their cache misses overlap. It reads
// only the buckets' filters, so the caller needs no lock other than [Store.mu].
type prefetcher struct {
	buckets       [32]*hashBucket
	tags          [32]byte
	n             int
	loadedByteSum byte // accumulates prefetched bytes, so that the compiler keeps the loads
}

// add adds a key's bucket and reports whether the prefetcher is full.
func (l *prefetcher) add(s hashIndex, key []byte) (full bool) {
	l.buckets[l.n], l.tags[l.n] = s.bucketFor(key)
	l.n++
	return l.n == len(l.buckets)
}

// prefetch loads the buckets added since the previous call and returns their number.
func (l *prefetcher) prefetch() (n int) {
	for _, b := range l.buckets[:l.n] {
		l.loadedByteSum += b[filterOffset]
	}
	n, l.n = l.n, 0
	return n
}

func (b *hashBucket) offset(i int) int64 {
	return int64(binary.LittleEndian.Uint32(b[slotOffsetsStart+4*i:]))
}

func (b *hashBucket) setSlot(i int, tag byte, offset int64) {
	b[i] = tag
	binary.LittleEndian.PutUint32(b[slotOffsetsStart+4*i:], uint32(offset))
}

// markUnindexed records in the bucket's filter that a key with this tag exists but may have no hash slot.
func (b *hashBucket) markUnindexed(tag byte) { b[filterOffset+tag/8%4] |= 1 << (tag % 8) }

func (b *hashBucket) mayBeUnindexed(tag byte) bool { return b[filterOffset+tag/8%4]&(1<<(tag%8)) != 0 }

// slotAtOffset returns the slot that has the record at offset, or -1.
func (b *hashBucket) slotAtOffset(tag byte, offset int64) int {
	for i := range bucketSlots {
		if b[i] == tag && b.offset(i) == offset {
			return i
		}
	}
	return -1
}

// findReusableSlot returns a free slot, or else the slot of the oldest record before offset limit, or else -1.
func (b *hashBucket) findReusableSlot(limit int64) int {
	oldest := -1
	for i := range bucketSlots {
		if b[i] == 0 {
			return i
		}
		if at := b.offset(i); at < limit {
			oldest, limit = i, at
		}
	}
	return oldest
}

// hashOf hashes a key without a random seed, so that the files on disk are deterministic.
func hashOf(key []byte) uint64 {
	mix := func(x uint64) uint64 {
		hi, lo := bits.Mul64(x^0xA0761D6478BD642F, 0x9E3779B97F4A7C15)
		return hi ^ lo
	}
	h := uint64(len(key))
	for at := 0; at < len(key); at += 8 {
		h = mix(h ^ keyWordAt(key, at))
	}
	return mix(h)
}
