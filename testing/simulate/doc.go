// Package simulate tests crash recovery by deterministic simulation. It runs a pipeline many times, each with a
// fault schedule generated from a seed, and compares the committed results with those of a fault-free job.
//
//	simulate.Run(t, func(p *model.Pipeline) {
//		lines := transforms.Read(p, simulate.Stream[string]{Events: requests})
//		simulate.Output(PerMinute(lines))
//	}, simulate.Seeds(500))
//
// The engine, the direct runner and the checkpoint code are real; scheduling, the clock and the disk are simulated.
// Tasks execute one step at a time in random order, the schedule advances the clock, and the in-memory disk loses
// unsynced data in a crash.
//
// # Schedules
//
// A schedule describes a sequence of processes, each with its own parallelism, batch sizes and mailbox sizes. At
// random steps it takes checkpoints, reorders tasks, pauses splits and moves the clock forward or backward.
//
// Most processes end in a crash, either at a scheduling step or at any disk operation, including during recovery or a
// commit. Unsynced changes are then lost, kept or partly kept. Other processes are killed without data loss or stopped
// gracefully, or they encounter I/O errors, a full disk or a torn write. User code failures are also injected, after
// which the job restarts in the same process or the next. With [Upgrade], one process switches to a later version of
// the pipeline. The last process runs without faults.
//
// # Detected bugs
//
// A simulation detects sinks that commit output before a checkpoint covers it, and sinks that never commit some output.
// It detects state, timers and source positions that are not checkpointed atomically, and user functions that keep
// state outside their state cells. It also fails if a process does not terminate, or returns an error that was not
// injected.
//
// # Invariants
//
// Execution is determined by the schedule's text and the pipeline, so a schedule can be replayed. Each process runs in
// one goroutine. Only the state database starts more goroutines, and nothing depends on their timing. The functions of
// transforms.Async are called between scheduling steps, and their retry delays use simulated time. Only durable results
// are compared, because a last crash is simulated before the output is read.
package simulate
