package command

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/internal/sql/console"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/util/cgroup"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// An execution is one run of a script.
type execution struct {
	Command
	line   *commandLine
	screen *screen
	out    *console.Console
	// quiet is set if a person waits for the script, so that the log has only warnings, and progress is a bar.
	quiet bool

	// statements and parseErr are the result of parse. A script is read only once, because it may be a pipe.
	statements []syntax.Statement
	parseErr   error

	// options has the flags of the direct runner, and memory the temporary file of the queries, or is nil.
	options cli.Options
	memory  *spill.Memory

	// These are set when the script has been built. spills means that -state-memory limits its queries.
	kind     scriptKind
	spills   bool
	progress *plan.Progress
	// stop closes stopped, which requests a graceful stop.
	stop    func()
	stopped chan struct{}
	// Raising interrupt and calling cancel, which ends the context aborted, end the job at once.
	interrupt plan.Interrupt
	aborted   context.Context
	cancel    context.CancelFunc
	// finishing is closed when the job has succeeded, and only its results remain to be printed.
	finishing chan struct{}
}

func (c Command) newExecution(line *commandLine, stdout, stderr io.Writer) *execution {
	e := &execution{Command: c, line: line, screen: newScreen(stdout, stderr), stopped: make(chan struct{}), finishing: make(chan struct{})}
	e.options = cli.NewOptions()
	e.stop = sync.OnceFunc(func() { close(e.stopped) })
	e.aborted, e.cancel = context.WithCancel(context.Background())
	e.out = console.New(e.screen.stdout)
	e.out.Size = e.screen.stdout.size
	e.out.Enough = func() {
		e.stop()
		e.interrupt.SkipRest()
	}
	e.out.FullHint = "-full"
	return e
}

// parse returns the statements of the file or of the only argument.
func (e *execution) parse(file string, args []string) ([]syntax.Statement, error) {
	const example = `"SELECT * FROM 'orders.csv'"`
	errNoScript := errors.New("pass either the SQL, as in " + example + ", or -f FILE; -h has examples")
	switch {
	case e.statements != nil || e.parseErr != nil:
		return e.statements, e.parseErr
	case len(args) > 1:
		return nil, errors.New("there are several arguments; put the SQL in quotes, as in " + example)
	case (len(args) == 0) == (file == ""):
		return nil, errNoScript
	}

	var text string
	if file == "" {
		text = args[0]
	} else {
		text, e.parseErr = readScript(file)
	}
	if e.parseErr == nil {
		e.statements, e.parseErr = syntax.Parse(text)
	}
	switch {
	case e.statements != nil || e.parseErr != nil:
	case file == "-" && text == "":
		e.parseErr = errNoScript
	default:
		e.parseErr = errors.New("the SQL text has no statement")
	}
	return e.statements, e.parseErr
}

// run runs the script, and returns the exit code.
func (e *execution) run() int {
	var following sync.WaitGroup
	following.Go(func() { e.out.Follow(e.aborted) })
	defer func() {
		if e.aborted.Err() == nil { // a job that was aborted may block the console
			e.cancel()
			following.Wait()
		}
		if e.memory != nil {
			e.memory.Close() // the result is complete, so an error would not matter
		}
		e.screen.close()
	}()

	args := e.line.arguments()
	if e.quiet {
		args = slices.Concat([]string{"-log-level=warn"}, args)
	}
	p := e.program()
	isElsewhere := e.line.needsOtherRunner || e.line.has("help-all")
	if isElsewhere && e.RunAnywhere != nil {
		return e.RunAnywhere(p, args, e.screen.stdout, e.screen.stderr)
	}

	options := e.options
	*options.Stop = p.Stop
	if e.quiet && e.screen.stderr.size != nil && !e.line.has("progress") {
		*options.Progress = e.screen.setReport
		*options.ProgressEvery = barInterval
		go e.screen.showProgress(e.aborted, time.Now())
	}
	return e.supervise(func(notify cli.SignalNotifier) int {
		direct := &cli.Program{Build: p.Build, Then: p.Then, Flags: p.Flags, Options: options, Backend: backend{options, e}, Notify: notify}
		return direct.Run(args, e.screen.stdout, e.screen.stderr)
	})
}

