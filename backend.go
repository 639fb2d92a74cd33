package millrace

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// commonOptions returns the options that packages millrace and local share. If an option has both a current and a
// deprecated field, commonOptions moves the value to the deprecated field and binds the flag there, because existing
// programs read that field after flag parsing (see [Options.AddFlags]).
func (o *Options) commonOptions() cli.Options {
	o.CheckpointShip, o.CheckpointStorage = cmp.Or(o.CheckpointStorage, o.CheckpointShip), ""
	o.CommitShipped, o.CommitAfterUpload = o.CommitAfterUpload || o.CommitShipped, false
	o.SetAside, o.QuarantineAfter = cmp.Or(o.QuarantineAfter, o.SetAside), 0
	o.SetAsideDir, o.QuarantineDir = cmp.Or(o.QuarantineDir, o.SetAsideDir), ""
	return cli.Options{
		Parallelism: &o.Parallelism, SourceBatch: &o.SourceBatch, Progress: &o.Progress, ProgressEvery: &o.ProgressEvery,
		Logger: &o.Logger, Stop: &o.Stop, StopTimeout: &o.StopTimeout, Status: &o.Status, StatusAccess: &o.StatusAccess,
		StateDir: &o.StateDir, StateMemory: &o.StateMemory, Restore: &o.Restore, Restart: &o.Restart,
		CheckpointEvery: &o.CheckpointEvery, CheckpointPause: &o.CheckpointPause, CheckpointTimeout: &o.CheckpointTimeout,
		CheckpointFailures: &o.CheckpointFailures, CheckpointRetain: &o.CheckpointRetain,
		CheckpointStorage: &o.CheckpointShip, CommitAfterUpload: &o.CommitShipped, QuarantineAfter: &o.SetAside, QuarantineDir: &o.SetAsideDir,
		AllowDroppedState: &o.AllowDroppedState, AllowChangedIO: &o.AllowChangedIO, Debug: &o.Debug,
		Rebuild: &o.Rebuild, AllowPartial: &o.AllowPartial, ForbidRebuild: &o.ForbidRebuild, WithholdPartial: &o.WithholdPartial,
	}
}

// A backend dispatches to the runner that its options select. It implements [cli.Backend].
type backend struct{ *Options }

func (b backend) Role() cli.Role {
	return cli.Role{Runner: cmp.Or(b.Runner, cli.Direct), Worker: b.Work, NoResults: b.Work || b.Runner == cli.Kafka && b.Kafka.SaveTo != ""}
}

func (b backend) isDirect() bool { return b.Role().Runner == cli.Direct }

func checkRunner(name string) error {
	if name != "" && name != cli.Direct && name != cli.Distributed && name != cli.Kafka {
		return fmt.Errorf("unknown runner %q, allowed: direct, distributed, kafka", name)
	}
	return nil
}

func (b backend) AddFlags(fixed, yielding *flag.FlagSet) {
	b.Runner = cmp.Or(b.Runner, cli.Direct)
	fixed.Func("runner", "the `runner`: direct (this process), kafka (all processes with the same -app) or distributed (Flink or another portable runner) (default direct)", func(s string) error {
		if err := checkRunner(s); err != nil {
			return err
		}
		b.Runner = s
		return nil
	})
	b.addDistributedFlags(fixed)
	b.addKafkaFlags(yielding)
	cli.DefineFlagAlias(fixed, yielding, "checkpoint-ship")
	cli.DefineFlagAlias(fixed, yielding, "commit-shipped")
	cli.DefineFlagAlias(yielding, yielding, "set-aside")
	cli.DefineFlagAlias(yielding, yielding, "set-aside-dir")
	cli.DefineFlagAlias(yielding, yielding, "step-every")
}

