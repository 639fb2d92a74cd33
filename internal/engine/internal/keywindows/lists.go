package keywindows

import (
	"math/bits"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file stores the open windows of keys for triggerOp and keyedOp. There may be many millions, so the
// representation is compact. Windows are identified by number: Allocator maps numbers to contents, and Lists
// maps keys to numbers. The number 0 is invalid.

// WindowsPerChunk is chosen so that a chunk just fits Go's 8 KiB size class.
const WindowsPerChunk = 170

const (
	// MaxFreeListLen is the maximum length of each of an operator's free lists.
	MaxFreeListLen = 1024
	// MaxReusedCap is the largest capacity of a list that is kept for reuse.
	MaxReusedCap = 16
)

// Allocator allocates the memory of open windows. Each window has one W and a fixed number of per-window state
// values of type C (its cell states). These values do not move while the window is open. W and C are always engine
// types, never user types.
type Allocator[W, C any] struct {
	CellsPerWindow int                 // cell states per window
	chunks         []windowChunk[W, C] // indexed by window number / WindowsPerChunk
	// nonFull lists the chunks with unused window numbers. The last one is filled first, so that a few windows cannot each
	// pin a chunk.
	nonFull []backend.Entry
	spare   windowChunk[W, C] // memory of an empty chunk, kept for reuse
}

type windowChunk[W, C any] struct {
	windows    *[WindowsPerChunk]W // nil if no window is open
	cells      []C                 // cell states of all windows, concatenated
	openCount  int                 // number of open windows
	freeBitmap [3]uint64           // bitmap of unused windows
}

// At returns window n.
func (p *Allocator[W, C]) At(n backend.Entry) *W {
	return &p.chunks[n/WindowsPerChunk].windows[n%WindowsPerChunk]
}

// CellStatesOf returns the cell states of window n.
func (p *Allocator[W, C]) CellStatesOf(n backend.Entry) []C {
	from := int(n%WindowsPerChunk) * p.CellsPerWindow
	return p.chunks[n/WindowsPerChunk].cells[from : from+p.CellsPerWindow]
}

// Allocate allocates a window with empty state, and returns its number. Numbers that have never been used are handed
// out in ascending order, so that they can serve as indexes into a densely packed array.
func (p *Allocator[W, C]) Allocate() (backend.Entry, *W) {
	if len(p.nonFull) == 0 {
		free := [3]uint64{1<<64 - 1, 1<<64 - 1, 1<<(WindowsPerChunk-128) - 1}
		if len(p.chunks) == 0 {
			free[0] &^= 1
		}
		if len(p.chunks) == int(listIndexBit/WindowsPerChunk) {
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
			p.spare.windows, p.spare.cells = new([WindowsPerChunk]W), make([]C, WindowsPerChunk*p.CellsPerWindow)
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
	return i*WindowsPerChunk + backend.Entry(at), &c.windows[at]
}

// Deallocate frees a window that no longer belongs to a key, and clears its cell states.
func (p *Allocator[W, C]) Deallocate(n backend.Entry) {
	i, at := n/WindowsPerChunk, n%WindowsPerChunk
	c := &p.chunks[i]
	if p.CellsPerWindow > 0 {
		clear(c.cells[int(at)*p.CellsPerWindow:][:p.CellsPerWindow])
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

// OpenCount returns the number of allocated windows. Tests use it to find leaks.
func (p *Allocator[W, C]) OpenCount() (n int) {
	for _, c := range p.chunks {
		n += c.openCount
	}
	return n
}

// ClearChunks releases all memory. No window may be open.
func (p *Allocator[W, C]) ClearChunks() {
	*p = Allocator[W, C]{CellsPerWindow: p.CellsPerWindow}
}

// An Owner is the operator that manages the contents of the windows.
type Owner interface {
	// BoundsOf returns the bounds of window n.
	BoundsOf(n backend.Entry) model.Window
	// ExtendWindow extends window n to the bounds of target.
	ExtendWindow(n backend.Entry, target model.Window)
	// MergeWindows merges two windows, releases one and returns the other. The first already has the merged bounds.
	MergeWindows(first, second backend.Entry) backend.Entry
}

// Lists holds the numbers of each key's open windows, sorted by start and end. A key with a single window
// needs no list.
type Lists struct {
	// ByKey holds, per key, 0 for no window, the number of its only window, or listIndexBit plus the index of its list.
	ByKey     []backend.Entry
	lists     []List
	freeLists []backend.Entry
	// cachesBounds is set if lists cache their windows' bounds, at 16 bytes each, so that a search touches few cache
	// lines. Otherwise the bounds come from the owner.
	cachesBounds bool

	owner           Owner
	windowing       *model.Windowing
	MergingFn       model.MergingWindowFn // nil if windows never merge
	MergesByOverlap bool                  // the WindowFn merges exactly the overlapping windows

	Journals Journals // initialized by the owner's codec

	neighbors, mergeInputs, mergeTargets []model.Window // scratch
	merged                               []MergedWindow // scratch
}

// listIndexBit marks a ByKey value as a list index. It exceeds every window number.
const listIndexBit backend.Entry = 1 << 31

// A List holds the open windows of a key that has more than one.
type List struct {
	Open   []backend.Entry
	bounds []model.Window // parallel to open, if Lists.cachesBounds is set
}

// NewLists returns empty lists. If bounded is set, they cache the bounds of their windows.
func NewLists(owner Owner, w *model.Windowing, bounded bool) Lists {
	p := Lists{cachesBounds: bounded, owner: owner, windowing: w}
	if !w.Grouped {
		p.MergingFn, _ = w.Strategy.Windows.(model.MergingWindowFn)
	}
	_, p.MergesByOverlap = p.MergingFn.(model.OverlapMerging)
	return p
}

// ClearLists releases all memory. No keys may remain.
func (p *Lists) ClearLists() { p.ByKey, p.lists, p.freeLists = nil, nil, nil }

// NewKey allocates the element of ByKey for key k.
func (p *Lists) NewKey(k backend.Entry) {
	if int(k) == len(p.ByKey) {
		p.ByKey = append(p.ByKey, 0)
	}
}

// SingleWindow returns the number of k's open window, or 0 if it has none or several.
func (p *Lists) SingleWindow(k backend.Entry) backend.Entry {
	if n := p.ByKey[k]; n < listIndexBit {
		return n
	}
	return 0
}

// ListOf returns the list of k's open windows, or nil if it has none or one.
func (p *Lists) ListOf(k backend.Entry) *List {
	if n := p.ByKey[k]; n >= listIndexBit {
		return &p.lists[n-listIndexBit]
	}
	return nil
}

// OpenWindows returns the numbers of k's open windows. The slice is valid until a window of k is added or removed.
func (p *Lists) OpenWindows(k backend.Entry) []backend.Entry {
	switch n := p.ByKey[k]; {
	case n >= listIndexBit:
		return p.lists[n-listIndexBit].Open
	case n != 0:
		return p.ByKey[k : k+1 : k+1]
	}
	return nil
}

// BoundsAt returns the bounds of the i'th window of a list.
func (p *Lists) BoundsAt(l *List, i int) model.Window {
	if i < len(l.bounds) {
		return l.bounds[i]
	}
	return p.owner.BoundsOf(l.Open[i])
}

// Search returns the index of w among k's open windows, or the one at which it would be inserted.
func (p *Lists) Search(k backend.Entry, w model.Window) (int, bool) {
	l := p.ListOf(k)
	if l == nil {
		if p.ByKey[k] == 0 {
			return 0, false
		}
		order := CompareWindowStarts(w, p.owner.BoundsOf(p.ByKey[k]))
		return max(order, 0), order == 0
	}
	lo, hi := 0, len(l.Open)
	for lo < hi {
		switch mid := (lo + hi) >> 1; CompareWindowStarts(p.BoundsAt(l, mid), w) {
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

// CompareWindowStarts orders windows by start, and then by end.
func CompareWindowStarts(a, b model.Window) int {
	switch {
	case a == b:
		return 0
	case a.Start < b.Start || a.Start == b.Start && a.End < b.End:
		return -1
	}
	return 1
}

// Insert adds window n, with bounds w, at index i of k's open windows.
func (p *Lists) Insert(k backend.Entry, i int, n backend.Entry, w model.Window) {
	p.Journals.recordWindowAdded(k, n)
	l := p.ListOf(k)
	if l == nil {
		if p.ByKey[k] == 0 {
			p.ByKey[k] = n
			return
		}
		l = p.newList(k)
	}
	if l.Open = slices.Insert(l.Open, i, n); p.cachesBounds {
		l.bounds = slices.Insert(l.bounds, i, w)
	}
}

// newList puts the only window of a key into a list.
func (p *Lists) newList(k backend.Entry) *List {
	i := backend.Entry(len(p.lists))
	if last := len(p.freeLists) - 1; last >= 0 {
		i, p.freeLists = p.freeLists[last], p.freeLists[:last]
	} else {
		p.lists = append(p.lists, List{})
	}
	l := &p.lists[i]
	if l.Open = append(l.Open, p.ByKey[k]); p.cachesBounds {
		l.bounds = append(l.bounds, p.owner.BoundsOf(p.ByKey[k]))
	}
	p.ByKey[k] = listIndexBit + i
	return l
}

// Set replaces k's i'th window with window n, whose bounds are w. The sort order must be preserved.
func (p *Lists) Set(k backend.Entry, i int, n backend.Entry, w model.Window) {
	p.Journals.recordWindowAdded(k, n)
	l := p.ListOf(k)
	if l == nil {
		p.ByKey[k] = n
		return
	}
	if l.Open[i] = n; p.cachesBounds {
		l.bounds[i] = w
	}
}

// RemoveRange removes k's windows in [lo, hi). The owner must release them.
func (p *Lists) RemoveRange(k backend.Entry, lo, hi int) {
	l := p.ListOf(k)
	if l == nil {
		p.ByKey[k] = 0
		return
	}
	if l.Open = deleteWindows(l.Open, lo, hi); p.cachesBounds {
		l.bounds = deleteWindows(l.bounds, lo, hi)
	}
	if len(l.Open) > 1 {
		return
	}
	p.freeLists = append(p.freeLists, p.ByKey[k]-listIndexBit)
	if p.ByKey[k] = 0; len(l.Open) == 1 {
		p.ByKey[k] = l.Open[0]
	}
	if l.Open, l.bounds = l.Open[:0], l.bounds[:0]; cap(l.Open) > MaxReusedCap {
		*l = List{}
	}
}

// deleteWindows is like slices.Delete, but avoids copying when it removes a prefix of a long slice. Windows usually
// expire in that order.
func deleteWindows[E any](s []E, lo, hi int) []E {
	if lo == 0 && len(s)-hi > MaxFreeListLen {
		return s[hi:]
	}
	return slices.Delete(s, lo, hi)
}
