// Package millrace starts pipelines. A program's main calls it. It has the flags, the
// signals, the log and the exit codes. The pipeline itself is built with packages model,
// transforms, windowing and the connectors under io.
//
// Each name is written with the package that declares it: [model.Pipeline], [runners.Report],
// [direct.Restart]. The aliases of such names in this package are deprecated.
//
// It is the top layer: it imports everything, and nothing of the module imports it. Its
// invariant: a pipeline with a mistake never starts, and every way in which a run can end
// has an exit code of its own.
package millrace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/status"
)

// Options say how to run a pipeline. The zero Options run it in this process on all
// cores.
type Options struct {
	// Runner is "direct" or "", which mean the same: the pipeline runs in this process. With
	// "distributed", it runs on an engine such as Apache Flink, and Engine says where. That
	// engine keeps the state: of the options below, only Work, Parallelism, Progress, ProgressEvery,
	// Logger, Stop, Status, StatusAccess, CheckpointEvery, CheckpointPause, CheckpointTimeout and Restore are for it. The others
	// are an error. With "kafka", the processes that are started with the same Kafka.App share the work. That runner takes
	// Progress, ProgressEvery, Logger, Stop, Status, StatusAccess, CheckpointEvery, CheckpointShip, Restore, Restart, SetAside,
	// AllowDroppedState and AllowChangedIO.
	Runner string
	Engine distributed.Runner
	Kafka  kafka.Runner
	// Work makes Run do the work for jobs that other processes submit with Engine.Workers, until
	// it is stopped. See [distributed.Runner.Work].
	Work bool
	// Parallelism is the number of tasks of each stage; 0 is one per core. Results do not
	// depend on it.
	Parallelism int
	// SourceBatch is how many elements are read before the watermark follows; 0 lets the
	// runner choose. 1 decides exactly what is late, and costs more.
	SourceBatch int
	// Progress, if set, is called every ProgressEvery, and once at the end.
	Progress      func(runners.Report)
	ProgressEvery time.Duration
	// Logger gets the events of the run, and at its end how many elements were dropped as
	// too late. Nil is slog.Default.
	Logger *slog.Logger
	// Stop, when closed, ends the run gracefully, as [direct.Runner] says.
	Stop <-chan struct{}
	// StopTimeout, if not 0, is how long a stop may take. After that the run ends as after a kill, with
	// [direct.ErrStopTimeout]. The next run does again what came after the last checkpoint.
	StopTimeout time.Duration
	// Status, if set, is the address at which the run serves a page, health checks, metrics and its tables, such as
	// "localhost:8080". Beyond loopback, StatusAccess must have a token or ask for client certificates.
	Status       string
	StatusAccess status.Access
	// StateDir is the folder for the run's checkpoints. If it has some, the run goes on
	// from the newest. "" keeps everything in memory only; the run then warns of options
	// that have no effect without a state directory.
	StateDir string
	// CheckpointEvery is the time between two checkpoints; 0 is 10 s.
	CheckpointEvery time.Duration
	// CheckpointPause is the least time from the end of a checkpoint to the beginning of
	// the next.
	CheckpointPause time.Duration
	// CheckpointTimeout is the time after which a checkpoint has failed; 0 is 10 min.
	CheckpointTimeout time.Duration
	// CheckpointFailures is how many checkpoints in a row may fail before the run fails.
	CheckpointFailures int
	// CheckpointRetain is how many checkpoints are kept; 0 is 2.
	CheckpointRetain int
	// Restore is where to begin from: a savepoint or another checkpoint, or a state
	// directory that has some. It is copied to StateDir, which must not have state.
	// Restore can also be the URL that checkpoints were shipped to. It means the newest
	// one there, unless #NAME or #NUMBER at its end names another. With the distributed
	// runner, it is the path of a savepoint of Flink.
	Restore string
	// CheckpointShip is the URL of an object store. Checkpoints are shipped to it, so
	// that they survive the loss of the machine. The program must import a package for
	// this; docs/shipping.md says which.
	CheckpointShip string
	// CommitShipped makes sinks commit only output whose checkpoint was shipped.
	CommitShipped bool
	// Restart says whether and when a failed run is started again. With a state
	// directory, nil is [direct.DefaultRestart]. Without one, the first failure ends the
	// run.
	Restart direct.Restart
	// SetAside, if not 0, is how often an element may fail the run. Then it is written to a file in SetAsideDir, and the
	// run goes on without it. It needs StateDir. If SetAsideDir is "", it is the folder set-aside in StateDir.
	SetAside    int
	SetAsideDir string
	// AllowDroppedState lets a run start that loses state or output. State in StateDir is
	// lost if no part of the pipeline has its name any more. Output is lost if somebody
	// removed it before it was committed, or if a sink that has got another name replaces
	// it. Without AllowDroppedState, such a pipeline is not started.
	AllowDroppedState bool
	// AllowChangedIO lets sources and sinks have another place or form than the state in
	// StateDir was made with, for example because files were moved. The run goes on
	// reading and writing at the new place. Otherwise such a pipeline is not started.
	AllowChangedIO bool
	// StateMemory is about how many bytes of the state directory's contents are kept in
	// memory. docs/checkpoints.md says which are kept, and what is not counted. 0 is 1 GiB.
	StateMemory int64
}

