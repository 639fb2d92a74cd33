package distributed

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/ctxtime"
)

// A flinkClient is a client of Flink's REST API for one job. Unlike Beam's job service, that API can cancel the job and
// take savepoints.
type flinkClient struct {
	address     string // with http:// or https://
	jobName     string // unique job name
	jobID       string // set only after attaching, because the name of a running job need not be unique
	bearerToken string
	client      http.Client
}

// requestTimeout limits a REST request. Flink responds immediately, even to savepoint requests.
const requestTimeout = 10 * time.Second

// newFlinkClient returns nil if r.Flink is not set. Otherwise it sends a test request, so that a wrong address is detected
// before the job starts.
func newFlinkClient(ctx context.Context, r *Runner, name string) (*flinkClient, error) {
	if r.Flink == "" {
		return nil, nil
	}
	f := &flinkClient{address: strings.TrimRight(r.Flink, "/"), jobName: name, bearerToken: r.Security.Token}
	if !strings.Contains(f.address, "://") {
		scheme := "http://"
		if r.Security.TLS != nil {
			scheme = "https://"
		}
		f.address = scheme + f.address
	}
	if f.bearerToken != "" && !strings.HasPrefix(f.address, "https://") {
		return nil, fmt.Errorf("distributed: the token would be sent unencrypted to Flink's REST API at %s; use an https:// address (-flink)", f.address)
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = r.Security.TLS.Clone()
	f.client = http.Client{Transport: transport, Timeout: requestTimeout}
	return f, f.request(ctx, http.MethodGet, "/overview", nil, nil)
}

// readFlinkDirectories sets j.savepointDir, and warns if Flink lacks a directory for checkpoints or savepoints.
func (j *job) readFlinkDirectories() {
	var settings []struct{ Key, Value string }
	if err := j.flinkREST.request(j.ctx, http.MethodGet, "/jobmanager/config", nil, &settings); err != nil {
		return // a proxy may hide the configuration
	}
	values := map[string]string{}
	for _, s := range settings {
		values[s.Key] = s.Value
	}
	checkpointDir := cmp.Or(values["execution.checkpointing.dir"], values["state.checkpoints.dir"])
	j.savepointDir = cmp.Or(values["execution.checkpointing.savepoint-dir"], values["state.savepoints.dir"])

	if checkpointDir == "" && j.runner.Options["state_backend_storage_path"] == nil {
		j.runner.Logger.Warn("Flink has no checkpoint directory, so the state of a task is limited to 5 MB. Above that, checkpoints fail and Flink restarts the job repeatedly. Set execution.checkpointing.dir (state.checkpoints.dir before Flink 1.20) in Flink's configuration", "flink", j.runner.Flink)
	}
	if j.savepointDir == "" {
		j.runner.Logger.Warn("Flink has no savepoint directory, so a signal cannot stop the job with a savepoint. Set execution.checkpointing.savepoint-dir (state.savepoints.dir before Flink 1.20) in Flink's configuration", "flink", j.runner.Flink)
	}
}

func (f *flinkClient) close() {
	if f != nil {
		f.client.CloseIdleConnections()
	}
}

// request sends a REST request to Flink and decodes the response.
func (f *flinkClient) request(ctx context.Context, method, path string, body, result any) error {
	var data []byte
	var err error
	if body != nil { // Flink rejects a null body
		if data, err = json.Marshal(body); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, f.address+path, bytes.NewReader(data))
	if err != nil {
		return fmt.Errorf("distributed: creating a Flink REST request: %w", err)
	}
	req.Header.Set("Content-Type", "application/json")
	if f.bearerToken != "" {
		req.Header.Set("Authorization", "Bearer "+f.bearerToken)
	}
	resp, err := f.client.Do(req)
	if err != nil {
		return fmt.Errorf("distributed: no response from Flink's REST API: %w", err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= 300 {
		var errorBody struct{ Errors []string }
		_ = json.Unmarshal(text, &errorBody) // a proxy's error may not be JSON
		err = &httpStatusError{resp.StatusCode, cmp.Or(strings.Join(errorBody.Errors[:min(1, len(errorBody.Errors))], ""), resp.Status)}
	}
	if err == nil && result != nil {
		err = json.Unmarshal(text, result)
	}
	if err != nil {
		return fmt.Errorf("distributed: Flink's REST API at %s: %s %s: %w", f.address, method, path, err)
	}
	return nil
}

// An httpStatusError is an HTTP error response from Flink.
type httpStatusError struct {
	status int
	text   string
}

func (e *httpStatusError) Error() string { return e.text }

// A flinkJob is an entry in Flink's list of jobs.
type flinkJob struct {
	Jid, Name, State string
	StartMillis      int64 `json:"start-time"`
	Tasks            struct{ Created, Scheduled, Deploying, Initializing int }
}

func (j flinkJob) path() string { return "/jobs/" + j.Jid }

func (j flinkJob) hasEnded() bool {
	return j.State == "CANCELED" || j.State == "FINISHED" || j.State == "FAILED"
}

func (f *flinkClient) listJobs(ctx context.Context) ([]flinkJob, error) {
	var all struct{ Jobs []flinkJob }
	err := f.request(ctx, http.MethodGet, "/jobs/overview", nil, &all)
	return all.Jobs, err
}

// lookUpJob searches for the job by name, because Beam's job service does not expose Flink's job ID.
func (f *flinkClient) lookUpJob(ctx context.Context) (found flinkJob, err error) {
	all, err := f.listJobs(ctx)
	if err != nil {
		return found, err
	}
	for _, j := range all {
		if f.jobID != "" && j.Jid != f.jobID {
			continue
		}
		// Prefer a running job, because an ended job may have been resubmitted under its name.
		if j.Name == f.jobName && (found.Jid == "" || found.hasEnded()) {
			found = j
		}
	}
	if found.Jid == "" {
		return found, f.missingJobError()
	}
	return found, nil
}

type missingJobError struct{ error }

func (f *flinkClient) missingJobError() error {
	return missingJobError{fmt.Errorf("distributed: Flink at %s has no job %q", f.address, f.jobName)}
}

// findJob returns the job's REST path and whether the job has ended. A new job may not be listed yet, so it polls until
// ctx is done.
func (f *flinkClient) findJob(ctx context.Context) (path string, ended bool, err error) {
	for {
		job, err := f.lookUpJob(ctx)
		switch {
		case err == nil:
			return job.path(), job.hasEnded(), nil
		case ctx.Err() != nil:
			return "", false, errors.Join(f.missingJobError(), err)
		case !ctxtime.Sleep(ctx, pollInterval):
			return "", false, err
		}
	}
}

// pollInterval is the interval between REST polls.
const pollInterval = 200 * time.Millisecond

// cancel cancels the job.
func (f *flinkClient) cancel(ctx context.Context) error {
	job, ended, err := f.findJob(ctx)
	if err != nil || ended {
		return err
	}
	return f.request(ctx, http.MethodPatch, job+"?mode=cancel", nil, nil)
}

// savepoint takes a savepoint in the given directory; "" means Flink's configured default.
func (f *flinkClient) savepoint(ctx context.Context, dir string) (path string, err error) {
	body := map[string]any{"cancel-job": false}
	if dir != "" {
		body["target-directory"] = dir
	}
	return f.triggerSavepoint(ctx, "/savepoints", body)
}

// stop stops the job with a savepoint. After a [savepointFailedJobRunningError] the job keeps running; after other errors it may
// have stopped.
func (f *flinkClient) stop(ctx context.Context, dir string) (path string, err error) {
	body := map[string]any{"drain": false}
	if dir != "" {
		body["targetDirectory"] = dir
	}
	return f.triggerSavepoint(ctx, "/stop", body)
}

// A savepointFailedJobRunningError is a savepoint failure after which the job keeps running.
type savepointFailedJobRunningError struct{ error }

func (e savepointFailedJobRunningError) Unwrap() error { return e.error }

// savepointOfFailedStop matches Flink's error for a job that has failed after its final savepoint. Flink does not restart
// that job, and the savepoint is valid.
var savepointOfFailedStop = regexp.MustCompile(`A savepoint has been created at: (.+?), but the corresponding job`)

// triggerSavepoint requests a savepoint and waits for it to complete.
func (f *flinkClient) triggerSavepoint(ctx context.Context, endpoint string, body any) (path string, err error) {
	job, _, err := f.findJob(ctx)
	if err != nil {
		return "", savepointFailedJobRunningError{err}
	}
	var trigger struct {
		ID string `json:"request-id"`
	}
	if err := f.request(ctx, http.MethodPost, job+endpoint, body, &trigger); err != nil {
		return "", savepointFailedJobRunningError{err}
	}
	for {
		var now struct {
			Status    struct{ ID string }
			Operation struct {
				Location string
				Failure  struct {
					Trace string `json:"stack-trace"`
				} `json:"failure-cause"`
			}
		}
		// Flink has already started the savepoint, so a failed status request does not imply that the savepoint failed.
		err := f.request(ctx, http.MethodGet, job+"/savepoints/"+trigger.ID, nil, &now)
		var statusErr *httpStatusError
		switch {
		case errors.As(err, &statusErr) && statusErr.status == http.StatusNotFound:
			return "", savepointFailedJobRunningError{fmt.Errorf("distributed: Flink has lost the savepoint request, which happens when its JobManager restarts: %w", err)}
		case now.Status.ID == "COMPLETED" && now.Operation.Location != "":
			return now.Operation.Location, nil
		case now.Status.ID == "COMPLETED":
			if match := savepointOfFailedStop.FindStringSubmatch(now.Operation.Failure.Trace); match != nil {
				return match[1], nil
			}
			reason, _, _ := strings.Cut(now.Operation.Failure.Trace, "\n")
			return "", savepointFailedJobRunningError{fmt.Errorf("distributed: Flink failed to take a savepoint: %s", reason)}
		case !ctxtime.Sleep(ctx, pollInterval):
			return "", errors.Join(context.Cause(ctx), err)
		}
	}
}
