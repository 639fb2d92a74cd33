package diagnostics

import (
	"strings"

	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/runners"
)

// DataWarnings returns the contents of a registry for a report.
func DataWarnings(r *datawarning.Registry) (list []runners.DataWarningReport) {
	for _, s := range r.List() {
		list = append(list, runners.DataWarningReport{Code: s.Code, Effect: s.Effect, Count: s.Count, Last: s.Last, Example: s.Example})
	}
	return list
}

var effectSummaries = map[string]string{
	datawarning.Lost:     "Rows are lost",
	datawarning.Changed:  "Rows are changed",
	datawarning.HeldBack: "Rows are held back",
	datawarning.AtRisk:   "Rows may be lost, repeated or misread",
}

// dataWarningDiagnostics returns a diagnostic for each recently reported code. Its severity is a warning even for a
// loss, because the job still produces results, and because these diagnostics have their own alert.
func (t *analysisPass) dataWarningDiagnostics() (list []runners.Diagnostic) {
	for _, w := range t.Report.DataWarnings {
		if t.now.Sub(w.Last) >= datawarning.FindingPeriod(w.Effect) {
			continue
		}
		definition := datawarning.Lookup(w.Code)
		list = append(list, runners.Diagnostic{
			Kind: runners.DataWarning, Severity: runners.SeverityWarning, Subject: w.Code, Stage: -1, Since: w.Last,
			What: effectSummaries[w.Effect] + ": " + w.Code,
			Why:  definition.Cause + " " + t.describeReports(w),
			ToDo: []string{definition.Remedy},
		})
	}
	return list
}

func (t *analysisPass) describeReports(w runners.DataWarningReport) string {
	last := t.formatClockTime(w.Last)
	if w.Count == 0 {
		return "An earlier process reported it at " + last + ", and its log has the details."
	}
	text := "It was reported " + plural.Format(int(w.Count), "time") + ", and last seen at " + last + "."
	if w.Example == "" {
		return text + " The logs of the workers have the details."
	}
	return text + " The latest log line is `" + strings.ReplaceAll(w.Example, "`", "'") + "`."
}
