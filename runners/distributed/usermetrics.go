package distributed

import (
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/util/usermetric"
	"github.com/millrace/millrace/runners"
)

// User metrics are reported as Beam metrics. A histogram is reported as one counter for its sum and one counter per
// bucket. The namespace of a bucket's counter ends in the bucket's index.
//
// Those metrics are for the cluster's own monitoring. The report uses copies that are named by position, because Flink's
// REST API would confuse names such as a.b and a_b.

const userMetricNamespace = "millrace.user"

func bucketNamespace(i int) string { return userMetricNamespace + "." + strconv.Itoa(i) }

// userMetric returns the name of a part of a copy: "value", "time" or the index of a bucket.
func userMetric(position int, part string) string {
	return "user" + strconv.Itoa(position) + "." + part
}

// addUserMetrics adds the changes in this process's user metrics since the last call to the bundle's metrics.
// Concurrent bundles share the user metrics, so one bundle may report another bundle's updates. Only the sum over all
// bundles is meaningful.
func addUserMetrics(r *bundleContext, transform string) {
	for position, m := range r.w.job.Plan.Pipeline.Metrics() {
		change, changed := m.TakeDelta()
		switch {
		case !changed:
		case m.Kind == usermetric.Gauge:
			now := time.Now()
			r.Gauge(transform, userMetricNamespace, m.Name).Set(now, change.Value)
			r.Gauge(transform, metricNamespace, userMetric(position, "value")).Set(now, change.Value)
			r.Gauge(transform, metricNamespace, userMetric(position, "time")).Set(now, now.UnixMicro())
		default:
			r.Counter(transform, userMetricNamespace, m.Name).Add(change.Value)
			r.Counter(transform, metricNamespace, userMetric(position, "value")).Add(change.Value)
			for i, n := range change.Counts {
				if n > 0 {
					r.Counter(transform, bucketNamespace(i), m.Name).Add(n)
					r.Counter(transform, metricNamespace, userMetric(position, strconv.Itoa(i))).Add(n)
				}
			}
		}
	}
}

// setUserMetrics replaces this process's metric values in reports with the values of the whole job.
func setUserMetrics(reports []runners.MetricReport, values metricValues) {
	for position := range reports {
		m := &reports[position]
		m.Value = values.sum(userMetric(position, "value"))
		for i := range m.Counts {
			m.Counts[i] = values.sum(userMetric(position, strconv.Itoa(i)))
		}

		// Only a gauge has times, and takes the latest value of any task.
		var newest int64
		for task, at := range values[userMetric(position, "time")] {
			if at > newest {
				newest = at
				m.Value = values[userMetric(position, "value")][task]
			}
		}
	}
}
