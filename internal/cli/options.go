// Package cli implements the code that packages millrace and local share: flags, signals, logging, exit codes, and
// running a job on the direct runner with its status server. Package drivers adds all registered runners as a [Backend].
//
// The invariant: it imports no runner but the direct one, so a program that uses package local links no gRPC or Kafka
// client.
package cli

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"time"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/runners/status"
)

// A Backend runs pipelines according to the options that a [Program] has parsed.
type Backend interface {
	// AddFlags defines the backend's own flags.
	AddFlags(fs *flag.FlagSet)
	// Configure is called after flag parsing. The map holds the names of the Millrace flags that were set on the command
	// line.
	Configure(given map[string]bool, args []string) error
	// Role returns the selected runner, and the part that this process plays.
	Role() Role
	// StoredSchemas returns the inferred schemas of the job that a pipeline would continue.
	StoredSchemas(context.Context) (resolved.Record, error)

	Run(context.Context, *model.Pipeline) (runners.Report, error)
	Start(context.Context, *model.Pipeline) (runners.Job, error)
	Explain(*model.Pipeline) (string, error)
	Diff(context.Context, *model.Pipeline) (*runners.PlanDiff, error)
}

// The names of Millrace's own runners.
const (
	Direct      = "direct"
	Kafka       = "kafka"
	Distributed = "distributed"
)

// A Role describes a process's runner and its part in the job.
type Role struct {
	Runner string
	// Worker is set if the process executes jobs that other processes submit.
	Worker bool
	// NoResults is set if this process does not produce the pipeline's results. The Program.Then callback is not called
	// in such a process.
	NoResults bool
	// InApplication is set if the process is one of several that share a job, whose state is not in a state directory.
	InApplication bool
}

// Options holds pointers to the fields that millrace.Options and local.Options have in common, so that flags can set
// the fields of the caller's own struct. See local.Options for their documentation. Options also implements [Backend]
// for the direct runner.
type Options struct {
	Parallelism, SourceBatch, CheckpointFailures, CheckpointRetain, QuarantineAfter *int
	ProgressEvery, StopTimeout, CheckpointEvery, CheckpointPause, CheckpointTimeout *time.Duration
	Status, StateDir, Restore, CheckpointStorage, QuarantineDir                     *string
	CommitBeforeUpload                                                              *bool
	AllowDroppedState, AllowChangedIO                                               *bool
	AllowRepeatedOutput, ForbidRebuild, EmitPartial                                 *bool
	Rebuild, AllowPartial                                                           *string

	Progress     *func(runners.Report)
	Logger       **slog.Logger
	Stop         *<-chan struct{}
	StatusAccess *status.Access
	Restart      *restart.Strategy
	StateMemory  *int64
	Debug        *direct.Debug
	CommandLine  *CommandLine
}

// NewOptions returns the default options of the direct runner.
func NewOptions() Options {
	return Options{
		Parallelism: new(int), SourceBatch: new(int), CheckpointFailures: new(int), CheckpointRetain: new(int), QuarantineAfter: new(int),
		ProgressEvery: new(10 * time.Second), StopTimeout: new(time.Duration),
		CheckpointEvery: new(time.Duration), CheckpointPause: new(time.Duration), CheckpointTimeout: new(time.Duration),
		Status: new(string), StateDir: new(string), Restore: new(string), CheckpointStorage: new(string), QuarantineDir: new(string),
		CommitBeforeUpload: new(bool), AllowDroppedState: new(bool), AllowChangedIO: new(bool), AllowRepeatedOutput: new(bool), ForbidRebuild: new(bool),
		EmitPartial: new(bool),
		Rebuild:     new(string), AllowPartial: new(string),
		Progress: new(func(runners.Report)), Logger: new(*slog.Logger), Stop: new(<-chan struct{}), StatusAccess: new(status.Access),
		Restart: new(restart.Strategy), StateMemory: new(int64), Debug: new(direct.Debug), CommandLine: new(CommandLine),
	}
}

func (o Options) logger() *slog.Logger { return cmp.Or(*o.Logger, slog.Default()) }

