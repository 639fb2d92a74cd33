package state

import (
	"slices"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/util/slicepool"
	"github.com/millrace/millrace/model"
)

// A sortedList holds the items of an OrderedList in a sequence of sorted blocks of bounded length, called runs. An
// insertion then shifts items within one run only.
//
// Runs are copied on write while an iterator is active.
type sortedList[T any] struct {
	runs      []sortedRun[T] // an empty list may retain capacity for a few items
	iterators int32          // active iterators over the current version of runs
	version   int32          // incremented on each copy-on-write
	// mixedTTLs is set if the items do not expire in list order, because some were added under a different TTL.
	mixedTTLs bool
}

// A sortedRun is a non-empty sorted block of items. It may be modified in place only if its version equals the list's
// version, because iterators may still be reading runs of older versions.
type sortedRun[T any] struct {
	items   []item[T]
	version int32
}

type item[T any] struct {
	at, expires model.Timestamp
	v           T
}

const (
	// maxRunLen is the maximum number of items in a sortedRun.
	maxRunLen = slicepool.MaxCap
	// maxRetainedItems is the largest capacity that an emptied list keeps for reuse.
	maxRetainedItems = 8
)

// A listPosition identifies the item runs[run].items[i] of a sortedList. The end of one sortedRun is equivalent to the
// start of the next.
type listPosition struct{ run, i int }

func (p listPosition) before(q listPosition) bool {
	return p.run < q.run || p.run == q.run && p.i < q.i
}

// runItemRangeBetween returns the index range of the items in one sortedRun that lie between two list positions.
func runItemRangeBetween(run, length int, from, to listPosition) (lo, hi int) {
	hi = length
	if run == from.run {
		lo = from.i
	}
	if run == to.run {
		hi = to.i
	}
	return lo, hi
}

// Empty implements [binding.CellState]. The check of the first sortedRun is logically redundant, because a sortedRun is
// never empty. It loads that memory into the CPU cache when a runner calls Empty to prefetch state.
func (l *sortedList[T]) Empty() bool { return len(l.runs) == 0 || len(l.runs[0].items) == 0 }

// EachExpiry implements [binding.ExpiringCellState].
func (l *sortedList[T]) EachExpiry(visit func(*model.Timestamp)) {
	l.copyRunsIfShared()
	for r := range l.runs {
		items := l.mutableItems(r)
		for i := range items {
			visit(&items[i].expires)
		}
	}
}

// seek returns the position of the first item at or after t. A position between two sortedRuns is returned as the end
// of the earlier one.
func (l *sortedList[T]) seek(t model.Timestamp) listPosition {
	switch n := len(l.runs); { // most ranges start before the list or end after it
	case n == 0:
		return listPosition{}
	case t == neverExpires || l.lastItemOfRun(n-1).at < t:
		return listPosition{n - 1, len(l.runs[n-1].items)}
	case t <= l.runs[0].items[0].at:
		return listPosition{}
	}
	r, end := 0, len(l.runs) // open-coded binary searches; closures would double the code per instantiation
	for r < end {
		if mid := (r + end) / 2; l.runs[mid].items[0].at < t {
			r = mid + 1
		} else {
			end = mid
		}
	}
	items := l.runs[r-1].items
	i, end := 0, len(items)
	for i < end {
		if mid := (i + end) / 2; items[mid].at < t {
			i = mid + 1
		} else {
			end = mid
		}
	}
	return listPosition{r - 1, i}
}

// add inserts e after the items with the same timestamp. The pool, which may be nil, supplies the memory of runs.
func (l *sortedList[T]) add(e item[T], pool *slicepool.Pool[item[T]]) {
	l.copyRunsIfShared()
	if cap(l.runs) == 0 { // most lists never have more than this item
		storage := &struct {
			runs  [1]sortedRun[T]
			items [1]item[T]
		}{items: [1]item[T]{e}}
		storage.runs[0] = sortedRun[T]{storage.items[:], l.version}
		l.runs = storage.runs[:]
		return
	}
	if len(l.runs) == 1 && cap(l.runs) == 1 && cap(l.runs[0].items) == 1 {
		l.runs = slices.Clone(l.runs) // free the allocation that the first item shares with l.runs
	}
	last := len(l.runs) - 1
	switch {
	case last < 0:
		l.runs = l.runs[:1]
		l.runs[0] = sortedRun[T]{append(l.runs[0].items, e), l.version}
	case e.at < l.lastItemOfRun(last).at:
		p := l.seek(e.at + 1)
		if items, half := l.mutableItems(p.run), maxRunLen/2; len(items) >= maxRunLen { // split first, so that no run outgrows its capacity
			l.runs = slices.Insert(l.runs, p.run+1, sortedRun[T]{append(pool.Get(maxRunLen), items[half:]...), l.version})
			clear(items[half:])
			if l.runs[p.run].items = items[:half]; p.i > half {
				p = listPosition{p.run + 1, p.i - half}
			}
		}
		l.runs[p.run].items = slices.Insert(l.itemsWithRoom(p.run, pool), p.i, e)
	case len(l.runs[last].items) >= maxRunLen:
		l.runs = append(l.runs, sortedRun[T]{append(pool.Get(maxRunLen), e), l.version})
	default:
		l.runs[last].items = append(l.itemsWithRoom(last, pool), e) // safe, because iterators do not see appended items
	}
}

