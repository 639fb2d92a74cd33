package millrace

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
)

// Exit codes of Main. If a signal stops a job before its bounded input has ended, the code is 128 plus the signal's
// number. It is ExitOK if the input is unbounded, or if the millrace command requested the stop.
const (
	ExitOK     = cli.ExitOK
	ExitFailed = cli.ExitFailed
	ExitUsage  = cli.ExitUsage // an invalid flag, or a construction error
)

// Main parses the command line, calls build to construct the pipeline, runs it, and exits. [Program] has more settings.
func Main(build func(p *model.Pipeline) error) { Program{Build: build}.Main() }

// A Program is a pipeline with a command line. Run it with -h to see the flags. A program defines its own flags with
// package flag before it calls Main or Run. The flags have been parsed by the time Build is called.
//
// If a program's flag has the same name as a Millrace flag, the program keeps the name, and Millrace's flag gets the prefix
// "millrace-", as in -millrace-listen. Only -plan-diff is reserved.
//
// The first SIGINT or SIGTERM stops the job gracefully. The second cancels the context of user code, and ends the job as
// soon as that code returns. The third terminates the process, as does any signal while Build runs. Signals within a
// tenth of a second count as one.
type Program struct {
	// Build constructs the pipeline.
	Build func(p *model.Pipeline) error
	// Options holds the default values of the Millrace flags. If Options.Progress is set, it replaces the progress line
	// in the log. Defaults that the selected runner does not support are ignored, but such a flag is an error.
	Options Options
	// Then is an optional function that is called after a successful job, for example to print results. If it returns an
	// error, the program exits with ExitFailed. A job is successful if its input has ended, or if the input is unbounded
	// and the job was stopped. The function is not called in a worker of a portable runner.
	Then func(runners.Report) error
	// Flags holds the program's own flags; nil means [flag.CommandLine].
	Flags *flag.FlagSet
}

// Main runs the program with the command line of the process, and exits.
func (p Program) Main() { os.Exit(p.Run(os.Args[1:], os.Stdout, os.Stderr)) }

// Run runs the program with these arguments, and returns its exit code. If a portable runner has started the process,
// Run serves as its worker.
func (p Program) Run(args []string, stdout, stderr io.Writer) int {
	launch, err := distributed.Launched(context.Background(), args, p.Options.Engine.Security)
	switch {
	case err != nil:
		fmt.Fprintln(stderr, err)
		return ExitFailed
	case launch != nil:
		return p.runLaunchedWorker(launch, stdout, stderr)
	}
	return p.run(args, cli.NotifyShutdownSignals, stdout, stderr)
}

func (p Program) run(args []string, notify cli.SignalNotifier, stdout, stderr io.Writer) int {
	return p.cliProgram(notify).Run(args, stdout, stderr)
}

func (p Program) cliProgram(notify cli.SignalNotifier) *cli.Program {
	o := &p.Options
	return &cli.Program{Build: p.Build, Then: p.Then, Flags: p.Flags, Options: o.commonOptions(), Backend: o.backend(), Notify: notify, Launched: o.Engine.Launch != nil}
}

// runLaunchedWorker runs the program in a worker process that a portable runner has started. It gets the arguments of
// the process that submitted the job, and builds the same pipeline from them.
func (p Program) runLaunchedWorker(l *distributed.Launch, stdout, stderr io.Writer) int {
	p.Options.Runner, p.Options.Work, p.Options.Engine.Launch = cli.Distributed, true, l
	var output prefixBuffer
	stderr = io.MultiWriter(stderr, &output)
	fs := cmp.Or(p.Flags, flag.CommandLine)
	fs.Init(fs.Name(), flag.ContinueOnError) // so that invalid arguments are reported to the portable runner
	fs.SetOutput(stderr)
	fs.Usage = func() {}
	code := p.run(l.Arguments, cli.NotifyShutdownSignals, stdout, stderr)
	if code != ExitOK {
		if err := l.Refuse(context.Background(), errors.New(strings.TrimSpace(output.String()))); err != nil {
			fmt.Fprintln(stderr, err)
		}
	}
	return code
}

// A prefixBuffer keeps the first 4 KiB that are written to it.
type prefixBuffer struct {
	mu   sync.Mutex
	text []byte
}

func (b *prefixBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text = append(b.text, p[:min(len(p), 4<<10-len(b.text))]...)
	return len(p), nil
}

func (b *prefixBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.TrimSpace(string(b.text))
}
