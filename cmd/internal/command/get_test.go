package command

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// startWordLengthJob starts a job that reads ten words and publishes their lengths. If failure is not nil, the job fails on the
// first word.
func startWordLengthJob(t *testing.T, o millrace.Options, failure error) runners.Job {
	t.Helper()
	var till atomic.Int64
	till.Store(10)
	var p model.Pipeline
	queries.Publish(transforms.TryMap(transforms.Read(&p, words{allWords, &till}), func(_ context.Context, w string) (model.KV[string, int], error) {
		return model.KVOf(w, len(w)), failure
	}), "lengths")
	job, err := millrace.Start(t.Context(), &p, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { <-job.Done() })
	return job
}

func TestGetPrintsRowsOfARunningProcess(t *testing.T) {
	_, state := tempJobDirs(t)
	job := startWordLengthJob(t, millrace.Options{StateDir: state}, nil)
	for rows := 0; rows < 10; {
		page, err := queries.Named[string, int]("lengths").First(t.Context(), job, 0)
		if err != nil {
			t.Fatal(err)
		}
		rows = len(page.Rows)
	}
	if _, err := job.Checkpoint(t.Context(), ""); err != nil { // wait for the report, which is updated only after the task's scheduling step
		t.Fatal(err)
	}
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"", exitOK, "lengths string -> int 10 rows"},
		{"lengths w3", exitOK, `"rows": [ { "key": "w3", "value": 2, "timestamp": "1970-01-01T00:00:00.003Z" } ]`},
		{"-from w7 -limit 2 lengths", exitOK, `"next": "w9"`},
		{"-prefix x lengths", exitOK, `"rows": []`},
		{"lengths x", exitFailed, `has no key "x"`},
		{"widths", exitFailed, "the pipeline has lengths"},
		{"-limit 1 lengths w3", exitFailed, "cannot be combined"},
		{"lengths -limit 1", exitUsage, "put the flags first"},
	} {
		got := runMillrace(t, c.code, append([]string{"get", "-state-dir", state}, strings.Fields(c.args)...)...)
		if !strings.Contains(strings.Join(strings.Fields(got), " "), c.want) {
			t.Errorf("get %s prints\n%s\nwant %s in it", c.args, got, c.want)
		}
	}
}

// onError is a log handler that reports each error.
type onError chan struct{}

func (c onError) Write(line []byte) (int, error) {
	c <- struct{}{}
	return len(line), nil
}

func TestJobInRestartBackoffAnswersAndKeepsItsLock(t *testing.T) {
	_, state := tempJobDirs(t)
	failed := make(onError, 1)
	log := slog.New(slog.NewTextHandler(failed, &slog.HandlerOptions{Level: slog.LevelError}))
	job := startWordLengthJob(t, millrace.Options{StateDir: state, Logger: log, Restart: restart.FixedDelay{Delay: time.Hour}}, errors.New("no luck"))
	<-failed
	report := ""
	for !strings.Contains(report, `"state": "restarting"`) && !t.Failed() {
		report = runMillrace(t, exitOK, "report", "-state-dir", state)
	}
	if !strings.Contains(report, `"error": "no luck"`) || !strings.Contains(report, `"next": "`) {
		t.Errorf("the report is\n%s", report)
	}
	if _, err := checkpoint.Open(vfs.Default, state, checkpoint.Options{KeyGroups: 1}); !errors.Is(err, checkpoint.ErrLocked) {
		t.Errorf("opening the directory from a second job: %v", err)
	}
	if got := runMillrace(t, exitOK, "stop", "-state-dir", state); !strings.Contains(got, "without a new checkpoint") {
		t.Error(got)
	}
	if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) || !strings.Contains(err.Error(), "no luck") {
		t.Error(err)
	}
	if _, err := startWordLengthJob(t, millrace.Options{StateDir: state}, nil).Checkpoint(t.Context(), ""); err != nil {
		t.Errorf("the next job: %v", err)
	}
}
