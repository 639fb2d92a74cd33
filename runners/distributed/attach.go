package distributed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/millrace/millrace/internal/util/ctxtime"
)

// This file attaches a program to its running job on Flink, so that a repeated command does not repeat the output.

// A listedJob has the ID of either Flink or the job service, depending on where it was found.
type listedJob struct {
	name               string
	flinkID, serviceID string
	identity           jobIdentity
	startMillis        int64 // 0 until Flink lists the job
}

// listRunningJobs returns the unfinished jobs that may have the name of j. It asks the job service too, which takes seconds to
// pass a job to Flink.
func (j *job) listRunningJobs() (running []listedJob, err error) {
	var onFlink []flinkJob
	if j.flinkREST != nil {
		onFlink, err = j.flinkREST.listJobs(j.ctx)
		if err != nil {
			return nil, err
		}
	}
	for _, f := range onFlink {
		if f.hasEnded() || f.State == "CANCELLING" || !strings.HasPrefix(f.Name, j.identity.Name) {
			continue
		}
		id, err := j.flinkREST.identityOf(j.ctx, f)
		if err != nil {
			return nil, err
		}
		running = append(running, listedJob{name: f.Name, flinkID: f.Jid, identity: id, startMillis: f.StartMillis})
	}
	if j.client == nil || slices.ContainsFunc(running, func(r listedJob) bool { return j.identity.isSameJob(r.identity) }) {
		return running, nil
	}

	submitted, err := j.listSubmittedJobs()
	if err != nil {
		return nil, err
	}
	for _, s := range submitted {
		// The job service notices the end of a job late, so Flink's list takes precedence.
		isListed := slices.ContainsFunc(onFlink, func(f flinkJob) bool { return f.Name == s.GetJobName() })
		if !isListed && !isTerminal(s.GetState()) {
			running = append(running, listedJob{name: s.GetJobName(), serviceID: s.GetJobId(), identity: submittedIdentity(s)})
		}
	}
	return running, nil
}

// listSubmittedJobs returns the jobs of the job service, including the last ones that have ended.
func (j *job) listSubmittedJobs() ([]*jobpb.JobInfo, error) {
	submitted, err := j.client.GetJobs(j.ctx, &jobpb.GetJobsRequest{})
	if err != nil && status.Code(err) != codes.Unimplemented {
		return nil, fmt.Errorf("distributed: listing the jobs of the job service at %s: %w", j.runner.Endpoint, err)
	}
	return submitted.GetJobInfo(), nil
}

func submittedIdentity(s *jobpb.JobInfo) jobIdentity {
	return decodeIdentity(s.GetPipelineOptions().GetFields()["beam:option:"+optionIdentity+":v1"].GetStringValue())
}

// initializationTimeout limits the wait for a job's parameters, which Flink lacks while it initializes the job.
const initializationTimeout = time.Minute

func (f *flinkClient) identityOf(ctx context.Context, job flinkJob) (jobIdentity, error) {
	ctx, cancel := context.WithTimeout(ctx, initializationTimeout)
	defer cancel()
	for {
		// Flink answers both requests from one cache, so the parameters are at least as recent as the state.
		var details struct{ State string }
		if err := f.request(ctx, http.MethodGet, job.path(), nil, &details); err != nil {
			return jobIdentity{}, err
		}
		if details.State != "INITIALIZING" {
			break
		}
		if !ctxtime.Sleep(ctx, pollInterval) {
			return jobIdentity{}, fmt.Errorf("distributed: Flink is still initializing the job %q, which may be that of this program; try again later", job.Name)
		}
	}

	var config struct {
		Execution struct {
			Parameters map[string]string `json:"user-config"`
		} `json:"execution-config"`
	}
	err := f.request(ctx, http.MethodGet, job.path()+"/config", nil, &config)
	return decodeIdentity(config.Execution.Parameters[flinkIdentityParameter]), err
}

// findOwnJob returns the running job of this program, or nil. It returns an error if another version is running.
func (j *job) findOwnJob() (*listedJob, error) {
	if !j.isFlink {
		return nil, nil
	}
	running, err := j.listRunningJobs()
	if err != nil {
		return nil, err
	}
	for _, r := range running {
		switch {
		case !j.identity.isSameJob(r.identity):
		case r.identity.Version != j.identity.Version:
			return nil, r.conflictError("with another executable or other arguments")
		case j.identity.Savepoint != "" && j.identity.Savepoint != r.identity.Savepoint:
			return nil, r.conflictError("and was not started from the savepoint " + j.identity.Savepoint)
		default:
			return &r, nil
		}
	}

	for _, r := range running {
		isComparable := len(r.identity.Destinations) > 0 || r.identity.Submitter == processToken
		if !isComparable && strings.HasPrefix(r.name, j.identity.Name) {
			j.runner.Logger.Warn("a running job has this job's name, and its destinations are unknown", "job", r.name,
				"to do", "if it is another version of this program, stop it, because both would write the output")
		}
	}
	return nil, nil
}

