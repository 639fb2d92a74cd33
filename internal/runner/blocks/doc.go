// Package blocks adapts the tasks of package engine to systems that only shuffle bytes and store keyed state and
// timers, such as Beam portable runners and Kafka.
//
// It is the counterpart of runners/direct. The doc of package engine lists what a task requires from its runner.
// This package maps those requirements as follows:
//
//   - The system's key is a key group, one of a fixed number of partitions of the user's keys. A [Task] is one key
//     group of a stage.
//   - The system's element is a [Block], a batch of records for one key group.
//   - The state of a key group is a log, to which each bundle appends its changes. [Job.Open] replays the log, so
//     retries, restarts and moves between workers are handled alike.
//   - A runner may also keep a log in replayed form on disk (table.go), to which the task can spill (spill.go).
//   - The system's timers represent the next time at which a task has work, and hold the watermark for its pending
//     output.
//
// Invariant: a task that is discarded after any bundle and reopened from its log behaves as if it had not been
// interrupted.
package blocks
