package main

import (
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
)

func TestAMinuteSurvivesACrash(t *testing.T) {
	line := func(clock, status string) string {
		return `203.0.113.7 - - [29/Feb/2024:` + clock + ` +0000] "GET / HTTP/1.1" ` + status + ` 153`
	}
	count := model.KVOf[int, int64]

	streamtest.RunJob(t, build, func(job *streamtest.Job) {
		log := streamtest.ReplaceRawSource(job, "Read", 1) // one file
		counts := streamtest.ReplaceSink[model.KV[int, int64]](job, "Print")

		log.Send(0, line("12:30:10", "200"), line("12:30:20", "404"))
		job.Checkpoint()
		log.Send(0, line("12:31:05", "200"), line("12:30:58", "200"))
		counts.Want(t) // the watermark is at 12:30:55

		job.Crash()
		job.Restart()
		log.Send(0, line("12:31:10", "200"))
		counts.Want(t, count(200, 2), count(404, 1))
	})
}
