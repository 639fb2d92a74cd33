package distributed

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// A command starts an unbounded copy.
type command struct{ name, from, to, restore string }

func (c command) plan(t *testing.T) *job {
	t.Helper()
	var p model.Pipeline
	input := transforms.Read[model.KV[string, int]](&p, locatedFeed{rowFeed(0, 4, 0, true), c.from})
	transforms.Write(transforms.Map(input, model.KV[string, int].String), locatedLedger{&ledger{}, c.to})
	j, err := Runner{Name: c.name, Savepoint: c.restore, Logger: slog.New(slog.DiscardHandler)}.newJob(t.Context(), &p)
	if err != nil {
		t.Fatal(err)
	}
	j.isFlink = true
	return j
}

// An endedJob has the latest checkpoints that Flink reports.
type endedJob struct {
	command
	latest string
}

// flinkWithEndedJobs returns a client of a fake Flink that has run the jobs in order.
func flinkWithEndedJobs(t *testing.T, jobs ...endedJob) *flinkClient {
	answers := map[string][]string{"GET /config": {"{}"}}
	var entries []string
	for i, e := range jobs {
		path := fmt.Sprint("GET /jobs/", i)
		entries = append(entries, fmt.Sprintf(`{"jid":"%[1]d","name":"millrace-%[1]d","state":"FINISHED","start-time":%[1]d}`, i))
		answers[path] = []string{`{"state":"FINISHED"}`}
		answers[path+"/config"] = []string{fmt.Sprintf(`{"execution-config":{"user-config":{"millraceIdentity":%q}}}`, e.plan(t).identity.encode())}
		answers[path+"/checkpoints"] = []string{fmt.Sprintf(`{"counts":{"completed":%d},"latest":{%s}}`, strings.Count(e.latest, "completed"), e.latest)}
	}
	answers[overview] = []string{`{"jobs":[` + strings.Join(entries, ",") + "]}"}
	f, _ := newFakeFlinkClient(t, answers)
	return f
}

func TestACommandContinuesItsEndedJob(t *testing.T) {
	const (
		cancelled = `"completed":{"id":4,"external_path":"/chk-4"}`
		stopped   = cancelled + `,"savepoint":{"id":5,"external_path":"/s5","checkpoint_type":"SYNC_SAVEPOINT"}`
		discarded = `"completed":{"id":4,"external_path":"/chk-4","discarded":true}`
	)
	plain := command{from: "in", to: "out"}
	restoring := command{from: "in", to: "out", restore: "/s1"}
	for what, c := range map[string]struct {
		earlier           []endedJob
		next              command
		restores, refusal string
	}{
		"stopped":                 {[]endedJob{{plain, stopped}}, plain, "/s5", ""},
		"stopped, then cancelled": {[]endedJob{{plain, stopped}, {plain, cancelled}}, plain, "/chk-4", ""},
		"stopped, then failed":    {[]endedJob{{plain, stopped}, {plain, ""}}, plain, "/s5", ""},
		"restored and failed":     {[]endedJob{{restoring, `"restored":{"external_path":"/s1"}`}}, plain, "/s1", ""},
		"never checkpointed":      {[]endedJob{{plain, ""}}, plain, "", ""},
		"without retained state":  {[]endedJob{{plain, discarded}}, plain, "", "without retaining a checkpoint"},
		"the same -restore":       {[]endedJob{{restoring, stopped}}, restoring, "/s5", ""},
		"another -restore":        {[]endedJob{{plain, stopped}}, restoring, "/s1", ""},
		"a rollback":              {[]endedJob{{command{from: "new", to: "out", restore: "/s1"}, stopped}}, restoring, "/s1", ""},
		"another source":          {[]endedJob{{plain, stopped}}, command{from: "other", to: "out"}, "", "pass -restore /s5"},
		"another destination":     {[]endedJob{{plain, stopped}}, command{from: "in", to: "other"}, "", ""},
		"another name":            {[]endedJob{{plain, stopped}}, command{name: "mill", from: "in", to: "out"}, "", ""},
	} {
		j := c.next.plan(t)
		j.flinkREST = flinkWithEndedJobs(t, c.earlier...)
		err := j.continuePredecessor()
		if j.runner.Savepoint != c.restores || (err != nil) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s: got the state %q and the error %v, want %q and %q", what, j.runner.Savepoint, err, c.restores, c.refusal)
		}
	}
}

func TestACommandIsRefusedAfterFlinkHasForgottenItsJob(t *testing.T) {
	dir := t.TempDir()
	plan := func(restore string) *job {
		j := command{from: "in", to: "out", restore: restore}.plan(t)
		j.flinkREST = flinkWithEndedJobs(t)
		j.savepointDir = "file://" + dir
		return j
	}
	plan("").writeStartRecords("")
	wantError(t, plan("").continuePredecessor(), "JOB_ID/chk-N")
	plan("").writeStartRecords("/s1")
	wantError(t, plan("").continuePredecessor(), "pass -restore /s1")

	restored := plan("/s1")
	if err := restored.continuePredecessor(); err != nil {
		t.Fatal(err)
	}
	restored.writeStartRecords("/s2")
	wantError(t, plan("/s1").continuePredecessor(), "pass -restore /s2")

	// Flink lists the restored job, which has failed before it could read its savepoint.
	restored.name = "millrace-0"
	restored.writeStartRecords("")
	for restore, isRefused := range map[string]bool{"": true, "/s1": false} {
		j := plan(restore)
		j.flinkREST = flinkWithEndedJobs(t, endedJob{command{from: "in", to: "out", restore: "/s1"}, ""})
		if err := j.continuePredecessor(); (err != nil) != isRefused {
			t.Errorf("with -restore %q, got the error %v", restore, err)
		}
	}

	// The stored name and encoding.
	const name = "millrace-job-036bac99828e0c32.json"
	if err := os.WriteFile(filepath.Join(dir, name), []byte(`{"job":"millrace-1","identity":{"name":"millrace"},"savepoint":"/s3"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	wantError(t, plan("").continuePredecessor(), "pass -restore /s3")
	wantError(t, plan("").continuePredecessor(), "delete "+name)
	if err := os.Remove(filepath.Join(dir, name)); err != nil {
		t.Fatal(err)
	}
	if err := plan("").continuePredecessor(); err != nil {
		t.Errorf("without the record, got the error %v", err)
	}
}

// The job service reports a job as cancelled although Flink keeps running it.
func TestARepeatedCommandWithoutFlinksAddressIsRefused(t *testing.T) {
	s := startJobService(t)
	s.described = []*jobpb.PipelineOptionDescriptor{{Name: "flink_master"}}
	r := Runner{Endpoint: s.address, Workers: "worker.invalid:7070", Logger: slog.New(slog.DiscardHandler)}
	p := command{from: "in", to: "out"}.plan(t).plan.Plan.Pipeline
	if _, err := r.Run(t.Context(), p); err != nil {
		t.Fatal(err)
	}
	s.listed = []*jobpb.JobInfo{{JobName: "millrace", PipelineOptions: s.submitted.GetPipelineOptions(), State: jobpb.JobState_CANCELLED}}
	_, err := r.Run(t.Context(), p)
	wantError(t, err, "add -flink")
}
