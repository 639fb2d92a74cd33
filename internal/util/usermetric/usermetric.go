// Package usermetric holds the values of the metrics that a pipeline declares. Package model/metric updates them, and
// the runners read them.
//
// The invariant: an update is a few atomic operations. It never blocks or allocates.
package usermetric

import (
	"slices"
	"sync"
	"sync/atomic"
)

// The kinds of metrics. They appear in reports.
const (
	Counter   = "counter"
	Gauge     = "gauge"
	Histogram = "histogram"
)

// A Metric is a counter, a gauge or a histogram.
type Metric struct {
	Name, Kind string
	// Bounds are the inclusive upper bounds of all but the last bucket of a histogram.
	Bounds []int64
	// Value is a counter's total, a gauge's last value, or the sum of a histogram's observations.
	Value atomic.Int64
	// Updated is set while a gauge has a value that TakeDelta has not returned.
	Updated atomic.Bool
	// Counts holds the number of observations in each bucket of a histogram.
	Counts []atomic.Int64

	mu        sync.Mutex
	lastTaken Snapshot // the totals as of the last TakeDelta
}

// New returns a metric with the value 0.
func New(name, kind string, bounds []int64) *Metric {
	m := &Metric{Name: name, Kind: kind, Bounds: slices.Clone(bounds)}
	if kind == Histogram {
		m.Counts = make([]atomic.Int64, len(bounds)+1)
	}
	m.lastTaken = m.Snapshot()
	return m
}

// A Snapshot is a copy of the Value and Counts fields of a [Metric].
type Snapshot struct {
	Value  int64
	Counts []int64
}

// Snapshot returns the current values. A concurrent observation may be in the sum and not yet in its bucket.
func (m *Metric) Snapshot() Snapshot {
	s := Snapshot{Value: m.Value.Load()}
	for i := range m.Counts {
		s.Counts = append(s.Counts, m.Counts[i].Load())
	}
	return s
}

// TakeDelta returns the increase since the previous call or, for a gauge, the value. It reports whether anything has
// changed.
func (m *Metric) TakeDelta() (change Snapshot, changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.Kind == Gauge {
		changed = m.Updated.Swap(false)
		return m.Snapshot(), changed
	}
	now := m.Snapshot()
	change.Value = now.Value - m.lastTaken.Value
	changed = change.Value != 0
	for i, n := range now.Counts {
		change.Counts = append(change.Counts, n-m.lastTaken.Counts[i])
		changed = changed || n != m.lastTaken.Counts[i]
	}
	m.lastTaken = now
	return change, changed
}

// Restore sets the metric back to a snapshot. No job may be updating it.
func (m *Metric) Restore(s Snapshot) {
	m.Value.Store(s.Value)
	for i, n := range s.Counts {
		m.Counts[i].Store(n)
	}
}

// Reset sets the metric to 0. No job may be updating it.
func (m *Metric) Reset() {
	m.Value.Store(0)
	m.Updated.Store(false)
	for i := range m.Counts {
		m.Counts[i].Store(0)
	}
	m.lastTaken = m.Snapshot()
}
