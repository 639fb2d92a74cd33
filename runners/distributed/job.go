package distributed

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"time"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"
	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// A job is a pipeline running on a portable runner, plus any workers in this process. It implements [runners.Job].
type job struct {
	runner           Runner
	plan             *blocks.Job
	conn             *grpc.ClientConn
	client           jobpb.JobServiceClient // nil without an endpoint
	workers          *workerPool            // the workers that run in this process, or nil
	workerBinaryPath string                 // path of the worker binary to stage, or ""
	optionTypes      optionTypes
	isFlink          bool             // the runner is Flink
	isSpark          bool             // the runner is Spark
	flinkREST        *flinkClient     // Flink REST client, or nil
	name             string           // job name on the runner
	pipeline         *pipepb.Pipeline // as submitted
	// guarantees lists the sinks' delivery guarantees.
	guarantees []runners.Guarantee
	unmet      runners.UnmetNeeds
	inferred   []resolved.Schema
	progress   *jobProgress
	health     jobHealth
	stalls     stallDetector
	startedAt  time.Time
	ctx        context.Context
	cancel     context.CancelCauseFunc
	done       chan struct{}

	identity jobIdentity
	// savepointDir is Flink's savepoint directory, or "" if it is unknown or the job is bounded.
	savepointDir string
	isAttached   bool // the job was already running
	isJar        bool // the job is written to a jar instead of being submitted
	// onlyObserves is set if other tools manage the job, so that ending this handle leaves the job running.
	onlyObserves bool

	mu                      sync.Mutex
	id                      string // the job service's job ID
	operatorChainingEnabled bool   // the job was resubmitted with Flink's operator chaining; see prepareResubmit
	state                   jobpb.JobState_Enum
	stopRequested           bool
	// cancelStop cancels the goroutine started by Stop, and stopDone is closed when it exits. Both are nil before
	// Stop.
	cancelStop           context.CancelFunc
	stopDone             chan struct{}
	stoppedWithSavepoint bool // stopped with a savepoint, which the runner reports as DONE
	// cancelled is set once Flink has accepted a cancellation. Beam's job service may report that as a failure.
	cancelled        bool
	lastErrorMessage string // the last error message from the runner
	lastReport       runners.Report
	err              error
}

// start attaches to the pipeline's running job, or else submits the pipeline.
func (j *job) start(p *model.Pipeline) error {
	if err := j.connect(); err != nil {
		return err
	}
	if err := j.checkNeeds(p); err != nil {
		return err
	}

	if j.flinkREST != nil && j.identity.Unbounded {
		j.readFlinkDirectories()
	}

	running, err := j.findOwnJob()
	switch {
	case err != nil:
		return err
	case running != nil:
		return j.attach(running)
	case j.client == nil:
		return fmt.Errorf("distributed: Flink at %s has no running job %q with a destination of this program; pass the job's arguments, or set -endpoint to submit it", j.runner.Flink, j.identity.Name)
	}

	if err := j.continuePredecessor(); err != nil {
		return err
	}
	if j.isFlink && j.flinkREST == nil && j.runner.Workers != "" && hasUnboundedSource(j.plan) {
		j.runner.Logger.Warn("without -flink, this process cannot report the job's failures and restarts; they appear in the logs of Flink and the workers")
	}
	if j.runner.Savepoint == "" {
		if err := mirror.CheckAllEmpty(j.ctx, p.Nodes(), "this runner does not read destinations"); err != nil {
			return err
		}
	}
	if err := j.buildPipeline(); err != nil {
		return err
	}
	if err := j.submit(); err != nil {
		return err // the engine of an unreachable job service is unknown, so warnings about it would mislead
	}
	j.writeStartRecords("")
	j.unmet.Warn(j.runner.Logger)
	if j.isSpark {
		j.warnOfSparkSettings()
	}
	j.runner.logUndetectedEdits()
	return nil
}