// Configure clears the options that the program set as defaults but that the selected runner does not support. It
// returns an error if such an option was set on the command line.
func (b backend) Configure(setFlags map[string]bool, args []string) error {
	b.Engine.Arguments = args
	if !b.isDirect() {
		cli.ClearDefaults(b.commonOptions().DebugSettings(), setFlags)
		if err := b.rejectDebugOptions(); err != nil {
			return err
		}
	}
	switch b.Runner {
	case cli.Kafka:
		cli.ClearDefaults(b.unsupportedKafkaOptions(), setFlags)
		return b.checkKafka()
	case cli.Distributed:
		cli.ClearDefaults(b.unsupportedDistributedOptions(), setFlags)
		return cmp.Or(b.checkDistributed(), rejectKafkaFlags(setFlags))
	}
	return cmp.Or(b.commonOptions().Configure(setFlags, args), rejectKafkaFlags(setFlags))
}

func (b backend) rejectDebugOptions() error {
	if set := describeSetFlags(b.commonOptions().DebugSettings()); set != "" && !b.isDirect() {
		return fmt.Errorf("-runner=%s does not support %s: only the direct runner samples and traces elements; omit it, or run the pipeline with -runner=direct", b.Runner, set)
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

func (b backend) check(p *model.Pipeline) error {
	switch err := cmp.Or(checkRunner(b.Runner), cli.Validate(p), b.rejectDebugOptions()); {
	case err != nil || b.isDirect():
		return err
	case b.Runner == cli.Kafka:
		return b.checkKafka()
	}
	return b.checkDistributed()
}

func (b backend) Run(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
	if err := b.check(p); err != nil {
		return cli.WaitForJob(nil, err)
	}
	if b.Engine.Launch != nil { // a launched worker inherits the flags of its parent process, which already serves the status page
		b.Status = ""
	}
	switch {
	case b.Status == "" && b.isDirect():
		return b.commonOptions().Run(ctx, p)
	case b.Status == "" && b.Work:
		return b.runWorker(ctx, p)
	}
	return cli.WaitForJob(b.start(ctx, p, true))
}

func (b backend) Start(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	return b.start(ctx, p, true)
}

// start starts a job. If finalReport is true, the Progress callback receives a final report before the job is marked as
// done.
func (b backend) start(ctx context.Context, p *model.Pipeline, finalReport bool) (runners.Job, error) {
	switch err := b.check(p); {
	case err != nil:
		return nil, err
	case b.Work && b.Status != "":
		return nil, cli.StatusAddressError{Err: errors.New("-status: a worker process has no status of its own; query the process that submits the job")}
	case b.isDirect():
		return b.commonOptions().Start(ctx, p)
	}
	return b.commonOptions().StartWithStatusServer(func() (runners.Job, error) {
		var job runners.Job
		var err error
		if b.Runner == cli.Kafka {
			job = b.kafkaRunner().Start(ctx, p)
		} else if job, err = b.startDistributed(ctx, p); err != nil {
			return nil, err
		}
		go b.monitor(job)
		if !finalReport || b.Progress == nil {
			return job, nil
		}
		return cli.WithCleanup(job, func() {
			report, _ := job.Wait() // the caller gets the error from its own Wait
			b.Progress(report)
		}), nil
	})
}

// monitor reports the progress of job, and stops it when Stop is closed. The direct runner does both itself.
func (b backend) monitor(job runners.Job) {
	every := b.ProgressEvery
	if every <= 0 {
		every = time.Second
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for stop := b.Stop; ; {
		select {
		case <-stop:
			job.Stop()
			stop = nil
		case <-tick.C:
			if b.Progress != nil {
				b.Progress(job.Report())
			}
		case <-job.Done():
			return
		}
	}
}

func (b backend) Explain(p *model.Pipeline) (string, error) {
	switch err := cli.Validate(p); {
	case err != nil:
		return "", err
	case b.Runner == cli.Distributed:
		return b.Engine.Explain(p)
	case b.Runner == cli.Kafka:
		return b.kafkaRunner().Explain(p)
	}
	return b.commonOptions().Explain(p)
}

func (b backend) Diff(ctx context.Context, p *model.Pipeline) (*runners.PlanDiff, error) {
	if err := b.check(p); err != nil {
		return nil, err
	}
	if b.Runner == cli.Kafka {
		return b.kafkaRunner().Diff(ctx, p)
	}
	return b.commonOptions().Diff(ctx, p)
}
