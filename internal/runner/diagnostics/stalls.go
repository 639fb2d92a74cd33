package diagnostics

import (
	"slices"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/runners"
)

// attributeToStalls makes an open transaction the cause in the diagnostics that would otherwise blame event times or a
// slow stage. A hanging transaction replaces those diagnostics. A transaction that is merely long only explains a
// stalled watermark.
func (t *analysisPass) attributeToStalls(list []runners.Diagnostic) []runners.Diagnostic {
	hanging := slices.DeleteFunc(slices.Clone(t.Stalls), func(s stalls.Stall) bool { return !s.Hangs })
	if len(hanging) == 0 {
		for i := range list {
			if f := &list[i]; f.Kind == runners.WatermarkStalled && len(t.Stalls) > 0 {
				f.What, f.Why, f.ToDo = t.Stalls[0].What, t.Stalls[0].Why, []string{t.Stalls[0].ToDo}
			}
		}
		return list
	}
	s := hanging[0]
	if len(hanging) > 1 {
		s.Why += " Hanging transactions also block " + plural.Format(len(hanging)-1, "other partition") + "."
	}
	t.Report.Holds = nil
	list = slices.DeleteFunc(list, func(f runners.Diagnostic) bool {
		return f.Kind == runners.WatermarkStalled || f.Kind == runners.FallsBehind || f.Kind == runners.ResultsLag
	})
	return slices.Insert(list, 0, runners.Diagnostic{Kind: runners.TransactionHangs, Severity: runners.SeverityError, Stage: -1, What: s.What, Why: s.Why, ToDo: []string{s.ToDo}})
}
