package distributed

import (
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/datawarning"
)

// Workers report their data warnings as one counter for each code. Its name has dots for the hyphens, as Flink requires.

const dataWarningMetricPrefix = "warning."

// addDataWarnings adds this process's new data warnings to the bundle's metrics.
func addDataWarnings(r *bundleContext, transform string) {
	for code, n := range r.w.dataWarnings.TakeDeltas() {
		r.Counter(transform, metricNamespace, dataWarningMetricPrefix+strings.ReplaceAll(code, "-", ".")).Add(n)
	}
}

// A dataWarningTotals sums the data warnings of all workers and attempts. Flink resets the metrics at each restart.
type dataWarningTotals struct {
	registry   datawarning.Registry
	lastCounts map[string]int64 // by the name of the metric
}

func (d *dataWarningTotals) update(now time.Time, values metricValues) {
	counts := map[string]int64{}
	for name := range values {
		code, isWarning := strings.CutPrefix(name, dataWarningMetricPrefix)
		if !isWarning {
			continue
		}
		counts[name] = values.sum(name)
		added := counts[name] - d.lastCounts[name]
		if added < 0 { // the job has restarted
			added = counts[name]
		}
		if added > 0 {
			d.registry.Record(strings.ReplaceAll(code, ".", "-"), added, now)
		}
	}
	d.lastCounts = counts
}
