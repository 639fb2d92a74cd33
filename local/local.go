// Package local runs pipelines on the direct runner, in one process. [Main] adds flags, signal handling, logging and
// exit codes.
//
// The package has the same functions as [github.com/millrace/millrace]. That package also supports Kafka and Flink, and
// therefore links gRPC, Beam's protobufs and a Kafka client. To move a program to a cluster, change the import: flags
// and checkpoints are the same.
//
// The invariant: a pipeline with a construction error never starts.
package local

import (
	"context"
	"flag"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/runners/status"
)

// Options configure a job. The zero Options run it on all cores, with its state in memory.
type Options struct {
	// Parallelism is the number of tasks per stage; 0 means one per core. Results do not depend on it.
	Parallelism int
	// SourceBatch is the number of elements read between two watermark updates; 0 lets the runner choose. With 1, each
	// element is checked for lateness against an up-to-date watermark, at a cost in throughput.
	SourceBatch int
	// Progress, if set, is called every ProgressEvery, and once at the end.
	Progress      func(runners.Report)
	ProgressEvery time.Duration
	// Logger receives the job's events, including the number of elements dropped as late. Nil means slog.Default.
	Logger *slog.Logger
	// Stop, when closed, stops the job gracefully; see [github.com/millrace/millrace/runners/direct.Runner].
	Stop <-chan struct{}
	// StopTimeout, if not 0, limits a graceful stop. After it, the job is aborted with
	// [github.com/millrace/millrace/runners/direct.ErrStopTimeout], and the next start resumes from the last checkpoint.
	StopTimeout time.Duration
	// Status, if set, is the address on which the job serves its status page, health checks, metrics and table queries,
	// such as "localhost:8080". Unless it is a loopback address, StatusAccess must require a token or client
	// certificates.
	Status       string
	StatusAccess status.Access
	// Debug enables sampling and the tracing of a key; see docs/operations/debugging.md.
	Debug direct.Debug

	// StateDir is the directory for state and checkpoints. The job resumes from its newest checkpoint. If it is empty,
	// state is only in memory, and flags that need a state directory are refused.
	StateDir string
	// StateMemory is the approximate memory budget for state, in bytes; the rest spills to StateDir. 0 means 1 GiB. See
	// docs/operations/checkpoints.md for what it covers.
	StateMemory int64
	// CheckpointEvery is the checkpoint interval; 0 means 10 s.
	CheckpointEvery time.Duration
	// CheckpointPause is the minimum time from the end of one checkpoint to the start of the next.
	CheckpointPause time.Duration
	// CheckpointTimeout is the time after which a checkpoint fails; 0 means 10 min.
	CheckpointTimeout time.Duration
	// CheckpointFailures is the number of consecutive checkpoint failures that the job tolerates.
	CheckpointFailures int
	// CheckpointRetain is the number of checkpoints to retain; 0 means the default, 2.
	CheckpointRetain int
	// CheckpointStorage is the URL of an object store to which checkpoints are uploaded, so that they survive the loss of
	// the machine. The program must import a driver; see docs/operations/checkpoint-storage.md.
	CheckpointStorage string
	// CommitBeforeUpload lets sinks commit output whose checkpoint has not been uploaded. A failover repeats that output.
	CommitBeforeUpload bool
	// Restore is a savepoint, a checkpoint or a state directory to start from. It is copied to StateDir, which must have
	// no state. It may also be the URL of checkpoint storage, which selects the newest checkpoint there unless it ends in
	// #NAME or #NUMBER.
	Restore string

	// Restart is the restart strategy. With a state directory, nil means [restart.Default]. Without one, the first failure
	// ends the job.
	Restart restart.Strategy
	// QuarantineAfter, if not 0, is the number of failures after which a poison element is written to a file in
	// QuarantineDir and skipped. It needs StateDir. QuarantineDir defaults to the subdirectory "set-aside" of StateDir.
	QuarantineAfter int
	QuarantineDir   string
	// AllowDroppedState lets a job resume even if that loses state or output. A transform's state is lost if the pipeline
	// no longer has a transform with that name. Uncommitted output is lost if it was deleted, or if its sink was renamed.
	AllowDroppedState bool
	// AllowChangedIO lets a job resume although the location or format of a source or sink differs from that in the
	// checkpoint, for example because files were moved. The job continues at the new location.
	AllowChangedIO bool
	// AllowRepeatedOutput lets a job start although its latest checkpoint is missing or corrupt, so that sinks commit
	// results a second time.
	AllowRepeatedOutput bool
	// Rebuild is a comma-separated list of transforms whose results are computed again from their tables before the job
	// reads input, although no change to them is detected. A sink that mirrors a table receives every row again. See also
	// [model.Revision].
	Rebuild string
	// ForbidRebuild makes the job refuse to start if it would have to rebuild state or correct a sink.
	ForbidRebuild bool
	// AllowPartial is a comma-separated list of consumers of tables that are neither rebuilt nor corrected. Their results
	// may then be wrong.
	AllowPartial string
	// EmitPartial lets an aggregation that an upgrade adds to an existing stream emit its first windows, which lack the
	// earlier input. By default they are withheld.
	EmitPartial bool

	commandLine cli.CommandLine
}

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

