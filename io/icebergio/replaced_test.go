package icebergio_test

import (
	"testing"

	"github.com/millrace/millrace/io/icebergio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func TestAReplacedSinkChecksItsRows(t *testing.T) {
	type sale struct {
		Shop  string
		cents int64
	}
	options := newOptions(t)
	run := func(row sale, script func(*streamtest.Job, *streamtest.Sink[sale])) {
		build := func(p *model.Pipeline) error {
			icebergio.Write(transforms.Create(p, row), options, model.Name("sales"))
			return nil
		}
		streamtest.RunJob(t, build, func(job *streamtest.Job) { script(job, streamtest.ReplaceSink[sale](job, "sales")) })
	}

	run(sale{Shop: "a"}, func(job *streamtest.Job, sales *streamtest.Sink[sale]) {
		job.End()
		sales.Want(t, sale{Shop: "a"})
	})
	run(sale{Shop: "\xff"}, func(job *streamtest.Job, _ *streamtest.Sink[sale]) { job.WantError("UTF-8", job.End) })
	run(sale{cents: 5}, func(job *streamtest.Job, _ *streamtest.Sink[sale]) { job.WantError(`iceberg:"-"`, job.End) })
}
