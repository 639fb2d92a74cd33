package drivers

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka"
)

func init() {
	runners.Register(cli.Kafka, func() runners.Driver { return &kafkaDriver{newOptions()} })
}

var kafkaUsage = cli.UsageSection{
	Title:   "Kafka runner",
	Runners: []string{cli.Kafka},
	Flags:   "brokers app transaction-every session-timeout startup-timeout standby save-to prepare-upgrade complete-upgrade drain skip-backlog sasl-file",
}

// A kafkaDriver configures the Kafka runner.
type kafkaDriver struct{ Options }

func (d *kafkaDriver) AddFlags(fs *flag.FlagSet) {
	k := d.Kafka
	fs.Func("brokers", "comma-separated `addresses` of the bootstrap brokers, such as localhost:9092", func(s string) error {
		k.Brokers = strings.Split(strings.ReplaceAll(s, " ", ""), ",")
		return nil
	})
	fs.StringVar(&k.App, "app", k.App, "application `name`, used for the consumer group and the topics; all processes with this name share the work")
	cli.DurationFlag(fs, &k.TransactionEvery, "transaction-every", "`interval` between two transactions (default 500ms)", time.Millisecond)
	cli.DurationFlag(fs, &k.SessionTimeout, "session-timeout", "`duration` after which other workers take over from an unresponsive one (default 6s)", 100*time.Millisecond)
	cli.DurationFlag(fs, &k.StartupTimeout, "startup-timeout", "`duration` for which a starting worker waits for an unreachable or slow cluster (default 1m)", time.Millisecond)
	fs.Func("local-dir", "`directory` on each worker to which state beyond -state-memory spills; on Kafka, it also lets a restart read only the changelog's tail (default none)", func(dir string) error {
		k.LocalDir = dir
		d.Engine.LocalDir = dir
		return nil
	})
	cli.CountFlag(fs, &k.Standbys, "standby", "`number` of standby replicas of each key group; needs -local-dir (default none)", 0)
	fs.StringVar(&k.SaveTo, "save-to", k.SaveTo, "once all other workers have stopped, write a savepoint to this new state `directory`, and exit")
	fs.BoolVar(&k.Drain, "drain", k.Drain, "once all other workers have stopped, read the input that exists, then end it permanently, so that all windows fire")
	fs.BoolVar(&k.SkipBacklog, "skip-backlog", k.SkipBacklog, "with -drain: end the input at once, and never read the rest")
	cli.FileFlag(fs, d.isLaunched(), "sasl-file", kafkautil.SASLFileUsage, func(path string) error {
		mechanism, err := kafkautil.ReadSASLFile(path)
		k.SASL = []sasl.Mechanism{mechanism}
		return err
	})
}

// AddKafkaConnectionFlags implements the function of that name in package millrace.
func AddKafkaConnectionFlags(fs *flag.FlagSet) func() kafka.Runner {
	o := newOptions()
	all := flag.NewFlagSet("", flag.ContinueOnError)
	(&distributedDriver{Options: o}).AddFlags(all)
	(&kafkaDriver{o}).AddFlags(all)
	all.VisitAll(func(f *flag.Flag) {
		if f.Name == "brokers" || strings.HasPrefix(f.Name, "tls-") || strings.HasPrefix(f.Name, "sasl-") {
			fs.Var(f.Value, f.Name, f.Usage)
		}
	})
	return o.kafkaRunner
}

func (d *kafkaDriver) Open(s runners.Settings) (runners.Runner, error) {
	r, err := d.openForWrapper(s)
	if err != nil {
		return nil, err
	}
	if err := r.(kafka.Runner).Check(); err != nil {
		return nil, err
	}
	return r, nil
}

func (d *kafkaDriver) openForWrapper(s runners.Settings) (runners.Runner, error) {
	o := d.with(s)
	if err := cmp.Or(o.rejectDebugOptions(), o.checkKafka()); err != nil {
		return nil, err
	}
	return o.kafkaRunner(), nil
}

func (d *kafkaDriver) traits() traits {
	return traits{usage: kafkaUsage, inApplication: true, noResults: d.Kafka.SaveTo != "", storedSchemas: d.kafkaRunner().StoredSchemas}
}

func (d *kafkaDriver) configure(setFlags map[string]bool) error {
	cli.ClearDefaults(slices.Concat(d.DebugSettings(), d.unsupportedKafkaOptions()), setFlags)
	return nil
}

func (d *kafkaDriver) explain(p *model.Pipeline) (string, error) { return d.kafkaRunner().Explain(p) }

// unsupportedKafkaOptions returns the options that do not apply to the Kafka runner. If the command line selects that
// runner, the program's default values for these options are cleared.
func (o Options) unsupportedKafkaOptions() []cli.Setting {
	return append(withoutSettings(o.unsharedSettings(), "restart", "allow-changed-io", "allow-partial"),
		cli.SettingOf("restore", o.Restore),
		cli.SettingOf("parallelism", o.Parallelism),
	)
}

func withoutSettings(settings []cli.Setting, flags ...string) []cli.Setting {
	return slices.DeleteFunc(settings, func(s cli.Setting) bool { return slices.Contains(flags, s.Flag) })
}

func (o Options) checkKafka() error {
	set := describeSetFlags(withoutSettings(o.unsupportedKafkaOptions(), "restore", "checkpoint-storage", "quarantine-after", "state-memory"))
	if set == "" {
		return nil
	}
	err := fmt.Errorf("-runner=kafka does not support %s; omit it, or use the direct runner. State is kept in topics, each transaction is durable, and each key group has a goroutine", set)
	if *o.StateDir != "" {
		err = fmt.Errorf("%w. To start from that directory, use -restore %s", err, *o.StateDir)
	}
	return err
}

// kafkaRunner returns the Kafka runner with these options.
func (o Options) kafkaRunner() kafka.Runner {
	r := *o.Kafka
	r.Logger = cmp.Or(*o.Logger, r.Logger)
	r.Restart = cmp.Or(*o.Restart, r.Restart)
	r.KeyGroups = cmp.Or(o.Engine.KeyGroups, r.KeyGroups)
	r.TLS = cmp.Or(o.Engine.Security.TLS, r.TLS)
	r.Restore = cmp.Or(*o.Restore, r.Restore)
	r.CommitEvery = cmp.Or(*o.CheckpointEvery, r.CommitEvery)
	r.CheckpointStorage = cmp.Or(*o.CheckpointStorage, r.CheckpointStorage)
	r.QuarantineAfter = cmp.Or(*o.QuarantineAfter, r.QuarantineAfter)
	r.StateMemory = cmp.Or(*o.StateMemory, r.StateMemory)
	r.AllowPartial = cmp.Or(*o.AllowPartial, r.AllowPartial)
	r.AllowDropped = r.AllowDropped || *o.AllowDroppedState
	r.AllowChangedIO = r.AllowChangedIO || *o.AllowChangedIO
	return r
}
