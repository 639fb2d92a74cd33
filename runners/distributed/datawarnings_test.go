package distributed

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"
	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"

	"github.com/millrace/millrace/internal/testutil/fnengine"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

func TestADataWarningOutlivesARestartOnFlink(t *testing.T) {
	var p model.Pipeline
	numbers(&p, rowFeed(0, 4, 0, true))
	r, planned, err := Runner{}.buildPlan(&p)
	if err != nil {
		t.Fatal(err)
	}
	j := &job{runner: r, plan: planned, isFlink: true, flinkREST: &flinkClient{}, startedAt: time.Now(), progress: newJobProgress(r, planned)}

	const name = "warning.output.lost"
	for _, values := range []metricValues{
		{name: {"a": 2, "b": 1}},
		{name: {"a": 2, "b": 1}},
		{"0.read": {"a": 1}}, // the job has restarted
		{name: {"a": 4, "b": 3}},
		{name: {"a": 4, "b": 1}}, // only one task has restarted
	} {
		j.progress.update(j.startedAt, values)
		j.progress.analyze(j.startedAt, j.Report())
		if f := j.Report().Findings; len(f) != 1 || f[0].Kind != runners.DataWarning || f[0].What != "Rows are lost: output-lost" {
			t.Fatalf("with the metrics %v, the diagnostics are %+v", values, f)
		}
	}
	if got := j.Report().DataWarnings[0].Count; got != 11 {
		t.Errorf("the count is %d, want 11", got)
	}
}

// warningsAt returns the codes that a job's status shows at the given time.
func warningsAt(j *job, now time.Time) (codes []string) {
	j.progress.analyze(now, j.Report())
	for _, f := range j.Report().Findings {
		if f.Kind == runners.DataWarning {
			codes = append(codes, f.Subject)
		}
	}
	return codes
}

func TestADataWarningHasTheTimeOfItsWorker(t *testing.T) {
	j, _ := jobAndWorker(t)
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	observe := func(now, last time.Time) []string {
		j.progress.update(now, metricValues{"warning.file.suspended": {"a": 1}, "warned.file.suspended": {"a": last.Unix()}})
		return warningsAt(j, now)
	}
	if got := observe(start, start.Add(-time.Hour)); got != nil {
		t.Errorf("a process that attaches shows the expired warnings %q", got)
	}
	if later := start.Add(time.Hour); len(observe(later, later)) != 1 {
		t.Error("a renewed warning is not shown")
	}
}

// A lossyLedger reports a loss in its first commit with output.
type lossyLedger struct {
	*ledger
	isArmed *atomic.Bool
}

func (l lossyLedger) Commit(ctx context.Context, list []sink.Committable) error {
	if l.isArmed.Swap(false) {
		warncode.OutputLost.Report(ctx)
	}
	return l.ledger.Commit(ctx, list)
}

func TestALossIsShownAfterASavepoint(t *testing.T) {
	input := feed{endless: true, splits: [][]event{nil}}
	var output ledger
	var saved *fnengine.Job

	// Each deployment has new workers and a new submitting process, and reads one more row.
	deploy := func(losesRows bool) *job {
		n := len(input.splits[0])
		input.splits[0] = append(input.splits[0], event{model.Timestamp(n) * second, model.KVOf("a", n)})
		var p model.Pipeline
		lines := transforms.TryMap(numbers(&p, &input), func(ctx context.Context, row model.KV[string, int]) (string, error) {
			if losesRows {
				warncode.RowSkipped.Report(ctx)
				warncode.MessagesAtRisk.Report(ctx)
			}
			return row.String(), nil
		})
		destination := lossyLedger{&output, new(atomic.Bool)}
		destination.isArmed.Store(losesRows)
		transforms.Write(lines, destination, model.Name("Output"))

		var metrics jobpb.MetricResults
		s := story{steady: true, alone: true, savepoint: saved, restored: saved != nil, onJob: func(j *fnengine.Job) {
			j.OnMetrics = func(list []*pipepb.MonitoringInfo) { metrics.Committed = append(metrics.Committed, list...) }
		}}
		rounds := 0
		var err error
		saved, err = s.byLuck(t, &p, restoreSeed, func() bool {
			if len(output.lines()) > n {
				rounds++
			}
			return rounds > 100
		})
		if err != nil {
			t.Fatal(err)
		}
		j, _ := jobAndWorker(t)
		j.progress.update(time.Now(), decodeMetrics(&metrics))
		return j
	}
	expect := func(when string, j *job, after time.Duration, count int64, want ...string) {
		t.Helper()
		got := warningsAt(j, time.Now().Add(after))
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s: got the warnings %q, want %q", when, got, want)
		}
		for _, w := range j.Report().DataWarnings {
			if w.Count != count {
				t.Errorf("%s: %s has the count %d, want %d", when, w.Code, w.Count, count)
			}
		}
	}

	expect("in a healthy job", deploy(false), 0, 0)
	expect("after the reports", deploy(true), 0, 1, "messages-at-risk", "output-lost", "row-skipped")
	expect("after a restore", deploy(false), 0, 0, "output-lost", "row-skipped")
	last := deploy(false)
	expect("after another restore", last, 0, 0, "output-lost", "row-skipped")
	expect("a day later", last, 24*time.Hour, 0)
}

func TestStoredLossesDoNotChange(t *testing.T) {
	if lossesStateID != "losses" {
		t.Errorf("the bag has the name %q", lossesStateID)
	}

	// The bag has one value, which starts with its length.
	const stored = "\x1a" + `{"row-skipped":1800000000}`
	losses, err := decodeLosses([]byte(stored))
	if err != nil || len(losses) != 1 || losses["row-skipped"] != 1_800_000_000 {
		t.Errorf("got the losses %v and the error %v", losses, err)
	}

	var r datawarning.Registry
	r.Record(warncode.RowSkipped.String(), 1, time.Unix(1_800_000_059, 0))
	if got := encodeLosses(r.Losses()); string(got) != stored {
		t.Errorf("got %q, want %q", got, stored)
	}
}
