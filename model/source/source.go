// Package source defines the interface for pipeline input. Connectors implement [Source] and [Reader], and runners
// call them. The package is independent of runners and never reads a clock.
//
// Exactly-once processing relies on this invariant: if a reader reports a position, a new reader opened at that
// position produces exactly the elements that the first reader would have produced next, in the same order.
//
// # Writing a source
//
// Bounded and unbounded sources share one model: a set of splits, each read from a position.
//
//   - [Source.Splits] divides the input before reading: into byte ranges, key ranges or partitions. A checkpoint
//     stores the position of each split.
//   - [Reader.Read] emits the available elements and never waits for more; its [Status] specifies when to poll
//     again.
//   - [Reader.Watermark] is a lower bound on future event times. If a reader has no watermark, [WithEventTime] or
//     [WithWatermarks] estimates one.
//   - [Described] sources identify their input, so that a job is not restored with a different input.
//   - [Reader.Progress] and [Split.Size] are used for monitoring and load balancing.
//
// Optional interfaces add capabilities. A runner finds them with [As], which looks through wrappers. Sources may be
// [Idling] (idle splits), [Concurrent] (all splits read at once), [Growing] and [Partitioned] (split discovery),
// [Aligned] (watermark alignment), [Acknowledging] (offset commits), [Tailing] (start at the latest position),
// [External] (untrusted event times) or a [Validator].
//
// Readers may be a [Splitter] (dynamic splitting), [Clocked] (processing time), [Backlogged] (draining)
// or [Waking] (data notification). A [Filler] reads in batches.
//
// [Sequence] and [Periodic] are ready-made sources and serve as examples. Package testing/sourcetest checks a source
// against this contract, and docs/connectors/sources.md is a guide to writing one.
package source

import (
	"context"
	"time"

	"github.com/millrace/millrace/model"
)

// A Source is an input of elements. It must be immutable and safe for concurrent use.
type Source[T any] interface {
	// Bounded reports whether the input is finite.
	Bounded() bool
	// Splits divides the input into splits that can be read in parallel. The hint argument is the desired number of
	// splits, but Splits may return any number, and none for an empty input. The hint may affect only the number of
	// splits.
	Splits(ctx context.Context, hint int) ([]Split, error)
	// Open returns a reader of s that starts at its position.
	Open(ctx context.Context, s Split) (Reader[T], error)
}

// A Split is a part of a source and a position in it. It is a plain value that can be stored. Position is opaque to
// everything but its source.
type Split struct {
	// ID is unique among the splits of a source and stable over restarts.
	ID       string
	Position []byte
	// Size is how much is left to read, in the unit of Progress; 0 if unknown.
	Size int64
}

// A Reader reads one split. It is used by one goroutine at a time.
type Reader[T any] interface {
	// Read calls the emit function for up to max elements, in order. That function does not retain v, so the reader may
	// reuse the memory. Read may block on I/O, but must not wait for elements that do not exist yet; it returns a Status
	// with ResumeAfter set instead.
	//
	// Downstream transforms process an element before emit returns. Read blocks its task, including the task's other
	// splits and any checkpoint. It should therefore return promptly, with fewer than max elements if necessary. It
	// should also return when ctx is done. Because a checkpoint never falls within a call, a reader may exceed max, and
	// wait, to emit the rest of a transaction that its source has already committed.
	Read(ctx context.Context, max int, emit func(v *T, t model.Timestamp)) (Status, error)
	// Position returns the remainder of the split after all emitted elements.
	Position() Split
	// Watermark returns a lower bound on the timestamps of elements not read yet.
	Watermark() model.Timestamp
	Progress() Progress
	Close() error
}

// A Status is the state of a split after a Read.
type Status struct {
	// Done reports that the split is exhausted.
	Done bool
	// ResumeAfter, if positive, reports that no data is available, and is the delay before the next Read.
	ResumeAfter time.Duration
}

// Progress is the amount of a split that has been read, in bytes if applicable. Total is 0 if unknown.
type Progress struct{ Done, Total int64 }

// A Concurrent source is a bounded source whose splits cover the same range of event time. All its splits are read at
// once, so that the watermark advances. For other bounded sources, tasks first read the start of each split, and then
// prefer the splits that are furthest behind in event time. Unbounded sources are always read concurrently.
type Concurrent interface{ Concurrent() }

// A Lockstep source is read only while the rest of the pipeline is idle, one Read at a time. Test sources that replay a
// script of events implement it.
type Lockstep interface{ Lockstep() }

// A Timekeeper is a reader that controls the job's processing time. Its source must be a [Lockstep] source.
type Timekeeper interface{ Now() model.Timestamp }
