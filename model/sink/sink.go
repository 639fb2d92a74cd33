// Package sink defines the two-phase commit interface for pipeline output. Connectors implement [Sink] and [Writer],
// and runners call them.
//
// Invariant: written data is not externally visible before Commit, and Commit is idempotent.
package sink

import (
	"context"

	"github.com/millrace/millrace/model"
)

// A Sink is a destination for elements, written with a two-phase commit. It must be immutable and safe for
// concurrent use.
type Sink[T any] interface {
	// Open returns a writer for one shard of one attempt. All writers of a job are opened before the first Commit.
	Open(ctx context.Context, s Shard) (Writer[T], error)
	// Commit makes prepared output visible, atomically if the destination allows it. It receives the committables of
	// all shards, in shard order, and is called again with the same ones after a crash or error. A [MissingOutputError]
	// means that some of the prepared output is missing and nothing remains to commit.
	Commit(ctx context.Context, prepared []Committable) error
	// Abort removes prepared output that will never be committed.
	Abort(ctx context.Context, prepared []Committable) error
}

// A Shard identifies one of the parallel writers, numbered from 0.
type Shard struct {
	Index, Of int
	// Resumed reports that the job was restored from a checkpoint. The destination may then contain the sink's own
	// output, either committed or about to be committed again. Otherwise any existing output belongs to another job.
	Resumed bool
	// FirstPrepare is the sequence number of the writer's first non-empty Prepare; later calls are numbered
	// consecutively. These numbers are higher than any that an earlier attempt may have committed in any shard, so they
	// can be used to give output unique names. FirstPrepare is 0 unless Resumed is set.
	FirstPrepare uint64
	// Owner is an ID of 16 hexadecimal digits, shared by exactly the attempts that use the same state directory. It
	// is "" for a job that cannot be resumed. A [Sweeper] uses it to find the leftovers of earlier attempts.
	//
	// On the Kafka runner, a shard belongs to a key group, which gets a new Owner each time it is opened. Shards commit
	// independently and in several processes concurrently: Commit receives the committables of one shard, and
	// FirstPrepare is ordered only within a shard. The Kafka runner opens a new writer for each commit. Instead of
	// calling Abort, it calls Sweep with the earlier Owner IDs. A process that has lost its key group may keep writing,
	// or repeat a commit, until it detects the loss.
	Owner string
}

// A Committable describes the prepared output of one shard. Data is opaque to everything but its sink.
type Committable struct {
	Shard Shard
	Data  []byte
}

// A Writer writes one shard. It is used by one goroutine at a time.
type Writer[T any] interface {
	// Write writes an element. The caller owns v and m, which are valid only during the call.
	Write(ctx context.Context, v *T, m *model.Meta) error
	// Prepare makes everything written since the last Prepare durable, and returns the data needed to commit it, or
	// nil if nothing was written. The writer remains usable.
	//
	// Prepare blocks the writing task and the checkpoint, so send or flush as much as possible in Write.
	Prepare(ctx context.Context) ([]byte, error)
	// Close releases the writer and discards unprepared output.
	Close() error
}
