package direct

import (
	"context"
	"os"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/util/cgroup"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/checkpointer"
)

// Checkpoints configures fault tolerance. If Dir is set, the job periodically saves its state and its source
// positions there. Sinks commit their output only after the checkpoint that covers it is durable. A job that finds a
// checkpoint in Dir resumes from it.
type Checkpoints struct {
	// Dir is the state directory, which must not be shared with another pipeline. "" keeps state in memory only.
	Dir string
	// Every is the time from the start of one checkpoint to the start of the next; 0 means
	// 10 s.
	Every time.Duration
	// MinPause is the minimum time between the end of one checkpoint and the start of the next.
	MinPause time.Duration
	// Timeout is how long a checkpoint barrier may take to pass all tasks before the checkpoint fails. 0 means 10
	// min.
	Timeout time.Duration
	// Tolerate is the number of consecutive checkpoint failures allowed before the job fails. The next successful
	// checkpoint covers the data of failed ones; sinks do not commit it until then.
	Tolerate int
	// Retain is how many checkpoints are kept; 0 means 2.
	Retain int
	// Memory is the approximate limit, in bytes, for the in-memory state of all tasks plus the state backend's
	// cache; 0 means [DefaultMemory].
	//
	// Before spilling, the state backend compresses keys of up to 16 kB, except in fixed and sliding windows with the
	// default trigger. In JoinWithin, it compresses only short lists. DoKeyed, Deduplicate and tables with deletions do
	// not wait for the budget to fill. They keep only frequently changed keys decoded, if their state consists of
	// numbers, strings, arrays and structs without marshaling methods.
	//
	// Queue and outbox sinks keep their rows in memory until the commit, and SQL database sinks keep a part of them.
	// These rows count with three times their encoded size, and state spills to make room. State always keeps a
	// quarter of its share.
	//
	// A task can exceed its share by half during a checkpoint, and without limit after a failed checkpoint. If most
	// elements would read a large key back from disk, a task logs a warning and keeps extra state in memory. It keeps
	// as much as fixed and sliding windows need, and otherwise up to its share again or 256 MiB, whichever is more.
	// The tasks of a stage, or of a Kafka worker, share those 256 MiB.
	//
	// After a restart, even a new key costs a read from disk, until the job has scanned its stored
	// keys. Each such read scans 32 more keys, so a job with 64 million keys is several times slower for its first
	// two million elements.
	Memory int64

	// Restore is the checkpoint to start from: a checkpoint directory, a state directory, or a checkpoint storage
	// URL. The job copies it to Dir, which must not contain state yet, and leaves the original unchanged. A URL
	// selects the newest checkpoint, unless it ends in #NAME or #NUMBER. If a listed object cannot be read, the
	// restore fails instead of falling back to an older checkpoint.
	Restore string
	// Storage is an object store URL, as accepted by package objectstore. The job uploads each durable checkpoint
	// there, to survive the loss of the machine. Sinks commit only after the upload, so results are exactly-once even
	// then. A checkpoint that is not uploaded within Timeout fails. The URL must not be shared with another state
	// directory; Retain applies to it too. On exit, the job waits up to a minute for its last upload.
	//
	// A job does not start if the URL has unrelated objects or another state directory's checkpoints. Nor does it
	// start if Dir is a copy, or was superseded by a failover.
	Storage string
	// CommitBeforeUpload lets sinks commit without waiting for the object store. After a failover, they commit the
	// results since the last upload again.
	CommitBeforeUpload bool
	// AllowDropped lets the job start even if data is lost as a result. This covers saved state that matches no transform
	// name, and sink output that was deleted before it was committed.
	AllowDropped bool
	// AllowChangedIO lets the job start even if the location or format of a source or sink differs from the
	// checkpoint, for example because files were moved. A [source.Movable] continues reading at the new location,
	// and a sink writes there from now on.
	AllowChangedIO bool
	// AllowRepeatedOutput lets a job with sinks start although its latest checkpoint is missing or corrupt. It falls back to an
	// earlier one, and the sinks commit the results since then again.
	AllowRepeatedOutput bool
	// Rebuild is a comma-separated list of transforms whose results are computed again from their tables before the job
	// reads input, although no change to them is detected. A sink that mirrors a table receives every row again. See also
	// [model.Revision].
	//
	// A consumer that would count those rows twice is refused, and needs a new name.
	Rebuild string
	// ForbidRebuild makes the job refuse to start if it would have to rebuild state or correct a sink.
	ForbidRebuild bool
	// AllowPartial is a comma-separated list of consumers of tables that are neither rebuilt nor corrected. Their results
	// may then be wrong. It also accepts the incomplete first windows of a new aggregation, a new temporal join without
	// earlier versions, and a new source that cannot confirm its load.
	//
	// The next start without the name rebuilds the consumer's state if it can. A sink never receives the omitted
	// corrections, and stays unverified.
	AllowPartial string
	// EmitPartial lets an aggregation that an upgrade adds to an existing stream emit its first windows, which lack the
	// earlier input. By default they are withheld. The setting is saved with the aggregation.
	EmitPartial bool

	fs            vfs.FS        // for tests
	uploadBackoff time.Duration // for tests
}