// connect creates the clients of the job service and of Flink, and detects the engine.
func (j *job) connect() (err error) {
	hasService := false
	if j.runner.Endpoint != "" {
		j.conn, err = j.runner.Security.Dial(j.runner.Endpoint, nil)
		if err != nil {
			return err
		}
		j.client = jobpb.NewJobServiceClient(j.conn)

		// Other errors do not matter, because not all runners describe their options.
		hasService = status.Code(j.fetchRunnerOptions()) != codes.Unavailable
	}

	switch {
	case !hasService && j.runner.Flink != "": // attaching needs no job service
		j.isFlink = true
	case !j.isFlink && j.runner.Savepoint != "":
		return fmt.Errorf("distributed: the portable runner at %s is not Flink, so it cannot restore the savepoint %s", j.runner.Endpoint, j.runner.Savepoint)
	case !j.isFlink && j.runner.Flink != "":
		return fmt.Errorf("distributed: the portable runner at %s is not Flink, so the Flink REST address %s (-flink) does not apply", j.runner.Endpoint, j.runner.Flink)
	}
	j.flinkREST, err = newFlinkClient(j.ctx, &j.runner, j.name)
	return err
}

// buildPipeline sets j.pipeline, and starts any workers in this process.
func (j *job) buildPipeline() (err error) {
	if j.workerBinaryPath, err = j.runner.workerBinary(runtime.GOOS + "/" + runtime.GOARCH); err != nil {
		return err
	}
	env, err := j.workerEnvironment()
	if err != nil {
		return err
	}
	if j.workers != nil {
		j.identity.Listen = advertisedAddress(j.workers.address, j.runner.Endpoint)
		j.progress.unverified = j.workers.unverified // one list, so that this process warns once
	}
	steps, err := scriptTickCount(j.ctx, j.plan)
	if err != nil {
		return err
	}
	diagnostics.WarnSQL(j.plan.Plan.Pipeline, j.runner.Logger)
	if j.isFlink && j.isRestorable() {
		diagnostics.WarnUnnamedTransforms(j.plan.Plan.Pipeline, j.runner.Logger)
	}

	common := transformPayload{Flink: j.isFlink, Unsaved: j.isFlink && !j.isRestorable(), Restored: j.runner.Savepoint != ""}
	common.Spark = j.isSpark
	common.Job = digestOf(j.identity.Name)
	common.Overflow = j.overflowMode()
	if j.runner.AllowPartial != "" {
		common.AllowPartial = lists.Map(strings.Split(j.runner.AllowPartial, ","), strings.TrimSpace)
	}
	common.QuarantineDir = j.runner.QuarantineDir
	if mode, _ := j.runner.launchMode(); mode == "" && j.workers == nil { // other workers have the arguments of this process
		common.Settings = settingsOf(j.plan.Plan.Pipeline)
		if j.runner.StateMemory > 0 {
			j.runner.Logger.Info("separately started workers have their own memory budgets", "to do", "pass -state-memory and -local-dir to each -work process")
		}
	}
	j.pipeline = translate(j.plan, env, j.runner.CheckpointEvery, steps, common)
	return nil
}

// submit submits the pipeline to the job service.
func (j *job) submit() error {
	options, err := j.pipelineOptions()
	if err != nil {
		return err
	}
	prepared, err := j.client.Prepare(j.ctx, &jobpb.PrepareJobRequest{Pipeline: j.pipeline, PipelineOptions: options, JobName: j.name})
	if err != nil {
		return fmt.Errorf("distributed: submitting the pipeline to the job service at %s: %w", j.runner.Endpoint, err)
	}
	if err := j.stageBinary(prepared); err != nil {
		return err
	}
	run, err := j.client.Run(j.ctx, &jobpb.RunJobRequest{PreparationId: prepared.GetPreparationId(), RetrievalToken: prepared.GetStagingSessionToken()})
	if err != nil {
		return fmt.Errorf("distributed: the job service at %s failed to start the job: %w", j.runner.Endpoint, err)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.id = run.GetJobId()
	return nil
}

// jobID returns the job service's ID for the job.
func (j *job) jobID() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.id
}

