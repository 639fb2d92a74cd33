package cli

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/internal/util/httplimit"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/metrics"
)

// Exit codes. Packages millrace and local document them.
const (
	ExitOK     = 0
	ExitFailed = 1
	ExitUsage  = 2
)

// A Program is one execution of a millrace.Program or local.Program.
type Program struct {
	Build   func(*model.Pipeline) error
	Then    func(runners.Report) error
	Flags   *flag.FlagSet
	Options Options
	Backend Backend
	Notify  SignalNotifier
	// Launched is set in a worker process that a portable runner has started.
	Launched bool

	// Set by flags:
	explain, planDiff, strictPlanDiff, logJSON bool
	progressInterval                           time.Duration
	logLevel                                   slog.Level
	metricsAddr, rehearse                      string
	prepareUpgrade, completeUpgrade            string
}

// DefineFlags returns all of Millrace's flags.
func (p *Program) DefineFlags() *flag.FlagSet {
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	p.Options.addOptionFlags(fs)
	p.Options.addStatusAccessFlags(fs, p.Launched)
	p.Backend.AddFlags(fs)
	p.addUpgradeFlags(fs)
	fs.BoolVar(&p.explain, "explain", false, "print the execution plan and the guarantee of each sink, and exit")
	fs.BoolVar(&p.planDiff, "plan-diff", false, "print which stored state the pipeline would keep, migrate, rebuild or drop, and exit")
	fs.BoolVar(&p.strictPlanDiff, "strict", false, "with -plan-diff: also exit with 1 if stored values would be lost, or fields would start at zero")
	fs.StringVar(&p.rehearse, protocol.Flag, "", protocol.FlagUsage)
	fs.DurationVar(&p.progressInterval, "progress", cmp.Or(*p.Options.ProgressEvery, 10*time.Second), "`interval` of progress lines in the log; 0 disables them")
	fs.TextVar(&p.logLevel, "log-level", slog.LevelInfo, "minimum `level` to log: debug, info, warn or error")
	fs.BoolVar(&p.logJSON, "log-json", false, "log as JSON, including the error of a failed job")
	fs.StringVar(&p.metricsAddr, "metrics", "", "serve Prometheus metrics under /metrics at this `address`, such as localhost:9464 (default none)")
	return fs
}

// Run runs the program and returns its exit code.
func (p *Program) Run(args []string, stdout, stderr io.Writer) int {
	if p.Build == nil {
		fmt.Fprintln(stderr, "millrace.Main: the function that builds the pipeline is nil")
		return ExitUsage
	}
	fs := cmp.Or(p.Flags, flag.CommandLine)
	library := p.DefineFlags()
	if err := checkReservedFlag(fs); err != nil {
		fmt.Fprintln(stderr, err)
		return ExitUsage
	}
	ownFlags := flagNames(fs)
	commandLine, err := parseFlags(fs, library, args, p.Backend)
	if errors.Is(err, flag.ErrHelp) { // with ExitOnError, the flag package would already have exited
		return ExitOK
	} else if err != nil {
		return ExitUsage
	}
	*p.Options.CommandLine = commandLine
	setFlags := commandLine.SetFlags()
	if protocol.Dir != "" {
		if p.rehearse = protocol.Dir; !setFlags["log-level"] {
			p.logLevel = slog.LevelWarn
		}
	}
	logger := p.logger(stderr, p.logLevel)
	fail := func(code int, err error) int {
		if p.logJSON { // log the error as one JSON line, regardless of -log-level
			p.logger(stderr, slog.LevelError).Error("the program failed", "error", err.Error())
		} else {
			fmt.Fprintln(stderr, err)
		}
		return code
	}
	if p.rehearse != "" {
		if err := p.prepareRehearsal(); err != nil {
			return fail(ExitUsage, err)
		}
	}
	err = cmp.Or(checkMisplacedFlags(fs, args), p.Backend.Configure(setFlags, args))
	if err == nil && p.strictPlanDiff && !p.planDiff {
		err = errors.New("-strict requires -plan-diff; it does not prevent a job from starting when state fields would be lost")
	}
	if err != nil {
		return fail(ExitUsage, err)
	}
	ctx := program.WithArguments(context.Background(), ownArguments(fs, ownFlags, args))
	*p.Options.Logger = logger
	var pipeline model.Pipeline
	if code, err := p.buildOnStoredJob(ctx, &pipeline, library); errors.Is(err, ErrNothingToRun) {
		return ExitOK
	} else if err != nil {
		return fail(code, err)
	}
	if p.explain {
		text, err := p.Backend.Explain(&pipeline)
		if err != nil {
			return fail(ExitUsage, err)
		}
		fmt.Fprint(stdout, text)
		return ExitOK
	}
	var code int
	switch {
	case p.rehearse != "":
		code, err = p.runRehearsal(&pipeline)
	case p.planDiff:
		code, err = p.printDiff(ctx, &pipeline, stdout)
	case p.prepareUpgrade != "" || p.completeUpgrade != "":
		code, err = p.runUpgrade(ctx, &pipeline)
	default:
		code, err = p.runWithSignalHandling(ctx, &pipeline, logger)
	}
	if err != nil {
		return fail(code, err)
	}
	return ExitOK
}

