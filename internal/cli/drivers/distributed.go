package drivers

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
)

func init() {
	runners.Register(cli.Distributed, func() runners.Driver { return &distributedDriver{Options: newOptions()} })
}

var (
	distributedUsage = cli.UsageSection{
		Title:   "Flink and other portable runners",
		Runners: []string{cli.Distributed},
		Flags:   "endpoint engine flink listen workers worker-binary work engine-option token-file jar flink-version beam-jars",
	}
	clusterUsage = cli.UsageSection{
		Title:   "Kafka and portable runners",
		Runners: []string{cli.Kafka, cli.Distributed},
		Flags:   "key-groups local-dir tls-ca tls-cert",
	}
)

// engines has the values of -engine.
var engines = map[string]func() runners.Capabilities{
	"flink": distributed.FlinkCapabilities,
	"prism": distributed.PrismCapabilities,
	"spark": distributed.SparkCapabilities,
}

// A distributedDriver submits a pipeline to a portable runner such as Flink, or serves one as a worker.
type distributedDriver struct {
	Options
	jar jarFlags
}

func (d *distributedDriver) AddFlags(fs *flag.FlagSet) {
	d.jar.add(fs)
	d.addEngineFlags(fs)
}

// addEngineFlags defines the flags that set the program's options.
func (d *distributedDriver) addEngineFlags(fs *flag.FlagSet) {
	e, launched := d.Engine, d.isLaunched()
	fs.Func("engine", "`name` of the engine behind -endpoint, whose capabilities apply: flink, prism or spark (default detected at launch, and flink for -explain)", func(s string) error {
		declare, ok := engines[s]
		if !ok {
			return errors.New("the engine must be flink, prism or spark")
		}
		e.Declared = declare()
		return nil
	})
	fs.StringVar(&e.Endpoint, "endpoint", e.Endpoint, "`address` of the portable runner's job service, such as localhost:8099")
	fs.StringVar(&e.Flink, "flink", e.Flink, "`address` of the Flink REST API, such as localhost:8081; with it, a stop also ends the Flink job, with a savepoint if the input is unbounded")
	fs.StringVar(&e.Listen, "listen", e.Listen, "`address` at which the portable runner reaches this process (default a free port on localhost)")
	fs.StringVar(&e.Workers, "workers", e.Workers, "the worker `processes`: HOST:PORT of one started with -work; or process:PATH or docker:IMAGE, which the portable runner starts (default this process)")
	fs.StringVar(&e.WorkerBinary, "worker-binary", e.WorkerBinary, "with -workers=process:PATH or docker:IMAGE: the executable `file` to stage for the workers, or none if they have it (default this program)")
	fs.BoolVar(d.Work, "work", *d.Work, "serve at -listen as a worker for jobs submitted with -workers=HOST:PORT")
	cli.CountFlag(fs, &e.KeyGroups, "key-groups", "`number` of key groups, which is the maximum parallelism of a stage (default 32)", 1)
	fs.Func("engine-option", "an option of the portable runner, as `name=value`, such as parallelism=4; may be repeated", func(s string) error {
		name, value, ok := strings.Cut(s, "=")
		if !ok || name == "" {
			return errors.New("the option must have the form name=value, such as parallelism=4")
		}
		if e.Options == nil {
			e.Options = map[string]any{}
		}
		e.Options[name] = parseOptionValue(value)
		return nil
	})
	encrypted := func() *tls.Config {
		if e.Security.TLS == nil {
			e.Security.TLS = new(tls.Config)
		}
		return e.Security.TLS
	}
	cli.FileFlag(fs, launched, "tls-ca", "use TLS, and trust the CAs in this PEM `file`; system selects those of this machine", func(path string) (err error) {
		if config := encrypted(); path != "system" {
			config.RootCAs, err = cli.ReadCACertificates(path)
		}
		return err
	})
	cli.FileFlag(fs, launched, "tls-cert", "use TLS, with this process's certificate and key in this PEM `file`", func(path string) error {
		return kafkautil.UseCertificateFile(encrypted(), path)
	})
	cli.FileFlag(fs, launched, "token-file", "`file` with a token that is sent with each call, and required from the portable runner; needs -tls-ca or -tls-cert", func(path string) (err error) {
		e.Security.Token, err = cli.ReadToken(path)
		return err
	})
}

// parseOptionValue parses the value of -engine-option as a number, a boolean or text. A number that would not
// round-trip, such as 2.10, stays text, because it may be a name.
func parseOptionValue(s string) any {
	if n, err := strconv.ParseFloat(s, 64); err == nil && !math.IsNaN(n) && !math.IsInf(n, 0) && strconv.FormatFloat(n, 'f', -1, 64) == s {
		return n
	}
	if b, err := strconv.ParseBool(s); err == nil {
		return b
	}
	return s
}

