package filesource

import (
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
)

// suspendedMetric is the gauge of the followed files that cannot be read until they are repaired.
const suspendedMetric = "suspended_files"

// DeclareMetrics is called when the source is added to a pipeline.
func (s *Files) DeclareMetrics(p *model.Pipeline) {
	if s.Bounded() {
		return
	}

	// All sources add to one gauge, which a metric.Gauge could only set.
	metric.NewGauge(p, suspendedMetric)
	for _, m := range p.Metrics() {
		if m.Name == suspendedMetric {
			s.suspended.Store(m)
		}
	}
}

func (f *fileFollower) countSuspended() (n int64) {
	for _, e := range f.Files {
		if e.Aside {
			n++
		}
	}
	return n
}

// reportSuspended sets the reader's share of the gauge.
func (f *fileFollower) reportSuspended(n int64) {
	if gauge := f.files.suspended.Load(); gauge != nil && n != f.reportedSuspended {
		gauge.Value.Add(n - f.reportedSuspended)
		gauge.Updated.Store(true)
	}
	f.reportedSuspended = n
}