func (p *Program) logger(w io.Writer, level slog.Level) *slog.Logger {
	if p.logJSON {
		return slog.New(slog.NewJSONHandler(w, &slog.HandlerOptions{Level: level}))
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: level}))
}

// buildPipeline calls the program's Build function. Package flag panics if Build redefines one of Millrace's
// flags, which are in library. buildPipeline converts that panic to an error.
func (p *Program) buildPipeline(pipeline *model.Pipeline, library *flag.FlagSet) (err error) {
	defer func() {
		v := recover()
		if v == nil {
			return
		}
		text, _ := v.(string)
		_, name, _ := strings.Cut(text, "flag redefined: ")
		if library.Lookup(name) == nil {
			panic(v)
		}
		err = fmt.Errorf("the program defines the flag -%s too late; define it before Main is called: flags are already parsed when the pipeline is built", name)
	}()
	return p.Build(pipeline)
}

// printDiff implements -plan-diff. It fails if a job would not start, or with -strict if values would be lost.
func (p *Program) printDiff(ctx context.Context, pipeline *model.Pipeline, stdout io.Writer) (int, error) {
	o := p.Options
	if *o.StateDir == "" && *o.Restore == "" && !p.Backend.Role().InApplication {
		return ExitUsage, errors.New("-plan-diff compares the pipeline with a checkpoint; name the state directory with -state-dir, or a savepoint with -restore")
	}
	diff, err := p.Backend.Diff(ctx, pipeline)
	if errors.As(err, new(*runners.ConstructionError)) {
		return ExitUsage, err
	} else if err != nil {
		return ExitFailed, err
	}
	fmt.Fprint(stdout, diff)
	if err = diff.Err(*o.AllowDroppedState); err == nil && p.strictPlanDiff {
		if err = diff.Lost(); diff.Checkpoint == 0 {
			err = errors.New("-strict: there is no checkpoint, so a job would start without any state; check the path")
		}
	}
	return ExitFailed, err
}

// runWithSignalHandling runs the job and handles signals. The exit code applies only if there is an error.
func (p *Program) runWithSignalHandling(ctx context.Context, pipeline *model.Pipeline, logger *slog.Logger) (int, error) {
	role := p.Backend.Role()
	p.reportProgress(role, logger)
	var l net.Listener
	if p.metricsAddr != "" {
		if role.Worker {
			return ExitUsage, errors.New("-metrics: a worker process has no metrics of its own; query the process that submits the job, or the portable runner")
		}
		var err error
		if l, err = net.Listen("tcp", p.metricsAddr); err != nil {
			return ExitUsage, fmt.Errorf("listening on the address of -metrics: %w", err)
		}
	}
	incoming, restore := p.Notify()
	defer restore()
	signals := watchSignals(ctx, logger, incoming)
	defer signals.stopWatching()
	defer signals.restoreAfterSecondSignal(restore)() // user code may ignore the cancelled context, so a third signal must terminate
	*p.Options.Stop = eitherClosed(signals.ctx, signals.stop, *p.Options.Stop)
	defer p.Options.limitGarbage()()
	report, err := p.runWithMetrics(signals.ctx, pipeline, l, logger)
	switch {
	case err == nil, err == runners.ErrStopped && (hasUnboundedSource(pipeline) || signals.firstSignal() == nil): // the job finished, or stopped on request
		if p.Then == nil || role.NoResults {
			return ExitOK, nil
		}
		return ExitFailed, p.Then(report)
	case errors.As(err, new(*runners.ConstructionError)), errors.As(err, new(StatusAddressError)), errors.As(err, new(FlagError)):
		return ExitUsage, err
	}
	if s, ok := signals.firstSignal().(syscall.Signal); ok {
		return 128 + int(s), err
	}
	return ExitFailed, err
}

func (p *Program) reportProgress(role Role, logger *slog.Logger) {
	o := p.Options
	switch *o.ProgressEvery = p.progressInterval; {
	case p.progressInterval <= 0:
		*o.Progress = nil
	case *o.Progress == nil:
		*o.Progress = func(r runners.Report) {
			if !role.InApplication || r.Member != nil { // a Kafka worker has nothing to report until it joins the consumer group
				logger.Info("progress", "report", r.String())
			}
		}
	}
}

// runWithMetrics runs the job, and serves its metrics on the listener l if l is not nil.
func (p *Program) runWithMetrics(ctx context.Context, pipeline *model.Pipeline, l net.Listener, logger *slog.Logger) (runners.Report, error) {
	if l == nil {
		return p.Backend.Run(ctx, pipeline)
	}
	defer l.Close()
	job, err := p.Backend.Start(ctx, pipeline)
	if err != nil {
		return WaitForJob(nil, err)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metrics.Handler(job.Report))
	server := httplimit.NewServer(mux, nil)
	defer server.Close()
	go server.Serve(l)
	logger.Info("serving metrics", "at", fmt.Sprintf("http://%v/metrics", l.Addr()))
	return job.Wait()
}

func hasUnboundedSource(p *model.Pipeline) bool {
	for _, c := range p.Collections() {
		if c.Unbounded {
			return true
		}
	}
	return false
}