// yieldToEarlierJob cancels a submitted job if another command has submitted the same job before it. Commands that start at
// the same moment find no running job, so both submit one. Flink's start times order them in the same way for both
// commands. It reports whether the check has succeeded.
func (j *job) yieldToEarlierJob() bool {
	running, err := j.listRunningJobs()
	own := slices.IndexFunc(running, func(r listedJob) bool { return r.name == j.name && r.flinkID != "" })
	if err != nil || own < 0 {
		return false
	}
	for _, r := range running {
		order := cmp.Or(cmp.Compare(r.startMillis, running[own].startMillis), cmp.Compare(r.flinkID, running[own].flinkID))
		if r.flinkID != "" && order < 0 && j.identity.isSameJob(r.identity) {
			j.cancel(fmt.Errorf("%w as %q, so the second job is cancelled; repeat this command to attach to the first", errStartedTwice, r.name))
		}
	}
	return true
}

var errStartedTwice = errors.New("distributed: another command has started this job at the same time")

func (r listedJob) conflictError(difference string) error {
	stop := "flink stop " + r.flinkID
	if r.flinkID == "" {
		stop = "flink list, then flink stop"
	}
	upgrade := fmt.Sprintf("stop it with a savepoint (%s), and repeat this command with -restore and the savepoint's path", stop)
	if r.identity.Submitter == "" {
		upgrade = "deploy this program's jar from a savepoint of the job"
	}
	if r.identity.Listen != "" {
		upgrade += "; the savepoint needs the job's workers, so the former command must be running"
	}
	return fmt.Errorf("distributed: the job %q is already running %s, so a second job would repeat its output. To upgrade it, %s. %s. "+
		"To run both, give this one %s", r.name, difference, upgrade, addedInputAdvice, anotherName)
}

// attach makes j the handle of a running job.
func (j *job) attach(r *listedJob) (err error) {
	j.name = r.name
	j.id = r.serviceID
	j.runner.Savepoint = r.identity.Savepoint
	j.onlyObserves = j.client == nil || r.identity.Submitter == ""
	j.isAttached = true
	if j.flinkREST != nil {
		j.flinkREST.jobName = r.name
		j.flinkREST.jobID = r.flinkID
	}

	// Flink keeps calling the address of the process that has submitted the job.
	if r.identity.Listen != "" && !j.onlyObserves {
		j.runner.Listen = r.identity.Listen
		j.workers, err = j.runner.startWorkers(j.ctx, j.plan, j.onWorkerFailure)
		if err != nil {
			return fmt.Errorf("%w; the job %q is already running, with its workers at that address. Use the process that has submitted it, or replace that process on the same machine", err, r.name)
		}
		j.progress.unverified = j.workers.unverified
	}

	j.runner.Logger.Info("attached to the running job", "job", r.name)
	if !j.onlyObserves && r.identity.Settings != j.identity.Settings {
		j.runner.Logger.Warn("the job keeps its parallelism, workers and options, which differ from those of this command",
			"to do", "to change them, stop the job, and restore its savepoint")
	}
	return nil
}

// isFollowedOnFlink reports whether the job was found through Flink's REST API, and therefore needs no job service.
func (j *job) isFollowedOnFlink() bool { return j.flinkREST != nil && j.flinkREST.jobID != "" }

// missingJobTimeout is how long Flink may omit a job from its list, as a new job manager does until it has recovered.
const missingJobTimeout = 30 * time.Second

// awaitEndOnFlink replaces readMessageStream for a job that is followed on Flink. It outlasts an outage, which watchFlink
// reports.
func (j *job) awaitEndOnFlink() error {
	deadline := time.Now().Add(missingJobTimeout)
	needsCheck := false
	for {
		found, err := j.flinkREST.lookUpJob(j.ctx)

		// In application mode, the next deployment may reuse the job's ID.
		id := j.identity
		if err == nil && needsCheck && !found.hasEnded() {
			id, err = j.flinkREST.identityOf(j.ctx, found)
		}
		needsCheck = err != nil

		switch {
		case err == nil && id.Version != j.identity.Version:
			return fmt.Errorf("distributed: another version has replaced the job %q; attach with that version", j.name)
		case found.hasEnded():
			j.recordEndOnFlink(found.State)
			return j.finalError()
		case !errors.As(err, new(missingJobError)):
			deadline = time.Now().Add(missingJobTimeout)
		case time.Now().After(deadline):
			j.recordEndOnFlink("FAILED")
			return fmt.Errorf("%w with the ID %s any more; if the job was redeployed, repeat this command", err, j.flinkREST.jobID)
		}
		if !ctxtime.Sleep(j.ctx, statusInterval) {
			break
		}
	}

	if !j.onlyObserves {
		j.cancelJob()
		j.recordEndOnFlink("CANCELED")
	}
	return context.Cause(j.ctx)
}

// recordEndOnFlink stores a final state of Flink as the job service would have reported it.
func (j *job) recordEndOnFlink(state string) {
	s, _ := j.flinkREST.status(j.ctx) // without it, the job's error only lacks the cause
	j.mu.Lock()
	defer j.mu.Unlock()
	switch state {
	case "FINISHED":
		j.state = jobpb.JobState_DONE
	case "CANCELED":
		j.state = jobpb.JobState_CANCELLED
		j.cancelled = j.cancelled || s.state == state
		j.lastErrorMessage = "a client has cancelled it"
	default:
		j.state = jobpb.JobState_FAILED
		if len(s.exceptions) > 0 {
			j.lastErrorMessage = s.exceptions[0].cause()
		}
	}
}
