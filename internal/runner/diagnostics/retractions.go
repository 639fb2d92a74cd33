package diagnostics

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// This file reports retractions that arrive after their windows have expired, and pipelines in which they are likely.

// explainWindowedTables returns a warning for each aggregation of an unbounded table in windows. Such a pipeline is not a
// construction error, because it is correct if rows stop changing in time.
func explainWindowedTables(p *model.Pipeline) string {
	var b strings.Builder
	for _, n := range p.Nodes() {
		if !engine.ForbidsLateRetractions(n) {
			continue
		}
		if window := engine.TableWindowOf(n); window.Outputs[0].Unbounded {
			fmt.Fprintf(&b, "\nwarning: %s (%v): a table is aggregated in windows, so the job fails if a row changes after its window has expired; %s\n",
				n.Name, n.Site, engine.WindowedTableAdvice(window))
		}
	}
	return b.String()
}

// droppedRetractionAdvice returns the remedy for the retractions that n drops.
func droppedRetractionAdvice(n *model.Node) string {
	if window := engine.TableWindowOf(n); window != nil {
		return engine.WindowedTableAdvice(window)
	}
	return "give its windows at least the Lateness of the upstream aggregation, and a trigger that does not finish"
}

// droppedRetractionDiagnostics reports the retractions dropped in this attempt. The diagnostic is an error for a minute
// after a drop. It then remains as a warning, because the results do not recover.
func (t *analysisPass) droppedRetractionDiagnostics() (list []runners.Diagnostic) {
	before := t.sampleOlderThan(time.Minute).aggregationReports
	for i, g := range t.Report.Groupings {
		if g.DroppedRetractions == 0 {
			continue
		}
		stage := t.stageOf(g.Name)
		head := t.plan.Stages[stage].Head
		if hasLateDataOutput(head) {
			continue
		}
		f := runners.Diagnostic{
			Kind: runners.RetractionsDropped, Severity: runners.SeverityWarning, Subject: g.Name, Stage: stage,
			What: "Results may be wrong: retractions arrive too late for " + displayName(head),
			Why:  fmt.Sprintf("It has dropped %d since the job last started. A result that includes a retracted value keeps that value.", g.DroppedRetractions),
			ToDo: []string{"For " + t.nameWithLocation(g.Name) + ", " + droppedRetractionAdvice(head) + "."},
		}
		if g.DroppedRetractions > before[i].DroppedRetractions {
			f.Severity = runners.SeverityError
		}
		list = append(list, f)
	}
	return list
}