// Runner returns the direct runner with these options.
func (o Options) Runner() direct.Runner {
	strategy := *o.Restart
	if strategy == nil && *o.StateDir != "" {
		strategy = restart.Default()
	}
	return direct.Runner{
		Parallelism: *o.Parallelism, SourceBatch: *o.SourceBatch, Progress: *o.Progress, ProgressEvery: *o.ProgressEvery,
		Logger: *o.Logger, Stop: *o.Stop, StopTimeout: *o.StopTimeout, Restart: strategy,
		QuarantineAfter: *o.QuarantineAfter, QuarantineDir: *o.QuarantineDir, Debug: *o.Debug,
		Checkpoints: direct.Checkpoints{
			Dir: *o.StateDir, Every: *o.CheckpointEvery, MinPause: *o.CheckpointPause, Timeout: *o.CheckpointTimeout,
			Tolerate: *o.CheckpointFailures, Retain: *o.CheckpointRetain, Restore: *o.Restore, Memory: *o.StateMemory,
			Storage: *o.CheckpointStorage, CommitBeforeUpload: *o.CommitBeforeUpload,
			AllowDropped: *o.AllowDroppedState, AllowChangedIO: *o.AllowChangedIO, AllowRepeatedOutput: *o.AllowRepeatedOutput,
			Rebuild: *o.Rebuild, AllowPartial: *o.AllowPartial, ForbidRebuild: *o.ForbidRebuild,
			EmitPartial: *o.EmitPartial,
		},
	}
}

// Validate returns a [runners.ConstructionError] if p is invalid.
func Validate(p *model.Pipeline) error {
	if err := p.Err(); err != nil {
		return &runners.ConstructionError{Err: err}
	}
	return nil
}

// Run implements [Backend]. It runs p on the direct runner and waits for the job to end.
func (o Options) Run(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
	if *o.Status != "" {
		return WaitForJob(o.Start(ctx, p))
	}
	if err := Validate(p); err != nil {
		return WaitForJob(nil, err)
	}
	if err := o.CheckStateOptions(); err != nil {
		return WaitForJob(nil, err)
	}
	return o.Runner().Run(ctx, p)
}

// Start implements [Backend]. It starts p on the direct runner, with a status server if Status is set.
func (o Options) Start(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	if err := Validate(p); err != nil {
		return nil, err
	}
	return o.StartWithStatusServer(func() (runners.Job, error) {
		if err := o.CheckStateOptions(); err != nil {
			return nil, err
		}
		return o.Runner().Start(ctx, p), nil
	})
}

// WaitForJob takes the results of a Start call. It waits for job, or returns err if the job did not start.
func WaitForJob(job runners.Job, err error) (runners.Report, error) {
	if err != nil {
		return runners.Report{State: runners.Failed}, err
	}
	return job.Wait()
}

// Explain implements [Backend]. It describes the direct runner's execution plan for p.
func (o Options) Explain(p *model.Pipeline) (string, error) {
	if err := Validate(p); err != nil {
		return "", err
	}
	return o.Runner().Explain(p)
}

// Diff implements [Backend]. It compares p with the checkpointed state.
func (o Options) Diff(ctx context.Context, p *model.Pipeline) (*runners.PlanDiff, error) {
	if err := Validate(p); err != nil {
		return nil, err
	}
	return direct.Runner{Logger: *o.Logger, Checkpoints: o.Runner().Checkpoints}.Diff(ctx, p)
}

// Role implements [Backend]. The runner is always the direct runner.
func (Options) Role() Role { return Role{Runner: Direct} }

// AddFlags implements [Backend]. It defines a -runner flag that accepts only "direct".
func (Options) AddFlags(fs *flag.FlagSet) {
	fs.Func("runner", "the runner; this program supports only direct", func(s string) error {
		if s != Direct {
			return errors.New("this program links only the direct runner; to use another, call millrace.Main instead of local.Main")
		}
		return nil
	})
}

