package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/runners/restart"
)

// A Runner runs a pipeline as one worker of an application. Brokers and App must be set.
//
// SaveWhileRunning, SaveTo and Drain replace the Checkpoint and StopWithSavepoint methods of [runners.Job].
type Runner struct {
	// Brokers are the addresses, host:port, of some brokers of the cluster. TLS and SASL are as in kafkaio.Cluster.
	Brokers []string
	TLS     *tls.Config
	SASL    []sasl.Mechanism
	// Dial, if set, opens the connections, for example through a proxy. TLS is then ignored.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// App is the application's name, which all its workers share. It names the consumer group, and prefixes topic
	// names and transactional IDs.
	//
	// The group's offsets show whether the cluster has lost committed records. A key group's new owner waits up to 30 s
	// for the topics to reach them, and otherwise exits. Resetting the offsets disables this check until the next
	// transaction.
	App string
	// KeyGroups is the number of key groups, and so the maximum parallelism. The first worker fixes it for the life
	// of the application. 0 means the application's existing number, or 32 for a new one.
	KeyGroups int
	// TransactionEvery is the transaction interval; 0 means 500 ms. The latency of a result is about one interval
	// per aggregation on its path, plus one.
	//
	// If all results come from non-merging windows with the default trigger and no allowed lateness, a key group with
	// little input commits only at the end of a window, or every 10 s by default. This delays source positions and
	// reported watermarks, but not results.
	//
	// All results of one change to a joined row belong to one transaction. Beyond 16 MiB, or 32 MiB for a sink, they
	// wait in a temporary file in TMPDIR.
	TransactionEvery time.Duration
	// CommitEvery is the interval between sink commits; 0 means 10 s. Sinks that write to the same cluster commit
	// with each transaction. No output is committed before key group 0 has committed once.
	CommitEvery time.Duration
	// SessionTimeout is how long an unresponsive worker keeps its key groups. 0 means 6 s, the minimum that brokers
	// allow by default. It need not cover the failover of a broker, which takes 9 s by default, because workers retry for
	// 30 s and the new coordinator restarts the session timers.
	SessionTimeout time.Duration
	// StartupTimeout is how long a starting worker waits for a cluster that is unreachable or slow; 0 means a minute.
	StartupTimeout time.Duration
	// AllowDropped and AllowChangedIO are as in [direct.Checkpoints]. Even with AllowChangedIO, a sink of sqlio, httpio or
	// outbox cannot take over from one with another name.
	AllowDropped, AllowChangedIO bool
	// AllowPartial is a comma-separated list of consumers of tables that may start although they need a rebuild, which
	// only an upgrade ([Runner.PrepareUpgrade]) can do. Their results may be wrong.
	AllowPartial string
	// LocalDir is a local directory for the key groups' local state stores. A worker with a local store fetches only the
	// newer changelog records on restore. Several workers may share the directory. It is a cache, and may be lost at any
	// time. A corrupt store is rebuilt from Kafka.
	LocalDir string
	// StateMemory is the worker's approximate memory budget for state, in bytes. State that exceeds the budget spills to
	// LocalDir, which must be set. If StateMemory is 0, all state is kept in memory, including state that was spilled.
	// Before you set it, update any workers whose release lacks this field, because they cannot read spilled state.
	StateMemory int64
	// Standbys is the number of other workers that keep a standby replica of each key group. It requires LocalDir.
	Standbys int
	// CheckpointStorage is an object store URL. Snapshots of 1 MB or more are stored there instead of in the
	// cluster. All workers must use the same URL. During an outage of the store, processing continues, but a reassigned
	// key group waits unless its new owner has a local store for it.
	CheckpointStorage string
	// Restore is a checkpoint of the direct runner, as in [direct.Checkpoints]. A new application starts from its
	// state and positions. KeyGroups must be a power of two up to 128. If the import is interrupted, start the workers
	// again. Later starts resume from the application's current state, if Restore is empty or names the same checkpoint.
	//
	// If another program took the checkpoint, the consumers of tables that depend on Go code are reported as unverified.
	// That applies to every savepoint of the Kafka runner, which does not record its program.
	Restore string
	// SaveTo, if set, makes the job write the application's state to this new state directory and exit. It reads no
	// input, and waits until all other workers have left.
	SaveTo string
	// Drain makes the job read the input that exists now, and then end the input permanently, so that all windows fire.
	// The job first waits until all other workers have left. If SkipBacklog is also set, the job ends the input without
	// reading any more of it.
	Drain, SkipBacklog bool
	// QuarantineAfter, if not 0, is the number of failures on one element in one worker after which the element is
	// written to the topic APP-set-aside and skipped.
	//
	// A row of an updating SQL input that keeps failing is quarantined without a restart, and its record shows the row
	// only in the error. A key group waits for up to 1,000 such rows of an operator at once; further rows that keep
	// failing end the job. SaveTo is refused for a quarantined row that has failed before quarantine was enabled, or
	// whose error equals that of a different row.
	//
	// A row that conflicts with other rows of its destination is not quarantined. The sink retries it for ten seconds,
	// plus SessionTimeout, plus twice CommitEvery, and the worker then fails with the constraint's error.
	QuarantineAfter int
	// Restart decides when a worker rejoins after user code, a source or a sink has failed; nil means
	// [restart.Default]. After a cluster fault, the worker always rejoins.
	Restart restart.Strategy
	// Logger receives the job's log; nil means slog.Default.
	Logger *slog.Logger

	upgrade *upgrade // set if the worker performs a step of an upgrade
}

const (
	defaultKeyGroups = 32
	// maxKeyGroups is low because every key group sends records to every other key group.
	maxKeyGroups = 256
)

