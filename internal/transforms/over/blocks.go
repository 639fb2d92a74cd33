package over

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
)

// overBlocks caches accumulators of blocks of the elements that the watermark has passed, so that CombineOver does
// not add a whole frame again. It is filled on demand.
//
// It is not a tables.Tree, which aggregates one whole list with holes. A frame is any range of a list that loses elements at
// its front and gains late ones in its middle.
//
// If the frame is defined by Time, levels[l][i] aggregates each position p with p>>overBlockShift(l) == i. If it
// is defined by Window, position 0 starts a window, and levels[0][i] aggregates blocks 0 to i. The elements are then
// always added in order, so that rounding does not depend on which of them were late.
type overBlocks[A any] struct {
	offset int // position of overKey.Elements[0]
	levels [overLevels][]A
}

const (
	overLevels    = 8
	overLeafShift = 5 // large leaves save memory, and adding a value is cheaper than merging
	overFanShift  = 2
)

// overBlockShift returns the base-2 logarithm of the number of elements in a block of the given level.
func overBlockShift(level int) int { return overLeafShift + level*overFanShift }

// truncate discards the blocks that end after the given position.
func (b *overBlocks[A]) truncate(position int) {
	for l, level := range b.levels {
		if n := max(position, 0) >> overBlockShift(l); n < len(level) {
			clear(level[n:])
			b.levels[l] = level[:n]
		}
	}
}

// addUntil extends the aggregated range to the given index. The range must have no newer part.
func addUntil[V, A, O any](f *slidingAggregator[V, A, O], op *engine.Op, k *overKey[V, A, O], end int) {
	if end-f.end >= 2<<overLeafShift && f.retractor.Put == nil {
		x, ok := dofn.CellIndexOf(op).(*overIndex[V, A])
		if !ok {
			x = new(overIndex[V, A])
			dofn.SetCellIndex(op, x)
		}
		if f.mode == accumulateWindow {
			addPrefix(f, k, &x.blocks, end)
		} else {
			addBlocks(f, k, &x.blocks, end)
		}
	}
	for f.end < end {
		f.add(&k.Fold, k.Elements[f.end].Value)
	}
}

// addPrefix extends an empty range at the start of a window by the whole blocks before end.
func addPrefix[V, A, O any](f *slidingAggregator[V, A, O], k *overKey[V, A, O], b *overBlocks[A], end int) {
	if b.offset != -f.end {
		b.truncate(0)
		b.offset = -f.end
	}
	blocks := (end - f.end) >> overLeafShift
	n := min(blocks, len(b.levels[0]))
	if n > 0 {
		k.Fold.Sum = f.combiner.Merge(k.Fold.Sum, b.levels[0][n-1])
		f.end += n << overLeafShift
	}
	for range blocks - n {
		for range 1 << overLeafShift {
			f.add(&k.Fold, k.Elements[f.end].Value)
		}
		b.levels[0] = append(b.levels[0], f.combiner.Merge(f.combiner.New(), k.Fold.Sum))
	}
}

// addBlocks extends the range to end, each time by the largest block that fits.
func addBlocks[V, A, O any](f *slidingAggregator[V, A, O], k *overKey[V, A, O], b *overBlocks[A], end int) {
	if b.offset > len(k.Elements) { // most blocks cover discarded elements
		b.truncate(0)
		b.offset = 0
	}
	for f.end < end {
		position, level := f.end+b.offset, -1
		for size := 1 << overLeafShift; level+1 < overLevels && position&(size-1) == 0 && f.end+size <= end; size <<= overFanShift {
			level++
		}
		if level < 0 {
			f.add(&k.Fold, k.Elements[f.end].Value)
			continue
		}
		k.Fold.Sum = f.combiner.Merge(k.Fold.Sum, block(f, k, b, level, position>>overBlockShift(level)))
		f.end += 1 << overBlockShift(level)
	}
}

// block returns the accumulator of block i of a level. It first computes the missing blocks up to i.
func block[V, A, O any](f *slidingAggregator[V, A, O], k *overKey[V, A, O], b *overBlocks[A], level, i int) A {
	for n := len(b.levels[level]); n <= i; n++ {
		sum := f.combiner.New()
		switch first := n<<overBlockShift(level) - b.offset; {
		case first < 0: // no frame includes a discarded element
		case level == 0:
			for _, e := range k.Elements[first:][:1<<overLeafShift] {
				*f.currentInput = e.Value
				sum = f.combiner.Add(sum, e.Value)
			}
		default:
			for child := range 1 << overFanShift {
				sum = f.combiner.Merge(sum, block(f, k, b, level-1, n<<overFanShift+child))
			}
		}
		b.levels[level] = append(b.levels[level], sum)
	}
	return b.levels[level][i]
}
