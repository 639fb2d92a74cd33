package metric_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/metrics"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// pipelineWithMetrics returns a pipeline that records the numbers 1 to 1,000.
func pipelineWithMetrics() *model.Pipeline {
	p := new(model.Pipeline)
	var numbers []int64
	for n := range int64(1000) {
		numbers = append(numbers, n+1)
	}
	total, again := metric.NewCounter(p, "total"), metric.NewCounter(p, "total")
	level, sizes := metric.NewGauge(p, "level"), metric.NewHistogram(p, "a \"size\"", 10, 100)
	transforms.Map(transforms.CreateList(p, numbers), func(n int64) int64 {
		total.Inc()
		again.Add(2)
		level.Set(-7)
		sizes.Observe(n)
		return n
	})
	return p
}

func TestEachTestRunStartsAtZero(t *testing.T) {
	p := pipelineWithMetrics()
	for range 2 {
		streamtest.Run(t, p, streamtest.Parallelism(4))
		streamtest.WantMetric(t, p, "total", 3000)
		streamtest.WantMetric(t, p, "level", -7)
		streamtest.WantMetric(t, p, "a \"size\"", 500500)
		streamtest.WantHistogram(t, p, "a \"size\"", 10, 90, 900)
	}
}

func TestPrometheusExport(t *testing.T) {
	report, err := direct.Runner{}.Run(t.Context(), pipelineWithMetrics())
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	metrics.Handler(func() runners.Report { return report }).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	for _, want := range []string{
		`millrace_user_events_total{name="total"} 3000`,
		`millrace_user_value{name="level"} -7`,
		`millrace_user_distribution_bucket{name="a \"size\"",le="100"} 100`,
		`millrace_user_distribution_count{name="a \"size\""} 1000`,
		`millrace_user_distribution_sum{name="a \"size\""} 500500`,
	} {
		if !strings.Contains(w.Body.String(), want+"\n") {
			t.Errorf("the scrape lacks %s:\n%s", want, w.Body)
		}
	}
}

func TestUpdatesDoNotAllocate(t *testing.T) {
	var p model.Pipeline
	c, g, h := metric.NewCounter(&p, "c"), metric.NewGauge(&p, "g"), metric.NewHistogram(&p, "h", 1, 2, 3)
	if n := testing.AllocsPerRun(100, func() { c.Inc(); c.Add(2); g.Set(1); h.Observe(2) }); n != 0 {
		t.Errorf("%v allocations per update", n)
	}
}
