package kafka_test

import (
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
	"github.com/millrace/millrace/transforms"
)

func TestUserMetricsReachTheWorkerReport(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.build = func(p *model.Pipeline) {
		results := metric.NewCounter(p, "results")
		w.write(transforms.Map(sums(p, w.feed), func(line string) string {
			results.Add(1)
			return line
		}))
	}
	m := w.start(nil)
	w.finish(m)
	report, _ := m.wait()
	// The function runs again after an aborted transaction, so the counter may be higher.
	if got, want := report.Metric("results").Value, int64(len(w.results())); got < want || want == 0 {
		t.Errorf("the counter is %d for %d results", got, want)
	}
}