var appNamePattern = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,199}$`)

// Check validates r without contacting a broker.
func (r Runner) Check() error {
	switch {
	case len(r.Brokers) == 0 || slices.ContainsFunc(r.Brokers, func(b string) bool { return strings.TrimSpace(b) == "" }):
		return errors.New("the Kafka runner needs the address of a broker, such as localhost:9092 (-brokers, or kafka.Runner.Brokers)")
	case r.App == "":
		return errors.New("the Kafka runner needs a name that all its processes share (-app, or kafka.Runner.App)")
	case !appNamePattern.MatchString(r.App):
		return fmt.Errorf("the application name %q is not a valid topic prefix; use up to 200 letters, digits, dots, hyphens and underscores", r.App)
	case r.KeyGroups < 0 || r.KeyGroups > maxKeyGroups:
		return fmt.Errorf("the Kafka runner cannot have %d key groups; choose from 1 to %d", r.KeyGroups, maxKeyGroups)
	case r.TransactionEvery < 0 || r.CommitEvery < 0 || r.SessionTimeout < 0 || r.StartupTimeout < 0:
		return errors.New("kafka.Runner has a negative duration; use 0 for the default")
	case r.Standbys < 0 || r.QuarantineAfter < 0 || r.StateMemory < 0:
		return errors.New("kafka.Runner has a negative count; use 0 for none")
	case r.Standbys > 0 && r.LocalDir == "":
		return errors.New("standby replicas need a local directory; set one (-local-dir, or kafka.Runner.LocalDir)")
	case r.StateMemory > 0 && r.LocalDir == "":
		return errors.New("a memory budget for state (-state-memory) needs a local directory for the state that exceeds it; set one (-local-dir, or kafka.Runner.LocalDir)")
	case r.CheckpointStorage != "" && !objectstore.IsURL(r.CheckpointStorage):
		return fmt.Errorf("the object store for snapshots (%s) must be a URL, such as s3://bucket/path or file:///mnt/shared", storageOptionHint)
	case objectstore.IsURL(r.SaveTo):
		return errors.New("-save-to takes a directory, not a URL; use `millrace copy` to upload it to an object store")
	case r.SkipBacklog && !r.Drain:
		return errors.New("-skip-backlog requires -drain")
	case r.SaveTo != "" && r.Drain:
		return errors.New("-save-to cannot be combined with -drain, because a drained application cannot be resumed; to do both, run with -save-to first and then with -drain")
	}
	_, err := restart.NewDecider(cmp.Or(r.Restart, restart.Default()))
	return err
}

func (r Runner) withDefaults() Runner {
	r.TransactionEvery, r.CommitEvery = cmp.Or(r.TransactionEvery, 500*time.Millisecond), cmp.Or(r.CommitEvery, 10*time.Second)
	r.SessionTimeout, r.StartupTimeout = cmp.Or(r.SessionTimeout, 6*time.Second), cmp.Or(r.StartupTimeout, time.Minute)
	r.Restart, r.Logger = cmp.Or(r.Restart, restart.Default()), cmp.Or(r.Logger, slog.Default())
	return r
}

// Run runs a worker until the input of p has ended and all results are committed, ctx is done, or a permanent
// failure occurs.
func (r Runner) Run(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
	return r.Start(ctx, p).Wait()
}

// Start is like Run, but returns immediately. Stopping the returned job stops only this worker; the other workers
// continue. The job's report covers only this worker's key groups. The job also implements [runners.Querier].
func (r Runner) Start(ctx context.Context, p *model.Pipeline) runners.Job {
	j := newJob(r.withDefaults(), p)
	go j.run(context.WithValue(ctx, stopChannelContextKey{}, j.stopping))
	return j
}

// Diff reports what would happen to the application's state if a worker started with pipeline p. For a new application,
// it compares p with the checkpoint named by r.Restore. If the program has changed, Diff passes the stored rows of tables
// through its functions. It does not change the application.
func (r Runner) Diff(ctx context.Context, p *model.Pipeline) (*runners.PlanDiff, error) {
	a, err := inspectApplication(ctx, r.withDefaults(), p, false)
	if err != nil {
		return nil, err
	}
	defer a.close()
	from, err := a.pendingRestoreCheckpoint(ctx, p)
	if err != nil {
		return nil, err
	} else if from != nil {
		return from.Diff, errors.Join(from.Check(a.KeyGroups), from.Close())
	}
	all, diff, err := a.compareVersions(ctx)
	if err != nil {
		return nil, err
	}
	if versions.HasTables(p) { // the snapshots of tables may be in the object store
		if err := a.openBucket(ctx); err != nil {
			return nil, err
		}
	}
	return diff, a.checkFunctions(ctx, all, diff)
}

// Explain describes the stages of p, the guarantees and the unmet needs, without contacting a broker.
func (r Runner) Explain(p *model.Pipeline) (string, error) {
	pl, err := plan.New(p)
	if err != nil {
		return "", err
	}
	return r.unmetNeeds(p).Explain(diagnostics.ExplainPlan(pl, deliveryGuarantees(p)))
}

func deliveryGuarantees(p *model.Pipeline) []runners.Guarantee {
	return diagnostics.Guarantees(p, func(o diagnostics.Output) (runners.Level, string) {
		if o.Sink == nil {
			return diagnostics.GuaranteeWithRestore(o, "user code repeats its side effects since the last transaction", "")
		}
		return diagnostics.GuaranteeWithRestore(o, o.Repeats(), "one transaction commits the source positions together with the sink's records or prepared output")
	})
}
