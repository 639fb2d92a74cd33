package main

import (
	"testing"
	"time"

	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func deployed(p *model.Pipeline) error {
	return build(p, "localhost:8081", "postgres://localhost/billing")
}

var nine = time.Date(2025, time.March, 1, 9, 0, 0, 0, time.UTC)

func TestAnOutageBillsUsageAtThePriceOfItsTime(t *testing.T) {
	streamtest.RunJob(t, deployed, func(job *streamtest.Job) {
		usage := streamtest.ReplaceRawSource(job, "usage", 1)
		prices := streamtest.ReplaceSource[Price](job, "prices")
		invoices := streamtest.ReplaceSink[Invoice](job, "metering")

		prices.Add(Price{"api", 2})
		usage.Send(0, `{"customer": "ada", "product": "api", "units": 40}`)
		job.Elapse(time.Minute)
		invoices.Want(t, Invoice{"ada", nine, 80})

		usage.Send(0, `{"customer": "ada", "product": "api", "units": 10}`)
		job.Crash()
		job.Elapse(2 * time.Hour)
		prices.Add(Price{"api", 300})
		job.Restart()
		job.Elapse(time.Minute)
		invoices.Want(t, Invoice{"ada", nine, 100})
	}, streamtest.StartAt(nine))
}

func TestRetriesAndInvalidEventsAreNotBilled(t *testing.T) {
	request := streamtest.Record{
		Headers: map[string]string{"Idempotency-Key": "1"},
		Value:   []byte(`[{"customer": "ada", "product": "api", "units": 40}, {"customer": "ada", "product": "new", "units": 1}, {"units": "many"}]`),
	}
	streamtest.RunJob(t, deployed, func(job *streamtest.Job) {
		usage := streamtest.ReplaceRawSource(job, "usage", 1)
		prices := streamtest.ReplaceSource[Price](job, "prices")
		invoices := streamtest.ReplaceSink[Invoice](job, "metering")
		unpriced := streamtest.ReplaceSink[Charge](job, "unpriced")
		invalid := streamtest.ReplaceSink[transforms.DeadLetter[message.Message]](job, "invalid")

		prices.Add(Price{"api", 2})
		usage.SendRecord(request)
		job.Restart()
		usage.SendRecord(request)
		job.Elapse(time.Hour)

		invoices.Want(t, Invoice{"ada", nine, 80})
		unpriced.Want(t, Charge{Usage: Usage{"ada", "new", 1, nine}})
		if got := invalid.Rows(); len(got) != 1 {
			t.Errorf("got the dead letters %v, want one", got)
		}
	}, streamtest.StartAt(nine))
}
