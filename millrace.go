// Package millrace runs pipelines on any registered runner: direct, Kafka, Flink, or one from another package. [Main]
// adds flags, signal handling, logging and exit codes. Pipelines are built with the packages model, transforms and
// windowing, and the connectors under io.
//
// A program that needs only the direct runner can use [github.com/millrace/millrace/local] instead. It has the same
// functions, and does not link gRPC or a Kafka client.
//
// This package is the top layer, which no library package imports. Its invariant: a pipeline with a construction error
// never starts.
package millrace

import (
	"context"
	"flag"
	"log/slog"
	"time"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/internal/cli/drivers"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/runners/status"
)

// Options configure a job. The zero Options run it in this process, on all cores.
type Options struct {
	// Runner selects the runner. Setting an option that it does not support is an error.
	//
	//   - "direct" or "" runs the job in this process.
	//   - "kafka" shares the job among all processes with the same Kafka.App. It supports Progress, ProgressEvery, Logger,
	//     Stop, Status, StatusAccess, CheckpointEvery, CheckpointStorage, Restore, Restart, QuarantineAfter,
	//     AllowDroppedState, AllowChangedIO, AllowPartial and ForbidRebuild.
	//   - "distributed" submits the job to the portable runner that Engine names, which manages the state. It supports
	//     Work, Parallelism, Progress, ProgressEvery, Logger, Stop, Status, StatusAccess, CheckpointEvery, CheckpointPause,
	//     CheckpointTimeout, StateMemory, AllowDroppedState, AllowPartial, QuarantineAfter with QuarantineDir, and Restore with
	//     the path of a Flink savepoint.
	//   - "flink" and "spark" are "distributed" with the capabilities of that engine in Engine.Declared.
	//   - Any other name selects a runner that was added with [runners.Register]. It supports Progress, ProgressEvery, Stop,
	//     Status and StatusAccess, and receives the options in [runners.Settings]. A [runners.Wrapper] supports the
	//     options of the runner that it wraps.
	Runner string
	Engine distributed.Runner
	Kafka  kafka.Runner
	// Work makes Run act as a worker until it is stopped. The worker executes jobs that other processes submit with the
	// Engine.Workers option. See [distributed.Runner.Work].
	Work bool

	// The following fields are documented in [github.com/millrace/millrace/local.Options].

	Parallelism         int                  // tasks per stage; 0 means one per core
	SourceBatch         int                  // elements read between two watermark updates
	Progress            func(runners.Report) // called every ProgressEvery, and once at the end
	ProgressEvery       time.Duration
	Logger              *slog.Logger    // nil means slog.Default
	Stop                <-chan struct{} // closing it stops the job gracefully
	StopTimeout         time.Duration
	Status              string // address of the status server
	StatusAccess        status.Access
	Debug               direct.Debug  // sampling and tracing; direct runner only
	StateDir            string        // directory for state and checkpoints
	StateMemory         int64         // memory budget for state, in bytes; 0 means 1 GiB
	CheckpointEvery     time.Duration // 0 means 10 s
	CheckpointPause     time.Duration
	CheckpointTimeout   time.Duration // 0 means 10 min
	CheckpointFailures  int           // consecutive failures to tolerate
	CheckpointRetain    int           // 0 means 2
	CheckpointStorage   string        // URL of an object store for checkpoints
	CommitBeforeUpload  bool
	Restore             string // savepoint, state directory or URL to start from
	Restart             restart.Strategy
	QuarantineAfter     int // failures after which an element is skipped
	QuarantineDir       string
	AllowDroppedState   bool
	AllowChangedIO      bool
	AllowRepeatedOutput bool
	Rebuild             string // comma-separated transforms to compute again from their tables
	ForbidRebuild       bool
	AllowPartial        string // comma-separated consumers of tables to exempt from rebuilds
	EmitPartial         bool   // emit the incomplete first windows of a new aggregation

	commandLine cli.CommandLine
}

