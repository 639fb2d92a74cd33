// Package scheduler runs the tasks of a job, and moves messages and barriers between them. It does not access the disk,
// commit sink output or handle control requests.
//
// Each stage of the plan has one task per worker goroutine. A task runs in scheduling steps, which are bounded units of
// work. The scheduler and the worker that executes a step communicate only by passing values:
//
//   - The [Scheduler] picks the next task. It keeps a taskState for each task under a single lock, which is held
//     only briefly.
//   - A worker executes the step without that lock. It receives a stepInput and returns a stepResult. It never
//     accesses a taskState, and the scheduler never accesses a running task.
//
// The checkpointer calls [Scheduler.StartCheckpoint] and receives a [TaskSnapshot] from each task. Reports come from [Scheduler.Stats],
// which copies the scheduler's statistics. Queries read a task between two steps, through [Scheduler.WithTaskLocked].
//
// Each task has a bounded mailbox. A full mailbox blocks the upstream tasks, which propagates backpressure to the
// sources (backpressure.go). A step with very much output delivers it early, and blocks (overflow.go).
// Steps and batches are bounded by time, so that slow user code does not delay
// checkpoints (pace.go). Only the scheduler reads the clock; it passes the time to each step (time.go).
// A stop halts each task at the final barrier (halt.go).
//
// Invariant: at most one worker runs a task at a time, and messages between two tasks arrive in the order sent.
package scheduler
