package diagnostics

import (
	"cmp"
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// This file reports retractions that equal no element of the transform that receives them.

func describeUpstreamFunctions(n *model.Node) string {
	return cmp.Or(engine.DescribeUpstreamFunctions(n), "none; the transform may have started after the retracted elements were emitted")
}

// unmatchedRetractionDiagnostics reports the unmatched retractions of this attempt. They are a warning, because the
// engine fails the job where they prove a wrong result.
func (t *analysisPass) unmatchedRetractionDiagnostics() (list []runners.Diagnostic) {
	for _, x := range t.Report.Unmatched {
		stage := t.stageOf(x.Name)
		head := t.plan.Stages[stage].Head
		list = append(list, runners.Diagnostic{
			Kind: runners.RetractionsUnmatched, Severity: runners.SeverityWarning, Subject: x.Name, Stage: stage,
			What: "Results may be wrong: retractions match no element of " + displayName(head),
			Why: fmt.Sprintf("It has received %d such retractions since the job last started. A function gave one result for a row, and another for its retraction. Upstream functions: %s.",
				x.Retractions, describeUpstreamFunctions(head)),
			ToDo: []string{"For " + t.nameWithLocation(x.Name) + ", " + engine.UnmatchedRetractionAdvice + "."},
		})
	}
	return list
}