// A ConstructionError is returned for an invalid pipeline, which is not started.
type ConstructionError = runners.ConstructionError

// Run runs p until its sources end, ctx is done, or the job fails. After a graceful stop, it returns
// [runners.ErrStopped].
func Run(ctx context.Context, p *model.Pipeline, o Options) (runners.Report, error) {
	return o.backend().Run(ctx, p)
}

// Start starts p and returns its job, through which the caller can read reports, take checkpoints and stop it. Start
// returns an error only if the job was not started, for example because p is invalid or o.Status cannot be bound. The
// job's Wait returns all other errors.
func Start(ctx context.Context, p *model.Pipeline, o Options) (runners.Job, error) {
	return o.backend().Submit(ctx, p)
}

// Explain describes the stages of p, and the delivery guarantee of each sink (exactly, at least or at most once) with
// its reason.
func Explain(p *model.Pipeline) (string, error) { return Options{}.Explain(p) }

// Explain is like [Explain], for a job with these options. It also lists what p needs and the runner lacks.
func (o Options) Explain(p *model.Pipeline) (string, error) { return o.backend().Explain(p) }

// Diff reports which state in o.StateDir, o.Restore or o.Kafka.App would be kept, migrated, dropped or rejected if p
// were run with o. It runs nothing and changes nothing.
func Diff(ctx context.Context, p *model.Pipeline, o Options) (*runners.PlanDiff, error) {
	return o.backend().Diff(ctx, p)
}

// AddFlags defines the flags that set o, with the current values of o as defaults. Call it after you define your own flags:
// if fs already has one of the names, Millrace's flag gets the prefix "millrace-", as in a [Program].
//
// [Run] and [Start] refuse a flag that was set but would have no effect, such as one of another runner.
func (o *Options) AddFlags(fs *flag.FlagSet) {
	o.commonOptions().AddFlagsTo(fs, o.backend().AddOptionFlags)
}

// AddKafkaConnectionFlags defines -brokers and the TLS and SASL flags of a Kafka worker, for tools that manage
// applications. After fs is parsed, the returned function returns a runner with those settings.
func AddKafkaConnectionFlags(fs *flag.FlagSet) func() kafka.Runner {
	return drivers.AddKafkaConnectionFlags(fs)
}

func (o *Options) backend() drivers.Backend {
	return drivers.NewBackend(drivers.Options{Options: o.commonOptions(), Name: &o.Runner, Engine: &o.Engine, Kafka: &o.Kafka, Work: &o.Work})
}

// commonOptions returns the options that packages millrace and local share.
func (o *Options) commonOptions() cli.Options {
	return cli.Options{
		Parallelism: &o.Parallelism, SourceBatch: &o.SourceBatch, Progress: &o.Progress, ProgressEvery: &o.ProgressEvery,
		Logger: &o.Logger, Stop: &o.Stop, StopTimeout: &o.StopTimeout, Status: &o.Status, StatusAccess: &o.StatusAccess,
		StateDir: &o.StateDir, StateMemory: &o.StateMemory, Restore: &o.Restore, Restart: &o.Restart,
		CheckpointEvery: &o.CheckpointEvery, CheckpointPause: &o.CheckpointPause, CheckpointTimeout: &o.CheckpointTimeout,
		CheckpointFailures: &o.CheckpointFailures, CheckpointRetain: &o.CheckpointRetain,
		CheckpointStorage: &o.CheckpointStorage, CommitBeforeUpload: &o.CommitBeforeUpload, QuarantineAfter: &o.QuarantineAfter, QuarantineDir: &o.QuarantineDir,
		AllowDroppedState: &o.AllowDroppedState, AllowChangedIO: &o.AllowChangedIO, AllowRepeatedOutput: &o.AllowRepeatedOutput, Debug: &o.Debug,
		Rebuild: &o.Rebuild, AllowPartial: &o.AllowPartial, ForbidRebuild: &o.ForbidRebuild,
		EmitPartial: &o.EmitPartial, CommandLine: &o.commandLine,
	}
}
