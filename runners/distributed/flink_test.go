package distributed

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"
	"github.com/google/go-cmp/cmp"
)

// fakeFlinkServer is a fake Flink REST server. It returns a scripted sequence of responses for each request, and repeats the
// last one. cluster_test.go tests against a real cluster.
type fakeFlinkServer struct {
	answers map[string][]string
	bodies  map[string]string
	tokens  map[string]bool
}

func (a *fakeFlinkServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	asked := r.Method + " " + r.URL.RequestURI()
	body, _ := io.ReadAll(r.Body)
	a.bodies[asked], a.tokens[r.Header.Get("Authorization")] = string(body), true
	list := a.answers[asked]
	if len(list) == 0 || r.Method == http.MethodGet && len(body) > 0 {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	if len(list) > 1 {
		a.answers[asked] = list[1:]
	}
	if strings.HasPrefix(list[0], `{"errors"`) {
		w.WriteHeader(http.StatusBadRequest)
	}
	_, _ = io.WriteString(w, list[0])
}

// jobOverviewJSON returns Flink's job overview response. Each argument contains a job's ID, name and state, separated by spaces.
func jobOverviewJSON(jobs ...string) string {
	type job struct {
		ID    string `json:"jid"`
		Name  string `json:"name"`
		State string `json:"state"`
	}
	list := []job{}
	for _, j := range jobs {
		parts := strings.Fields(j)
		list = append(list, job{parts[0], parts[1], parts[2]})
	}
	text, err := json.Marshal(map[string]any{"jobs": list})
	if err != nil {
		panic(err)
	}
	return string(text)
}

const overview = "GET /jobs/overview"

// newFakeFlinkClient starts a fake Flink server with the given responses, and returns a client for the job "sums-1".
func newFakeFlinkClient(t *testing.T, answers map[string][]string) (*flinkClient, *fakeFlinkServer) {
	t.Helper()
	a := &fakeFlinkServer{answers, map[string]string{}, map[string]bool{}}
	answers["GET /overview"] = []string{"{}"}
	server := httptest.NewTLSServer(a)
	t.Cleanup(server.Close)
	trusting := server.Client().Transport.(*http.Transport).TLSClientConfig
	f, err := newFlinkClient(t.Context(), &Runner{Flink: strings.TrimPrefix(server.URL, "https://"), Security: Security{TLS: trusting, Token: "secret"}}, "sums-1")
	if err != nil {
		t.Fatal(err)
	}
	return f, a
}

// Flink does not list the job at first, and later returns a transient error.
func TestAJobOnFlinkIsStoppedWithASavepoint(t *testing.T) {
	f, a := newFakeFlinkClient(t, map[string][]string{
		overview:                   {jobOverviewJSON("a sums-2 RUNNING"), jobOverviewJSON("a sums-2 RUNNING", "b counts-1 RUNNING", "c sums-1 RESTARTING")},
		"POST /jobs/c/stop":        {`{"request-id":"7"}`},
		"GET /jobs/c/savepoints/7": {`{"status":{"id":"IN_PROGRESS"},"operation":null}`, `{"errors":["busy"]}`, `{"status":{"id":"COMPLETED"},"operation":{"location":"file:/s/savepoint-1"}}`},
	})
	path, err := f.stop(t.Context(), "file:/s")
	if err != nil || path != "file:/s/savepoint-1" {
		t.Errorf("the savepoint is %q, %v", path, err)
	}
	if diff := cmp.Diff(`{"drain":false,"targetDirectory":"file:/s"}`, a.bodies["POST /jobs/c/stop"]); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(map[string]bool{"Bearer secret": true}, a.tokens); diff != "" {
		t.Error(diff)
	}
}

func TestFlinkRejectionsAreReported(t *testing.T) {
	for want, answers := range map[string]map[string][]string{
		"No savepoint directory configured": {"POST /jobs/a/stop": {`{"errors":["No savepoint directory configured.","a trace"]}`}},
		"Flink failed to take a savepoint: a task was finishing": {
			"POST /jobs/a/stop":        {`{"request-id":"7"}`},
			"GET /jobs/a/savepoints/7": {`{"status":{"id":"COMPLETED"},"operation":{"failure-cause":{"stack-trace":"a task was finishing\n\tat X"}}}`},
		},
		"404 Not Found":              {},
		"lost the savepoint request": {"POST /jobs/a/stop": {`{"request-id":"7"}`}},
	} {
		answers[overview] = []string{jobOverviewJSON("a sums-1 RUNNING")}
		f, _ := newFakeFlinkClient(t, answers)
		if _, err := f.stop(t.Context(), ""); !errors.As(err, new(savepointFailedJobRunningError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want a savepointFailedJobRunningError containing %q", err, want)
		}
	}
}

func TestJobThatNeverReachesFlinkTimesOut(t *testing.T) {
	f, _ := newFakeFlinkClient(t, map[string][]string{overview: {jobOverviewJSON("a sums-2 RUNNING")}})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := f.cancel(ctx); err == nil || !strings.Contains(err.Error(), `has no job "sums-1"`) {
		t.Errorf("got the error %v", err)
	}
}

func TestWrongAddressesOfFlinkAreFoundImmediately(t *testing.T) {
	server := httptest.NewServer(nil)
	server.Close()
	if _, err := newFlinkClient(t.Context(), &Runner{Flink: server.URL + "/"}, "sums-1"); err == nil || !strings.Contains(err.Error(), "no response") {
		t.Errorf("got the error %v", err)
	}
	if _, err := newFlinkClient(t.Context(), &Runner{Flink: "http://flink:8081", Security: Security{Token: "secret"}}, "sums-1"); err == nil || !strings.Contains(err.Error(), "unencrypted") {
		t.Errorf("got the error %v", err)
	}
}

// Flink rejected the first submission of the job.
func TestAJobIsFoundThatWasSubmittedTwice(t *testing.T) {
	for _, jobs := range [][]string{{"a sums-1 FAILED", "b sums-1 RUNNING"}, {"b sums-1 RUNNING", "a sums-1 FAILED"}} {
		f, _ := newFakeFlinkClient(t, map[string][]string{overview: {jobOverviewJSON(jobs...)}})
		if path, ended, err := f.findJob(t.Context()); path != "/jobs/b" || ended || err != nil {
			t.Errorf("%q: got %s, %v, %v", jobs, path, ended, err)
		}
	}
}

// Without a checkpoint directory, Flink keeps checkpoints in the job manager's memory, with a limit of 5 MB per task.
func TestJobWhoseStateHasNoDirectoryIsWarned(t *testing.T) {
	for config, want := range map[string]bool{
		`[{"key":"parallelism.default","value":"1"}]`:         true,
		`[{"key":"state.checkpoints.dir","value":""}]`:        true,
		`[{"key":"state.checkpoints.dir","value":"s3://b"}]`:  false,
		`[{"key":"execution.checkpointing.dir","value":"f"}]`: false,
		`{"errors":["forbidden"]}`:                            false,
	} {
		a := &fakeFlinkServer{map[string][]string{"GET /overview": {"{}"}, overview: {"{}"}, "GET /jobmanager/config": {config}}, map[string]string{}, map[string]bool{}}
		server := httptest.NewServer(a)
		var log bytes.Buffer
		s := startJobService(t)
		s.described = []*jobpb.PipelineOptionDescriptor{{Name: "flink_master"}}
		r := Runner{Endpoint: s.address, Workers: "localhost:7070", Flink: server.URL, Logger: slog.New(slog.NewTextHandler(&log, nil))}
		_, err := r.Run(t.Context(), newPlannedJob(t, r, true).plan.Plan.Pipeline)
		server.Close()
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(log.String(), "state.checkpoints.dir"); got != want {
			t.Errorf("%s: warned is %v, want %v:\n%s", config, got, want, log.String())
		}
	}
}
