package distributed

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
)

func TestTheSavepointOfAJobThatFailsWhileStoppingIsReturned(t *testing.T) {
	const trace = `Wrapper\nCaused by: A savepoint has been created at: s3://b/savepoint-1, but the corresponding job a failed`
	f, _ := newFakeFlinkClient(t, map[string][]string{
		overview:                   {jobOverviewJSON("a sums-1 RUNNING")},
		"POST /jobs/a/stop":        {`{"request-id":"7"}`},
		"GET /jobs/a/savepoints/7": {`{"status":{"id":"COMPLETED"},"operation":{"failure-cause":{"stack-trace":"` + trace + `"}}}`},
	})
	if path, err := f.stop(t.Context(), ""); err != nil || path != "s3://b/savepoint-1" {
		t.Errorf("the savepoint is %q, %v", path, err)
	}
}

func TestAFinalSavepointReplacesTheLastCheckpoint(t *testing.T) {
	for savepoint, isFinal := range map[string]bool{
		`"id":5,"checkpoint_type":"SYNC_SAVEPOINT"`: true,
		`"id":3,"checkpoint_type":"SYNC_SAVEPOINT"`: false,
		`"id":5,"checkpoint_type":"SAVEPOINT"`:      false,
	} {
		var log bytes.Buffer
		j := newPlannedJob(t, Runner{Logger: slog.New(slog.NewTextHandler(&log, nil))}, true)
		j.ctx = t.Context()
		j.health.flink.state = "RUNNING"
		j.flinkREST, _ = newFakeFlinkClient(t, map[string][]string{
			overview:                  {jobOverviewJSON("a sums-1 FINISHED")},
			"GET /config":             {`{"refresh-interval":0}`},
			"GET /jobs/a/checkpoints": {`{"latest":{"completed":{"id":4,"external_path":"/c"},"savepoint":{"external_path":"/s",` + savepoint + `}}}`},
		})
		j.logRetainedCheckpoint()
		if strings.Contains(log.String(), "savepoint=/s") != isFinal || j.logExternalStop() != isFinal {
			t.Errorf("%s: the log is\n%s", savepoint, &log)
		}
	}
}

func TestARestoreThatCannotSucceedEndsTheJob(t *testing.T) {
	saved := sourceIdentity{sourceNode: &model.Node{Name: "orders"}}.appendPrefix(nil)
	_, otherSource := sourceIdentity{sourceNode: &model.Node{Name: "users"}}.checkAndStripPrefix(saved)
	for _, err := range []error{otherSource, errNotRestored} {
		ctx, cancel := context.WithCancelCause(t.Context())
		j := &job{cancel: cancel, runner: Runner{Savepoint: "/s"}}
		j.cancelIfRefused(flinkStatus{exceptions: []flinkException{{Stacktrace: err.Error()}}})
		wantError(t, context.Cause(ctx), err.Error())
	}
}

func TestAMissingSavepointDirectoryIsReportedAtLaunch(t *testing.T) {
	for key, want := range map[string]bool{"execution.checkpointing.dir": true, "execution.checkpointing.savepoint-dir": false, "state.savepoints.dir": false} {
		f, _ := newFakeFlinkClient(t, map[string][]string{"GET /jobmanager/config": {`[{"key":"` + key + `","value":"/d"}]`}})
		var log bytes.Buffer
		j := &job{ctx: t.Context(), flinkREST: f, runner: Runner{Logger: slog.New(slog.NewTextHandler(&log, nil))}}
		j.readFlinkDirectories()
		if strings.Contains(log.String(), "no savepoint directory") != want {
			t.Errorf("%s: the log is\n%s", key, &log)
		}
	}
}
