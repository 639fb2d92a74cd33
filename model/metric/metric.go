// Package metric provides counters, gauges and histograms that user code updates, like Beam's Metrics and Flink's
// metric groups. They appear in the job's report, on the status page and in Prometheus, on all runners.
//
// Declare a metric while the pipeline is built, and update it from any function. Updates are safe for concurrent use
// and do not allocate.
//
// Metrics are not part of checkpoints. They start at 0 in each process, and count an element again if it is processed
// again after a failure. For an exact number, use an aggregation. See docs/operations/user-metrics.md.
package metric

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/util/usermetric"
	"github.com/millrace/millrace/model"
)

// A Counter is a total that only increases. Create one with [NewCounter].
type Counter struct{ m *usermetric.Metric }

// NewCounter declares a counter. All declarations of a name in p share one value.
func NewCounter(p *model.Pipeline, name string) Counter {
	return Counter{declareMetric(p, usermetric.New(name, usermetric.Counter, nil))}
}

// Inc adds 1.
func (c Counter) Inc() { c.m.Value.Add(1) }

// Add adds n. It panics if n is negative, because Prometheus would interpret the decrease as a restart.
func (c Counter) Add(n int64) {
	if n < 0 {
		panic("metric: Counter.Add was called with a negative number; use a Gauge for a value that can decrease")
	}
	c.m.Value.Add(n)
}

// A Gauge holds the value that was set last. Create one with [NewGauge].
type Gauge struct{ m *usermetric.Metric }

// NewGauge declares a gauge. All declarations of a name in p share one value.
func NewGauge(p *model.Pipeline, name string) Gauge {
	return Gauge{declareMetric(p, usermetric.New(name, usermetric.Gauge, nil))}
}

// Set replaces the value.
func (g Gauge) Set(v int64) {
	g.m.Value.Store(v)
	if !g.m.Updated.Load() {
		g.m.Updated.Store(true)
	}
}

// A Histogram counts values in buckets, and sums them. Create one with [NewHistogram].
type Histogram struct{ m *usermetric.Metric }

// maxHistogramBounds limits the number of Prometheus series of a histogram.
const maxHistogramBounds = 100

// NewHistogram declares a histogram with a bucket for each of 1 to 100 increasing, inclusive upper bounds, and one for
// larger values. All declarations of a name in p share one histogram.
func NewHistogram(p *model.Pipeline, name string, bounds ...int64) Histogram {
	return Histogram{declareMetric(p, usermetric.New(name, usermetric.Histogram, bounds))}
}

// Observe adds a value.
func (h Histogram) Observe(v int64) {
	i, _ := slices.BinarySearch(h.m.Bounds, v)
	h.m.Value.Add(v)
	h.m.Counts[i].Add(1)
}

// declareMetric adds m to p and returns m. If p already has an identical metric, it returns the existing one instead.
func declareMetric(p *model.Pipeline, m *usermetric.Metric) *usermetric.Metric {
	err := validateMetric(m)
	for _, other := range p.Metrics() {
		switch {
		case other.Name != m.Name:
		case other.Kind != m.Kind:
			err = fmt.Errorf("%q is already the name of a %s; choose another name", m.Name, other.Kind)
		case !slices.Equal(other.Bounds, m.Bounds):
			err = fmt.Errorf("%q is already declared with the bounds %v; use the same bounds, or another name", m.Name, other.Bounds)
		default:
			return other
		}
	}
	if err != nil {
		p.Fail(model.UserSite(), "metric", err)
	} else {
		p.AddMetric(m)
	}
	return m
}

func validateMetric(m *usermetric.Metric) error {
	if m.Name == "" {
		return errors.New(`the name is empty; give the metric a name such as "malformed_orders"`)
	}
	increasing := slices.IsSorted(m.Bounds) && len(slices.Compact(slices.Clone(m.Bounds))) == len(m.Bounds)
	if m.Kind == usermetric.Histogram && (len(m.Bounds) == 0 || len(m.Bounds) > maxHistogramBounds || !increasing) {
		return fmt.Errorf("the histogram %q needs 1 to %d increasing bounds, such as 10, 100, 1000; it has %v", m.Name, maxHistogramBounds, m.Bounds)
	}
	return nil
}
