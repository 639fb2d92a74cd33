package distributed

import (
	"encoding/binary"
	"strconv"
	"strings"
	"time"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"

	"github.com/millrace/millrace/internal/util/usermetric"
	"github.com/millrace/millrace/runners"
)

// User metrics are reported as Beam metrics. A histogram is reported as one counter for its sum and one counter per
// bucket. The namespace of a bucket's counter ends in the bucket's index.

const userMetricNamespace = "millrace.user"

func bucketNamespace(i int) string { return userMetricNamespace + "." + strconv.Itoa(i) }

// addUserMetrics adds the changes in this process's user metrics since the last call to the bundle's metrics.
// Concurrent bundles share the user metrics, so one bundle may report another bundle's updates. Only the sum over all
// bundles is meaningful.
func addUserMetrics(r *bundleContext, transform string) {
	for _, m := range r.w.job.Plan.Pipeline.Metrics() {
		change, changed := m.TakeDelta()
		switch {
		case !changed:
		case m.Kind == usermetric.Gauge:
			r.Gauge(transform, userMetricNamespace, m.Name).Set(time.Now(), change.Value)
		default:
			r.Counter(transform, userMetricNamespace, m.Name).Add(change.Value)
			for i, n := range change.Counts {
				if n > 0 {
					r.Counter(transform, bucketNamespace(i), m.Name).Add(n)
				}
			}
		}
	}
}

// setUserMetrics replaces this process's metric values in reports with the values of the whole job.
func setUserMetrics(reports []runners.MetricReport, results *jobpb.MetricResults) {
	for i := range reports {
		m := &reports[i]
		m.Value = 0
		clear(m.Counts)
		var newest uint64
		for _, info := range reportedMetrics(results) {
			suffix, isUserMetric := strings.CutPrefix(info.GetLabels()["NAMESPACE"], userMetricNamespace)
			first, n := binary.Uvarint(info.GetPayload())
			if !isUserMetric || info.GetLabels()["NAME"] != m.Name || n <= 0 {
				continue
			}
			bucket, err := strconv.Atoi(strings.TrimPrefix(suffix, "."))
			switch {
			case m.Kind == usermetric.Gauge: // the payload is a time and a value
				if v, size := binary.Uvarint(info.GetPayload()[n:]); size > 0 && first >= newest {
					newest, m.Value = first, int64(v)
				}
			case suffix == "":
				m.Value += int64(first)
			case err == nil && bucket >= 0 && bucket < len(m.Counts):
				m.Counts[bucket] += int64(first)
			}
		}
	}
}
