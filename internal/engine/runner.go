package engine

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file defines the types exchanged between a task and its runner.

// A Message is sent from a task of one stage to a task of another. The receiver applies the batch first, then the
// watermark, then the end of input.
type Message struct {
	// Channel is the index of the sender among all senders to the receiving task.
	Channel int
	Port    int
	Batch   any
	Rows    int // number of records in Batch
	// HasAccumulators is set if Batch was pre-aggregated under a trigger, which requires Config.BatchesInMemory.
	HasAccumulators bool
	// Watermark is MinTimestamp if the message carries no watermark.
	Watermark model.Timestamp
	// Last takes effect once all channels have reached the end of their input.
	Last LastWatermark
	// Idle marks the channel idle until its next message. An idle channel lets the watermark pass, up to IdleUntil.
	Idle      bool
	IdleUntil model.Timestamp
	// Loaded is set once the channel has sent all data that its sources held when the job started. It stays set in
	// later messages.
	Loaded bool
	// Barrier, if not 0, is a checkpoint ID. The checkpoint covers everything that the channel sent before the
	// barrier, including this message's batch and watermark.
	Barrier uint64
	End     bool
	// Traced describes the elements in the batch that have the key being traced. It is nil unless Config.Inspector is
	// set.
	Traced *TracedElements
}

// An Envelope is a message with its address.
type Envelope struct {
	Stage, Task int
	Message     Message
}

// A Pool keeps batches of one edge for reuse.
type Pool interface {
	Get() any // returns nil if the pool is empty
	Put(batch any)
}

// A Config holds the settings and callbacks that a runner passes to a task.
type Config struct {
	// Context is handed to user code.
	Context context.Context
	Stage   *plan.Stage
	// Index is the task's index in its stage, and Of is the parallelism, which is the same for all stages.
	Index, Of int
	KeyGroups int
	// BatchSize is the maximum number of records in a batch.
	BatchSize int
	// BatchLimit, if set, returns the current maximum size of a batch sent to the given stage. It is called whenever a
	// batch is started or full.
	BatchLimit func(stage int) int
	// Observe, if set, is called synchronously for each Event within a step, so that the runner can time it. The
	// engine itself has no clock.
	Observe func(Event)
	// Inspector, if set, observes elements. All tasks of the job must be in this process.
	Inspector Inspector
	// Wake, if set, signals that the task has new elements to read. It may be called from any goroutine.
	Wake func()
	// Ready, if set, signals that an [AsyncOperator] has results and the runner should call [Task.EmitCompletedAsyncResults]. It may
	// be called from any goroutine. If Ready is nil, every step waits for all results.
	Ready func()
	// Resumes is a state store that holds in-flight asynchronous elements from a checkpoint written by another runner. It
	// lets a runner that does not set Ready restore those elements. The runner loads it in the same way as Store.
	Resumes *backend.Store
	// RetainsRows makes tables keep their rows after their input has ended, so that an upgrade can replay them.
	RetainsRows bool
	// EndsByWatermark is set if the runner fires processing-time timers until the task's output watermark is final.
	EndsByWatermark bool
	// MayOmitLoadEnd is set if the runner signals the end of the initial load only to some tasks.
	MayOmitLoadEnd bool
	// After and Random replace time.AfterFunc and rand.Int64N in each [AsyncOperator]. After returns the equivalent
	// of [time.Timer.Stop]. Only simulations set them.
	After  func(d time.Duration, f func()) (stop func() bool)
	Random func(n int64) int64
	// TracksInitialLoad is set if the runner propagates Message.Loaded. Unbounded side inputs then become ready only after their
	// initial load.
	TracksInitialLoad bool
	// OwnsSplits is set if no other task reads an unbounded split of this task while this task is open, and the runner discards
	// the task when it rolls back the task's output.
	OwnsSplits bool
	// Store keeps the task's state; nil keeps it in memory only.
	Store *backend.Store
	// Outbox is the number of messages that a watermark or processing-time advance may send before the task pauses
	// ([Task.AllowPauses]). A task also pauses once a batch has caused that many full batches. 0 means no limit.
	Outbox int
	// Drain, if set, is called instead of pausing in a batch. It must take the messages from [Task.Outbox], and call no other
	// method that changes the task.
	Drain func() error
	// Overflow, if set, is like Drain, but is called wherever the outbox has become very large, even within a user's function.
	// It defaults to Drain.
	Overflow func() error
	// BatchesInMemory is set if the runner never encodes batches, so that their records need not have a stored format.
	BatchesInMemory bool
	// StepTooLong reports whether the current step has taken so long that the task should pause. It may be nil.
	StepTooLong func() bool
	// Resumed reports whether the job was restored from a checkpoint that includes the given sink. If Resumed is nil, all
	// sinks are treated as new.
	Resumed func(*model.Node) bool
	// ExpiredUntil returns the end of the last window that an aggregation expired before its allowed lateness was increased.
	// It is nil if no lateness was increased.
	ExpiredUntil func(*model.Node) model.Timestamp
	// FirstPrepare and Owner are copied to the fields of the same names in [sink.Shard]. Owner is passed to every sink,
	// but FirstPrepare only to sinks for which Resumed returns true.
	FirstPrepare uint64
	Owner        string
	// Pool returns the pool of the batches that arrive at an exchange's port.
	Pool func(n *model.Node, port int) Pool
	// PoisonFilter, if set, enables quarantine of poison elements.
	PoisonFilter PoisonFilter
	// DescribeRejection, if set, enables quarantine of the elements that a sink's writer rejects.
	DescribeRejection RejectionDescriber
	// Ledger, if set, withholds the retractions of quarantined elements. Without a ledger, the elements of an input with
	// retractions cannot be quarantined.
	Ledger QuarantineLedger
	// OnRowFailure, if set, lets transforms withhold a failing row of an updating input, and is called for each such row or
	// retraction. The runner must not commit output while the counts in Snapshot.RowFailures do not cancel out, unless it
	// saves those counts with the output.
	OnRowFailure func(RowFailure)
	// MayWithhold, if set, selects the transforms that withhold such rows. By default all do.
	MayWithhold func(*model.Node) bool
	// Taps lists the inputs whose rows are recorded in each [Snapshot]. MaxTappedBytes is the memory that the recorded rows
	// may use before [Task.TapsAreFull] reports true.
	Taps           []*Tap
	MaxTappedBytes int
	// Subgraph, if set, restricts the task to a part of its stage.
	Subgraph *Subgraph
	// WithheldUntil, if set, returns the start of the last window whose results an aggregation must not emit, or
	// MinTimestamp if there is none.
	WithheldUntil func(*model.Node) model.Timestamp
	// HasVerifiedState, if set, reports whether a transform has received every row of its input tables, in the form that the
	// current functions give it. Only then does an unmatched retraction fail the task.
	HasVerifiedState func(*model.Node) bool
}

// An Event is a point within a step that the runner can observe.
type Event uint8

const (
	// Emitting: a reader emits the first element of a Poll.
	Emitting Event = iota
	// Aligning: a barrier has arrived on the first of a task's channels.
	Aligning
	// SnapshotStarted: the barrier has arrived on all channels, and the task starts its snapshot.
	SnapshotStarted
	// SnapshotDone: the snapshot is complete, except for saving the state store.
	SnapshotDone
)
