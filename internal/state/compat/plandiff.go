package compat

import (
	"slices"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/internal/upgrade/explain"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

var verdicts = map[upgrade.Verdict]runners.Verdict{
	upgrade.Kept: runners.Kept, upgrade.Migrated: runners.Migrated, upgrade.New: runners.New,
	upgrade.Dropped: runners.Dropped, upgrade.Refused: runners.Refused, upgrade.Rebuilt: runners.Rebuilt,
}

// SetChanges replaces the contents of a diff with the wording of a decision.
func SetChanges(diff *runners.PlanDiff, d upgrade.Decision) {
	diff.Changes = nil
	for _, c := range d.Changes {
		diff.Changes = append(diff.Changes, planChangeOf(c))
	}

	// Several transforms of SQL may have one title.
	diff.FromStreams = nil
	if len(d.FromStreams) > 0 {
		diff.FromStreams = slices.Compact(lists.Map(d.FromStreams, explain.Ref))
	}
}

func planChangeOf(c upgrade.Change) runners.PlanChange {
	out := runners.PlanChange{
		Verdict: verdicts[c.Verdict], What: string(c.What), Name: c.Name, Site: c.Site, Derived: c.Derived, Corrected: c.Corrected,
		Subject: explain.Note(c.Subject), Partial: explain.Note(c.Partial), Unverified: explain.Note(c.Unverified), Remedy: explain.Note(c.Remedy),
	}
	for _, detail := range c.Details {
		out.Details = append(out.Details, explain.Note(detail))
	}
	for _, loss := range c.Lost {
		out.Lost = append(out.Lost, runners.Loss(loss))
	}
	return out
}

// DescribePartial states which results of a partial transform are complete.
func DescribePartial(n *model.Node, p *checkpoint.Partial) string {
	return explain.Note(upgrade.PartialNote(upgrade.Partial(*p), describe.IsGlobal(n.Inputs[0])))
}