// Configure implements [Backend]. It rejects flags that require another flag that is not set.
func (o Options) Configure(map[string]bool, []string) error {
	_, noRestart := (*o.Restart).(restart.None)
	switch durable := *o.StateDir != ""; {
	case *o.QuarantineAfter > 0 && !durable:
		return errors.New("-quarantine-after needs -state-dir: without a checkpoint, the job cannot resume after a failure")
	case o.Debug.TraceFile != "" && !o.Debug.Trace && o.Debug.TraceKey == "":
		return errors.New("-trace-file needs -trace-key, or -trace to choose the key while the job runs")
	case *o.CheckpointStorage != "" && !durable:
		return errors.New("-checkpoint-storage needs -state-dir: checkpoints are written to the state directory before they are uploaded")
	case *o.Restart != nil && !noRestart && !durable:
		return errors.New("-restart needs -state-dir: without a checkpoint to resume from, the failed attempt's output would be duplicated")
	}
	return nil
}

// DebugSettings returns the options for sampling and tracing, which only the direct runner supports.
func (o Options) DebugSettings() []Setting {
	d := o.Debug
	return []Setting{SettingOf("sample", &d.Sample), SettingOf("trace", &d.Trace), SettingOf("trace-key", &d.TraceKey), SettingOf("trace-file", &d.TraceFile)}
}

// A Setting describes an option that only some runners support, so that the option can be cleared or rejected for the
// other runners.
type Setting struct {
	Flag  string // without the dash
	IsSet bool
	Clear func()
}

// SettingOf returns the Setting for a field whose zero value means that it is not set.
func SettingOf[T comparable](flag string, field *T) Setting {
	var zero T
	return Setting{flag, *field != zero, func() { *field = zero }}
}

// ClearDefaults resets the settings that were not set on the command line.
func ClearDefaults(settings []Setting, setFlags map[string]bool) {
	for _, s := range settings {
		if !setFlags[s.Flag] {
			s.Clear()
		}
	}
}

// stateSettings returns the options that a job on the direct runner ignores if it has no state directory.
func (o Options) stateSettings() []Setting {
	return []Setting{
		SettingOf("state-memory", o.StateMemory),
		SettingOf("checkpoint-every", o.CheckpointEvery),
		SettingOf("checkpoint-pause", o.CheckpointPause),
		SettingOf("checkpoint-timeout", o.CheckpointTimeout),
		SettingOf("checkpoint-failures", o.CheckpointFailures),
		SettingOf("checkpoint-retain", o.CheckpointRetain),
		SettingOf("allow-dropped-state", o.AllowDroppedState),
		SettingOf("allow-changed-io", o.AllowChangedIO),
		SettingOf("allow-repeated-output", o.AllowRepeatedOutput),
		SettingOf("rebuild", o.Rebuild),
		SettingOf("forbid-rebuild", o.ForbidRebuild),
		SettingOf("allow-partial", o.AllowPartial),
		SettingOf("withhold-partial", o.EmitPartial),
		SettingOf("quarantine-dir", o.QuarantineDir),
	}
}

// CheckStateOptions returns a [FlagError] for a flag that has no effect on a job of the direct runner, and warns of an
// implausible budget. It accepts the program's own values, which may be meant for a run with a state directory.
//
// It is not part of Configure, because -plan-diff and SQL on files use some of these flags without a state directory.
func (o Options) CheckStateOptions() error {
	setFlags := o.CommandLine.SetFlags()
	if setFlags["commit-after-upload"] && !*o.CommitBeforeUpload && *o.CheckpointStorage == "" {
		return FlagError{errors.New("-commit-after-upload needs -checkpoint-storage, the URL to upload to")}
	}
	for _, s := range o.stateSettings() {
		if *o.StateDir == "" && s.IsSet && setFlags[s.Flag] {
			return FlagError{fmt.Errorf("-%s needs -state-dir: without it, all state stays in memory, and no checkpoint is taken; set -state-dir, or omit -%[1]s", s.Flag)}
		}
	}

	if bytes := *o.StateMemory; *o.StateDir != "" && bytes > 0 && bytes < 1<<20 {
		o.logger().Warn("-state-memory is less than 1MB, which makes a job very slow; is its unit missing?", "bytes", bytes,
			"to do", "give it a unit, as in -state-memory 256MB; a bare number counts bytes, and so does Options.StateMemory")
	}
	return nil
}
