package programs

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
)

func init() {
	runners.Register("batch", func() runners.Driver { return new(batchDriver) })
}

// A batchDriver is a runner from another package, with a flag whose name Millrace uses too.
type batchDriver struct{ app string }

func (d *batchDriver) AddFlags(fs *flag.FlagSet) {
	fs.StringVar(&d.app, "app", "nightly", "`name` of the batch")
}

func (d *batchDriver) Open(s runners.Settings) (runners.Runner, error) {
	if d.app == "" {
		return nil, errors.New("the batch needs a name")
	}
	return batchRunner{direct.Runner{Parallelism: s.Parallelism, Logger: s.Logger}, d.app}, nil
}

type batchRunner struct {
	direct.Runner
	app string
}

func (batchRunner) Capabilities() runners.Capabilities {
	return runners.Capabilities{Runner: "the batch runner"}
}

func (r batchRunner) Submit(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	r.Logger.Info("submitted", "app", r.app, "parallelism", r.Parallelism)
	return r.Runner.Submit(ctx, p)
}

func TestFlagsOfARegisteredRunner(t *testing.T) {
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"-runner=batch -batch-app=weekly -parallelism=3", millrace.ExitOK, "app=weekly parallelism=3"},
		{"-runner=batch", millrace.ExitOK, "msg=progress"},
		{"-runner=batch -status=127.0.0.1:0", millrace.ExitOK, "the status page is being served"},
		{"-runner=batch -explain", millrace.ExitOK, "stage 0"},
		{"-runner=batch -h", millrace.ExitOK, "Runner batch:\n  -batch-app name\n"},
		{"-h", millrace.ExitOK, "(described by -runner=batch -h):\n  -batch-app\n"},
		{"-runner=batch -batch-app=", millrace.ExitUsage, "-runner=batch: the batch needs a name"},
		{"-runner=batch -state-dir=s -sample", millrace.ExitUsage, "does not support -state-dir or -sample"},
		{"-runner=batch -tls-ca=system", millrace.ExitUsage, "does not support -tls-ca"},
		{"-batch-app=weekly", millrace.ExitUsage, "-batch-app requires -runner=batch"},
		{"-runner=other", millrace.ExitUsage, "allowed: batch, direct, distributed, flink, kafka"},
		{"-runner=flink -explain -allow-partial=Sum", millrace.ExitOK, "stage 0"},
		{"-runner=flink -explain -state-memory=256MB -local-dir=cache", millrace.ExitOK, "stage 0"},
		{"-runner=flink -work -state-memory=256MB", millrace.ExitFailed, "set one (-local-dir"},
		{"-runner=flink -local-dir=cache", millrace.ExitUsage, "add a budget"},
		{"-local-dir=cache", millrace.ExitUsage, "requires -runner=kafka or -runner=distributed"},
		{"-runner=flink -jar=job.jar", millrace.ExitFailed, "-workers"},
		{"-runner=flink -h", millrace.ExitOK, "  -endpoint address\n"},
		{"-runner=spark -engine=spark", millrace.ExitFailed, "set -endpoint"},
		{"-runner=spark -engine=flink", millrace.ExitUsage, "omit -engine"},
		{"-engine=spark", millrace.ExitUsage, "-engine requires -runner=distributed"},
	} {
		if got := runProgram(sums, strings.Fields(c.args)...); got.code != c.code || !strings.Contains(got.stdout+got.stderr, c.want) {
			t.Errorf("%s: got %+v, want the exit code %d and %q", c.args, got, c.code, c.want)
		}
	}
}

func TestOptionsSelectARegisteredRunner(t *testing.T) {
	var log strings.Builder
	var p model.Pipeline
	transforms.Create(&p, 1)
	_, err := millrace.Run(t.Context(), &p, millrace.Options{Runner: "batch", Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil || !strings.Contains(log.String(), "app=nightly") {
		t.Errorf("got the error %v and the log %s", err, &log)
	}
}

func TestUnboundedInputIsRefusedBeforeLaunch(t *testing.T) {
	var line string
	build := func(p *model.Pipeline) error {
		line = transforms.Read(p, source.Sequence{Unbounded: true}).Collection().Producer.Site.String()
		return nil
	}
	for args, runner := range map[string]string{"-runner=batch": "the batch runner", "-runner=distributed -engine=spark": "Spark", "-runner=spark": "Spark"} {
		for _, explain := range []string{"", " -explain"} {
			got := runProgram(build, strings.Fields(args+explain)...)
			if want := line + ": Read: " + runner + " runs only bounded pipelines"; got.code == millrace.ExitOK || !strings.HasPrefix(got.stderr, want) {
				t.Errorf("%s: got %+v, want %q", args+explain, got, want)
			}
		}
	}
}

func TestOurDriversWorkWithoutAProgram(t *testing.T) {
	d, _ := runners.NewDriver("kafka")
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	d.AddFlags(fs)
	if err := fs.Parse([]string{"-brokers=unused.invalid:9092", "-app=orders"}); err != nil {
		t.Fatal(err)
	}
	r, err := d.Open(runners.Settings{CheckpointEvery: time.Hour})
	if k, _ := r.(kafka.Runner); err != nil || k.App != "orders" || k.CommitEvery != time.Hour {
		t.Errorf("got %+v, %v", r, err)
	}
	if _, err := d.Open(runners.Settings{Parallelism: 2}); err == nil {
		t.Error("an unsupported setting was accepted")
	}
}

func TestInvalidRegistrationsPanic(t *testing.T) {
	for name, want := range map[string]string{"kafka": "already registered", "": "invalid name", "my-cloud": "invalid name"} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("%q: got the panic %s, want %q", name, got, want)
				}
			}()
			runners.Register(name, func() runners.Driver { return new(batchDriver) })
		}()
	}
}
