package streamtest

import (
	"testing"

	"github.com/millrace/millrace/model"
)

// WantMetric is like the function [WantMetric], for the job's latest process. As in production, each process counts from 0.
// It takes no checkpoint.
func (j *Job) WantMetric(t testing.TB, name string, want int64) {
	t.Helper()
	WantMetric(t, j.latestPipeline(), name, want)
}

// WantHistogram is like the function [WantHistogram], for the job's latest process.
func (j *Job) WantHistogram(t testing.TB, name string, want ...int64) {
	t.Helper()
	WantHistogram(t, j.latestPipeline(), name, want...)
}

// Metric returns the value that [Job.WantMetric] compares.
func (j *Job) Metric(name string) int64 {
	j.t.Helper()
	m := findMetric(j.t, j.latestPipeline(), name)
	if m == nil {
		return 0
	}
	return m.Value.Load()
}

func (j *Job) latestPipeline() *model.Pipeline {
	j.t.Helper()
	j.startOnce()
	if j.played.Version.Build == nil {
		j.t.Fatal("the job has never started; call Restart or Upgrade first")
	}
	return j.running.Pipeline()
}
