// Package direct runs a pipeline in this process, on all its cores.
//
// Every stage of the pipeline becomes as many tasks as the parallelism says. As many workers step the tasks that have
// something to do, and room for their output. A task without room stops those that feed it, up to the source: that is
// the backpressure.
//
// With a state directory ([Checkpoints]), results are exactly once through failures. An attempt that fails is thrown
// away whole, and the next one opens the directory. So there is only one way to go on from a checkpoint, in the same
// process or in a new one.
//
// This package has what users call, and the job: attempts, restarts, requests and reports. Three internal packages do the work:
// splits says which task reads what, steps steps the tasks, and saves makes their outcome durable.
package direct
