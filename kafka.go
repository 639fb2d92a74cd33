package millrace

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka"
)

// This file runs a pipeline as a member of an app on Kafka.

// kafkaRunner is the name of that runner.
const kafkaRunner = "kafka"

func (o *Options) addKafkaFlags(fs *flag.FlagSet) {
	fs.Func("brokers", "with -runner=kafka: the `addresses` of some brokers, with commas in between, such as localhost:9092", func(s string) error {
		o.Kafka.Brokers = strings.Split(strings.ReplaceAll(s, " ", ""), ",")
		return nil
	})
	fs.StringVar(&o.Kafka.App, "app", o.Kafka.App, "with -runner=kafka: the `name` of the consumer group and its topics; all processes with this name share the work")
	durationFlag(fs, &o.Kafka.StepEvery, "step-every", "with -runner=kafka: `duration` between two transactions (default 500ms)", time.Millisecond)
	durationFlag(fs, &o.Kafka.SessionTimeout, "session-timeout", "with -runner=kafka: `duration` after which others take over from a silent process (default 6s)", 100*time.Millisecond)
	fs.StringVar(&o.Kafka.LocalDir, "local-dir", o.Kafka.LocalDir, "with -runner=kafka: `folder` for copies of the state, so that a restart reads only what is new (default none)")
	countFlag(fs, &o.Kafka.Standbys, "standby", "with -runner=kafka and -local-dir: how many other processes keep a current copy of each key group (default none)", 0)
	fs.StringVar(&o.Kafka.SaveTo, "save-to", o.Kafka.SaveTo, "with -runner=kafka: once all other processes have stopped, write the state to this new state `directory`, and end")
	fs.BoolVar(&o.Kafka.Drain, "drain", o.Kafka.Drain, "with -runner=kafka: once all other processes have stopped, end the input for good, so that all windows fire")
	o.fileFlag(fs, "sasl-file", "with -runner=kafka: this `file` has three lines: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512; the user; and the password", func(path string) error {
		mechanism, err := readSASL(path)
		o.Kafka.SASL = []sasl.Mechanism{mechanism}
		return err
	})
}

// strayKafkaFlag returns an error if the command line names an app, and another runner. Ours are the flags that are not the program's.
func (o Options) strayKafkaFlag(fs *flag.FlagSet, ours map[string]bool) (err error) {
	fs.Visit(func(f *flag.Flag) {
		if name := strings.TrimPrefix(f.Name, yieldPrefix); o.Runner != kafkaRunner && ours[f.Name] && (name == "app" || name == "brokers") {
			err = fmt.Errorf("-%s is for -runner=kafka; without that, each process would do all the work", f.Name)
		} else if o.Runner != kafkaRunner && ours[f.Name] && err == nil && slices.Contains([]string{"local-dir", "standby", "save-to", "drain"}, name) {
			err = fmt.Errorf("-%s is for -runner=kafka; the direct runner has -state-dir, and the command millrace takes its savepoints and drains it", f.Name)
		}
	})
	return err
}

// readSASL repeats nothing of the file in its errors: any line may be the password.
func readSASL(path string) (sasl.Mechanism, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	lines := strings.FieldsFunc(strings.TrimPrefix(string(text), "\ufeff"), func(r rune) bool { return r == '\n' || r == '\r' })
	if len(lines) != 3 {
		return nil, fmt.Errorf("it has %d lines, and must have three: the mechanism, the user and the password", len(lines))
	}
	switch user, password := lines[1], lines[2]; strings.ToUpper(strings.TrimSpace(lines[0])) {
	case "PLAIN":
		return plain.Auth{User: user, Pass: password}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return scram.Auth{User: user, Pass: password}.AsSha512Mechanism(), nil
	}
	return nil, errors.New("its first line must be PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512")
}

// notForKafka returns the options whose defaults in a program are not for the runner on Kafka.
func (o *Options) notForKafka() []directOption {
	return append(slices.DeleteFunc(o.directOptions(), func(d directOption) bool { return d.flag == "-restart" || d.flag == "-allow-changed-io" }),
		directOption{"-restore", o.Restore != "", func() { o.Restore = "" }},
		directOption{"-parallelism", o.Parallelism != 0, func() { o.Parallelism = 0 }},
		directOption{"-checkpoint-pause", o.CheckpointPause != 0, func() { o.CheckpointPause = 0 }},
		directOption{"-checkpoint-timeout", o.CheckpointTimeout != 0, func() { o.CheckpointTimeout = 0 }},
		directOption{"-work", o.Work, func() { o.Work = false }},
	)
}

// checkKafka returns the error of options that promise what the runner on Kafka does not do.
func (o Options) checkKafka() error {
	takes := func(d directOption) bool {
		return d.flag == "-restore" || d.flag == "-checkpoint-ship" || d.flag == "-set-aside"
	}
	if set := flagsSet(slices.DeleteFunc(o.notForKafka(), takes)); set != "" {
		err := fmt.Errorf("-runner=%s takes no %s; leave it out, or use the direct runner. The state is in memory and in topics, each step is durable, and each key group has a goroutine", kafkaRunner, set)
		if o.StateDir != "" {
			err = fmt.Errorf("%w. To go on from that directory, say -restore %s", err, o.StateDir)
		}
		return err
	}
	return o.kafka().Check()
}

// kafka returns the runner on Kafka with these options.
func (o Options) kafka() kafka.Runner {
	r := o.Kafka
	r.Logger, r.Restart = cmp.Or(o.Logger, r.Logger), cmp.Or(o.Restart, r.Restart)
	r.KeyGroups, r.TLS = cmp.Or(o.Engine.KeyGroups, r.KeyGroups), cmp.Or(o.Engine.Security.TLS, r.TLS)
	r.Restore, r.Ship, r.SetAside = cmp.Or(o.Restore, r.Restore), cmp.Or(o.CheckpointShip, r.Ship), cmp.Or(o.SetAside, r.SetAside)
	r.CommitEvery = cmp.Or(o.CheckpointEvery, r.CommitEvery)
	r.AllowDropped, r.AllowChangedIO = r.AllowDropped || o.AllowDroppedState, r.AllowChangedIO || o.AllowChangedIO
	return r
}

func (o Options) startKafka(ctx context.Context, p *model.Pipeline) runners.Job {
	job := o.kafka().Start(ctx, p)
	go o.attend(job)
	return job
}
