package aggregation

import (
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// slidingTotalOverhead is the fixed per-window overhead of a slidingTotal, in units of accumulator merges.
const slidingTotalOverhead = 32

// A CheckedUnmerger is a [model.Unmerger] that cannot always subtract. Its Result must neither modify nor retain the
// accumulator.
type CheckedUnmerger interface {
	// Unmerges reports whether Unmerge may be called at all.
	Unmerges() bool
	// CanUnmerge reports whether an accumulator can be subtracted. One from an earlier version of the job may not be.
	// The argument points to the accumulator. A type parameter would compile these methods for every combiner.
	CanUnmerge(acc any) bool
	// ValueCounter returns a function that counts the values in the sets of an accumulator, each of which costs about one
	// merge. It returns nil if accumulators have no sets.
	ValueCounter() func(acc any) int
}

// A slidingTotal aggregates sliding windows incrementally for an alignedWindowOp whose combiner is a [model.Unmerger].
// It holds the merged accumulators of a set of slices, and moves to the next window by merging and unmerging the slices
// that differ.
//
// The total contains a key if and only if one of its slices contains that key, so the operator must notify the total of
// every change to those slices. The total is derived state: it is never checkpointed and may be reset at any time.
type slidingTotal struct {
	acc *aggregator
	// paneAccumulatorCopies holds the accumulator copies passed to panes. It is nil unless copiesForPanes is set.
	paneAccumulatorCopies backend.AccumulatorSlab
	copiesForPanes        bool
	// isInexact is set if an accumulator could not be subtracted, so that the total must be built again.
	isInexact bool
	// countValues is nil unless accumulators have sets; see [CheckedUnmerger].
	countValues func(acc any) int

	table            *backend.Table
	refCounts        []uint32 // per table entry: number of slices that contain the key
	slices           map[model.Window]*sliceInRunningTotal
	lastWindowSlices []*sliceInRunningTotal // slices of the last window; some may have been removed since

	previousWindowSlices []*sliceInRunningTotal // scratch
	orderedScratch       []backend.Entry        // scratch
	spareEntries         []backend.Entry        // reusable buffer from the last removed slice
	seen                 []uint64               // scratch: a bit for each entry of table
}

// A sliceInRunningTotal is a slice that was merged into a slidingTotal.
type sliceInRunningTotal struct {
	window       model.Window
	table        *backend.Table  // nil after removal
	entries      []backend.Entry // maps each key's index in the slice's table to its index in the running total
	inNextWindow bool            // during slideTo: the new window also contains the slice
}

// newSlidingTotal returns an empty slidingTotal, or nil if the combiner cannot unmerge.
func newSlidingTotal(acc *aggregator, hasLatePanes bool) *slidingTotal {
	if acc.tables.unmerge == nil {
		return nil
	}
	panesOnlyRead := acc.tables.checkedUnmerger != nil && !hasLatePanes
	t := &slidingTotal{acc: acc, copiesForPanes: !panesOnlyRead && !isReferenceFree(acc.value)}
	if checked := acc.tables.checkedUnmerger; checked != nil {
		t.countValues = checked.ValueCounter()
	}
	t.reset()
	return t
}

// reset empties the total and releases its memory.
func (t *slidingTotal) reset() {
	*t = slidingTotal{
		acc:            t.acc,
		copiesForPanes: t.copiesForPanes,
		countValues:    t.countValues,
		table:          backend.OpenTable(nil, backend.Declaration{}, t.acc.keys.Like(), t.acc.accs.Like()),
		slices:         map[model.Window]*sliceInRunningTotal{},
	}
	if t.copiesForPanes {
		t.paneAccumulatorCopies = t.acc.accs.Like()
	}
}

// valuesIn returns the number of values in the sets of a window's accumulators. It returns 0 if t is nil.
func (t *slidingTotal) valuesIn(window *backend.Table) (n int) {
	if t == nil || t.countValues == nil {
		return 0
	}
	accs := window.Values.(backend.AccumulatorSlab)
	window.Each(func(i backend.Entry) bool {
		n += t.countValues(accs.Value(i))
		return true
	})
	return n
}

// isCheaperThanMerging reports whether maintaining the running total costs less than merging the slices of each window.
// The arguments are the number of accumulators and values per window, and the number of windows that share a slice. The
// running total processes each slice twice, to add and to remove it, whereas merging processes it once per window.
func (t *slidingTotal) isCheaperThanMerging(load, windows int) bool {
	saved := load - 2*load/windows
	return saved >= slidingTotalOverhead || t.inUse() && saved >= slidingTotalOverhead/2 // hysteresis avoids repeated rebuilds
}

func (t *slidingTotal) inUse() bool { return len(t.slices) > 0 }

// slideTo makes t the total of the window with these slices. It returns the number of accumulators in those slices.
func (t *slidingTotal) slideTo(parts []model.Window, pending *backend.Windows) (load int) {
	previous := t.lastWindowSlices
	t.lastWindowSlices = t.previousWindowSlices[:0]
	for _, w := range parts {
		s := t.slices[w]
		if s != nil {
			s.inNextWindow = true
		} else if from := pending.Lookup(w); from != nil {
			s = t.addSlice(w, from)
		} else {
			continue
		}
		t.lastWindowSlices = append(t.lastWindowSlices, s)
		load += len(s.entries)
	}
	for _, s := range previous {
		if !s.inNextWindow && s.table != nil { // the slice is not part of the new window, but a later window still needs it
			t.removeSlice(s)
		}
		s.inNextWindow = false
	}
	clear(previous)
	t.previousWindowSlices = previous
	if t.isInexact {
		t.reset()
		return t.slideTo(parts, pending)
	}
	return load
}

func (t *slidingTotal) addSlice(w model.Window, from *backend.Table) *sliceInRunningTotal {
	s := &sliceInRunningTotal{window: w, table: from, entries: slices.Grow(t.spareEntries[:0], from.Len())[:from.Len()]}
	t.spareEntries = nil
	t.slices[w] = s
	t.acc.tables.merge(t.table, from, s.entries)
	for _, j := range s.entries {
		t.incrementSliceCount(j)
	}
	return s
}

// incrementSliceCount increments the number of slices that contain the key at index j of the total.
func (t *slidingTotal) incrementSliceCount(j backend.Entry) {
	if int(j) == len(t.refCounts) {
		t.refCounts = append(t.refCounts, 0)
	}
	t.refCounts[j]++
}

func (t *slidingTotal) removeSlice(s *sliceInRunningTotal) {
	accs, from := t.table.Values.(backend.AccumulatorSlab), s.table.Values.(backend.AccumulatorSlab)
	checked := t.acc.tables.checkedUnmerger
	for i, j := range s.entries {
		t.refCounts[j]--
		switch {
		case t.refCounts[j] == 0:
			t.table.Remove(j)
		case checked != nil && !checked.CanUnmerge(from.Value(backend.Entry(i))):
			t.isInexact = true
		case !t.isInexact:
			t.acc.tables.unmerge(accs, j, from, backend.Entry(i))
		}
	}
	delete(t.slices, s.window)
	t.spareEntries = s.entries
	s.table, s.entries = nil, nil
}

// addLateRecord updates the running total after a record was added to the key at index i of slice w.
func (t *slidingTotal) addLateRecord(w model.Window, i backend.Entry, row *slowPathRecord) {
	s := t.slices[w]
	if s == nil {
		return
	}
	j := row.add(t.table, row.row, initOpenAccumulator)
	if int(i) == len(s.entries) {
		s.entries = append(s.entries, j)
		t.incrementSliceCount(j)
	}
}

// afterWindowFired is called after a window fires. It unmerges the slices that are about to be dropped.
func (t *slidingTotal) afterWindowFired(ending []model.Window) {
	if t.paneAccumulatorCopies != nil {
		t.paneAccumulatorCopies.Clear(true)
	}
	for _, w := range ending {
		if s := t.slices[w]; s != nil {
			t.removeSlice(s)
		}
	}
	// Tables do not shrink, so if most keys were removed, let the next window build a smaller one.
	if capacity := len(t.refCounts); t.isInexact || capacity > 64 && t.table.Len() < capacity/8 {
		t.reset()
	}
}

// accumulatorsToFire returns the keys and accumulators for a window's panes. The caller may modify the accumulators or
// retain them for late panes, as it may with the result of merging slices.
func (t *slidingTotal) accumulatorsToFire() *backend.Table {
	if t.paneAccumulatorCopies == nil {
		return t.table
	}
	accs := t.table.Values.(backend.AccumulatorSlab)
	for j := range backend.Entry(len(t.refCounts)) {
		if t.paneAccumulatorCopies.New(j); t.refCounts[j] > 0 {
			t.paneAccumulatorCopies.Start(j)
			t.paneAccumulatorCopies.Merge(j, accs, j)
		}
	}
	return backend.OpenTable(nil, backend.Declaration{}, t.table.Keys, t.paneAccumulatorCopies)
}

// keyIndexesInFiringOrder returns the table indexes of the keys, ordered by their first occurrence in the window's
// slices. Merging the slices would produce the same order. The two must agree because the order can be visible
// downstream, for example in how Top breaks ties. The result is valid until the next call.
func (t *slidingTotal) keyIndexesInFiringOrder() []backend.Entry {
	words := (len(t.refCounts) + 63) / 64
	t.seen = slices.Grow(t.seen[:0], words)[:words]
	clear(t.seen)
	seen, all := t.seen, t.orderedScratch[:0]
	for _, s := range t.lastWindowSlices {
		for _, j := range s.entries {
			bit := uint64(1) << (j % 64)
			if seen[j/64]&bit != 0 {
				continue
			}
			seen[j/64] |= bit
			all = append(all, j)
		}
		if len(all) == t.table.Len() { // all keys were found, often in the first slice
			break
		}
	}
	t.orderedScratch = all
	return all
}
