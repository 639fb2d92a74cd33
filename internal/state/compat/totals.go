package compat

import (
	"slices"

	"github.com/millrace/millrace/internal/runner/totals"
	"github.com/millrace/millrace/internal/state/checkpoint"
)

// Totals returns the checkpointed lifetime element counts of the transforms that are still in the pipeline.
func (f *RestorePlan) Totals() totals.ByTransform {
	all := totals.ByTransform{}
	for _, now := range f.Transforms {
		if saved := f.transform(now.Name); saved != nil && saved.Kind == now.Kind {
			all.Add(now.Name, totals.Total(saved.Totals))
		}
	}

	// A loss outlives the transform that holds its record.
	if f.From != nil {
		for _, saved := range f.From.Transforms {
			f.AddLosses(all, saved.Totals.Lost)
		}
	}
	return all
}

// AddLosses adds the times of losses to the totals of a transform that a new checkpoint contains.
func (f *RestorePlan) AddLosses(all totals.ByTransform, losses map[string]int64) {
	if len(f.Transforms) > 0 {
		all.Add(f.Transforms[0].Name, totals.Total{Lost: losses})
	}
}

// TransformsWithTotals returns a copy of f.Transforms, for a new checkpoint, with the Totals fields set to the given
// element counts.
func (f *RestorePlan) TransformsWithTotals(all totals.ByTransform) []checkpoint.Transform {
	list := slices.Clone(f.Transforms)
	for i := range list {
		list[i].Totals = checkpoint.Totals(all[list[i].Name])
	}
	return list
}

// SavedTotals returns the element counts in the checkpoint.
func (u *Upgrade) SavedTotals() totals.ByTransform {
	all := totals.ByTransform{}
	for _, saved := range u.manifest.Transforms {
		all.Add(saved.Name, totals.Total(saved.Totals))
	}
	return all
}
