package main

import (
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func TestADayWithAnOutage(t *testing.T) {
	deployed := func(p *model.Pipeline) error { return build(p, "localhost:8081", "postgres://localhost/shop") }
	streamtest.RunJob(t, deployed, func(job *streamtest.Job) {
		clicks := streamtest.ReplaceRawSource(job, "clicks", 1)
		orders := streamtest.ReplaceSource[Order](job, "orders")
		visits := streamtest.ReplaceSink[Count](job, "visits")
		alerts := streamtest.ReplaceSink[model.KV[string, transforms.Silence]](job, "alerts")
		rankings := streamtest.ReplaceSink[[]Count](job, "rankings")
		revenues := streamtest.ReplaceSink[Revenue](job, "revenue")

		clicks.Send(0, `{"site": "web", "user": "ada", "product": "tea"}`, `{"site": "web", "user": "ada", "product": "jam"}`)
		orders.Add(Order{1, 500, 0, "food", noon}, Order{2, 900, 0, "toys", noon})
		job.Elapse(15 * time.Second)
		rankings.Want(t, []Count{{Key: "jam", Value: 1}, {Key: "tea", Value: 1}})
		revenues.Want(t, Revenue{"food", noon, 500}, Revenue{"toys", noon, 900})

		job.Crash()
		job.Elapse(24 * time.Hour)
		orders.Add(Order{1, 500, 200, "food", noon}) // a refund corrects yesterday's sum
		orders.Delete(Order{ID: 2})
		job.Restart()
		job.Checkpoint()

		lastClick := model.TimestampOf(noon)
		revenues.Want(t, Revenue{"food", noon, 300})
		visits.Want(t, Count{Key: "ada", Value: 2})
		alerts.Want(t, model.KVOf("web", transforms.Silence{Since: lastClick, Until: lastClick.Add(5 * time.Minute)}))
	}, streamtest.StartAt(noon))
}