// A ConstructionError is returned for an invalid pipeline, which is not started.
type ConstructionError = runners.ConstructionError

// Run runs p until its sources end, ctx is done, or the job fails. It returns a [ConstructionError] if p is
// invalid, and [runners.ErrStopped] after a graceful stop.
func Run(ctx context.Context, p *model.Pipeline, o Options) (runners.Report, error) {
	return o.commonOptions().Run(ctx, p)
}

// Start starts p and returns its job, through which the caller can read reports, take checkpoints and stop it. Start
// returns an error only if p or a flag is invalid, or o.Status cannot be bound. The job's Wait returns all other errors.
func Start(ctx context.Context, p *model.Pipeline, o Options) (runners.Job, error) {
	return o.commonOptions().Start(ctx, p)
}

// Explain describes the stages of p, and the delivery guarantee of each sink (exactly, at least or at most once) with
// its reason.
func Explain(p *model.Pipeline) (string, error) { return Options{}.Explain(p) }

// Explain is like [Explain], for a job with these options.
func (o Options) Explain(p *model.Pipeline) (string, error) { return o.commonOptions().Explain(p) }

// Diff reports which state in o.StateDir or o.Restore would be kept, migrated, dropped or rejected if p were run with
// o. It runs nothing and changes nothing.
func Diff(ctx context.Context, p *model.Pipeline, o Options) (*runners.PlanDiff, error) {
	return o.commonOptions().Diff(ctx, p)
}

// AddFlags defines the flags that set o, with the current values of o as defaults. They are the direct runner's flags
// of [github.com/millrace/millrace.Options.AddFlags]. Call it after you define your own flags: if fs already has one of
// the names, Millrace's flag gets the prefix "millrace-".
func (o *Options) AddFlags(fs *flag.FlagSet) {
	common := o.commonOptions()
	common.AddFlagsTo(fs, common.AddFlags)
}

// Exit codes of Main, as in package millrace.
const (
	ExitOK     = cli.ExitOK
	ExitFailed = cli.ExitFailed
	ExitUsage  = cli.ExitUsage // an invalid flag, or a construction error
)

// Main parses the command line, calls build to construct the pipeline, runs it, and exits. [Program] has more settings.
func Main(build func(p *model.Pipeline) error) { Program{Build: build}.Main() }

// A Program is a pipeline with a command line. Run it with -h to see the flags. Its fields, flag precedence, signals
// and exit codes are those of [github.com/millrace/millrace.Program].
type Program struct {
	Build   func(p *model.Pipeline) error // constructs the pipeline
	Options Options                       // the defaults of the flags
	Then    func(runners.Report) error    // if set, is called after a successful job
	Flags   *flag.FlagSet                 // the program's own flags; nil means [flag.CommandLine]
}

// Main runs the program with the command line of the process, and exits.
func (p Program) Main() { os.Exit(p.Run(os.Args[1:], os.Stdout, os.Stderr)) }

// Run runs the program with these arguments, and returns its exit code.
func (p Program) Run(args []string, stdout, stderr io.Writer) int {
	o := p.Options.commonOptions()
	return (&cli.Program{Build: p.Build, Then: p.Then, Flags: p.Flags, Options: o, Backend: o, Notify: cli.NotifyShutdownSignals}).Run(args, stdout, stderr)
}
