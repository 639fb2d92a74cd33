// Package direct runs a pipeline in this process, on all its cores.
//
// Each stage of the pipeline has Parallelism tasks. A pool of Parallelism worker goroutines runs any task that has
// input to process and capacity for its output. A task without capacity blocks its upstream tasks, which propagates
// backpressure to the sources.
//
// With a state directory ([Checkpoints]), results are exactly-once despite failures. A failed attempt is discarded
// entirely, and the next one reopens the directory, so recovery takes the same path within a process as in a new
// one.
//
// This package contains the public API and the job's life cycle: attempts, restarts, requests and reports. Of its
// internal packages, splits assigns splits to tasks, scheduler runs the tasks, and checkpointer makes their state
// and output durable.
package direct
