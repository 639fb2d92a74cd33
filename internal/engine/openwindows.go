package engine

import (
	"math/bits"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file stores the open windows of keys for triggerOp and keyedOp. There may be many millions, so the
// representation is compact. Windows are identified by number: windowAllocator maps numbers to contents, and windowLists
// maps keys to numbers. The number 0 is invalid.

// windowsPerChunk is chosen so that a chunk just fits Go's 8 KiB size class.
const windowsPerChunk = 170

const (
	// maxFreeListLen is the maximum length of each of an operator's free lists.
	maxFreeListLen = 1024
	// maxReusedCap is the largest capacity of a list that is kept for reuse.
	maxReusedCap = 16
)

// windowAllocator allocates the memory of open windows. Each window has one W and a fixed number of per-window state
// values of type C (its cell states). These values do not move while the window is open. W and C are always engine
// types, never user types.
type windowAllocator[W, C any] struct {
	cellsPerWindow int                 // cell states per window
	chunks         []windowChunk[W, C] // indexed by window number / windowsPerChunk
	// nonFull lists the chunks with unused window numbers. The last one is filled first, so that a few windows cannot each
	// pin a chunk.
	nonFull []backend.Entry
	spare   windowChunk[W, C] // memory of an empty chunk, kept for reuse
}

type windowChunk[W, C any] struct {
	windows    *[windowsPerChunk]W // nil if no window is open
	cells      []C                 // cell states of all windows, concatenated
	openCount  int                 // number of open windows
	freeBitmap [3]uint64           // bitmap of unused windows
}

// at returns window n.
func (p *windowAllocator[W, C]) at(n backend.Entry) *W {
	return &p.chunks[n/windowsPerChunk].windows[n%windowsPerChunk]
}

// cellStatesOf returns the cell states of window n.
func (p *windowAllocator[W, C]) cellStatesOf(n backend.Entry) []C {
	from := int(n%windowsPerChunk) * p.cellsPerWindow
	return p.chunks[n/windowsPerChunk].cells[from : from+p.cellsPerWindow]
}

// allocate allocates a window with empty state, and returns its number. Numbers that have never been used are handed
// out in ascending order, so that they can serve as indexes into a densely packed array.
func (p *windowAllocator[W, C]) allocate() (backend.Entry, *W) {
	if len(p.nonFull) == 0 {
		free := [3]uint64{1<<64 - 1, 1<<64 - 1, 1<<(windowsPerChunk-128) - 1}
		if len(p.chunks) == 0 {
			free[0] &^= 1
		}
		if len(p.chunks) == int(listIndexBit/windowsPerChunk) {
			panic("a task has reached the limit of two billion open windows in memory; increase the parallelism, or limit the memory for state")
		}
		p.nonFull = append(p.nonFull, backend.Entry(len(p.chunks)))
		p.chunks = append(p.chunks, windowChunk[W, C]{freeBitmap: free})
	}
	last := len(p.nonFull) - 1
	i := p.nonFull[last]
	c := &p.chunks[i]
	if c.openCount++; c.windows == nil {
		if p.spare.windows == nil {
			p.spare.windows, p.spare.cells = new([windowsPerChunk]W), make([]C, windowsPerChunk*p.cellsPerWindow)
		}
		c.windows, c.cells = p.spare.windows, p.spare.cells
		p.spare.windows, p.spare.cells = nil, nil
	}
	word := 0
	for c.freeBitmap[word] == 0 {
		word++
	}
	at := 64*word + bits.TrailingZeros64(c.freeBitmap[word])
	if c.freeBitmap[word] &= c.freeBitmap[word] - 1; c.freeBitmap[0]|c.freeBitmap[1]|c.freeBitmap[2] == 0 {
		p.nonFull = p.nonFull[:last]
	}
	return i*windowsPerChunk + backend.Entry(at), &c.windows[at]
}

// deallocate frees a window that no longer belongs to a key, and clears its cell states.
func (p *windowAllocator[W, C]) deallocate(n backend.Entry) {
	i, at := n/windowsPerChunk, n%windowsPerChunk
	c := &p.chunks[i]
	if p.cellsPerWindow > 0 {
		clear(c.cells[int(at)*p.cellsPerWindow:][:p.cellsPerWindow])
	}
	if c.freeBitmap[0]|c.freeBitmap[1]|c.freeBitmap[2] == 0 {
		p.nonFull = append(p.nonFull, i)
	}
	c.freeBitmap[at/64] |= 1 << (at % 64)
	if c.openCount--; c.openCount == 0 {
		p.spare.windows, p.spare.cells = c.windows, c.cells
		c.windows, c.cells = nil, nil
	}
}

// clearChunks releases all memory. No window may be open.
func (p *windowAllocator[W, C]) clearChunks() {
	*p = windowAllocator[W, C]{cellsPerWindow: p.cellsPerWindow}
}

// A windowOwner is the operator that manages the contents of the windows.
type windowOwner interface {
	// boundsOf returns the bounds of window n.
	boundsOf(n backend.Entry) model.Window
	// extendWindow extends window n to the bounds of target.
	extendWindow(n backend.Entry, target model.Window)
	// mergeWindows merges two windows, releases one and returns the other. The first already has the merged bounds.
	mergeWindows(first, second backend.Entry) backend.Entry
}

// windowLists holds the numbers of each key's open windows, sorted by start and end. A key with a single window
// needs no list.
type windowLists struct {
	// byKey holds, per key, 0 for no window, the number of its only window, or listIndexBit plus the index of its list.
	byKey     []backend.Entry
	lists     []windowList
	freeLists []backend.Entry
	// cachesBounds is set if lists cache their windows' bounds, at 16 bytes each, so that a search touches few cache
	// lines. Otherwise the bounds come from the owner.
	cachesBounds bool

	owner           windowOwner
	windowing       *model.Windowing
	mergingFn       model.MergingWindowFn // nil if windows never merge
	mergesByOverlap bool                  // the WindowFn merges exactly the overlapping windows

	journals largeKeyJournals // initialized by the owner's codec

	neighbors, mergeInputs, mergeTargets []model.Window // scratch
	merged                               []mergedWindow // scratch
}

// listIndexBit marks a byKey value as a list index. It exceeds every window number.
const listIndexBit backend.Entry = 1 << 31

// A windowList holds the open windows of a key that has more than one.
type windowList struct {
	open   []backend.Entry
	bounds []model.Window // parallel to open, if windowLists.cachesBounds is set
}

func newWindowLists(owner windowOwner, w *model.Windowing, bounded bool) windowLists {
	p := windowLists{cachesBounds: bounded, owner: owner, windowing: w}
	if !w.Grouped {
		p.mergingFn, _ = w.Strategy.Windows.(model.MergingWindowFn)
	}
	_, p.mergesByOverlap = p.mergingFn.(model.OverlapMerging)
	return p
}

// clearLists releases all memory. No keys may remain.
func (p *windowLists) clearLists() { p.byKey, p.lists, p.freeLists = nil, nil, nil }

// newKey allocates the element of byKey for key k.
func (p *windowLists) newKey(k backend.Entry) {
	if int(k) == len(p.byKey) {
		p.byKey = append(p.byKey, 0)
	}
}

// singleWindow returns the number of k's open window, or 0 if it has none or several.
func (p *windowLists) singleWindow(k backend.Entry) backend.Entry {
	if n := p.byKey[k]; n < listIndexBit {
		return n
	}
	return 0
}

// listOf returns the list of k's open windows, or nil if it has none or one.
func (p *windowLists) listOf(k backend.Entry) *windowList {
	if n := p.byKey[k]; n >= listIndexBit {
		return &p.lists[n-listIndexBit]
	}
	return nil
}

// openWindows returns the numbers of k's open windows. The slice is valid until a window of k is added or removed.
func (p *windowLists) openWindows(k backend.Entry) []backend.Entry {
	switch n := p.byKey[k]; {
	case n >= listIndexBit:
		return p.lists[n-listIndexBit].open
	case n != 0:
		return p.byKey[k : k+1 : k+1]
	}
	return nil
}

// boundsAt returns the bounds of the i'th window of a list.
func (p *windowLists) boundsAt(l *windowList, i int) model.Window {
	if i < len(l.bounds) {
		return l.bounds[i]
	}
	return p.owner.boundsOf(l.open[i])
}

// search returns the index of w among k's open windows, or the one at which it would be inserted.
func (p *windowLists) search(k backend.Entry, w model.Window) (int, bool) {
	l := p.listOf(k)
	if l == nil {
		if p.byKey[k] == 0 {
			return 0, false
		}
		order := compareWindowStarts(w, p.owner.boundsOf(p.byKey[k]))
		return max(order, 0), order == 0
	}
	lo, hi := 0, len(l.open)
	for lo < hi {
		switch mid := (lo + hi) >> 1; compareWindowStarts(p.boundsAt(l, mid), w) {
		case 0:
			return mid, true
		case -1:
			lo = mid + 1
		default:
			hi = mid
		}
	}
	return lo, false
}

func compareWindowStarts(a, b model.Window) int {
	switch {
	case a == b:
		return 0
	case a.Start < b.Start || a.Start == b.Start && a.End < b.End:
		return -1
	}
	return 1
}

// insert adds window n, with bounds w, at index i of k's open windows.
func (p *windowLists) insert(k backend.Entry, i int, n backend.Entry, w model.Window) {
	p.journals.recordWindowAdded(k, n)
	l := p.listOf(k)
	if l == nil {
		if p.byKey[k] == 0 {
			p.byKey[k] = n
			return
		}
		l = p.newList(k)
	}
	if l.open = slices.Insert(l.open, i, n); p.cachesBounds {
		l.bounds = slices.Insert(l.bounds, i, w)
	}
}

// newList puts the only window of a key into a list.
func (p *windowLists) newList(k backend.Entry) *windowList {
	i := backend.Entry(len(p.lists))
	if last := len(p.freeLists) - 1; last >= 0 {
		i, p.freeLists = p.freeLists[last], p.freeLists[:last]
	} else {
		p.lists = append(p.lists, windowList{})
	}
	l := &p.lists[i]
	if l.open = append(l.open, p.byKey[k]); p.cachesBounds {
		l.bounds = append(l.bounds, p.owner.boundsOf(p.byKey[k]))
	}
	p.byKey[k] = listIndexBit + i
	return l
}

// set replaces k's i'th window with window n, whose bounds are w. The sort order must be preserved.
func (p *windowLists) set(k backend.Entry, i int, n backend.Entry, w model.Window) {
	p.journals.recordWindowAdded(k, n)
	l := p.listOf(k)
	if l == nil {
		p.byKey[k] = n
		return
	}
	if l.open[i] = n; p.cachesBounds {
		l.bounds[i] = w
	}
}

// removeRange removes k's windows in [lo, hi). The owner must release them.
func (p *windowLists) removeRange(k backend.Entry, lo, hi int) {
	l := p.listOf(k)
	if l == nil {
		p.byKey[k] = 0
		return
	}
	if l.open = deleteWindows(l.open, lo, hi); p.cachesBounds {
		l.bounds = deleteWindows(l.bounds, lo, hi)
	}
	if len(l.open) > 1 {
		return
	}
	p.freeLists = append(p.freeLists, p.byKey[k]-listIndexBit)
	if p.byKey[k] = 0; len(l.open) == 1 {
		p.byKey[k] = l.open[0]
	}
	if l.open, l.bounds = l.open[:0], l.bounds[:0]; cap(l.open) > maxReusedCap {
		*l = windowList{}
	}
}

// deleteWindows is like slices.Delete, but avoids copying when it removes a prefix of a long slice. Windows usually
// expire in that order.
func deleteWindows[E any](s []E, lo, hi int) []E {
	if lo == 0 && len(s)-hi > maxFreeListLen {
		return s[hi:]
	}
	return slices.Delete(s, lo, hi)
}
