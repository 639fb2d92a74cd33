// Package drivers runs a program of package millrace on the registered runner that its options select. It has the
// drivers of Millrace's own runners, and adds to any runner the status server, progress reports and the stop signal.
//
// Invariant: only a runner's driver depends on which runner it is.
package drivers

import (
	"context"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/runners/kafka"
)

// Options holds pointers to the fields of millrace.Options, which documents them.
type Options struct {
	cli.Options
	Name   *string // the selected runner
	Engine *distributed.Runner
	Kafka  *kafka.Runner
	Work   *bool
}

func newOptions() Options {
	return Options{cli.NewOptions(), new(string), new(distributed.Runner), new(kafka.Runner), new(bool)}
}

// bind makes a driver that embeds the options use those of a program.
func (o *Options) bind(to Options) { *o = to }

func (o Options) settings() runners.Settings {
	return runners.Settings{
		Parallelism: *o.Parallelism, CheckpointEvery: *o.CheckpointEvery, Restore: *o.Restore,
		AllowDroppedState: *o.AllowDroppedState, Logger: *o.Logger, Arguments: o.Engine.Arguments,
	}
}

// with returns a copy of o that has the given settings.
func (o Options) with(s runners.Settings) Options {
	o.Parallelism = &s.Parallelism
	o.CheckpointEvery = &s.CheckpointEvery
	o.Restore = &s.Restore
	o.AllowDroppedState = &s.AllowDroppedState
	o.Logger = &s.Logger
	o.Engine = new(*o.Engine)
	o.Engine.Arguments = s.Arguments
	return o
}

// isLaunched reports whether a portable runner has started this process as a worker.
func (o Options) isLaunched() bool { return o.Engine.Launch != nil }

// A driver is a [runners.Driver] with access to all options of a program. Millrace's own drivers need that access, because
// their runners have fields in millrace.Options. A [wrapperDriver] or an [externalDriver] adapts any other.
type driver interface {
	runners.Driver
	bind(Options)
	traits() traits
	// configure clears the program's defaults that the runner does not support, and checks the command line.
	configure(setFlags map[string]bool) error
	// explain is the runner's Explain, without the checks of options that only a job needs.
	explain(*model.Pipeline) (string, error)
}

// traits describe how a program works with a runner.
type traits struct {
	usage cli.UsageSection
	// extends, if set, names another runner whose flags also apply.
	extends string
	// inApplication and noResults are as in [cli.Role].
	inApplication, noResults bool
	// monitorsItself is set if the runner applies the options Progress and Stop.
	monitorsItself bool
	// storedSchemas is nil unless the runner stores inferred schemas.
	storedSchemas func(context.Context) (resolved.Record, error)
	// run, if not nil, replaces Submit and Wait when nothing needs the job's handle.
	run func(context.Context, *model.Pipeline) (runners.Report, error)
}

// directOnlySettings returns the options for state and restarts that a runner with its own checkpoints does not support.
func (o Options) directOnlySettings() []cli.Setting {
	return []cli.Setting{
		cli.SettingOf("state-dir", o.StateDir),
		cli.SettingOf("checkpoint-storage", o.CheckpointStorage),
		cli.SettingOf("commit-after-upload", o.CommitBeforeUpload),
		cli.SettingOf("checkpoint-failures", o.CheckpointFailures),
		cli.SettingOf("checkpoint-retain", o.CheckpointRetain),
		cli.SettingOf("restart", o.Restart),
		cli.SettingOf("allow-changed-io", o.AllowChangedIO),
		cli.SettingOf("allow-repeated-output", o.AllowRepeatedOutput),
		cli.SettingOf("rebuild", o.Rebuild),
		cli.SettingOf("allow-partial", o.AllowPartial),
		cli.SettingOf("withhold-partial", o.EmitPartial),
		cli.SettingOf("source-batch", o.SourceBatch),
		cli.SettingOf("state-memory", o.StateMemory),
		cli.SettingOf("stop-timeout", o.StopTimeout),
		cli.SettingOf("quarantine-after", o.QuarantineAfter),
		cli.SettingOf("quarantine-dir", o.QuarantineDir),
	}
}

// unsharedSettings returns the options that are neither in [runners.Settings] nor applied by the [Backend].
func (o Options) unsharedSettings() []cli.Setting {
	return append(o.directOnlySettings(),
		cli.SettingOf("checkpoint-pause", o.CheckpointPause),
		cli.SettingOf("checkpoint-timeout", o.CheckpointTimeout),
		cli.SettingOf("work", o.Work),
	)
}

func (o Options) rejectDebugOptions() error {
	if set := describeSetFlags(o.DebugSettings()); set != "" {
		return fmt.Errorf("-runner=%s does not support %s: only the direct runner samples and traces elements; omit it, or run the pipeline with -runner=direct", *o.Name, set)
	}
	return nil
}

// describeSetFlags returns the flag names of the settings that have a value, as in "-a or -b", or "" if there are none.
func describeSetFlags(settings []cli.Setting) string {
	var set []string
	for _, s := range settings {
		if s.IsSet {
			set = append(set, "-"+s.Flag)
		}
	}
	return strings.Join(set, " or ")
}
