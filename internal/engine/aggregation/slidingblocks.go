package aggregation

import (
	"time"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// slidingBlocks lets an alignedWindowOp fire a long sliding window without visiting each of its slices. It caches the
// merged accumulators of aligned blocks of 8, 64, 512 and more slices, so a window consists of a logarithmic number of
// blocks and slices. This works for any combiner, and preserves the order of keys and values.
//
// Unlike the nodes of a tables.Tree, which belong to one key, a block is a table of all keys.
//
// The blocks are derived state: they are never checkpointed and may be discarded at any time. The operator must discard
// the blocks of a slice that changes after a window with that slice has fired.
type slidingBlocks struct {
	g *alignedWindowOp
	// The windows have the given size, and start at anchor plus a multiple of every.
	size, every, anchor, sliceSize model.Timestamp

	// merged holds nil for a block that would have more than half as many accumulators as its parts. Such a block would
	// cost more memory than it saves time.
	merged map[blockID]*backend.Table
	// All windows that end in [scheduledFrom, scheduledTo] are queued, or the watermark has passed them.
	scheduledFrom, scheduledTo model.Timestamp
	lastKeyCount               int // in the last window that fired
}

// A blockID identifies the slices whose number, shifted right by shift, is index.
type blockID struct {
	shift int
	index int64
}

const (
	blockShift = 3
	// minBlockedWindows is the number of windows per slice from which blocks are used.
	minBlockedWindows = 32
)

// newSlidingBlocks returns nil unless g combines values in long sliding windows.
func newSlidingBlocks(g *alignedWindowOp) *slidingBlocks {
	s, ok := g.slicing.(windowing.Sliding)
	if !ok || g.acc.retainsAllValues || s.Size/s.Every < minBlockedWindows || s.Size%time.Microsecond != 0 || s.Every%time.Microsecond != 0 {
		return nil
	}
	slice := s.Slice(0)
	return &slidingBlocks{
		g: g, size: model.Timestamp(s.Size.Microseconds()), every: model.Timestamp(s.Every.Microseconds()),
		anchor: s.AssignWindows(nil, 0)[0].Start, sliceSize: slice.End - slice.Start,
		merged: map[blockID]*backend.Table{}, scheduledFrom: model.MaxTimestamp, scheduledTo: model.MinTimestamp,
	}
}

// covers reports whether b, which may be nil, applies to a window or slice. It does not near the limits of time, where
// windows are shortened.
func (b *slidingBlocks) covers(w model.Window) bool {
	return b != nil && w.Start > model.MinTimestamp+b.size && w.End < model.EndOfGlobalWindow-b.size
}

func floorMod(t, n model.Timestamp) model.Timestamp { return (t%n + n) % n }

// windowEnds returns the ends of the first and the last window that contain slice s.
func (b *slidingBlocks) windowEnds(s model.Window) (first, last model.Timestamp) {
	last = s.Start - floorMod(s.Start-b.anchor, b.every) + b.size
	return last - (last-s.End)/b.every*b.every, last
}

func (b *slidingBlocks) windowEndingAt(end model.Timestamp) model.Window {
	return model.Window{Start: end - b.size, End: end}
}

// schedule queues the windows of slice s that have not fired, and skips those that other slices have queued.
func (b *slidingBlocks) schedule(s model.Window) {
	first, last := b.windowEnds(s)
	for end := first; end <= last; end += b.every {
		if b.scheduledFrom <= end && end <= b.scheduledTo {
			end = b.scheduledTo
		} else if end > b.g.watermark {
			b.g.enqueueWindow(b.windowEndingAt(end))
		}
	}
	if first <= b.scheduledTo && last >= b.scheduledFrom {
		first, last = min(first, b.scheduledFrom), max(last, b.scheduledTo)
	}
	b.scheduledFrom, b.scheduledTo = first, last
}

// sliceNumber returns the number of the slice that starts at the given time.
func (b *slidingBlocks) sliceNumber(start model.Timestamp) int64 {
	return int64((start - b.anchor) / b.sliceSize)
}

// mergeWindow merges the slices of w into the empty table into. It returns false if a slice is not fully in memory, or
// if the operator's running total is cheaper.
func (b *slidingBlocks) mergeWindow(w model.Window, into *backend.Table) bool {
	from, to := b.sliceNumber(w.Start), b.sliceNumber(w.End)
	if b.prefersRunningTotal(to - from) {
		b.reset()
		return false
	}
	if int64(len(b.merged)) > (to-from)/2 { // blocks without slices have no other occasion to be removed
		b.reset()
	}
	for from < to {
		shift := 0
		for next := shift + blockShift; from&(1<<next-1) == 0 && from+1<<next <= to; next += blockShift {
			shift = next
		}
		if _, ok := b.mergeBlock(blockID{shift, from >> shift}, into); !ok {
			return false
		}
		from += 1 << shift
	}
	return true
}

// prefersRunningTotal reports whether the running total is cheaper for a window with the given number of slices. The total
// visits every slice of each window. Blocks instead merge every key several times, with all values of its sets.
func (b *slidingBlocks) prefersRunningTotal(slices int64) bool {
	total := b.g.runningTotal
	if total == nil {
		return false
	}
	merged := int64(b.lastKeyCount + b.g.lastWindowValueCount)
	return 3*merged > slices || total.inUse() && 6*merged > slices // hysteresis avoids repeated rebuilds
}

// mergeBlock merges a block or slice into a table, and returns the number of accumulators that it has read.
func (b *slidingBlocks) mergeBlock(id blockID, into *backend.Table) (read int, ok bool) {
	t, known := b.merged[id]
	switch {
	case id.shift == 0:
		start := b.anchor + model.Timestamp(id.index)*b.sliceSize
		if t = b.g.unfiredSlices.Lookup(model.Window{Start: start, End: start + b.sliceSize}); t == nil || !t.FullyInMemory() {
			return 0, t == nil
		}
	case !known:
		t = backend.OpenTable(nil, backend.Declaration{}, b.g.acc.keys.Like(), b.g.acc.accs.Like())
		if read, ok = b.mergeParts(id, t); !ok {
			return 0, false
		}
		if b.merged[id] = nil; 2*t.Len() <= read {
			b.merged[id] = t
		}
	case t == nil:
		return b.mergeParts(id, into)
	}
	b.g.acc.tables.merge(into, t, nil)
	return t.Len(), true
}

func (b *slidingBlocks) mergeParts(id blockID, into *backend.Table) (read int, ok bool) {
	for i := range int64(1 << blockShift) {
		n, ok := b.mergeBlock(blockID{id.shift - blockShift, id.index<<blockShift + i}, into)
		if read += n; !ok {
			return 0, false
		}
	}
	return read, true
}

// discard removes the blocks that contain slice s.
func (b *slidingBlocks) discard(s model.Window) {
	if b == nil {
		return
	}
	for shift, n := blockShift, b.sliceNumber(s.Start); b.sliceSize<<shift <= b.size; shift += blockShift {
		delete(b.merged, blockID{shift, n >> shift})
	}
}

func (b *slidingBlocks) reset() {
	if b != nil {
		clear(b.merged)
	}
}
