package distributed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/internal/runner/localdb"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// A Runner runs pipelines on a Beam portable runner, such as Flink or Prism. Endpoint must be set to submit a job.
type Runner struct {
	// Endpoint is the address of the Beam job service, such as "localhost:8099". A job service for Flink that you
	// assemble yourself needs slf4j-simple 2.x on its class path.
	Endpoint string
	// Declared has the capabilities of the engine behind Endpoint, such as [SparkCapabilities]. If it is not set, Start
	// detects Flink and Spark, and treats any other engine like Prism. Methods that do no I/O then assume Flink.
	Declared runners.Capabilities
	// Name is the job name; "" means "millrace". On Flink, jobs that share a destination need different names.
	Name string
	// KeyGroups is the number of key groups; 0 means 32. It limits the parallelism of a stage across the cluster. More
	// groups mean smaller shuffle batches and more overhead. The number is part of the job's state and cannot change when a
	// savepoint is restored.
	KeyGroups int
	// StateMemory is each worker's approximate memory budget for state, in bytes. State that exceeds it spills to LocalDir,
	// which must be set. 0 keeps all state in memory. A process that calls [Runner.Work] uses its own values of both fields,
	// unless the portable runner has launched it.
	//
	// After every restart, the workers fill LocalDir again from Flink, one key group at a time. Flink still stores all
	// state, unless the job is bounded and has neither checkpoints nor [Runner.Flink]. A savepoint opens with any
	// budget.
	StateMemory int64
	// LocalDir is a directory on each worker's own disk. It is only a cache, and is not used without StateMemory.
	LocalDir string
	// Options are pipeline options for the portable runner, by their Beam names, such as "parallelism".
	//
	// On Flink, a bounded job buffers up to 128 MiB for each sink, divided among the key groups. Beyond that, it
	// writes rows as they arrive, and its savepoints cannot be restored. With both "number_of_execution_retries" and
	// "checkpointing_interval", it instead prepares each full buffer, which keeps it restorable and adds numbered
	// files. Its checkpoints wait until it has read all its input.
	//
	// If a bounded job exceeds that buffer, a Kafka sink needs a TransactionTimeout as long as the job. Flink needs memory
	// for all rows of a bounded job's database sinks.
	Options map[string]any
	// CheckpointEvery is the checkpoint interval for unbounded pipelines; 0 means 10 s.
	CheckpointEvery time.Duration
	// Savepoint is the path, on Flink's machines, of a savepoint or retained checkpoint to restore. KeyGroups must be
	// unchanged, and new transforms must follow the existing ones; the parallelism may differ. "" continues the job's last
	// run, or starts a new job; see [Runner.Start]. Only a Flink cluster supports savepoints.
	//
	// The savepoint has the columns that SQL tables have taken from databases. To use them, the submitting process and
	// each process that calls [Runner.Work] must be able to read the savepoint, which must be neither compressed nor
	// incremental. Otherwise the process warns, and takes the current columns.
	Savepoint string
	// AllowDropped lets a job restore a savepoint with state that the pipeline no longer uses, and continue if
	// prepared output is missing at commit time. Otherwise the job fails. It must be set on all workers.
	AllowDropped bool
	// AllowPartial names the consumers of tables that may continue a savepoint although the Go functions that feed them
	// have changed. Their results may then be wrong. It also removes them from the report's unverified results. Commas
	// separate the names.
	AllowPartial string
	// QuarantineDir, if set, receives the rows that a sink's destination rejects as invalid, so that the other rows are
	// committed. It is a directory that all workers share, or the URL of an object store. A repeated commit omits the rows
	// in its files, so remove a file only once you will no longer restore an earlier checkpoint. Elements on which a function
	// fails are not quarantined.
	QuarantineDir string
	// Flink is the REST address of the JobManager of a Flink cluster, such as "localhost:8081". If it is set, ending the
	// job also ends it on Flink, the [runners.Job] can take savepoints and reports counts while it runs, and the job
	// name gets a random suffix. Otherwise
	// use Flink's own tools to cancel the job and to take savepoints, because Beam's job service can do neither.
	// Savepoints require a savepoint directory in Flink's configuration.
	//
	// Counts and watermarks trail the job by Flink's metrics.fetcher.update-interval. Flink also counts a checkpoint
	// as failed if it was due while tasks were starting. The job's state is "restarting" until 30 s after its last
	// failure.
	Flink string
	// Listen is the address of this process's worker pool. The portable runner must be able to reach it; "" means a
	// free port on localhost. The process must also be able to connect to any port of the task managers.
	Listen string
	// Workers selects external worker processes, which may be restarted. "" runs the workers in this process.
	//
	//   - "HOST:PORT" is the address of a process that has called [Runner.Work].
	//   - "process:PATH" makes the portable runner start a process on each of its machines. PATH must be this
	//     program, or Beam's boot program, which downloads and runs this program.
	//   - "docker:IMAGE" makes the portable runner start a container on each of its machines. The entry point must
	//     be this program or Beam's boot program. The apache/beam_go_sdk images use the boot program.
	//
	// The boot program is built from sdks/go/container in Beam's repository. It downloads WorkerBinary from the job
	// service's --artifacts-dir, which all task managers must be able to read. Outside Docker, it needs a writable
	// working directory, and leaves a copy of the program in /tmp for each worker.
	Workers string
	// WorkerBinary is the path of the binary to stage for launched workers, where Beam's boot program runs it. "" means
	// this program, which must then be built for linux/amd64. "none" skips staging, for workers that already have
	// the binary.
	WorkerBinary string
	// Arguments are passed to launched workers, so that they build the same pipeline. They are stored with the job
	// and visible to the cluster's users. The function millrace.Main sets them from the command line.
	Arguments []string
	// Launch is set in a worker process that the portable runner has started. See [Launched].
	Launch *Launch
	// Security protects the connections in both directions, as to a job service behind a proxy. Without a certificate for
	// this process, also set Workers.
	Security Security
	// Logger receives the portable runner's messages; nil means slog.Default.
	Logger *slog.Logger

	watermarkResolution time.Duration // for tests: the resolution of the watermarkTimerSet
}