// DefaultMemory is the memory for state if Checkpoints.Memory is 0. Under a cgroup memory limit, as in a container,
// the default is at most half of what remains of the limit after 256 MiB.
const DefaultMemory = 1 << 30

// defaultStateMemoryForLimit returns the default memory budget for state under a process memory limit. It leaves memory
// for the program, for uncollected garbage, and for state that is never spilled.
func defaultStateMemoryForLimit(limit int64) int64 {
	return min(DefaultMemory, max((limit-256<<20)/2, limit/8))
}

// checkpointerConfig returns the checkpointer's configuration for pl, with defaults applied.
func (r Runner) checkpointerConfig(pl *plan.Plan, host env.Host) checkpointer.Config {
	c := r.Checkpoints
	simulated, hasSimulatedDisk := host.Driver.(interface{ FS() vfs.FS })
	switch {
	case c.fs != nil:
	case hasSimulatedDisk:
		c.fs = simulated.FS()
	default:
		c.fs = checkpoint.PrivateDisk()
	}
	if c.Memory <= 0 {
		if c.Memory = DefaultMemory; host.Driver == nil { // a simulation must not depend on the machine
			c.Memory = defaultStateMemoryForLimit(cgroup.MemoryLimit(os.DirFS("/")))
		}
	}
	log := r.logger()
	return checkpointer.Config{
		Dir: c.Dir, Every: positiveOrDefault(c.Every, 10*time.Second), MinPause: c.MinPause, Timeout: positiveOrDefault(c.Timeout, 10*time.Minute),
		Tolerate: c.Tolerate, Retain: positiveOrDefault(c.Retain, 2), Memory: c.Memory,
		Restore: c.Restore, Storage: c.Storage, CommitAfterUpload: c.Storage != "" && !c.CommitBeforeUpload, AllowDropped: c.AllowDropped, AllowChangedIO: c.AllowChangedIO,
		AllowRepeatedOutput: c.AllowRepeatedOutput,
		Rebuild:             splitNames(c.Rebuild), AllowPartial: splitNames(c.AllowPartial), ForbidRebuild: c.ForbidRebuild,
		EmitPartial: c.EmitPartial,
		FS:          c.fs, UploadBackoff: c.uploadBackoff, IsOffline: r.stopsBeforeReading,
		Rules: r.newQuarantineRules(), QuarantineDir: r.QuarantineDir,
		Plan: pl, Parallelism: r.Parallelism, Stop: r.Stop, CallWait: positiveOrDefault(r.StopTimeout/2, 5*time.Second), Host: host, Log: log,
		Clock: env.NewClock(host, r.readClock, log), // shared, so that processing time is continuous across attempts
	}
}

// splitNames splits a comma-separated list of transform names.
func splitNames(list string) (names []string) {
	for name := range strings.SplitSeq(list, ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return names
}

func positiveOrDefault[T ~int | ~int64](v, fallback T) T {
	if v > 0 {
		return v
	}
	return fallback
}

// Diff reports what would happen to the state in Checkpoints.Dir or Checkpoints.Restore if r ran p. It changes
// nothing, but it passes the stored rows of tables through the pipeline's functions to find out whether those have changed.
func (r Runner) Diff(ctx context.Context, p *model.Pipeline) (*runners.PlanDiff, error) {
	pl, err := plan.New(p)
	if err != nil {
		return nil, err
	}
	return checkpointer.Diff(ctx, r.checkpointerConfig(pl, env.Host{}))
}
