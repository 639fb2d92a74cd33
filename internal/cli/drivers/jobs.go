package drivers

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/needs"
)

// Run implements [cli.Backend].
func (b Backend) Run(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
	o := b.options
	if o.isLaunched() { // a launched worker inherits the flags of its parent process, which already serves the status page
		*o.Status = ""
	}
	run := b.traits().run
	if run == nil || *o.Status != "" {
		return cli.WaitForJob(b.Start(ctx, p))
	}
	if _, err := b.open(p); err != nil {
		return cli.WaitForJob(nil, err)
	}
	return run(ctx, p)
}

// Start implements [cli.Backend]. The Progress callback receives a final report before the job is marked as done.
func (b Backend) Start(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	job, err := b.Submit(ctx, p)
	progress := *b.options.Progress
	if err != nil || progress == nil || b.traits().monitorsItself {
		return job, err
	}
	return cli.WithCleanup(job, func() {
		report, _ := job.Wait() // the caller gets the error from its own Wait
		progress(report)
	}), nil
}

// Submit is like Start, but leaves the final report to the runner.
func (b Backend) Submit(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	o := b.options
	r, err := b.open(p)
	if err != nil {
		return nil, err
	}
	if *o.Work && *o.Status != "" {
		return nil, cli.StatusAddressError{Err: errors.New("-status: a worker process has no status of its own; query the process that submits the job")}
	}

	// A runner may start a cluster before the runner that it delegates to would refuse the pipeline.
	if err := needs.Unmet(p, r.Capabilities()).Err(); err != nil {
		return nil, err
	}
	return o.StartWithStatusServer(func() (runners.Job, error) {
		job, err := r.Submit(ctx, p)
		if err == nil && !b.traits().monitorsItself {
			go o.monitor(job)
		}
		return job, err
	})
}

// monitor reports the progress of job, and stops it when Stop is closed.
func (o Options) monitor(job runners.Job) {
	every := *o.ProgressEvery
	if every <= 0 {
		every = time.Second
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for stop := *o.Stop; ; {
		select {
		case <-stop:
			job.Stop()
			stop = nil
		case <-tick.C:
			if progress := *o.Progress; progress != nil {
				progress(job.Report())
			}
		case <-job.Done():
			return
		}
	}
}
