// Package fnapi implements the worker (SDK harness) side of Beam's Fn API, through which a portable runner such as
// Flink or Prism has another process execute bundles.
//
// It provides the transport and the bundle lifecycle, independent of the pipeline's logic. A [Handler] compiles the
// descriptor of a fused stage into a [Processor], which processes each [Bundle], possibly concurrently. There are
// five gRPC services:
//
//   - control: requests to process, split and finalize bundles and to report their progress (worker.go, control.go);
//   - data: blocks of elements and timers, in both directions (data.go, inbox.go);
//   - state: reads and asynchronous writes (state.go);
//   - logging and worker status (logging.go, status.go).
//
// [Run] runs one worker, with an ID chosen by the runner. A process may run several; a [Pool] starts them on the
// runner's request. The runner can also launch the process itself, which [ParseLaunchArgs] detects.
//
// Invariants: a bundle's response is sent only after all of its state writes are acknowledged and all of its
// elements and timers are sent. An invalid message from the runner can fail a bundle or stop a worker, but never
// crashes the process.
//
// All messages use the global window, because Millrace implements windows, triggers and lateness itself. Times are
// Unix milliseconds, the resolution of the protocol.
//
// # Splitting
//
// A stage with timers, as every stateful stage has, refuses to split its bundles. Prism splits a slow bundle, and then runs
// the residual at once, even for a key that the primary still processes. One of the two would overwrite the other's state.
package fnapi
