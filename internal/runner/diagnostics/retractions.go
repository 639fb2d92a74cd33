package diagnostics

import (
	"fmt"
	"iter"
	"log/slog"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// This file reports retractions that arrive after their windows have expired, and pipelines in which they are likely.

const windowedTableWarning = "a table is aggregated in windows, so a row that changes after its window has expired keeps its old value in the result"

// WarnWindowedTables logs each aggregation of an unbounded table in windows. Runners call it at startup. Such a
// pipeline is not a construction error, because it is correct if rows stop changing in time.
func WarnWindowedTables(p *model.Pipeline, log *slog.Logger) {
	for n, window := range windowedTableAggregations(p) {
		log.Warn(windowedTableWarning, "transform", n.Name, "at", n.Site.String(),
			"to do", windowedTableAdvice(window)+"; if no row changes that late, give the aggregation model.ExpectDrops")
	}
}

// windowedTableAggregations yields each aggregation of an unbounded table in windows, and its Window transform. It omits
// aggregations whose drops the program receives or expects.
func windowedTableAggregations(p *model.Pipeline) iter.Seq2[*model.Node, *model.Node] {
	return func(yield func(n, window *model.Node) bool) {
		for _, n := range p.Nodes() {
			if !n.Traits.AwaitsWindows || acceptsDrops(n) {
				continue
			}
			if window := tableWindowOf(n); window != nil && window.Outputs[0].Unbounded && !yield(n, window) {
				return
			}
		}
	}
}

// tableWindowOf returns the Window transform that assigns the rows of a table to the windows of n's input. It returns nil
// if there is none, or if another aggregation lies between the two.
func tableWindowOf(n *model.Node) *model.Node {
	for _, c := range n.Inputs {
		switch from := c.Producer; {
		case from.Traits.WindowsTable:
			return from
		case c.Windowing.TakenBack != nil && !from.Traits.AwaitsWindows && !from.Traits.Rewindows:
			if window := tableWindowOf(from); window != nil {
				return window
			}
		}
	}
	return nil
}

func windowedTableAdvice(window *model.Node) string {
	return fmt.Sprintf("remove %s (%v), and put a time bucket in the key (see docs/guide/tables.md)", window.Name, window.Site)
}

// droppedRetractionAdvice returns the remedy for the retractions that n drops.
func droppedRetractionAdvice(n *model.Node) string {
	if window := tableWindowOf(n); window != nil {
		return windowedTableAdvice(window)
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
