package command

import (
	"runtime"
	"runtime/debug"

	"github.com/millrace/millrace/internal/util/heapgoal"
)

// This file sets how much garbage a script may accumulate, unless the environment does.

// tuneCollector returns the function that undoes its changes.
//
// A query allocates for each row, and often keeps little. A ballast, which is a block that is never touched, stops the
// collector from running after every few megabytes. It is allocated first, because memory that is reused would be cleared.
func tuneCollector(line *commandLine) (restore func()) {
	if heapgoal.IsConfigured() {
		return func() {}
	}
	if line.has("state-dir") || line.needsOtherRunner {
		ballast := make([]byte, 32<<20)
		return func() { runtime.KeepAlive(ballast) }
	}

	// The rows of such a query have no pointers, so a collection is cheap, and more of them save much memory.
	ballast := make([]byte, 96<<20)
	former := debug.SetGCPercent(50)
	return func() {
		debug.SetGCPercent(former)
		runtime.KeepAlive(ballast)
	}
}

// tuneCollectorForBatches collects still more often, because the rows of operators on batches wait in large blocks.
func tuneCollectorForBatches() (restore func()) {
	if heapgoal.IsConfigured() {
		return func() {}
	}
	former := debug.SetGCPercent(16)
	return func() { debug.SetGCPercent(former) }
}
