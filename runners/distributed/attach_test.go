package distributed

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"

	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

type locatedLedger struct {
	*ledger
	location string
}

func (l locatedLedger) Describe() string { return l.location }

func copyPipeline(from, to string) *model.Pipeline {
	var p model.Pipeline
	input := transforms.Read[model.KV[string, int]](&p, locatedFeed{rowFeed(0, 4, 0, false), from})
	transforms.Write(transforms.Map(input, model.KV[string, int].String), locatedLedger{&ledger{}, to})
	return &p
}

// flinkWithJob starts a fake Flink, whose job passes through the given states.
func flinkWithJob(t *testing.T, identity string, states ...string) (address string) {
	answers := map[string][]string{
		"GET /overview":      {"{}"},
		"GET /jobs/a":        {`{"state":"RUNNING"}`},
		"GET /jobs/a/config": {fmt.Sprintf(`{"execution-config":{"user-config":{"millraceIdentity":%q}}}`, identity)},
	}
	for _, state := range states {
		answers[overview] = append(answers[overview], jobOverviewJSON("a millrace-1 "+state))
	}
	server := httptest.NewServer(&fakeFlinkServer{answers, map[string]string{}, map[string]bool{}})
	t.Cleanup(server.Close)
	return server.URL
}

func TestTheLaterOfTwoSimultaneousJobsIsCancelled(t *testing.T) {
	for _, c := range []struct {
		otherID, otherOutput string
		otherStart           int
		isCancelled          bool
	}{
		{"c", "out", 4, true},
		{"a", "out", 5, true},
		{"c", "out", 5, false},
		{"a", "out", 6, false},
		{"a", "other", 4, false},
	} {
		r := Runner{Flink: "unused", Logger: slog.New(slog.DiscardHandler)}
		own, ownErr := r.newJob(t.Context(), copyPipeline("in", "out"))
		other, otherErr := r.newJob(t.Context(), copyPipeline("in", c.otherOutput))
		if err := errors.Join(ownErr, otherErr); err != nil {
			t.Fatal(err)
		}

		const entry = `{"jid":%q,"name":%q,"state":"RUNNING","start-time":%d}`
		answers := map[string][]string{overview: {fmt.Sprintf(`{"jobs":[`+entry+","+entry+"]}", "b", own.name, 5, c.otherID, other.name, c.otherStart)}}
		for id, j := range map[string]*job{"b": own, c.otherID: other} {
			answers["GET /jobs/"+id] = []string{`{"state":"RUNNING"}`}
			answers["GET /jobs/"+id+"/config"] = []string{fmt.Sprintf(`{"execution-config":{"user-config":{"millraceIdentity":%q}}}`, j.identity.encode())}
		}
		own.flinkREST, _ = newFakeFlinkClient(t, answers)

		isChecked := own.yieldToEarlierJob()
		if cause := context.Cause(own.ctx); !isChecked || errors.Is(cause, errStartedTwice) != c.isCancelled {
			t.Errorf("%+v: checked is %v, and the job has ended with %v", c, isChecked, cause)
		}
	}
}

func TestARepeatedCommandStartsNoSecondJob(t *testing.T) {
	s := startJobService(t)
	s.described = []*jobpb.PipelineOptionDescriptor{{Name: "flink_master"}}
	first := Runner{Endpoint: s.address, Workers: "worker.invalid:7070", Logger: slog.New(slog.DiscardHandler)}
	ctx := program.WithArguments(t.Context(), []string{""})
	if _, err := first.Run(ctx, copyPipeline("in", "out")); err != nil {
		t.Fatal(err)
	}
	own := s.submitted.GetPipelineOptions().GetFields()["beam:option:millrace_identity:v1"].GetStringValue()

	// The encoding that running jobs have stored.
	const stored = `{"name":"millrace","sources":["582967534d0f909d"],"destinations":["762069bc07a6e1b5"],"version":"1","settings":"2","submitter":"3"}`
	for what, c := range map[string]struct {
		running, from, to, argument, name, restore, want string
		submits                                          bool
	}{
		"the same command":    {running: own, from: "in", to: "out", want: "attached"},
		"another argument":    {running: own, from: "in", to: "out", argument: "2", want: "flink stop a"},
		"another executable":  {running: stored, from: "in", to: "out", want: "flink stop a"},
		"another savepoint":   {running: own, from: "in", to: "out", restore: "/s", want: "not started from the savepoint"},
		"another name":        {running: own, from: "in", to: "out", name: "mill", submits: true},
		"another source":      {running: own, from: "other", to: "out", want: "flink stop a"},
		"another destination": {running: own, from: "in", to: "other", submits: true},
		"an earlier release":  {from: "in", to: "out", want: "destinations are unknown", submits: true},
	} {
		var log bytes.Buffer
		r := first.WithOption(optionJobName, c.name)
		r.Savepoint = c.restore
		r.Flink = flinkWithJob(t, c.running, "RUNNING", "FINISHED")
		r.Logger = slog.New(slog.NewTextHandler(&log, nil))
		s.submitted = nil

		_, err := r.Run(program.WithArguments(ctx, []string{c.argument}), copyPipeline(c.from, c.to))
		if got := fmt.Sprint(&log, err); (s.submitted != nil) != c.submits || !strings.Contains(got, c.want) {
			t.Errorf("%s: submitted is %v, want %v and %q in:\n%s", what, s.submitted != nil, c.submits, c.want, got)
		}
	}

	observer := Runner{Flink: flinkWithJob(t, own, "RUNNING"), Logger: first.Logger}
	job, err := observer.Start(ctx, copyPipeline("in", "out"))
	if err != nil {
		t.Fatal(err)
	}
	job.Stop()
	if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
		t.Errorf("the observer ended with %v", err)
	}
	_, err = observer.Start(ctx, copyPipeline("in", "other"))
	wantError(t, err, "set -endpoint")
}
