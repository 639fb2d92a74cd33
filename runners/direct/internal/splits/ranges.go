package splits

import (
	"context"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// This file keeps checkpoints small when a [source.Folding] source has many splits. The list of unread splits is
// divided in advance into ranges, each with a compact encoding. Tasks take splits from the front of the list, so a
// checkpoint stores the first few unread splits individually and all later ones as ranges.

// minSplitsToCompact is the minimum number of splits for which checkpoints use split ranges. Shorter lists stay human-readable.
const minSplitsToCompact = 1000

// A SplitRange is a sequence of consecutive unread splits, in their compact checkpoint encoding.
type SplitRange struct {
	compactSplits []source.Split
	// remainingAtStart is the number of splits from the start of this range to the end of the list of unread splits.
	// splitCount is the number of splits in the range.
	remainingAtStart, splitCount int
}

func asRangeEncodingSource(n *model.Node) (source.Folding, bool) {
	spec := n.Spec.(engine.SourceSpec)
	f, ok := source.As[source.Folding](spec.Reads())
	return f, ok && !engine.ReadsSplitsConcurrently(spec)
}

// CompactUnreadSplits precomputes the compact checkpoint form of the splits that [NewAssignerFromListing] has found. It
// must be called before any task reads.
func (d *Assigner) CompactUnreadSplits() error {
	f, ok := asRangeEncodingSource(d.source)
	left := len(d.unstartedSplits)
	if !ok || left < minSplitsToCompact {
		return nil
	}
	err := engine.CallWithRecover(func() error {
		for row := range slices.Chunk(d.unstartedSplits, int(math.Sqrt(float64(left)))) {
			d.splitRanges = append(d.splitRanges, SplitRange{f.Fold(row), left, len(row)})
			left -= len(row)
		}
		return nil
	})
	if err != nil {
		return &model.SourceError{Transform: d.source.Name, Site: d.source.Site, Err: err}
	}
	return nil
}

// ExpandSplitRanges expands the compactly encoded split ranges of a checkpoint into individual splits. It also returns
// the ranges, for [CheckpointedSplits].
func ExpandSplitRanges(ctx context.Context, n *model.Node, saved []source.Split) (all []source.Split, ranges []SplitRange, err error) {
	f, ok := asRangeEncodingSource(n)
	if !ok {
		return saved, nil, nil
	}
	var unfolded [][]source.Split
	if err := engine.CallWithRecover(func() (err error) {
		unfolded, err = f.Unfold(ctx, saved)
		return err
	}); err != nil {
		return nil, nil, &model.SourceError{Transform: n.Name, Site: n.Site, Err: err}
	}
	for i, split := range saved {
		if i >= len(unfolded) || unfolded[i] == nil {
			all = append(all, split)
			continue
		}
		ranges = append(ranges, SplitRange{saved[i : i+1], -len(all), len(unfolded[i])})
		all = append(all, unfolded[i]...)
	}
	for i := range ranges {
		ranges[i].remainingAtStart += len(all)
	}
	return all, ranges, nil
}

// compactedUnreadSplits returns the unread splits in checkpoint form.
func (d *Assigner) compactedUnreadSplits() (list []source.Split) {
	left := d.unstartedSplits
	for _, f := range d.splitRanges {
		if before := len(left) - f.remainingAtStart; before >= 0 {
			list = append(append(list, left[:before]...), f.compactSplits...)
			left = left[before+f.splitCount:]
		}
	}
	return append(list, left...)
}
