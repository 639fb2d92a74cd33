package distributed

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/runners"
)

// A flinkStatus is a snapshot of a job from Flink's REST API.
type flinkStatus struct {
	state       string
	exceptions  []flinkException // newest first
	checkpoints flinkCheckpoints
	// hasWaitingTasks is set while a task lacks a slot or restores its state. Flink calls such a job RUNNING.
	hasWaitingTasks bool
}

func (s flinkStatus) lastFailureMillis() int64 {
	if len(s.exceptions) == 0 {
		return 0
	}
	return s.exceptions[0].Timestamp
}

type flinkException struct {
	Stacktrace string
	Timestamp  int64
}

var workerErrorPrefix = regexp.MustCompile(`Error received from SDK harness for instruction \S+ `)

// cause returns the worker's error in a Java stack trace, or else the innermost exception.
func (e flinkException) cause() string {
	text := e.Stacktrace
	const causedBy = "\nCaused by: "
	if match := workerErrorPrefix.FindStringIndex(text); match != nil {
		text = text[match[1]:]
	} else if i := strings.LastIndex(text, causedBy); i >= 0 {
		text = text[i+len(causedBy):]
	}
	text, _, _ = strings.Cut(text, "\n\tat ")
	return strings.TrimSpace(text)
}

type flinkCheckpoints struct {
	Counts struct{ Completed, Failed int64 }
	Latest struct {
		Completed struct {
			ID             uint64
			Path           string `json:"external_path"`
			Bytes          int64  `json:"state_size"`
			AtMillis       int64  `json:"latest_ack_timestamp"`
			DurationMillis int64  `json:"end_to_end_duration"`
			Discarded      bool
		}
		Failed struct {
			ID      uint64
			Message string `json:"failure_message"`
		}
		Restored struct {
			Path string `json:"external_path"`
		}
		Savepoint struct {
			ID   uint64
			Path string `json:"external_path"`
			Type string `json:"checkpoint_type"`
		}
	}
	History []struct { // newest first
		pendingCheckpoint
		Status string
	}
}

// A pendingCheckpoint is the progress of a checkpoint or savepoint.
type pendingCheckpoint struct {
	ID           uint64
	Tasks        int `json:"num_subtasks"`
	Acknowledged int `json:"num_acknowledged_subtasks"`
}

// oldestPending returns the zero value if no checkpoint is in progress.
func (c flinkCheckpoints) oldestPending() (oldest pendingCheckpoint) {
	for _, entry := range c.History {
		if entry.Status == "IN_PROGRESS" && entry.ID > c.Latest.Completed.ID {
			oldest = entry.pendingCheckpoint
		}
	}
	return oldest
}

// finalSavepoint returns the path of the savepoint with which the job was stopped, or "". Sinks commit after such a
// savepoint, so resuming from the last checkpoint could repeat output.
func (c flinkCheckpoints) finalSavepoint() string {
	if s := c.Latest.Savepoint; s.Type == "SYNC_SAVEPOINT" && s.ID > c.Latest.Completed.ID {
		return s.Path
	}
	return ""
}

// retainedCheckpoint returns the path of the last checkpoint, or "" if it cannot be restored.
func (c flinkCheckpoints) retainedCheckpoint() string {
	last := c.Latest.Completed
	if last.Discarded || strings.HasPrefix(last.Path, "<") { // Flink has a placeholder for a checkpoint in memory
		return ""
	}
	return last.Path
}

func (c flinkCheckpoints) report() runners.CheckpointReport {
	rep := runners.CheckpointReport{Taken: c.Counts.Completed, Failed: c.Counts.Failed, LastFailure: c.Latest.Failed.Message}
	if last := c.Latest.Completed; last.ID > 0 {
		rep.Newest = last.ID
		rep.At = time.UnixMilli(last.AtMillis)
		rep.Last = time.Duration(last.DurationMillis) * time.Millisecond
		rep.Bytes = last.Bytes
	}
	if failed := c.Latest.Failed.ID; failed > rep.Newest {
		rep.InARow = min(int64(failed-rep.Newest), rep.Failed) // a restored job continues the numbers of its savepoint
	}
	return rep
}

// status fetches the job's status.
func (f *flinkClient) status(ctx context.Context) (s flinkStatus, err error) {
	found, err := f.lookUpJob(ctx)
	if err != nil {
		return s, err
	}
	tasks := found.Tasks
	s.hasWaitingTasks = tasks.Created+tasks.Scheduled+tasks.Deploying+tasks.Initializing > 0

	job := found.path()
	var state struct{ Status string }
	if err := f.request(ctx, http.MethodGet, job+"/status", nil, &state); err != nil {
		return s, err
	}
	var failures struct {
		ExceptionHistory struct{ Entries []flinkException }
	}
	if err := f.request(ctx, http.MethodGet, job+"/exceptions", nil, &failures); err != nil {
		return s, err
	}
	s.state = state.Status
	s.exceptions = failures.ExceptionHistory.Entries
	s.checkpoints, err = f.checkpoints(ctx, job)
	return s, err
}