func checkRunner(name string) error {
	if name != "" && name != "direct" && name != distributedRunner && name != kafkaRunner {
		return fmt.Errorf("unknown runner %q, allowed: direct, distributed, kafka", name)
	}
	return nil
}

// Run runs p until its sources end, ctx is done, or something fails.
// Construction mistakes are reported before anything starts. After a graceful stop, the
// error is [runners.ErrStopped].
func Run(ctx context.Context, p *model.Pipeline, o Options) (runners.Report, error) {
	if err := o.check(p); err != nil {
		return runners.Report{State: runners.Failed}, err
	}
	if o.Status != "" && o.Engine.Launch == nil { // a worker of the engine has the flags of the process that serves
		job, err := o.startServed(ctx, p)
		if err != nil {
			return runners.Report{State: runners.Failed}, err
		}
		return o.wait(job)
	}
	switch o.Runner {
	case distributedRunner:
		return o.runEngine(ctx, p)
	case kafkaRunner:
		return o.wait(o.startKafka(ctx, p))
	}
	o.warnOfOptions()
	return o.direct().Run(ctx, p)
}

// Start starts p and returns at once. With the returned job, the caller can look at the
// run, make it take checkpoints, and end it. Start returns an error only if the pipeline
// has mistakes, or o.Status cannot be served; it is not started then. The job's Wait returns all other errors. The job
// ends when its sources do, when ctx is done, when it is stopped, or when something
// fails.
func Start(ctx context.Context, p *model.Pipeline, o Options) (runners.Job, error) {
	if err := o.check(p); err != nil {
		return nil, err
	}
	if o.Status != "" {
		return o.startServed(ctx, p)
	}
	return o.start(ctx, p)
}

func (o Options) start(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	switch o.Runner {
	case distributedRunner:
		return o.startEngine(ctx, p)
	case kafkaRunner:
		return o.startKafka(ctx, p), nil
	}
	o.warnOfOptions()
	return o.direct().Start(ctx, p), nil
}

// idleOptions returns the options that the direct runner ignores, since there is no state directory. The others that
// need one are errors.
func (o *Options) idleOptions() []directOption {
	if o.StateDir != "" || o.Runner == distributedRunner || o.Runner == kafkaRunner {
		return nil
	}
	return []directOption{
		{"-state-memory", o.StateMemory != 0, func() { o.StateMemory = 0 }},
		{"-checkpoint-every", o.CheckpointEvery != 0, func() { o.CheckpointEvery = 0 }},
		{"-checkpoint-pause", o.CheckpointPause != 0, func() { o.CheckpointPause = 0 }},
		{"-checkpoint-timeout", o.CheckpointTimeout != 0, func() { o.CheckpointTimeout = 0 }},
		{"-checkpoint-failures", o.CheckpointFailures != 0, func() { o.CheckpointFailures = 0 }},
		{"-checkpoint-retain", o.CheckpointRetain != 0, func() { o.CheckpointRetain = 0 }},
		{"-allow-dropped-state", o.AllowDroppedState, func() { o.AllowDroppedState = false }},
		{"-allow-changed-io", o.AllowChangedIO, func() { o.AllowChangedIO = false }},
		{"-set-aside-dir", o.SetAsideDir != "", func() { o.SetAsideDir = "" }},
	}
}

