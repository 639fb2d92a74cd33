package millrace

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
)

// This file submits a pipeline to a portable runner such as Flink, or serves one as a worker.

func (o *Options) addDistributedFlags(fs *flag.FlagSet) {
	e, launched := &o.Engine, o.Engine.Launch != nil
	fs.StringVar(&e.Endpoint, "endpoint", e.Endpoint, "`address` of the portable runner's job service, such as localhost:8099")
	fs.StringVar(&e.Flink, "flink", e.Flink, "`address` of the Flink REST API, such as localhost:8081; with it, a stop also ends the Flink job, with a savepoint if the input is unbounded")
	fs.StringVar(&e.Listen, "listen", e.Listen, "`address` at which the portable runner reaches this process (default a free port on localhost)")
	fs.StringVar(&e.Workers, "workers", e.Workers, "the worker `processes`: HOST:PORT of one started with -work; or process:PATH or docker:IMAGE, which the portable runner starts (default this process)")
	fs.StringVar(&e.WorkerBinary, "worker-binary", e.WorkerBinary, "with -workers=process:PATH or docker:IMAGE: the executable `file` to stage for the workers, or none if they have it (default this program)")
	fs.BoolVar(&o.Work, "work", o.Work, "serve at -listen as a worker for jobs submitted with -workers=HOST:PORT")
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

// unsupportedDistributedOptions returns the options that a portable runner does not support.
func (o *Options) unsupportedDistributedOptions() []cli.Setting {
	c := o.commonOptions()
	return []cli.Setting{
		cli.SettingOf("state-dir", c.StateDir),
		cli.SettingOf("checkpoint-storage", c.CheckpointStorage),
		cli.SettingOf("commit-after-upload", c.CommitAfterUpload),
		cli.SettingOf("checkpoint-failures", c.CheckpointFailures),
		cli.SettingOf("checkpoint-retain", c.CheckpointRetain),
		cli.SettingOf("restart", c.Restart),
		cli.SettingOf("allow-changed-io", c.AllowChangedIO),
		cli.SettingOf("rebuild", c.Rebuild),
		cli.SettingOf("allow-partial", c.AllowPartial),
		cli.SettingOf("withhold-partial", c.WithholdPartial),
		cli.SettingOf("source-batch", c.SourceBatch),
		cli.SettingOf("state-memory", c.StateMemory),
		cli.SettingOf("stop-timeout", c.StopTimeout),
		cli.SettingOf("quarantine-after", c.QuarantineAfter),
		cli.SettingOf("quarantine-dir", c.QuarantineDir),
	}
}

func (o *Options) checkDistributed() error {
	if set := describeSetFlags(o.unsupportedDistributedOptions()); set != "" {
		return fmt.Errorf("-runner=distributed does not support %s: the portable runner manages state, checkpoints and restarts, with its own settings; omit the option, or see -engine-option", set)
	}
	return nil
}

func (o *Options) startDistributed(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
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
	return r.Start(ctx, p)
}

// runWorker serves as a worker until o.Stop is closed.
func (o *Options) runWorker(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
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
		if err := l.Refuse(context.Background(), errors.New(output.String())); err != nil {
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
