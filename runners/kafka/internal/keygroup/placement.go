package keygroup

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
)

// A placement maps the splits of a source to key groups, round-robin from the key group first. Sources start at different
// key groups, so that workers share many small sources as they share one large source.
//
// A split never moves, because its position is in the changelog of its key group.
type placement struct {
	spec          engine.SourceSpec
	first, splits int
}

// owner returns the key group of the nth split.
func (p placement) owner(n, groups int) int {
	if p.spec.Lockstep() || engine.MaxWatermarkDrift(p.spec) > 0 { // one reader must align the watermarks of all these splits, element by element
		return p.first
	}
	return (p.first + n) % groups
}

// firstKeyGroup returns the key group for the first split of a new source: the lowest of those with the fewest splits.
// Package assign spreads the lowest key groups evenly over the workers.
func firstKeyGroup(spec engine.SourceSpec, others []placement, groups int) int {
	if spec.Lockstep() { // key group 0 plays test scripts
		return 0
	}
	splits := make([]int, groups)
	for _, other := range others {
		// Bounded splits end, and would leave gaps between the unbounded ones.
		if other.spec.Bounded() != spec.Bounded() {
			continue
		}
		for n := range other.splits {
			splits[other.owner(n, groups)]++
		}
	}
	return slices.Index(splits, slices.Min(splits))
}

// placement is valid only in key group 0.
func (r *sourceReader) placement() placement {
	return placement{r.spec, r.saved.First, r.saved.Count}
}

func (g *Group) placements() (all []placement) {
	for _, s := range g.stages {
		if s.reader != nil {
			all = append(all, s.reader.placement())
		}
	}
	return all
}
