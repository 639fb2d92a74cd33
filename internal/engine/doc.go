// Package engine executes the stages of a plan: it processes elements, watermarks and processing time. It has two
// drivers: runners/direct, and the "blocks" package, which the Kafka and portable runners use. The drivers differ only
// in how they store state, deliver messages and supply the time.
//
// Invariant: the engine is a deterministic state machine. It starts no goroutines, reads no clock, performs no I/O
// and never depends on Go map order; tables are iterated in the order of their key indexes. The same calls produce the
// same outputs.
//
// # Runner contract
//
// A runner calls a task from one goroutine at a time, in this order:
//
//  1. [NewTask], with the task's index and the parallelism, which is the same for all stages.
//  2. To resume from a checkpoint: load the [backend.Store], then call [Task.Restore] with the times in the
//     [Snapshot]. If the clock was ahead when the snapshot was taken, also call [Task.RewindClock].
//  3. [Task.Begin].
//  4. Any number of scheduling steps. A task downstream of a shuffle gets batches through [Task.Receive], and
//     watermarks either in the received messages or through [Task.Advance]. A source task gets splits through
//     [Source.AddSplit] and reads them in [Source.Poll]. Both kinds of task get the processing time through
//     [Task.AdvanceProcessingTime], no later than [Task.NextProcessingTime]. If Config.Ready is set, the runner calls
//     [Task.EmitCompletedAsyncResults] in every step, schedules a step when an [AsyncOperator] calls Ready, and applies backpressure
//     according to [Task.AsyncCapacity]. Otherwise every step blocks until the asynchronous results arrive.
//  5. After each step, the runner calls [Task.EndStep] if it has set Config.BatchesInMemory. It then drains
//     [Task.Outbox] and delivers each [Message], preserving the order between each pair of tasks. Ownership of a batch
//     passes to the runner and then to the receiving task. A [BatchCoder] encodes batches for other processes. A runner
//     that sets Config.Outbox either sets Config.Drain too, or calls [Task.Resume] while the task is [Task.Paused].
//  6. For a checkpoint, a barrier arrives in messages or through [Task.InjectBarrier]. The runner then takes the
//     [Task.Snapshot], calls the store's Save until it completes, and persists the store's Changes. Sink
//     transactions are committed once the snapshot and the changes are durable.
//  7. [Task.Close], exactly once. After an error, no other method may be called.
//
// A runner that tracks watermarks itself must not let the output watermark pass [Task.Hold], and need not advance
// the task before [Task.NextWatermark].
//
// During an upgrade, a runner may also build tasks for a [Subgraph], and call [Replayer.Replay] and [Replayer.Correct].
//
// # Structure
//
// Start with [Task], one parallel instance of a stage. A stage begins with a [Source] or a [Receiver], and ends with the
// senders of exchanges. In between, fused transforms pass single elements through an [Emit] or element batches as
// [Elements].
//
// This package is the core. Each family of operators has a package below it, which the core does not import:
// aggregation, dofn, sideinput, intervaljoin, queryable and sinkwriter. A task calls its first operator only through
// [Receiver], and an operator calls its task only through [Op]. All state lives in package backend.
//
// The files, without their extension, are:
//
//   - The task: task, runner, counters, callwithrecover, standalone.
//   - The interface of operators: receiver, op, specs, state.
//   - Elements: element, elements, collect, origin.
//   - Time: watermark, inputs, strategy, lifetime, laterule, dropped, eventtimeuse, clockrewind, frozenclock.
//   - Bounded steps: pause, partialadvance, largeoutput, longwork.
//   - Sources: source, read, sources, splits, backlog, initialload, capabilities.
//   - Exchanges: exchange, assign, unliftedsender, keyedsender, preaggregator, forward, reshuffle, batch*, hotkey.
//   - Retractions: updates, unmatched, withheld, similarity.
//   - Checkpoints, sinks and services: barrier, sinks, orderedsink, async.
//   - Upgrades: replay, tap, keytap, rowcounts, latestrows, partialwindows.
//   - Poison elements: poison*, quarantinegate.
//   - Diagnostics: taskstatus, inspect, trace, isolate, intercept.
package engine