// monitor waits for the job to end and records its result.
func (j *job) monitor() {
	defer close(j.done)
	stopWatching := j.watchFlink()
	err := j.awaitEnd()
	j.awaitStopWithSavepoint()
	stopWatching()
	if j.flinkREST != nil && hasUnboundedSource(j.plan) && j.wasAborted() && !errors.Is(context.Cause(j.ctx), errStartedTwice) {
		j.logRetainedCheckpoint()
	}
	if err == nil && j.logExternalStop() {
		err = runners.ErrStopped
	}
	if cause := context.Cause(j.ctx); cause != nil {
		err = cause
	}
	rep := j.report(err)
	j.progress.end(rep)
	j.cancel(nil)
	if closing := j.close(); closing != nil {
		err = errors.Join(err, closing)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lastReport, j.err = rep, err
	// Cancelling through Beam's job service does not cancel the job on Flink. Flink keeps restarting a checkpointed job
	// indefinitely, even after its workers have exited.
	if j.isFlink && !j.cancelled && (j.workers == nil || hasUnboundedSource(j.plan)) && j.state == jobpb.JobState_CANCELLED {
		j.runner.Logger.Warn("the job may still be running on Flink; end it with: flink cancel, or next time set -flink", "job", j.name)
		if hasUnboundedSource(j.plan) {
			j.runner.Logger.Info("after that, " + retainedCheckpointAdvice)
		}
	}
}

// awaitEnd waits for the job to end, and cancels it if its context ends first.
func (j *job) awaitEnd() error {
	if j.isFollowedOnFlink() {
		return j.awaitEndOnFlink()
	}
	stop := context.AfterFunc(j.ctx, j.cancelJob)
	err := j.readMessageStream()
	if j.prepareResubmit() {
		if err = j.submit(); err == nil {
			j.cancelIfStopped()
			err = j.readMessageStream()
		}
	}
	stop() // do not cancel the job, which may keep running after its job service has exited
	return err
}

// wasAborted reports whether the job has failed or has been cancelled.
func (j *job) wasAborted() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.cancelled || j.state == jobpb.JobState_FAILED || j.state == jobpb.JobState_CANCELLED
}

// awaitStopWithSavepoint waits until Stop has logged the savepoint path, because the process may exit afterwards.
func (j *job) awaitStopWithSavepoint() {
	j.mu.Lock()
	left, cancelStop := j.stopDone, j.cancelStop
	j.mu.Unlock()
	if left == nil {
		return
	}
	defer time.AfterFunc(requestTimeout, cancelStop).Stop() // limit the wait, because Flink's REST API may have shut down with the job
	<-left
}

func isTerminal(s jobpb.JobState_Enum) bool {
	switch s {
	case jobpb.JobState_DONE, jobpb.JobState_FAILED, jobpb.JobState_CANCELLED, jobpb.JobState_DRAINED, jobpb.JobState_UPDATED:
		return true
	}
	return false
}

// readMessageStream reads the job's message stream until the job ends.
func (j *job) readMessageStream() error {
	// Keep reading messages after cancellation.
	ctx, cancel := context.WithCancel(context.WithoutCancel(j.ctx))
	defer cancel()
	state := context.WithoutCancel(ctx)
	messages, err := j.client.GetMessageStream(ctx, &jobpb.JobMessagesRequest{JobId: j.jobID()})
	for err == nil {
		var m *jobpb.JobMessagesResponse
		if m, err = messages.Recv(); err != nil {
			break
		}
		j.handleMessage(m)
		if j.hasTerminated() { // the error message may still follow
			time.AfterFunc(finalMessageWait, cancel)
		}
	}
	for lastContact := time.Now(); !j.hasTerminated(); { // the stream closed early; poll instead
		s, err := j.client.GetState(state, &jobpb.GetJobStateRequest{JobId: j.jobID()})
		switch {
		case err == nil:
			lastContact = time.Now()
			j.handleMessage(&jobpb.JobMessagesResponse{Response: &jobpb.JobMessagesResponse_StateResponse{StateResponse: s}})
		case status.Code(err) != codes.Unavailable || j.isStopping() || time.Since(lastContact) > jobServiceOutageTimeout:
			return j.connectionLostError(err)
		}
		if !j.hasTerminated() {
			time.Sleep(time.Second)
		}
	}
	return j.finalError()
}

// jobServiceOutageTimeout is how long the job service may be unreachable.
const jobServiceOutageTimeout = 30 * time.Second