func (d *distributedDriver) Open(s runners.Settings) (runners.Runner, error) {
	o := d.with(s)
	if err := o.rejectDebugOptions(); err != nil {
		return nil, err
	}
	if set := describeSetFlags(withoutSettings(o.directOnlySettings(), "allow-partial", "quarantine-after", "quarantine-dir", "state-memory")); set != "" {
		return nil, fmt.Errorf("-runner=distributed does not support %s: the portable runner manages state, checkpoints and restarts, with its own settings; omit the option, or see -engine-option", set)
	}

	r := *o.Engine
	r.StateMemory = cmp.Or(*o.StateMemory, r.StateMemory)
	r.Logger = s.Logger
	r.CheckpointEvery = s.CheckpointEvery
	r.Savepoint = cmp.Or(s.Restore, r.Savepoint)
	r.AllowDropped = r.AllowDropped || s.AllowDroppedState
	r.AllowPartial = cmp.Or(*o.AllowPartial, r.AllowPartial)
	if err := o.applyQuarantineFlags(&r); err != nil {
		return nil, err
	}
	if s.Parallelism > 0 {
		r = r.WithOption("parallelism", s.Parallelism)
	}
	if *o.CheckpointPause > 0 {
		r = r.WithOption("min_pause_between_checkpoints", o.CheckpointPause.Milliseconds())
	}
	if *o.CheckpointTimeout > 0 {
		r = r.WithOption("checkpoint_timeout_millis", o.CheckpointTimeout.Milliseconds())
	}
	return r, nil
}

func (o Options) applyQuarantineFlags(r *distributed.Runner) error {
	r.QuarantineDir = cmp.Or(*o.QuarantineDir, r.QuarantineDir)
	switch {
	case *o.QuarantineAfter > 0 && r.QuarantineDir == "":
		return errors.New("-runner=distributed does not support -quarantine-after without -quarantine-dir; set it to a directory that all workers share. " +
			"The runner then skips the rows that a sink rejects, but not the elements on which a function fails")
	case *o.QuarantineAfter == 0 && *o.QuarantineDir != "":
		return errors.New("-runner=distributed does not support -quarantine-dir without -quarantine-after; add -quarantine-after 1")
	}
	return nil
}

func (d *distributedDriver) traits() traits {
	t := traits{
		usage:         distributedUsage,
		storedSchemas: d.storedSchemas,
	}
	if *d.Work {
		t.run = d.runWorker
	} else if d.jar.name != "" {
		t.run = d.jarWriter(d)
		t.noResults = true
	}
	return t
}

func (d *distributedDriver) storedSchemas(ctx context.Context) (resolved.Record, error) {
	r := *d.Engine
	r.Logger = *d.Logger
	r.Savepoint = cmp.Or(*d.Restore, r.Savepoint)

	// A savepoint may be unreadable here, so no job counts as new: its plan version could not be found again.
	if r.Savepoint == "" && r.Launch == nil {
		return resolved.Record{Names: []string{}}, nil
	}
	schemas, err := r.StoredSchemas(ctx)
	return resolved.Record{Schemas: schemas}, err
}

func (d *distributedDriver) configure(setFlags map[string]bool) error {
	cli.ClearDefaults(slices.Concat(d.DebugSettings(), d.directOnlySettings()), setFlags)
	if setFlags["local-dir"] && *d.StateMemory == 0 && d.Engine.StateMemory == 0 {
		return errors.New("-runner=distributed does not support -local-dir without -state-memory; add a budget, such as -state-memory 256MB")
	}
	return d.jar.check(d.Options, setFlags)
}

func (d *distributedDriver) openForWrapper(s runners.Settings) (runners.Runner, error) {
	return d.Open(s)
}

func (d *distributedDriver) explain(p *model.Pipeline) (string, error) {
	r := *d.Engine
	if err := d.applyQuarantineFlags(&r); err != nil {
		return "", err
	}
	return r.Explain(p)
}

// runWorker serves as a worker until Stop is closed.
func (d *distributedDriver) runWorker(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
	r := *d.Engine
	r.StateMemory = cmp.Or(*d.StateMemory, r.StateMemory)
	r.Logger = *d.Logger
	r.AllowDropped = r.AllowDropped || *d.AllowDroppedState
	return d.workUntilStopped(ctx, r, p)
}

// A worker is a [distributed.Runner], or a runner that embeds one.
type worker interface {
	Work(context.Context, *model.Pipeline) error
}

func (o Options) workUntilStopped(ctx context.Context, r worker, p *model.Pipeline) (runners.Report, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan struct{})
	defer close(ended)
	go func() {
		select {
		case <-*o.Stop:
			cancel()
		case <-ended:
		}
	}()
	if err := r.Work(ctx, p); err != nil {
		return runners.Report{State: runners.Failed}, err
	}
	return runners.Report{State: runners.Stopped}, nil
}