// Security configures the encryption and authentication of connections.
type Security = fnapi.Security

const (
	defaultKeyGroups           = 32
	maxKeyGroups               = 1 << 15
	defaultWatermarkResolution = time.Second
)

// WithOption returns a copy of r with a pipeline option added.
func (r Runner) WithOption(name string, value any) Runner {
	options := maps.Clone(r.Options)
	if options == nil {
		options = map[string]any{}
	}
	options[name] = value
	r.Options = options
	return r
}

// Run runs p on the portable runner and waits for the job to end.
func (r Runner) Run(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
	job, err := r.Start(ctx, p)
	if err != nil {
		return runners.Report{State: runners.Failed}, err
	}
	return job.Wait()
}

// Start submits p and returns once the job service has accepted it. Unless r.Workers is set, the workers run in this
// process, so the job ends when the process exits or ctx is done.
//
// If Flink is already running a job with the same name and a common destination, Start attaches to that job, or returns an
// error if it has another executable or other arguments. With r.Flink and without r.Endpoint, Start only attaches, and
// neither Stop nor the end of ctx ends the job.
//
// If such a job has ended and p is unbounded, Start continues from that job's final savepoint or last checkpoint, or returns
// an error that says how to continue. r.Savepoint takes precedence, unless the same program has already run from it.
//
// When it attaches, Start warns if settings such as the parallelism differ, and does not apply them. If the job's
// workers were in a process that has died, this process replaces them at the former address. If two processes with
// r.Flink submit the job at the same moment, the later one cancels its job and fails.
func (r Runner) Start(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	if err := protocol.CheckJob(ctx); err != nil {
		return nil, err
	}
	if r.Endpoint == "" && r.Flink == "" {
		return nil, errors.New("distributed: the job service address is not set; set -endpoint or millrace.Options.Engine.Endpoint to an address such as localhost:8099")
	}
	j, err := r.newJob(ctx, p)
	if err != nil {
		return nil, err
	}
	if err := j.start(p); err != nil {
		j.cancel(err)
		return nil, errors.Join(err, j.close())
	}
	go j.monitor()
	return j, nil
}

// newJob plans a job. The caller must eventually cancel it.
func (r Runner) newJob(ctx context.Context, p *model.Pipeline) (*job, error) {
	if err := errors.Join(checkNotWorker(), r.checkWorkers()); err != nil {
		return nil, err
	}
	guarantees, err := r.Guarantees(p)
	if err != nil {
		return nil, err
	}
	r, plan, err := r.buildPlan(p)
	if err != nil {
		return nil, err
	}
	j := &job{runner: r, name: r.jobName(), plan: plan, done: make(chan struct{})}
	j.health.logger = r.Logger
	j.stalls = stallDetector{logger: r.Logger, isUnbounded: hasUnboundedSource(j.plan)}
	j.health.isStarting = r.Flink != ""
	j.inferred = resolved.RecordOf(p).Schemas
	j.guarantees = guarantees
	j.ctx, j.cancel = context.WithCancelCause(ctx)
	j.startedAt = time.Now()
	j.progress = newJobProgress(r, plan)
	j.identity = j.identify()
	return j, nil
}

// buildPlan builds the plan for p and returns r with defaults applied.
func (r Runner) buildPlan(p *model.Pipeline) (Runner, *blocks.Job, error) {
	if r.KeyGroups < 0 || r.KeyGroups > maxKeyGroups {
		return r, nil, fmt.Errorf("distributed: KeyGroups is %d; it must be from 1 to %d, or 0 for %d", r.KeyGroups, maxKeyGroups, defaultKeyGroups)
	}
	if err := r.checkStateMemory(); err != nil {
		return r, nil, err
	}
	r.KeyGroups = cmp.Or(r.KeyGroups, defaultKeyGroups)
	r.Name = cmp.Or(r.Name, "millrace")
	r.CheckpointEvery = cmp.Or(r.CheckpointEvery, 10*time.Second)
	r.watermarkResolution = cmp.Or(r.watermarkResolution, defaultWatermarkResolution)
	if r.Logger == nil {
		r.Logger = slog.Default()
	}
	plan, err := blocks.NewJob(isolateSinks(p), r.KeyGroups)
	if err != nil {
		return r, nil, err
	}
	if r.StateMemory > 0 {
		plan.BatchSize = localdb.Budget(r.StateMemory).BatchSize(plan)
	}
	plan.AllowDropped = r.AllowDropped
	return r, plan, nil
}
