// Package env lets a simulation replace a job's environment: goroutines, the clock, timers and the disk.
//
// A runner that finds a [Driver] in its context starts no goroutines and reads no clock. It performs one action at a
// time, as the driver directs, using the same code as its worker goroutines. The runners depend on this package,
// never the reverse.
//
// A driven job is deterministic: its actions depend only on the pipeline and the driver's decisions.
package env

import (
	"context"
	"time"
)

// A Driver controls the scheduling and the time of a simulated job. It is never called concurrently.
//
// A driver that also replaces the disk has the method FS() vfs.FS. The interface omits that method, because connectors import
// this package, and must compile without Pebble.
type Driver interface {
	// Now is the time of the wall clock.
	Now() time.Time
	// AfterFunc schedules f to run once d has passed. The driver runs f during a call to Next. Stopping the returned
	// Timer cancels the call to f.
	AfterFunc(d time.Duration, f func()) Timer
	Limits() Limits
	// Next chooses the job's next action from the given choices. An error fails the job, which may then restart.
	Next(m SchedulingChoices) (Action, error)
	// Dead reports whether the simulated process has crashed. The job then skips its cleanup.
	Dead() bool
}

// A Timer is the result of AfterFunc. [time.Timer] implements it.
type Timer interface{ Stop() bool }

// Limits are the granularities at which a job divides its work. Small limits exercise the boundary cases even with small
// inputs.
type Limits struct {
	// Batch is the maximum number of records in a message.
	Batch int
	// Mailbox is the capacity of a task's message queue, in batches. Senders block when the queue is full.
	Mailbox int
	// Messages is the number of messages that a task processes in one scheduling step.
	Messages int
	// Cells is the number of state entries that a task saves in one scheduling step.
	Cells int
	// OvertakeAfter is how long a checkpoint waits for a watermark advance in progress before interrupting it.
	OvertakeAfter time.Duration
}

// SchedulingChoices describes the actions that are currently possible.
type SchedulingChoices struct {
	// Ready is the number of runnable tasks. A worker goroutine would pick the first.
	Ready int
	Phase CheckpointPhase
}

// A CheckpointPhase is the state of the job's current checkpoint.
type CheckpointPhase uint8

const (
	// NoCheckpoints means that the job has no state directory.
	NoCheckpoints CheckpointPhase = iota
	// BetweenCheckpoints means that no checkpoint is in progress, and one may begin.
	BetweenCheckpoints
	// BarrierInFlight means that the checkpoint barrier is passing through the tasks.
	BarrierInFlight
	// BarrierComplete means that all tasks have finished the checkpoint, so it can be committed.
	BarrierComplete
	// Committing means that the checkpoint is partly committed: the commit has performed some of its external operations,
	// and is paused before the next one. The Wait action resumes the commit.
	Committing
	// Failed means that the job is waiting to restart. The driver can only advance time.
	Failed
)

// An Action is a driver's decision.
type Action struct {
	Do ActionKind
	// Task is the index of the runnable task to execute.
	Task int
}

// An ActionKind is the kind of an Action.
type ActionKind uint8

const (
	// Wait does nothing: the driver has fired timers or advanced time.
	Wait ActionKind = iota
	Step
	// BeginCheckpoint starts a checkpoint, and CommitCheckpoint commits it.
	BeginCheckpoint
	CommitCheckpoint
	// Stop stops the job gracefully.
	Stop
)

type driverContextKey struct{}

// WithDriver returns ctx with the driver d.
func WithDriver(ctx context.Context, d Driver) context.Context {
	return context.WithValue(ctx, driverContextKey{}, d)
}

// DriverFromContext returns the driver in ctx, or nil.
func DriverFromContext(ctx context.Context) Driver {
	d, _ := ctx.Value(driverContextKey{}).(Driver)
	return d
}
