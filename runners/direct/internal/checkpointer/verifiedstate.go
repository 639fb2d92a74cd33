package checkpointer

import (
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/model"
)

// This file finds the transforms that may receive an unmatched retraction although all functions are deterministic.

// A nodeSet holds transforms.
type nodeSet map[*model.Node]bool

func (s nodeSet) excludes(n *model.Node) bool { return !s[n] }

// unverifiedState returns the transforms whose restored state may differ from that of a run from scratch, and all
// transforms downstream of them.
func (d *directorySaver) unverifiedState() nodeSet {
	from := d.restorePlan.From
	if from == nil {
		return nil
	}

	names := map[string]bool{}
	hasQuarantinedRows := false
	for _, t := range from.Transforms {
		hasQuarantinedRows = hasQuarantinedRows || len(t.Totals.Withheld) > 0
	}
	for _, c := range d.upgrade.Decision.Changes {
		// An unchanged program with a function that is not deterministic has this note, and must fail again.
		isUnverified := c.Unverified != nil && c.Unverified.Reason != upgrade.IgnoredDifference
		if isUnverified || c.Partial != nil {
			names[upgrade.TransformOf(c.Name)] = true
			names[c.Name] = true
		}
	}

	// Each transform follows its producers in this list.
	unverified := nodeSet{}
	for _, n := range d.Plan.Pipeline.Nodes() {
		outcome := d.upgrade.Decision.Outcomes[n.ID]
		unverified[n] = hasQuarantinedRows || names[n.Name] || outcome.Partial != nil || outcome.HasZonedTimes
		for _, c := range n.Inputs {
			unverified[n] = unverified[n] || unverified[c.Producer]
		}
	}
	return unverified
}
