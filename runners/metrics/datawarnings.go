package metrics

import (
	"slices"

	"github.com/millrace/millrace/runners"
)

// exportDataWarnings exports a gauge beside each counter, because a series that begins at 1 shows no increase.
func (s sampleWriter) exportDataWarnings(r runners.Report) {
	for _, w := range r.DataWarnings {
		isActive := slices.ContainsFunc(r.Findings, func(f runners.Diagnostic) bool {
			return f.Kind == runners.DataWarning && f.Subject == w.Code
		})
		s.add(dataWarnings, float64(w.Count), w.Code, w.Effect)
		s.addBool(dataWarningActive, isActive, w.Code, w.Effect)
		s.addTime(dataWarningTime, w.Last, w.Code, w.Effect)
	}
}
