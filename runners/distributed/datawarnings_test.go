package distributed

import (
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

func TestADataWarningOutlivesARestartOnFlink(t *testing.T) {
	var p model.Pipeline
	numbers(&p, rowFeed(0, 4, 0, true))
	r, planned, err := Runner{}.buildPlan(&p)
	if err != nil {
		t.Fatal(err)
	}
	j := &job{runner: r, plan: planned, isFlink: true, flinkREST: &flinkClient{}, startedAt: time.Now(), progress: newJobProgress(r, planned)}

	const name = "warning.commit.lost"
	for _, values := range []metricValues{
		{name: {"a": 2, "b": 1}},
		{name: {"a": 2, "b": 1}},
		{"0.read": {"a": 1}}, // the job has restarted
		{name: {"a": 4}},
	} {
		j.progress.update(j.startedAt, values)
		j.progress.analyze(j.startedAt, j.Report())
		if f := j.Report().Findings; len(f) != 1 || f[0].Kind != runners.DataWarning || f[0].What != "Rows are lost: commit-lost" {
			t.Fatalf("with the metrics %v, the diagnostics are %+v", values, f)
		}
	}
	if got := j.Report().DataWarnings[0].Count; got != 7 {
		t.Errorf("the count is %d, want 7", got)
	}
}
