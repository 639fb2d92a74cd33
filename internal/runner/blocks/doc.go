// Package blocks adapts the tasks of package engine to systems that only shuffle bytes and store keyed state and
// timers, such as Beam portable runners and Kafka.
//
// It is the counterpart of runners/direct. The doc of package engine lists what a task requires from its runner.
// This package maps those requirements as follows:
//
//   - The host system sees a key group as its key. A key group is one of a fixed number of partitions of the user's
//     keys, and a [Task] processes one key group of a stage.
//   - The host system sees a [Block], a batch of records for one key group, as one element.
//   - The state of a key group is a log, to which each bundle appends its changes. [Job.Open] replays the log, so
//     retries, restarts and moves between workers are handled alike.
//   - A runner may also keep the result of replaying the log in a table on disk (table.go). The task can spill state
//     to that table (spill.go).
//   - The host system's timers wake a task when it next has work, and hold the watermark for the task's pending
//     output.
//
// Invariant: a task that is discarded after any bundle and reopened from its log behaves as if it had not been
// interrupted.
package blocks
