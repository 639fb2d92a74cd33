package checkpointer

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
)

// logCautions reports the ways in which an upgrade can change rows that no comparison would show.
func (d *directorySaver) logCautions(from *checkpoint.Manifest) {
	if d.upgrade.Decision.IsUnchanged {
		return
	}
	for _, t := range from.Transforms {
		if len(t.Totals.Withheld) > 0 {
			d.Log.Warn("the program has changed while rows of a table are in quarantine; if an edit affects them, their retractions subtract results that were never added",
				"transform", t.Name, "to do", "if you have renamed this transform or edited its input, undo that until the rows are replaced")
		}
	}

	wasDescribed := slices.ContainsFunc(from.Transforms, func(t checkpoint.Transform) bool { return t.SQL != nil || t.Destination != nil })
	isDescribed := slices.ContainsFunc(d.Plan.Pipeline.Nodes(), func(n *model.Node) bool { return plan.OperatorOf(n) != nil || mirror.Of(n) != nil })
	if isDescribed && !wasDescribed {
		d.Log.Info("the state describes no SQL or mirror; if it is from release eaefd6e8 or earlier, a moved mirror is not detected, "+
			"and polled char(n) values and jsonb keys in ClickHouse keep their former texts", "to do", "see docs/operations/upgrading-millrace.md")
	}
}