// warnOfOptions tells of options of the direct runner that are hardly meant. It cannot refuse them: earlier versions ran with them.
func (o Options) warnOfOptions() {
	log := cmp.Or(o.Logger, slog.Default())
	for _, d := range o.idleOptions() {
		if d.isSet {
			log.Warn(d.flag+" has no effect without -state-dir: all state stays in memory, and no checkpoint is taken",
				"to do", "name a folder with -state-dir, or millrace.Options.StateDir; or leave "+d.flag+" out")
		}
	}
	if o.StateDir != "" && o.StateMemory > 0 && o.StateMemory < 1<<20 {
		log.Warn("-state-memory is less than 1MB, which makes a run very slow; is its unit missing?", "bytes", o.StateMemory,
			"to do", "give it a unit, as in -state-memory 256MB; a bare number counts bytes, and so does millrace.Options.StateMemory")
	}
}

// wait waits for a job of these options. The direct runner gives Progress its last report itself.
func (o Options) wait(job runners.Job) (runners.Report, error) {
	report, err := job.Wait()
	if (o.Runner == distributedRunner || o.Runner == kafkaRunner) && o.Progress != nil {
		o.Progress(report)
	}
	return report, err
}

func (o Options) check(p *model.Pipeline) error {
	if err := checkRunner(o.Runner); err != nil {
		return err
	}
	if err := p.Err(); err != nil {
		return &MistakesError{err}
	}
	switch o.Runner {
	case distributedRunner:
		return o.checkEngine()
	case kafkaRunner:
		return o.checkKafka()
	}
	return nil
}

// direct returns the direct runner with these options.
func (o Options) direct() direct.Runner {
	return direct.Runner{
		Parallelism:   o.Parallelism,
		SourceBatch:   o.SourceBatch,
		Progress:      o.Progress,
		ProgressEvery: o.ProgressEvery,
		Logger:        o.Logger,
		Stop:          o.Stop,
		StopTimeout:   o.StopTimeout,
		SetAside:      o.SetAside,
		SetAsideDir:   o.SetAsideDir,
		Checkpoints:   o.checkpoints(),
		Restart:       o.restart(),
	}
}

// A MistakesError is the error of Run for a pipeline with construction mistakes.
type MistakesError struct{ Err error }

func (e *MistakesError) Error() string {
	n := strings.Count(e.Err.Error(), "\n") + 1
	if n == 1 {
		return "the pipeline has a mistake and was not started:\n" + e.Err.Error()
	}
	return fmt.Sprintf("the pipeline has %d mistakes and was not started:\n%v", n, e.Err)
}

func (e *MistakesError) Unwrap() error { return e.Err }

// Explain describes the stages that p runs as. For each sink it also says how often an
// element takes effect there (exactly, at least or at most once), and why.
func Explain(p *model.Pipeline) (string, error) { return Options{}.Explain(p) }

// Explain is [Explain] for a run with these options.
func (o Options) Explain(p *model.Pipeline) (string, error) {
	if err := p.Err(); err != nil {
		return "", &MistakesError{err}
	}
	switch o.Runner {
	case distributedRunner:
		return o.Engine.Explain(p)
	case kafkaRunner:
		return o.kafka().Explain(p)
	}
	return o.direct().Explain(p)
}

// checkpoints returns the checkpoint settings of these options.
func (o Options) checkpoints() direct.Checkpoints {
	return direct.Checkpoints{
		Dir: o.StateDir, Every: o.CheckpointEvery, MinPause: o.CheckpointPause, Timeout: o.CheckpointTimeout,
		Tolerate: o.CheckpointFailures, Retain: o.CheckpointRetain, Restore: o.Restore, Ship: o.CheckpointShip, CommitShipped: o.CommitShipped, AllowDropped: o.AllowDroppedState,
		AllowChangedIO: o.AllowChangedIO,
		Memory:         o.StateMemory,
	}
}

// restart returns the restart strategy of these options.
func (o Options) restart() direct.Restart {
	if o.Restart == nil && o.StateDir != "" {
		return direct.DefaultRestart()
	}
	return o.Restart
}

// Diff says which state in o.StateDir, o.Restore or o.Kafka.App would be kept, migrated, dropped or
// refused if p were run with o. It runs nothing and changes nothing.
func Diff(ctx context.Context, p *model.Pipeline, o Options) (*runners.PlanDiff, error) {
	if err := o.check(p); err != nil {
		return nil, err
	}
	if o.Runner == kafkaRunner {
		return o.kafka().Diff(ctx, p)
	}
	return direct.Runner{Logger: o.Logger, Checkpoints: o.checkpoints()}.Diff(ctx, p)
}

