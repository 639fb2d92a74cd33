package state

import (
	"slices"
	"sort"

	"github.com/millrace/millrace/model"
)

// An expiryIndex counts the expired contents of a large cell without visiting them. It cannot simply remove them, because
// a later call may have an earlier event time. The first Len builds the index, which is never stored.
//
// Invariant: the expiry times of the cell are those in added, without those in removed.
type expiryIndex struct{ added, removed sortedRuns }

// minIndexedExpiries is the size of a cell from which an expiryIndex is cheaper than a scan.
const minIndexedExpiries = 64

// newExpiryIndex returns the index of the given times, and takes ownership of the slice.
func newExpiryIndex(times []model.Timestamp) *expiryIndex {
	slices.Sort(times)
	return &expiryIndex{added: times}
}

// replace records the change of one expiry time, and returns the index to use from now on. That is nil if x is nil, or if x
// consists mostly of removed times.
func (x *expiryIndex) replace(old, now model.Timestamp) *expiryIndex {
	if x == nil || old == now {
		return x
	}
	if canExpire(old) {
		x.removed.add(old)
	}
	if canExpire(now) {
		x.added.add(now)
	}
	if 2*len(x.removed) > len(x.added)+minIndexedExpiries {
		return nil
	}
	return x
}

// extendTo returns the index of a list that only grows. Unless x is nil, it is the index of the beginning of that list.
func (x *expiryIndex) extendTo(times []model.Timestamp) *expiryIndex {
	if x == nil {
		return newExpiryIndex(slices.Clone(times))
	}
	for _, t := range times[len(x.added):] {
		x.added.add(t)
	}
	return x
}

func canExpire(t model.Timestamp) bool { return t != alreadyExpired && t != neverExpires }

func (x *expiryIndex) countExpired(now model.Timestamp) int {
	return x.added.countUpTo(now) - x.removed.countUpTo(now)
}

// sortedRuns is a multiset of times. It has a sorted run for each set bit of its length: 13 times form runs of 8, 4 and 1.
type sortedRuns []model.Timestamp

func lastRunLen(length int) int { return length & -length }

func (r *sortedRuns) add(t model.Timestamp) {
	*r = append(*r, t)
	n := len(*r)
	slices.Sort((*r)[n-lastRunLen(n):])
}

func (r sortedRuns) countUpTo(t model.Timestamp) (n int) {
	for end := len(r); end > 0; end -= lastRunLen(end) {
		run := r[end-lastRunLen(end) : end]
		n += sort.Search(len(run), func(i int) bool { return run[i] > t })
	}
	return n
}