func (f *flinkClient) checkpoints(ctx context.Context, job string) (c flinkCheckpoints, err error) {
	err = f.request(ctx, http.MethodGet, job+"/checkpoints", nil, &c)
	var statusErr *httpStatusError
	if errors.As(err, &statusErr) && statusErr.status == http.StatusNotFound { // the job takes no checkpoints
		return c, nil
	}
	return c, err
}

// finalCheckpoints waits until the job has ended on Flink, and returns its checkpoints. An earlier response could name a
// checkpoint that a later one has replaced.
func (f *flinkClient) finalCheckpoints(ctx context.Context) (c flinkCheckpoints, err error) {
	lookup, cancel := context.WithTimeout(ctx, requestTimeout/2) // the job may never have reached Flink
	defer cancel()
	job, ended, err := f.findJob(lookup)
	for err == nil && !ended {
		ctxtime.Sleep(ctx, pollInterval)
		job, ended, err = f.findJob(ctx)
	}
	if err != nil {
		return c, err
	}

	// Flink caches its responses for this interval.
	var config struct {
		Millis int64 `json:"refresh-interval"`
	}
	if err := f.request(ctx, http.MethodGet, "/config", nil, &config); err != nil {
		return c, err
	}
	ctxtime.Sleep(ctx, time.Duration(config.Millis)*time.Millisecond)
	return f.checkpoints(ctx, job)
}

// statusInterval is the interval between requests for the job's status.
const statusInterval = time.Second

// statusesPerMetrics is the number of those intervals between requests for the metrics, which take more work.
const statusesPerMetrics = 3

// watchFlink updates j.health, j.stalls and j.progress until the returned function is called.
func (j *job) watchFlink() (stop func()) {
	if j.flinkREST == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(j.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		isOnlyJob := j.isAttached
		for round := 0; ctxtime.Sleep(ctx, statusInterval); round++ {
			s, err := j.flinkREST.status(ctx)
			if err != nil {
				j.runner.Logger.Debug("failed to fetch the job's status from Flink", "error", err)
				j.stalls.recordError(time.Now(), err)
				continue
			}
			j.health.update(time.Now(), s)
			j.cancelIfRefused(s)
			if !isOnlyJob && s.state != "INITIALIZING" {
				isOnlyJob = j.yieldToEarlierJob()
			}
			if round%statusesPerMetrics == 0 {
				values, err := j.flinkREST.metrics(ctx)
				if err != nil {
					j.runner.Logger.Debug("failed to fetch the job's metrics from Flink", "error", err)
				}
				j.progress.update(time.Now(), values)
			}
			if !j.hasTerminated() {
				j.stalls.update(time.Now(), s, j.progress.commitStatuses())
				j.progress.analyze(time.Now(), j.report(nil))
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// cancelIfRefused ends a restored job whose state a worker has refused, because Flink would restart it forever.
func (j *job) cancelIfRefused(s flinkStatus) {
	for _, e := range s.exceptions {
		for _, refusal := range []error{errRefused, errNotRestored} {
			if _, reason, ok := strings.Cut(e.cause(), refusal.Error()); ok && j.runner.Savepoint != "" {
				j.cancel(fmt.Errorf("%w%s", refusal, reason))
			}
		}
	}
}

const retainedCheckpointAdvice = "resume with -restore and the newest directory JOB_ID/chk-N in Flink's checkpoint directory that has a _metadata file"

func (j *job) logFinalSavepoint(path string) {
	j.runner.Logger.Info("job stopped with a savepoint; resume from it with -restore", "savepoint", path)
	if !j.onlyObserves {
		j.writeStartRecords(path)
	}
}

// logExternalStop reports whether another client, such as flink stop, has stopped the job, and logs the savepoint. Beam's
// job service reports such a job as finished.
func (j *job) logExternalStop() bool {
	if !j.health.hasFlinkStatus() || !hasUnboundedSource(j.plan) {
		return false
	}
	ctx, cancel := context.WithTimeout(j.ctx, requestTimeout)
	defer cancel()
	c, err := j.flinkREST.finalCheckpoints(ctx)
	if err != nil || c.finalSavepoint() == "" {
		return false
	}
	j.logFinalSavepoint(c.finalSavepoint())
	return true
}

// logRetainedCheckpoint logs how to resume an unbounded job that has ended without a savepoint.
func (j *job) logRetainedCheckpoint() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(j.ctx), 3*requestTimeout)
	defer cancel()
	c, err := j.flinkREST.finalCheckpoints(ctx)
	path := c.retainedCheckpoint()
	if c.Latest.Completed.Path == "" {
		path = j.runner.Savepoint
	}
	switch {
	case err != nil:
		j.runner.Logger.Warn("failed to look up the job's last checkpoint; "+retainedCheckpointAdvice, "error", err)
	case c.finalSavepoint() != "":
		j.logFinalSavepoint(c.finalSavepoint())
	case path == "":
		j.runner.Logger.Warn("the job ended without a savepoint, and Flink has retained no checkpoint")
	default:
		j.runner.Logger.Warn("the job ended without a savepoint; resume from its last checkpoint with -restore", "checkpoint", path)
	}
}