// isStopping reports whether the job has been stopped or cancelled.
func (j *job) isStopping() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.stopRequested || j.ctx.Err() != nil
}

// connectionLostError returns the error for a job service that is unreachable or no longer has the job.
func (j *job) connectionLostError(err error) error {
	consequence := "the job may still be running"
	switch {
	case j.isFlink && j.workers == nil:
		consequence = "the job is still running on Flink; repeat the command with -flink to attach to it, or end it with: flink cancel"
	case j.isFlink:
		consequence = "Flink still has the job, but its workers were in this process; end it with: flink cancel"
	}
	return fmt.Errorf("distributed: lost the connection to the job service at %s: %w; %s", j.runner.Endpoint, err, consequence)
}

// finalMessageWait is how long to keep reading the job service's messages after the job has ended.
const finalMessageWait = 2 * time.Second

func (j *job) hasTerminated() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return isTerminal(j.state)
}

// handleMessage records a state change or logs a message from the job service.
func (j *job) handleMessage(m *jobpb.JobMessagesResponse) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if s := m.GetStateResponse(); s != nil {
		j.state = s.GetState()
	}
	text := m.GetMessageResponse()
	switch level := text.GetImportance(); {
	case text == nil:
	case level >= jobpb.JobMessage_JOB_MESSAGE_ERROR:
		j.lastErrorMessage = text.GetMessageText()
		if j.canResubmitWithChaining() && strings.Contains(j.lastErrorMessage, unmappedStateMessage) {
			return // the job will be resubmitted
		}
		j.runner.Logger.Error("error from the portable runner", "message", j.lastErrorMessage)
	case level >= jobpb.JobMessage_JOB_MESSAGE_WARNING:
		j.runner.Logger.Warn("warning from the portable runner", "message", text.GetMessageText())
	default:
		j.runner.Logger.Debug("message from the portable runner", "message", text.GetMessageText())
	}
}

// finalError returns the job's final error, or nil if it finished.
func (j *job) finalError() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	var failure error
	if j.workers != nil {
		failure = j.workers.failures.findReportedFailure(j.lastErrorMessage)
	}
	stopRequested := j.stopRequested || j.stoppedWithSavepoint
	switch {
	case j.state == jobpb.JobState_DONE && !(stopRequested && hasUnboundedSource(j.plan)):
		return nil
	case stopRequested && (j.state != jobpb.JobState_FAILED || j.cancelled || j.flinkREST == nil):
		return runners.ErrStopped
	case j.state == jobpb.JobState_FAILED && failure != nil:
		return fmt.Errorf("distributed: the job failed: %w", failure)
	case j.state == jobpb.JobState_FAILED && strings.Contains(j.lastErrorMessage, unmappedStateMessage):
		return fmt.Errorf("distributed: the savepoint %s has state that matches no transform of the program: keep the existing transforms, and add new ones after them; do not change whether Flink starts the workers (-workers); a job started by an older version without -parallelism must be restored without it; Flink reports: %s", j.runner.Savepoint, j.lastErrorMessage)
	case j.state == jobpb.JobState_FAILED:
		return fmt.Errorf("distributed: the job failed: %s", explainLostWorker(j.lastErrorMessage))
	}
	return fmt.Errorf("distributed: the portable runner ended the job in state %s: %s", j.state, j.lastErrorMessage)
}

// cancelJob cancels the job, on Flink first, because the process may exit as soon as Beam's job service reports the
// cancellation.
func (j *job) cancelJob() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(j.ctx), 10*time.Second)
	defer cancel()
	if j.flinkREST != nil {
		err := j.flinkREST.cancel(ctx)
		if err != nil {
			j.runner.Logger.Error("failed to cancel the job on Flink", "job", j.name, "error", err)
		}
		j.mu.Lock()
		j.cancelled = err == nil
		j.mu.Unlock()
	}
	if j.isFollowedOnFlink() {
		return
	}
	ctx, cancel = context.WithTimeout(context.WithoutCancel(j.ctx), 10*time.Second)
	defer cancel()
	if _, err := j.client.Cancel(ctx, &jobpb.CancelJobRequest{JobId: j.jobID()}); err != nil && !j.hasTerminated() {
		j.runner.Logger.Error("failed to cancel the job", "job", j.jobID(), "error", err)
	}
}

