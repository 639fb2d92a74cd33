package source

import (
	"context"
	"slices"

	"github.com/millrace/millrace/model"
)

// A Folding source is a bounded one that may have very many splits, and can say in few bytes which
// they are. A checkpoint then stores that in place of the splits that are not begun.
type Folding interface {
	// Fold returns fewer splits that stand for the given ones. Those follow each other as
	// [Source.Splits] has returned them. A split that Fold does not know stays as it is. Fold does no I/O.
	Fold(splits []Split) []Split
	// Unfold returns, for each split of a checkpoint, the splits that it stands for, or nil if Fold did not
	// make it. It comes before [Movable.Moved] and [Source.Open], which get no folded split.
	Unfold(ctx context.Context, splits []Split) ([][]Split, error)
}

// Fold implements [Folding].
func (w wrapped) Fold(splits []Split) []Split {
	f, ok := As[Folding](w.src)
	inner, fresh := unwrapAll(splits)
	if !ok || !fresh {
		return splits
	}
	folded, _ := begun(f.Fold(inner), nil)
	return folded
}

// Unfold implements [Folding].
func (w wrapped) Unfold(ctx context.Context, splits []Split) ([][]Split, error) {
	f, ok := As[Folding](w.src)
	if !ok {
		return make([][]Split, len(splits)), nil
	}
	inner, _ := unwrapAll(splits)
	unfolded, err := f.Unfold(ctx, inner)
	for i, list := range unfolded {
		if list != nil {
			unfolded[i], _ = begun(list, nil)
		}
	}
	return unfolded, err
}

// unwrapAll returns the splits of the wrapped source, and whether none has a watermark yet. A position
// that cannot be unwrapped becomes empty; Open says what is wrong with it.
func unwrapAll(splits []Split) (inner []Split, fresh bool) {
	inner, fresh = slices.Clone(splits), true
	for i, split := range splits {
		latest, _, position, err := unwrapPosition(split.Position)
		inner[i].Position, fresh = position, fresh && err == nil && latest == model.MinTimestamp
	}
	return inner, fresh
}
