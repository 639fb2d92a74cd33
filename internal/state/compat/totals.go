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
	return all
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
