package source

import "context"

// An Acknowledging source reports processed positions to the external system, so that a database can release its log
// or a Kafka consumer group can show the job's progress.
//
// Acknowledgements do not make a source exactly-once. A queue that cannot be read again from a position redelivers
// messages when their lease expires, and may deliver them in another order. Read such a queue through package io/inbox.
// The job's report lists no delivery guarantee for an Acknowledging source unless the source is [Replayable].
type Acknowledging interface {
	// Acknowledges reports whether acknowledgements are enabled. It lets a wrapper decide at run time.
	Acknowledges() bool
	// Acknowledge receives splits as returned by [Reader.Position]. All elements before these positions are
	// processed and their results committed; they are read again only by a job restored from an older checkpoint. A
	// finished split is reported one last time, with its final position.
	//
	// The direct runner calls Acknowledge after each checkpoint, and the next checkpoint waits for the call to return.
	// With checkpoint storage, the runner passes only the positions of uploaded checkpoints, which usually delays
	// acknowledgement by one checkpoint. Without a state directory, the runner calls Acknowledge when the job ends.
	// Errors are logged, and the positions are acknowledged again after the next checkpoint.
	//
	// On the Kafka runner, each key group acknowledges its own splits, so calls are concurrent and come from several
	// processes. A call follows a committed transaction, at most every five seconds unless a split has finished or
	// the process is stopping. The elements are then durable in the runner's topics and are not read again, but
	// their results may still be in flight.
	//
	// On Flink, calls are concurrent too, and follow two checkpoints. Bounded sources are not acknowledged there.
	Acknowledge(ctx context.Context, left []Split) error
}

// A Replayable source is an [Acknowledging] source whose positions alone determine what is read next. A reader opened
// at an unacknowledged position always produces the same elements in the same order, even if they have been delivered
// before. Sources that are not Acknowledging need not implement this interface.
type Replayable interface{ Replayable() bool }
