package tables

import "math/bits"

// An Index finds the positions of a list by the hashes of their values. The caller owns the list, and compares the values.
//
// The positions of each bucket form a circular list in both directions, in the order in which they were linked. The first
// and the last of several equal values are thus found at once, and any position is removed in constant time:
//
//	list:     a   b   a   c          buckets:  [hash(a): 0] [hash(b), hash(c): 1]
//	next:     2   3   0   1
//	prev:     2   3   0   1
//
// Invariant: there are at least as many buckets as positions, and each position that is not a hole is in one bucket.
type Index struct {
	buckets []int32 // the first position plus one, or 0
	links   []link  // by position
}

type link struct {
	next, prev int32
	hash       uint32
}

// None is the position of a value that is not found. As a link, it marks a hole.
const None = -1

// Len returns the number of positions, including holes.
func (x *Index) Len() int { return len(x.links) }

// IsHole reports whether position i has been removed.
func (x *Index) IsHole(i int) bool { return x.links[i].next == None }

func (x *Index) bytes() int64 { return int64(4*cap(x.buckets) + 12*cap(x.links)) }

func (x *Index) bucket(hash uint32) *int32 { return &x.buckets[hash&uint32(len(x.buckets)-1)] }

// Append adds the next position.
func (x *Index) Append(hash uint64) {
	x.links = append(x.links, link{hash: uint32(hash)})
	if len(x.links) > len(x.buckets) {
		x.relink()
		return
	}
	x.link(int32(len(x.links) - 1))
}

// relink rebuilds the buckets in the order of the positions.
func (x *Index) relink() {
	if size := 1 << bits.Len(uint(len(x.links)*3/2)); size != len(x.buckets) {
		x.buckets = make([]int32, size)
	} else {
		clear(x.buckets)
	}
	for i := range x.links {
		if !x.IsHole(i) {
			x.link(int32(i))
		}
	}
}

// link makes position i the last of its bucket.
func (x *Index) link(i int32) {
	l := &x.links[i]
	bucket := x.bucket(l.hash)
	if *bucket == 0 {
		*bucket = i + 1
		l.next = i
		l.prev = i
		return
	}
	l.next = *bucket - 1
	l.prev = x.links[l.next].prev
	x.links[l.prev].next = i
	x.links[l.next].prev = i
}

// Remove leaves a hole at position i.
func (x *Index) Remove(i int) {
	l := &x.links[i]
	bucket := x.bucket(l.hash)
	switch {
	case int(l.next) == i:
		*bucket = 0
	case int(*bucket) == i+1:
		*bucket = l.next + 1
	}
	x.links[l.prev].next = l.next
	x.links[l.next].prev = l.prev
	l.next = None
}

// Set gives position i, which must be a hole, a new value.
func (x *Index) Set(i int, hash uint64) {
	x.links[i].hash = uint32(hash)
	x.link(int32(i))
}

// Move moves a value to a hole, and leaves a hole. The value keeps its place among equal ones.
func (x *Index) Move(from, to int) {
	l := x.links[from]
	x.links[from].next = None
	if bucket := x.bucket(l.hash); int(*bucket) == from+1 {
		*bucket = int32(to + 1)
	}
	if int(l.next) == from {
		l.next = int32(to)
		l.prev = int32(to)
	}
	x.links[to] = l
	x.links[l.prev].next = int32(to)
	x.links[l.next].prev = int32(to)
}

// Truncate drops the positions from n on, which must be holes.
func (x *Index) Truncate(n int) { x.links = x.links[:n] }

// Compact drops all holes. The other positions keep their order.
func (x *Index) Compact() {
	kept := x.links[:0]
	for _, l := range x.links {
		if l.next != None {
			kept = append(kept, l)
		}
	}
	if isOversized(len(kept), cap(kept)) {
		kept = append([]link(nil), kept...)
	}
	x.links = kept
	x.relink()
}

// isOversized reports whether a slice should be copied to release its unused memory.
func isOversized(length, capacity int) bool { return capacity > 4*length+64 }

// First returns the first position whose value may have the given hash, or None.
func (x *Index) First(hash uint64) int {
	if len(x.buckets) == 0 {
		return None
	}
	first := int(*x.bucket(uint32(hash))) - 1
	if first == None || x.links[first].hash == uint32(hash) {
		return first
	}
	return x.after(first, uint32(hash))
}

// Next continues the search of First.
func (x *Index) Next(i int) int { return x.after(i, x.links[i].hash) }

func (x *Index) after(i int, hash uint32) int {
	first := *x.bucket(hash) - 1
	for next := x.links[i].next; next != first; next = x.links[next].next {
		if x.links[next].hash == hash {
			return int(next)
		}
	}
	return None
}

// Last is like First, in the reverse order.
func (x *Index) Last(hash uint64) int {
	if len(x.buckets) == 0 || *x.bucket(uint32(hash)) == 0 {
		return None
	}
	last := int(x.links[*x.bucket(uint32(hash))-1].prev)
	if x.links[last].hash == uint32(hash) {
		return last
	}
	return x.before(last, uint32(hash))
}

// Previous continues the search of Last.
func (x *Index) Previous(i int) int { return x.before(i, x.links[i].hash) }

func (x *Index) before(i int, hash uint32) int {
	for first := int(*x.bucket(hash)) - 1; i != first; {
		i = int(x.links[i].prev)
		if x.links[i].hash == hash {
			return i
		}
	}
	return None
}
