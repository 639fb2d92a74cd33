// Package sourcegroup is the contract between the direct runner and sources that keep the transactions of a database whole.
//
// Several sources may each emit one table of the same transaction log. A barrier reaches their tasks at different times, so
// the runner first holds the whole group at one position of the log:
//
//  1. The runner calls Hold on each member. The group then hands no further input to any of them.
//  2. The task of each member reads the input that the member already has, processes the barrier, and calls Release.
//  3. The group continues once all members are released.
//
// Invariant: a checkpoint becomes durable only if Hold has reported a position between two transactions.
package sourcegroup

import (
	"context"

	"github.com/millrace/millrace/model/source"
)

// A Member is a source that can share a transaction log with others. On a runner that does not call BeginAttempt, it reads
// by itself.
type Member interface {
	// BeginAttempt is called on all members before any is listed or opened. Without a state directory, resumable is false.
	BeginAttempt(resumable bool)
	// EndAttempt is called after the last acknowledgement. It ends the group's background work.
	EndAttempt()
	// Hold reports whether the input that the members have received ends between two transactions, with every table
	// complete. After a call that returns false, the group waits at the next such position for another call.
	Hold() (betweenTransactions bool)
	// Release ends the member's hold. It reports whether the member has emitted all input that preceded the hold.
	Release() (emittedAll bool)
}

// A Snapshotting source takes no checkpoint until it has read all rows of a table that an upgrade has added or widened.
type Snapshotting interface {
	// NeedsSnapshot reports whether the source starts with such a read, given its saved splits, which may be nil.
	NeedsSnapshot(saved []source.Split) bool
}

// A Rereading source may restore the values of a field that its stored rows lack.
type Rereading interface {
	// RereadsNewFields reports whether the source reads all rows again after an upgrade has added or renamed a field.
	RereadsNewFields() bool
}

// A Widening member keeps its position when an edit adds a column, and reads its table again.
type Widening interface {
	// ExpectWidening is called after BeginAttempt. It reports whether the member starts with that read, given its saved splits.
	// If so, Hold returns false until the read is complete.
	ExpectWidening(saved []source.Split) bool
}

// A Successor is a member that takes over from the sources that an upgrade drops. A table with other columns has a new
// source, which must use the database and the log of the former one.
type Successor interface {
	// Succeed is called in each attempt, before the job changes its state or its sinks. Replaced has the splits of the source
	// that this one replaces, or is nil. Dropped has those of the sources, of any connector, whose input is no longer read.
	Succeed(ctx context.Context, replaced, dropped []source.Split) error
	// ReleaseDropped releases what those sources hold on their servers, or logs how to. The Kafka runner calls it once the
	// former program has stopped for good. After BeginAttempt, a member does so itself when it is opened.
	ReleaseDropped(ctx context.Context)
}