// close stops the workers and closes the connections.
func (j *job) close() error {
	if j.workers != nil {
		j.workers.close()
	}
	j.flinkREST.close()
	if j.conn == nil {
		return nil
	}
	return j.conn.Close()
}

// Report implements [runners.Job]. Its counts come from the portable runner's metrics.
func (j *job) Report() runners.Report {
	select {
	case <-j.done:
		return j.lastReport
	default:
		return j.report(nil)
	}
}

var errSavepointsNeedFlink = errors.New("distributed: the portable runner controls checkpoints; to take savepoints on a Flink cluster, set Runner.Flink (-flink) to the address of Flink's REST API, such as localhost:8081")

// Checkpoint implements [runners.Job]. It takes a savepoint and requires [Runner.Flink]. The name is a directory on
// Flink's machines; "" means Flink's configured default. Sinks commit later, in this job or in one restored from the
// savepoint.
func (j *job) Checkpoint(ctx context.Context, dir string) (path string, err error) {
	if j.flinkREST == nil {
		return "", errSavepointsNeedFlink
	}
	return j.flinkREST.savepoint(ctx, dir)
}

// StopWithSavepoint implements [runners.Job], in the same way as Checkpoint. Jobs cannot be drained.
func (j *job) StopWithSavepoint(ctx context.Context, dir string, drain bool) (path string, err error) {
	switch {
	case j.flinkREST == nil:
		return "", errSavepointsNeedFlink
	case drain:
		return "", errDrainUnsupported
	}
	j.setStoppedWithSavepoint(true) // before Flink stops the job
	path, err = j.flinkREST.stop(ctx, dir)
	if errors.As(err, new(savepointFailedJobRunningError)) {
		j.setStoppedWithSavepoint(false)
	}
	return path, err
}

func (j *job) setStoppedWithSavepoint(halted bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.stoppedWithSavepoint = halted
}

// Stop implements [runners.Job]. If [Runner.Flink] is set and the job is unbounded, the job stops with a savepoint;
// otherwise it is cancelled. If the savepoint fails, the job logs the cause and keeps running until a retry succeeds.
// Cancelling the job's context ends the job without a savepoint.
// A job that this process only observes keeps running.
func (j *job) Stop() {
	if j.onlyObserves {
		j.runner.Logger.Info("detached from the job, which keeps running on Flink", "job", j.name)
		j.cancel(runners.ErrStopped)
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.stopRequested || isTerminal(j.state) && !j.needsOperatorChaining() {
		return
	}
	ctx, cancel := context.WithCancel(j.ctx)
	j.stopRequested, j.cancelStop, j.stopDone = true, cancel, make(chan struct{})
	go func() {
		defer close(j.stopDone)
		defer cancel()
		if j.flinkREST != nil && hasUnboundedSource(j.plan) {
			j.stopWithRetries(ctx)
		} else {
			j.cancelJob()
		}
	}()
}

// savepointRetryInterval is the delay between attempts to take the final savepoint.
const savepointRetryInterval = 5 * time.Second

// stopWithRetries stops the job with a savepoint, retrying until Flink can take one.
func (j *job) stopWithRetries(ctx context.Context) {
	for {
		path, err := j.StopWithSavepoint(ctx, "", false)
		if err == nil {
			j.logFinalSavepoint(path)
			return
		}
		if ctx.Err() != nil || j.hasTerminated() {
			return
		}
		j.runner.Logger.Warn("savepoint failed; the job keeps running until one succeeds; another signal ends the job and keeps its last checkpoint", "error", err)
		if !ctxtime.Sleep(ctx, savepointRetryInterval) {
			return
		}
	}
}

// Done implements [runners.Job]. The channel is closed when the job has ended.
func (j *job) Done() <-chan struct{} { return j.done }

// Wait implements [runners.Job]. It blocks until the job has ended.
func (j *job) Wait() (runners.Report, error) {
	<-j.done
	return j.lastReport, j.err
}
