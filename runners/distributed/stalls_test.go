package distributed

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

func describeStalls(d *stallDetector) (text string) {
	rep := runners.Report{State: runners.Running}
	d.addTo(&rep)
	for _, f := range rep.Findings {
		text += string(f.Kind)
		if f.Stuck {
			text += ", stuck"
		}
	}
	return text
}

func TestACheckpointWithoutProgressRevealsAHungTask(t *testing.T) {
	var log bytes.Buffer
	unbounded := stallDetector{logger: slog.New(slog.NewTextHandler(&log, nil)), isUnbounded: true}
	bounded := stallDetector{logger: unbounded.logger}
	for _, step := range []struct {
		second, acknowledged int64
		status, want         string
	}{
		{0, 1, "IN_PROGRESS", ""},
		{50, 2, "IN_PROGRESS", ""},
		{109, 2, "IN_PROGRESS", ""},
		{110, 2, "IN_PROGRESS", "step-hangs"},
		{350, 2, "IN_PROGRESS", "step-hangs, stuck"},
		{351, 3, "COMPLETED", ""},
		{999, 3, "COMPLETED", ""},
	} {
		var s flinkStatus
		response := fmt.Appendf(nil, `{"history":[{"id":4,"status":%q,"num_acknowledged_subtasks":%d}]}`, step.status, step.acknowledged)
		if err := json.Unmarshal(response, &s.checkpoints); err != nil {
			t.Fatal(err)
		}
		for d, want := range map[*stallDetector]string{&unbounded: step.want, &bounded: ""} {
			d.update(time.Unix(step.second, 0), s, nil)
			if got := describeStalls(d); got != want {
				t.Errorf("after %d s: got %q, want %q", step.second, got, want)
			}
		}
	}
	if strings.Count(log.String(), "a task hangs") != 1 {
		t.Errorf("the log is\n%s", &log)
	}
}

func TestALostJobAndFailingCommitsAreReported(t *testing.T) {
	f, _ := newFakeFlinkClient(t, map[string][]string{overview: {jobOverviewJSON()}})
	_, err := f.status(t.Context())
	wantError(t, err, "has no job")

	d := stallDetector{logger: slog.New(slog.DiscardHandler)}
	expect := func(want string) {
		t.Helper()
		if got := describeStalls(&d); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	d.recordError(time.Unix(0, 0), err)
	d.recordError(time.Unix(179, 0), err)
	expect("")
	d.recordError(time.Unix(180, 0), err)
	expect("cluster-unreachable")
	d.update(time.Unix(181, 0), flinkStatus{}, []commitStatus{{sink: "totals", fails: true}})
	expect("commits-fail")
	d.update(time.Unix(182, 0), flinkStatus{}, nil)
	expect("")
	d.recordError(time.Unix(212, 0), err)
	expect("cluster-unreachable")
}

func TestACommitWithoutProgressHangs(t *testing.T) {
	now := time.Unix(1000, 0)
	s := &sinkCommitter{node: new(model.Node), w: &worker{now: func() model.Timestamp { return model.TimestampOf(now) }}}
	d := stallDetector{logger: slog.New(slog.DiscardHandler)}
	expectAfter := func(wait time.Duration, want string) {
		t.Helper()
		now = now.Add(wait)
		d.update(now, flinkStatus{}, []commitStatus{s.status()})
		if got := describeStalls(&d); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	ctx, end := s.trackCommit(t.Context())
	expectAfter(time.Minute, "commit-hangs")
	stalls.ReportProgress(ctx)
	expectAfter(time.Second, "")
	expectAfter(5*time.Minute, "commit-hangs, stuck")
	end()
	stalls.ReportProgress(ctx)
	expectAfter(time.Hour, "")
}

func TestAJobIsStartingUntilItsTasksRun(t *testing.T) {
	for tasks, want := range map[string]runners.State{"scheduled": runners.Starting, "initializing": runners.Starting, "running": runners.Running} {
		f, _ := newFakeFlinkClient(t, map[string][]string{
			overview:                 {`{"jobs":[{"jid":"a","name":"sums-1","state":"RUNNING","tasks":{"` + tasks + `":2}}]}`},
			"GET /jobs/a/status":     {`{"status":"RUNNING"}`},
			"GET /jobs/a/exceptions": {`{}`},
		})
		s, err := f.status(t.Context())
		h := jobHealth{isStarting: true}
		h.update(time.Unix(0, 0), s)
		rep := runners.Report{State: runners.Running}
		h.addTo(&rep, time.Unix(0, 0))
		if err != nil || rep.State != want {
			t.Errorf("%s: got %s, %v; want %s", tasks, rep.State, err, want)
		}
	}
}