func (e *execution) program() Program {
	flags := flag.NewFlagSet(e.Name, flag.ContinueOnError)
	flags.SetOutput(e.screen.stderr)
	if !e.line.has("help-all") {
		flags.Usage = func() {
			fmt.Fprintln(flags.Output(), "-h has examples, and -help-all lists all flags")
			flags.SetOutput(io.Discard) // the program would list them now
		}
	}
	file := defineFlags(flags, e.out)

	// A worker that a portable runner has started receives its arguments later, so Build must take them from the flags.
	build := func(p *model.Pipeline) error {
		if !slices.Contains(console.Formats, e.out.Format) {
			return fmt.Errorf("-format is %q; use table, csv, json or spreadsheet", e.out.Format)
		}
		statements, err := e.parse(*file, flags.Args())
		if err != nil {
			return err
		}
		e.out.File = scriptName(*file)
		return e.build(p, statements)
	}
	finish := func(runners.Report) error {
		close(e.finishing)
		return e.out.Finish()
	}
	return Program{Flags: flags, Build: build, Then: finish, Stop: e.stopped}
}

func (e *execution) build(p *model.Pipeline, statements []syntax.Statement) (err error) {
	defer func() {
		if errors.Is(err, plan.ErrReported) && p.Err() != nil {
			err = p.Err()
		}
	}()
	defer syntax.Catch(&err)
	s := script.New()
	isDurable := e.line.values["state-dir"] != ""
	if !isDurable && !e.line.needsOtherRunner {
		s.Interrupt = &e.interrupt
		s.Transient = e.line.values["restore"] == "" && !e.inspectsRows()
		s.Memory = spill.NewMemory(memoryBudget(*e.options.StateMemory, cgroup.MemoryLimit(os.DirFS("/"))))
		e.memory = s.Memory

		// A restart or another worker would build the job with another time.
		s.Now = time.Now()
	}
	configure := func(s *script.Session) {
		for _, o := range e.Options {
			o(s)
		}
	}
	configure(s)
	s.ResolveSchemas(p, statements, configure)
	e.out.Run(s, p, statements)

	runner := e.line.values["runner"]
	switch {
	case (e.out.HasQuery(true) || e.out.HasQuery(false)) && runner != "" && runner != cli.Direct:
		return fmt.Errorf("with -runner %s, the workers would print the result of SELECT; write it to a table with INSERT INTO", runner)
	case e.out.HasQuery(false) && isDurable:
		return errors.New("with -state-dir, a resumed SELECT would lack the rows that it had already collected; remove the flag, or write the result to a table with INSERT INTO")
	case len(p.Nodes()) == 0 && (isDurable || runner != "" && runner != cli.Direct): // an empty job would replace the stored one
		return cmp.Or(e.out.Finish(), cli.ErrNothingToRun)
	case len(p.Nodes()) == 0: // the script only describes or explains
		transforms.ForEach(transforms.Impulse(p), func(struct{}) {})
	}

	e.progress = s.Progress(p)
	e.kind = kindOf(p, statements, isDurable)
	e.spills = s.Transient && (e.kind == finiteQuery || e.kind == finiteJob)
	if e.kind == endlessQuery || e.kind == lastingJob {
		e.screen.hideProgress()
	}
	return nil
}

// inspectsRows reports whether the job is sampled or traced. That needs rows as elements, and keys in the runner's state.
func (e *execution) inspectsRows() bool {
	debug := e.options.Debug
	return debug.Sample || debug.Trace || debug.TraceKey != ""
}

// minBudget keeps a value without a unit, such as 256, from making each row a run of a sort.
const minBudget = 1 << 20

// memoryBudget returns the budget of queries for the value of -state-memory, and the memory limit of the process.
func memoryBudget(requested, limit int64) int64 {
	if requested == 0 {
		return min(spill.DefaultBudget, limit/2)
	}
	return max(requested, minBudget)
}
