package source

import (
	"context"
	"slices"

	"github.com/millrace/millrace/model"
)

// A Folding source is a bounded source that can represent a large number of splits compactly. Checkpoints store that
// representation instead of the unstarted splits.
type Folding interface {
	// Fold returns a shorter list of splits that represents the given ones, which are consecutive in the order of
	// [Source.Splits]. It returns unrecognized splits unchanged, and does no I/O.
	Fold(splits []Split) []Split
	// Unfold returns, for each checkpointed split, the splits that it represents, or nil if it is not a split
	// range returned by Fold. It is called before [Movable.Moved] and [Source.Open], which never receive split ranges.
	Unfold(ctx context.Context, splits []Split) ([][]Split, error)
}

// Fold implements [Folding]. It has the wrapped source compact a list of unstarted splits for a checkpoint.
func (w sourceForwarder) Fold(splits []Split) []Split {
	f, ok := As[Folding](w.src)
	inner, fresh := unwrapSplits(splits)
	if !ok || !fresh {
		return splits
	}
	folded, _ := wrapNewSplits(f.Fold(inner), nil)
	return folded
}

// Unfold implements [Folding]. It has the wrapped source expand split ranges into the original splits.
func (w sourceForwarder) Unfold(ctx context.Context, splits []Split) ([][]Split, error) {
	f, ok := As[Folding](w.src)
	if !ok {
		return make([][]Split, len(splits)), nil
	}
	inner, _ := unwrapSplits(splits)
	unfolded, err := f.Unfold(ctx, inner)
	for i, list := range unfolded {
		if list != nil {
			unfolded[i], _ = wrapNewSplits(list, nil)
		}
	}
	return unfolded, err
}

// unwrapSplits returns the splits of the wrapped source, and whether none has a watermark yet. An invalid position
// becomes empty; Open reports the error.
func unwrapSplits(splits []Split) (inner []Split, fresh bool) {
	inner, fresh = slices.Clone(splits), true
	for i, split := range splits {
		latest, _, position, err := unwrapPosition(split.Position)
		inner[i].Position, fresh = position, fresh && err == nil && latest == model.MinTimestamp
	}
	return inner, fresh
}
