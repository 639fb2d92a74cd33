package savepoints

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
)

// This file carries the records of mirrors between the two runners. Only the direct runner compares a mirror with its
// destination.

// describeMirrors adds the destinations to the manifest of a savepoint, so that its next program detects a moved mirror.
func describeMirrors(m *checkpoint.Manifest, pl *plan.Plan) {
	for _, in := range describe.Inputs(pl.Pipeline) {
		d := mirror.Of(in.Node)
		if d == nil || !in.IsFromTable() {
			continue
		}

		// Workers have not deleted the surplus rows of an exclusive table, so the direct runner still has to.
		record := compat.DescribeDestination(d)
		record.Exclusive = false
		m.Transforms[in.Node.ID].Destination = &record
	}
}

// UncomparedMirrors returns the sinks whose destinations the direct runner had yet to compare with their results, or has
// found to differ.
func (f *LocatedCheckpoint) UncomparedMirrors() (sinks []*model.Node) {
	for _, n := range f.plan.Pipeline.Nodes() {
		isPending := func(t checkpoint.Transform) bool {
			return t.Name == n.Name && t.Destination != nil && t.Destination.Unverified
		}
		if mirror.Of(n) != nil && slices.ContainsFunc(f.upgrade.Manifest().Transforms, isPending) {
			sinks = append(sinks, n)
		}
	}
	return sinks
}
