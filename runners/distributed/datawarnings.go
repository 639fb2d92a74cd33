package distributed

import (
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/datawarning"
)

// Workers report each code of their data warnings as two metrics. The names have dots for the hyphens, as Flink requires.
const (
	// dataWarningMetricPrefix begins the name of the counter of reports.
	dataWarningMetricPrefix = "warning."
	// warningTimeMetricPrefix begins the name of the gauge with the Unix time of the last report. A count shows neither
	// a renewal, nor a restored loss, nor the age of a report that preceded the submitting process.
	warningTimeMetricPrefix = "warned."
)

// addDataWarnings adds this process's data warnings to the metrics of a bundle that is ending.
func (r *bundleContext) addDataWarnings() {
	if r.warningTransform == "" {
		return
	}
	for code, n := range r.w.dataWarnings.TakeDeltas() {
		r.Counter(r.warningTransform, metricNamespace, dataWarningMetricPrefix+metricSuffixOf(code)).Add(n)
	}
	if !r.w.unbounded { // as in setGroupGauge
		return
	}
	for _, s := range r.w.dataWarnings.List() {
		r.Gauge(r.warningTransform, metricNamespace, warningTimeMetricPrefix+metricSuffixOf(s.Code)).Set(time.Now(), s.Last.Unix())
	}
}

func metricSuffixOf(code string) string { return strings.ReplaceAll(code, "-", ".") }

func codeOf(metricSuffix string) string { return strings.ReplaceAll(metricSuffix, ".", "-") }

// A dataWarningTotals sums the data warnings of all workers and attempts. Flink resets the metrics of a task when it
// restarts the task.
type dataWarningTotals struct {
	registry   datawarning.Registry
	lastCounts metricValues
}

func (d *dataWarningTotals) update(now time.Time, values metricValues) {
	counts := metricValues{}
	for name, byTask := range values {
		if suffix, isTime := strings.CutPrefix(name, warningTimeMetricPrefix); isTime {
			for _, second := range byTask {
				d.registry.Record(codeOf(suffix), 0, time.Unix(second, 0))
			}
		}
		if suffix, isCount := strings.CutPrefix(name, dataWarningMetricPrefix); isCount {
			for task, count := range byTask {
				counts.add(name, task, count)
				d.addCount(codeOf(suffix), d.lastCounts[name][task], count, reportTime(now, values, suffix, task))
			}
		}
	}
	d.lastCounts = counts
}

func (d *dataWarningTotals) addCount(code string, before, count int64, at time.Time) {
	if count < before { // the task has restarted
		before = 0
	}
	if count > before {
		d.registry.Record(code, count-before, at)
	}
}

// reportTime returns the time of a task's last report, or now if the task has no gauge, as in a bounded job.
func reportTime(now time.Time, values metricValues, suffix, task string) time.Time {
	if second := values[warningTimeMetricPrefix+suffix][task]; second > 0 {
		return time.Unix(second, 0)
	}
	return now
}
