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
	// Unfold reverses Fold. For each checkpointed split, it returns the original splits that were folded into it, or nil
	// if Fold did not create that split. Unfold is called before [Movable.Moved] and [Source.Open], so those methods
	// never receive folded splits.
	Unfold(ctx context.Context, splits []Split) ([][]Split, error)
}

// Fold implements [Folding]. It has the wrapped source compact a list of unstarted splits for a checkpoint.
func (w sourceForwarder) Fold(splits []Split) []Split {
	f, ok := As[Folding](w.src)
	inner, noWatermarks := unwrapSplits(splits)
	if !ok || !noWatermarks {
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

// unwrapSplits converts splits to those of the wrapped source, and reports whether all of them are still without a
// watermark. An invalid position is replaced by an empty one; Open reports the error later.
func unwrapSplits(splits []Split) (inner []Split, noWatermarks bool) {
	inner, noWatermarks = slices.Clone(splits), true
	for i, split := range splits {
		latest, _, position, err := unwrapPosition(split.Position)
		inner[i].Position, noWatermarks = position, noWatermarks && err == nil && latest == model.MinTimestamp
	}
	return inner, noWatermarks
}