// These names keep older programs compiling. New code writes each name with the package that declares it.

// Pipeline is another name for [model.Pipeline].
//
// Deprecated: Use model.Pipeline.
type Pipeline = model.Pipeline

// PCollection is another name for [model.PCollection].
//
// Deprecated: Use model.PCollection.
type PCollection[T any] = model.PCollection[T]

// KV is another name for [model.KV].
//
// Deprecated: Use model.KV.
type KV[K comparable, V any] = model.KV[K, V]

// Timestamp is another name for [model.Timestamp].
//
// Deprecated: Use model.Timestamp.
type Timestamp = model.Timestamp

// WindowingStrategy is another name for [model.WindowingStrategy].
//
// Deprecated: Use model.WindowingStrategy.
type WindowingStrategy = model.WindowingStrategy

// Discarding is another name for [model.Discarding].
//
// Deprecated: Use model.Discarding.
const Discarding = model.Discarding

// Accumulating is another name for [model.Accumulating].
//
// Deprecated: Use model.Accumulating.
const Accumulating = model.Accumulating

// Retracting is another name for [model.Retracting].
//
// Deprecated: Use model.Retracting.
const Retracting = model.Retracting

// NoTimestamp is another name for [model.NoTimestamp].
//
// Deprecated: Use model.NoTimestamp.
const NoTimestamp = model.NoTimestamp

// TimestampOf is another name for [model.TimestampOf].
//
// Deprecated: Use model.TimestampOf.
func TimestampOf(t time.Time) model.Timestamp { return model.TimestampOf(t) }

// KVOf is another name for [model.KVOf].
//
// Deprecated: Use model.KVOf.
func KVOf[K comparable, V any](k K, v V) model.KV[K, V] { return model.KVOf(k, v) }

// Job is another name for [runners.Job].
//
// Deprecated: Use runners.Job.
type Job = runners.Job

// Report is another name for [runners.Report].
//
// Deprecated: Use runners.Report.
type Report = runners.Report

// GroupingReport is another name for [runners.GroupingReport].
//
// Deprecated: Use runners.GroupingReport.
type GroupingReport = runners.GroupingReport

// PlanDiff is another name for [runners.PlanDiff].
//
// Deprecated: Use runners.PlanDiff.
type PlanDiff = runners.PlanDiff

// PlanChange is another name for [runners.PlanChange].
//
// Deprecated: Use runners.PlanChange.
type PlanChange = runners.PlanChange

// ErrStopped is another name for [runners.ErrStopped].
//
// Deprecated: Use runners.ErrStopped.
var ErrStopped = runners.ErrStopped

// Restart is another name for [direct.Restart].
//
// Deprecated: Use direct.Restart.
type Restart = direct.Restart

// What follows serves a job at Options.Status.

// An addressError says that the status cannot be served. The pipeline was not started.
type addressError struct{ error }

func (e addressError) Unwrap() error { return e.error }

// startServed starts p, and serves it until it has ended.
func (o Options) startServed(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	if o.Work {
		return nil, addressError{errors.New("-status: a process that works for others has no status of its own; ask the one that submits the job")}
	}
	server, err := status.Listen(o.Status, o.StatusAccess)
	if err != nil {
		return nil, addressError{err}
	}
	job, err := o.start(ctx, p)
	if err != nil {
		return nil, errors.Join(err, server.Close())
	}
	log := o.Logger
	if log == nil {
		log = slog.Default()
	}
	server.Serve(job)
	log.Info("the status is served", "at", server.URL())
	served := &servedJob{job, make(chan struct{})}
	go func() {
		defer close(served.done)
		<-job.Done()
		if err := server.Close(); err != nil {
			log.Warn("closing the status server", "error", err)
		}
	}()
	if querier, ok := job.(runners.Querier); ok {
		return servedQuerier{served, querier}, nil
	}
	return served, nil
}

// A servedJob has ended only when its address is free for the next one.
type servedJob struct {
	runners.Job
	done chan struct{}
}

type servedQuerier struct {
	*servedJob
	runners.Querier
}

func (j *servedJob) Done() <-chan struct{} { return j.done }

func (j *servedJob) Wait() (runners.Report, error) {
	<-j.done
	return j.Job.Wait()
}
