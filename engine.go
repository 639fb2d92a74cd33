package millrace

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
)

// This file runs a pipeline on an engine, or works for one.

// distributedRunner is the name of the runner that uses an engine.
const distributedRunner = "distributed"

// A directOption is an option of the direct runner that an engine has no use for.
type directOption struct {
	flag  string
	isSet bool
	clear func()
}

func (o *Options) directOptions() []directOption {
	return []directOption{
		{"-state-dir", o.StateDir != "", func() { o.StateDir = "" }},
		{"-checkpoint-ship", o.CheckpointShip != "", func() { o.CheckpointShip = "" }},
		{"-commit-shipped", o.CommitShipped, func() { o.CommitShipped = false }},
		{"-checkpoint-failures", o.CheckpointFailures != 0, func() { o.CheckpointFailures = 0 }},
		{"-checkpoint-retain", o.CheckpointRetain != 0, func() { o.CheckpointRetain = 0 }},
		{"-restart", o.Restart != nil, func() { o.Restart = nil }},
		{"-allow-changed-io", o.AllowChangedIO, func() { o.AllowChangedIO = false }},
		{"-source-batch", o.SourceBatch != 0, func() { o.SourceBatch = 0 }},
		{"-state-memory", o.StateMemory != 0, func() { o.StateMemory = 0 }},
		{"-stop-timeout", o.StopTimeout != 0, func() { o.StopTimeout = 0 }},
		{"-set-aside", o.SetAside != 0, func() { o.SetAside = 0 }},
		{"-set-aside-dir", o.SetAsideDir != "", func() { o.SetAsideDir = "" }},
	}
}

// leaveDefaults clears what the program has set for the direct runner, if the pipeline runs on another. What
// the command line says stays, and is an error.
func (o *Options) leaveDefaults(fs *flag.FlagSet) {
	var unused []directOption
	switch o.Runner {
	case distributedRunner:
		unused = o.directOptions()
	case kafkaRunner:
		unused = o.notForKafka()
	}
	given := map[string]bool{}
	fs.Visit(func(f *flag.Flag) { given["-"+strings.TrimPrefix(f.Name, yieldPrefix)] = true })
	for _, d := range unused {
		if !given[d.flag] {
			d.clear()
		}
	}
}

// flagsSet names the options that are set, or returns "".
func flagsSet(options []directOption) string {
	var set []string
	for _, d := range options {
		if d.isSet {
			set = append(set, d.flag)
		}
	}
	return strings.Join(set, " or ")
}

// checkEngine returns the error of options that promise what the engine does not do for them.
func (o Options) checkEngine() error {
	set := flagsSet(o.directOptions())
	if set == "" {
		return nil
	}
	return fmt.Errorf("-runner=%s takes no %s: the engine keeps the state, takes the checkpoints and starts failed jobs again, and has settings of its own for that; leave it out, or see -engine-option", distributedRunner, set)
}

// startEngine starts p on the engine.
func (o Options) startEngine(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	r := o.Engine
	r.Logger, r.CheckpointEvery, r.Savepoint = o.Logger, o.CheckpointEvery, cmp.Or(o.Restore, r.Savepoint)
	r.AllowDropped = r.AllowDropped || o.AllowDroppedState
	if o.Parallelism > 0 {
		r = r.WithOption("parallelism", o.Parallelism)
	}
	if o.CheckpointPause > 0 {
		r = r.WithOption("min_pause_between_checkpoints", o.CheckpointPause.Milliseconds())
	}
	if o.CheckpointTimeout > 0 {
		r = r.WithOption("checkpoint_timeout_millis", o.CheckpointTimeout.Milliseconds())
	}
	job, err := r.Start(ctx, p)
	if err != nil {
		return nil, err
	}
	go o.attend(job)
	return job, nil
}

// attend stops job when o.Stop says so, and reports its progress.
func (o Options) attend(job runners.Job) {
	every := o.ProgressEvery
	if every <= 0 {
		every = time.Second
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	stop := o.Stop
	for {
		select {
		case <-stop:
			job.Stop()
			stop = nil
		case <-tick.C:
			if o.Progress != nil {
				o.Progress(job.Report())
			}
		case <-job.Done():
			return
		}
	}
}

// work does the work for other processes until o.Stop says to end.
func (o Options) work(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan struct{})
	defer close(ended)
	go func() {
		select {
		case <-o.Stop:
			cancel()
		case <-ended:
		}
	}()
	r := o.Engine
	r.Logger, r.AllowDropped = o.Logger, r.AllowDropped || o.AllowDroppedState
	if err := r.Work(ctx, p); err != nil {
		return runners.Report{State: runners.Failed}, err
	}
	return runners.Report{State: runners.Stopped}, nil
}

// runEngine runs p on the engine.
func (o Options) runEngine(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
	if o.Work {
		return o.work(ctx, p)
	}
	job, err := o.startEngine(ctx, p)
	if err != nil {
		return runners.Report{State: runners.Failed}, err
	}
	return o.wait(job)
}

// launched is the program in a process that an engine has started as a worker. It has the arguments
// of the process that submitted the job, and builds the same pipeline with them.
func (p Program) launched(l *distributed.Launch, stdout, stderr io.Writer) int {
	p.Options.Runner, p.Options.Work, p.Options.Engine.Launch = distributedRunner, true, l
	var said beginning
	stderr = io.MultiWriter(stderr, &said)
	fs := cmp.Or(p.Flags, flag.CommandLine)
	fs.Init(fs.Name(), flag.ContinueOnError) // the engine is told of wrong arguments, too
	fs.SetOutput(stderr)
	fs.Usage = func() {}
	code := p.run(l.Arguments, notify, stdout, stderr)
	if code != ExitOK {
		if err := l.Refuse(context.Background(), errors.New(said.String())); err != nil {
			fmt.Fprintln(stderr, err)
		}
	}
	return code
}

// A beginning keeps the first 4 KiB that are written to it.
type beginning struct {
	mu   sync.Mutex
	text []byte
}

func (b *beginning) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text = append(b.text, p[:min(len(p), 4<<10-len(b.text))]...)
	return len(p), nil
}

func (b *beginning) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.TrimSpace(string(b.text))
}
