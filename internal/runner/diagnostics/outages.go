package diagnostics

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/runners"
)

// AttributeToOutages adds outages to the diagnostics of a job that [Analyzer.Analyze] does not observe. It does not modify
// others.
func (j *Analyzer) AttributeToOutages(now time.Time, outages []outage.Outage, others []runners.Diagnostic) []runners.Diagnostic {
	t := &analysisPass{Analyzer: j, Observation: Observation{Outages: outages}, now: now}
	return t.attributeToOutages(slices.Clone(others))
}

// attributeToOutages puts the outages before the other diagnostics, which they may have caused.
func (t *analysisPass) attributeToOutages(others []runners.Diagnostic) []runners.Diagnostic {
	var list []runners.Diagnostic
	for _, o := range t.Outages {
		list = append(list, runners.Diagnostic{
			Kind: runners.ServerUnavailable, Severity: runners.SeverityError, Subject: o.Subject, Stage: t.stageOf(o.Subject), Since: o.Since,
			What: "Results wait: the server of " + t.titleOfName(o.Subject) + " is unavailable",
			Why:  fmt.Sprintf("Requests have failed for %s, the last with `%s`.", formatDuration(max(0, t.now.Sub(o.Since))), flattenError(o.Err)),
			ToDo: []string{"Check the server, its address and the network. The job keeps retrying, and continues when the server responds."},
		})
	}
	if list == nil {
		return others
	}

	// These diagnostics would blame the producers or a slow stage for the pause.
	others = slices.DeleteFunc(others, func(f runners.Diagnostic) bool {
		return f.Kind == runners.WatermarkStalled || f.Kind == runners.FallsBehind || f.Kind == runners.ResultsLag
	})

	// A client may block until its server returns. A new process would block too, and would interrupt the inboxes.
	for i := range others {
		others[i].Stuck = false
	}
	return slices.Concat(list, others)
}

// flattenError returns the text of err on one line, because drivers put the cause on a later one.
func flattenError(err error) string {
	text := strings.ReplaceAll(err.Error(), "`", "'")
	return fmt.Sprintf("%.600s", strings.Join(strings.Fields(text), " "))
}