// itemsWithRoom returns the items of l.runs[r] in a slice with room for another. The caller must store the result.
func (l *sortedList[T]) itemsWithRoom(r int, pool *slicepool.Pool[item[T]]) []item[T] {
	run := &l.runs[r]
	if n := len(run.items); n == cap(run.items) && run.version == l.version {
		return pool.Grow(run.items, n+1)
	}
	return run.items
}

// lastItemOfRun returns the last item of the sortedRun with the given index.
func (l *sortedList[T]) lastItemOfRun(r int) *item[T] {
	items := l.runs[r].items
	return &items[len(items)-1]
}

// copyRunsIfShared copies the slice of runs if an iterator is reading it. The iterator keeps the old one.
func (l *sortedList[T]) copyRunsIfShared() {
	if l.iterators == 0 {
		return
	}
	l.runs = slices.Clone(l.runs)
	l.iterators = 0
	l.version++
}

// mutableItems returns the items of l.runs[r], copying them first if an iterator may be reading them.
func (l *sortedList[T]) mutableItems(r int) []item[T] {
	if l.runs[r].version != l.version {
		l.runs[r] = sortedRun[T]{slices.Clone(l.runs[r].items), l.version}
	}
	return l.runs[r].items
}

// removeRange removes the items in the non-empty range [from, to).
func (l *sortedList[T]) removeRange(from, to listPosition, pool *slicepool.Pool[item[T]]) {
	l.copyRunsIfShared()
	if r := &l.runs[0]; len(l.runs) == 1 && to.i-from.i == len(r.items) && cap(r.items) <= maxRetainedItems && r.version == l.version {
		clear(r.items)
		r.items, l.runs = r.items[:0], l.runs[:0]
		return
	}
	first, last := from.run, min(to.run, len(l.runs)-1)
	for r := first; r <= last; r++ {
		lo, hi := runItemRangeBetween(r, len(l.runs[r].items), from, to)
		switch {
		case lo == hi:
		case lo == 0 && hi == len(l.runs[r].items):
			if l.runs[r].version == l.version {
				pool.Put(l.runs[r].items)
			}
			l.runs[r].items = nil
		default:
			l.runs[r].items = deleteRange(l.mutableItems(r), lo, hi)
		}
	}
	if len(l.runs[first].items) > 0 {
		first++
	}
	if last >= first && len(l.runs[last].items) > 0 {
		last--
	}
	l.runs = deleteRange(l.runs, first, last+1)
	l.mergeShortRuns(from.run)
	l.mergeShortRuns(from.run - 1)
}

// mergeShortRuns merges l.runs[r] with the next sortedRun if both are short, to reclaim memory after scattered
// removals.
func (l *sortedList[T]) mergeShortRuns(r int) {
	if r < 0 || r+1 >= len(l.runs) || len(l.runs[r].items)+len(l.runs[r+1].items) > maxRunLen/2 {
		return
	}
	l.runs[r] = sortedRun[T]{slices.Concat(l.runs[r].items, l.runs[r+1].items), l.version}
	l.runs = slices.Delete(l.runs, r+1, r+2)
}

// deleteRange is like slices.Delete, but reslices instead of copying when it removes a prefix of a long slice.
func deleteRange[E any](s []E, lo, hi int) []E {
	if lo > 0 || len(s) <= maxRetainedItems {
		return slices.Delete(s, lo, hi)
	}
	clear(s[:hi])
	return s[hi:]
}

// removeExpired removes all items that have expired at now, and returns the next expiry time.
func (l *sortedList[T]) removeExpired(now model.Timestamp) model.Timestamp {
	next := neverExpires
	l.copyRunsIfShared()
	kept := l.runs[:0]
	for r := range l.runs {
		items := slices.DeleteFunc(l.mutableItems(r), func(e item[T]) bool {
			if e.expires <= now {
				return true
			}
			next = min(next, e.expires)
			return false
		})
		if len(items) > 0 {
			kept = append(kept, sortedRun[T]{items, l.version})
		}
	}
	clear(l.runs[len(kept):])
	l.runs = kept
	for r := len(kept) - 2; r >= 0; r-- {
		l.mergeShortRuns(r)
	}
	return next
}

// anyItem reports whether any item satisfies the predicate.
func (l *sortedList[T]) anyItem(predicate func(*item[T]) bool) bool {
	for _, r := range l.runs {
		for i := range r.items {
			if predicate(&r.items[i]) {
				return true
			}
		}
	}
	return false
}

// forEachInRange visits the unexpired items with timestamps in [from, to). It records them in the given change log,
// because user code may modify them in place.
func (l *sortedList[T]) forEachInRange(from, to, now model.Timestamp, log *binding.ChangeLog, yield func(model.Timestamp, T) bool) {
	lo, hi := l.seek(from), l.seek(to)
	runs, version := l.runs, l.version
	l.iterators++
walk:
	for r := lo.run; r <= hi.run && r < len(runs); r++ {
		a, b := runItemRangeBetween(r, len(runs[r].items), lo, hi)
		for i := a; i < b; i++ {
			e := &runs[r].items[i]
			if log != nil {
				logChangedSpan(log, from, e.at)
			}
			if e.expires > now && !yield(e.at, e.v) {
				break walk
			}
		}
	}
	if l.version == version {
		l.iterators--
	}
}
