package streamtest

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/util/usermetric"
	"github.com/millrace/millrace/model"
)

// WantMetric asserts the value of a metric after [Run]: a counter's total, a gauge's last value, or the sum of a
// histogram's observations.
func WantMetric(t testing.TB, p *model.Pipeline, name string, want int64) {
	t.Helper()
	if m := findMetric(t, p, name); m != nil && m.Value.Load() != want {
		t.Errorf("the %s %q is %d, want %d", m.Kind, name, m.Value.Load(), want)
	}
}

// WantHistogram asserts the number of observations in each bucket of a histogram after [Run]. The last bucket has the
// values above all bounds.
func WantHistogram(t testing.TB, p *model.Pipeline, name string, want ...int64) {
	t.Helper()
	if m := findMetric(t, p, name); m != nil && !slices.Equal(m.Snapshot().Counts, want) {
		t.Errorf("the %s %q has bucket counts %v for bucket bounds %v, want %v", m.Kind, name, m.Snapshot().Counts, m.Bounds, want)
	}
}

func findMetric(t testing.TB, p *model.Pipeline, name string) *usermetric.Metric {
	t.Helper()
	var names []string
	for _, m := range p.Metrics() {
		if m.Name == name {
			return m
		}
		names = append(names, m.Name)
	}
	t.Errorf("the pipeline has no metric %q; it has %q", name, names)
	return nil
}
