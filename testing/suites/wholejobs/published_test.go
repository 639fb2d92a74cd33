package wholejobs

import (
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func latestAmounts(p *model.Pipeline) error {
	refunds := metric.NewCounter(p, "refunds")
	sizes := metric.NewHistogram(p, "cents", 5)
	sales := transforms.Filter(readAmounts(p), func(a amount) bool {
		if a.Value < 0 {
			refunds.Inc()
			return false
		}
		sizes.Observe(a.Value)
		return true
	})
	queries.Publish(transforms.Table(sales), "latest")
	return nil
}

func TestAScriptReadsMetricsAndTables(t *testing.T) {
	streamtest.RunJob(t, latestAmounts, func(job *streamtest.Job) {
		orders := streamtest.ReplaceRawSource(job, "orders", 1)
		latest := streamtest.Published[string, int64](job, "latest")

		orders.Send(0, order("north", 5, 0), order("north", 7, 1), order("south", -1, 1))
		latest.Want(t, amount{Key: "north", Value: 7})
		job.WantMetric(t, "refunds", 1)
		job.WantHistogram(t, "cents", 1, 1)

		job.Restart()
		job.WantMetric(t, "refunds", 0)
		orders.Send(0, order("south", 2, 2))
		job.End()
		latest.Want(t, amount{Key: "north", Value: 7}, amount{Key: "south", Value: 2})
		if cents := job.Metric("cents"); cents != 2 {
			t.Errorf("got %d cents", cents)
		}
	}, streamtest.Parallelism(3), streamtest.CheckVariations())
}

func TestAScriptReadsAView(t *testing.T) {
	script := `CREATE TABLE sales (shop text, cents bigint)` + topic + `
		CREATE MATERIALIZED VIEW totals AS SELECT shop, sum(cents) AS cents FROM sales GROUP BY shop;`
	streamtest.RunJob(t, sqlJob(t, script), func(job *streamtest.Job) {
		streamtest.ReplaceSource[string](job, "sales").Add(`{"shop": "north", "cents": 5}`, `{"shop": "north", "cents": 2}`)
		job.Checkpoint()
		totals := streamtest.Published[string, string](job, "totals")
		totals.Want(t, model.KVOf("north", `{"cents": 7, "shop": "north"}`))
	})
}

func TestMistakesInReadingTables(t *testing.T) {
	for want, script := range map[string]func(testing.TB, *streamtest.Job){
		"does not have the expected rows": func(t testing.TB, job *streamtest.Job) { streamtest.Published[string, int64](job, "latest").Want(t) },
		"the pipeline has latest":         func(_ testing.TB, job *streamtest.Job) { streamtest.Published[string, int64](job, "last").Rows() },
		"values of type int64":            func(_ testing.TB, job *streamtest.Job) { streamtest.Published[string, string](job, "latest").Rows() },
		"while the job is down": func(_ testing.TB, job *streamtest.Job) {
			job.Crash()
			streamtest.Published[string, int64](job, "latest").Rows()
		},
	} {
		t.Run(want, func(t *testing.T) {
			wantFailure(t, func(t testing.TB) {
				streamtest.RunJob(t, latestAmounts, func(job *streamtest.Job) {
					streamtest.ReplaceRawSource(job, "orders", 1).Send(0, order("north", 5, 0))
					script(t, job)
				})
			}, want)
		})
	}
}
