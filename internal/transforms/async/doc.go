// Package async runs the concurrent calls of transforms.Async, AsyncBatches and LimitRate. [New] returns the operator of one
// task, which batches elements, limits and retries calls, and emits their results on the task's goroutine.
//
// Invariant: an element holds the watermark and is part of every checkpoint, from its arrival until its result or dead letter
// is emitted. No call outlives its task.
package async

import "time"

// Config has the fields of transforms.Calls, which documents them.
type Config struct {
	AtOnce    int
	Timeout   time.Duration
	Attempts  int
	Pause     time.Duration
	Unordered bool
}
