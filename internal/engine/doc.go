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
//     [Task.AddSplit] and reads them in [Task.Poll]. Both kinds of task get the processing time through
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
// During an upgrade, a runner may also build tasks for a [Subgraph], and call [Task.Replay] and [Task.Correct].
//
// # Structure
//
// Start with [Task], one parallel instance of a stage. A stage begins with a source or a [Receiver] and ends with
// senders (newUnliftedSender, or liftedCombiner for combiner lifting). In between, fused transforms pass single
// elements through an [Emit] or element batches as [Elements]. Each Receiver's files share its name as a prefix:
//
//   - alignedWindowOp aggregates aligned windows under the default trigger.
//   - triggerOp aggregates with merging windows, other triggers or retractions.
//   - tableOp aggregates and joins tables. It connects a task to an Aggregate of package tables, which also has the
//     indexes that triggerOp uses for windows with many retained values.
//   - keyedOp runs a DoFn with state and timers, or a table with [PackedRows].
//   - sideInputOp (side*.go) buffers elements until their side inputs are ready.
//   - keyedSidesOp combines those two, for a DoFn with state and side inputs.
//   - intervalJoin joins elements that are close in event time.
//   - [QueryableTable] serves interactive queries, with published.go and sortedentries.go.
//
// The other files, without their extension, are:
//
//   - The task: task, runner, specs, op, element, elements, collect, counters, origin, standalone, callwithrecover.
//   - Time: watermark, inputs, queue*, lifetime, laterule, dropped, eventtimeuse, clockrewind, frozenclock.
//   - Bounded steps: pause, catchup, partialadvance, largeoutput.
//   - Sources: source, sources, splits, backlog, initialload.
//   - Shuffles: exchange, assign, lift, preaggregate, unliftedsender, reshuffle, batch*, localhash, hotkey.
//   - Aggregations: group, join, aggregation, typed, openwindows, merge, premergewindows, sliding*, prefetch.
//   - Retractions: updates, retracting, unmatched, withheld, similarity.
//   - Sinks and services: write, capabilities, upserts, netchanges, async.
//   - Checkpoints: barrier, saved*, largekeys*.
//   - Upgrades: replay, tap, rowcounts, latestrows, upgradekeyed, partialwindows.
//   - Poison elements: poison*, quarantinegate.
//   - Diagnostics: taskstatus, inspect, trace, isolate, intercept.
//
// The aggregation operators refer to keys and accumulators by table index ([backend.Entry]), and their generic code is
// confined to typed.go. triggerOp and keyedOp both use windowAllocator and windowLists for per-key windows. All state
// lives in package backend. The operators share one package because they depend on task internals that should not be
// exported, such as userCodeCursor and exchangeOutput.
package engine
