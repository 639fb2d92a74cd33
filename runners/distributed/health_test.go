package distributed

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

func TestAJobThatFlinkKeepsRestartingIsNotRunning(t *testing.T) {
	const trace = `"stacktrace":"Wrapper\n\tat A\nCaused by: Error received from SDK harness for instruction 7: main.go:9: Map: panic\nstack\n\tat B"`
	f, _ := newFakeFlinkClient(t, map[string][]string{
		overview:                  {jobOverviewJSON("a sums-1 RUNNING")},
		"GET /jobs/a/status":      {`{"status":"RUNNING"}`},
		"GET /jobs/a/exceptions":  {`{"exceptionHistory":{"entries":[{"timestamp":1000000,` + trace + `},{"timestamp":999000,` + trace + `}]}}`},
		"GET /jobs/a/checkpoints": {`{"counts":{"completed":3},"latest":{"completed":{"id":4},"failed":null}}`},
	})
	var log bytes.Buffer
	h := jobHealth{logger: slog.New(slog.NewTextHandler(&log, nil))}
	now := time.Unix(1000, 0)
	for _, want := range []runners.State{runners.Restarting, runners.Restarting, runners.Running} {
		s, err := f.status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		h.update(now, s)
		rep := runners.Report{State: runners.Running}
		h.addTo(&rep, now)
		if rep.State != want || rep.Restart != (runners.RestartReport{Restarts: 2, LastFailure: "main.go:9: Map: panic"}) || rep.Checkpoints.Newest != 4 {
			t.Errorf("got %s, %+v, %+v; want the state %s", rep.State, rep.Restart, rep.Checkpoints, want)
		}
		now = now.Add(recoveryTime / 2)
	}
	if strings.Count(log.String(), `error="main.go:9: Map: panic\nstack"`) != 1 {
		t.Errorf("the log is\n%s", &log)
	}
}

func TestAMonitorIsReadyAfterAnOldFailure(t *testing.T) {
	now := time.Unix(1000, 0)
	for age, want := range map[time.Duration]runners.State{time.Second: runners.Restarting, recoveryTime: runners.Running} {
		failedAt := now.Add(-age)
		h := jobHealth{logger: slog.New(slog.DiscardHandler), isStarting: true}
		h.update(now, flinkStatus{state: "RUNNING", exceptions: []flinkException{{"lost a task manager", failedAt.UnixMilli()}}})

		rep := runners.Report{State: runners.Running}
		h.addTo(&rep, now)
		if rep.State != want || len(rep.Failures) != 1 || !rep.Failures[0].At.Equal(failedAt) {
			t.Errorf("%v after a failure: got %s and %+v, want %s", age, rep.State, rep.Failures, want)
		}
	}
}

func TestTheRetainedCheckpointIsLogged(t *testing.T) {
	for completed, want := range map[string]string{
		`{"id":4,"external_path":"file:/c/chk-4"}`: "checkpoint=file:/c/chk-4",
		`null`: "checkpoint=/restored",
		`{"id":4,"external_path":"<checkpoint-not-externally-addressable>"}`: "retained no checkpoint",
	} {
		f, _ := newFakeFlinkClient(t, map[string][]string{
			overview:                  {jobOverviewJSON("a sums-1 CANCELED")},
			"GET /config":             {`{"refresh-interval":0}`},
			"GET /jobs/a/checkpoints": {`{"latest":{"completed":` + completed + `}}`},
		})
		var log bytes.Buffer
		j := &job{ctx: t.Context(), flinkREST: f, runner: Runner{Savepoint: "/restored", Logger: slog.New(slog.NewTextHandler(&log, nil))}}
		j.logRetainedCheckpoint()
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, &log)
		}
	}
}

func TestRestorableJobsHaveSafeOptions(t *testing.T) {
	bounded := map[string]any{"finish_bundle_before_checkpointing": true, "shutdown_sources_after_idle_ms": 0.0, optionRetries: 0.0}
	unbounded := map[string]any{"finish_bundle_before_checkpointing": true, "shutdown_sources_after_idle_ms": 3.1536e12, "retain_externalized_checkpoints_on_cancellation": true}
	for _, r := range []Runner{{Flink: "localhost:8081"}, {Savepoint: "/s"}, Runner{}.WithOption("checkpointing_interval", 10000)} {
		for endless, want := range map[bool]map[string]any{false: bounded, true: unbounded} {
			var p model.Pipeline
			writeRows(numbers(&p, rowFeed(0, 4, 0, endless)), &ledger{}, "all")
			r, plan, err := r.buildPlan(&p)
			if err != nil {
				t.Fatal(err)
			}
			options, err := (&job{runner: r, plan: plan}).pipelineOptions()
			for name, value := range want {
				if got := options.AsMap()["beam:option:"+name+":v1"]; got != value {
					t.Errorf("endless=%v: %s is %v, want %v (%v)", endless, name, got, value, err)
				}
			}
		}
	}
}
