// Package distributed runs pipelines on a Beam portable runner, such as Flink, Spark or Prism. The portable runner
// stores state, shuffles elements and recovers from failures. The program's own workers process the bundles, through
// the Beam Fn API.
//
// The portable runner sees a simplified pipeline: blocks (batches of encoded elements) instead of elements, key groups
// instead of keys, and no windows. Package engine implements windows, triggers, lateness and user state, as on the
// direct runner, so the results are the same. See package blocks for details.
//
// Invariant: everything in a worker's memory is either also in the portable runner's state or discarded with the
// bundle. The runner may therefore retry bundles and move key groups between workers. The exception is Flink without
// checkpoints, which never retries a bundle or moves a key group, and restarts a failed job from scratch. In that case,
// stage state is kept only in the worker. Prism does neither, so its worker may keep the blocks in transit.
//
// Start reading at translate.go, which builds the Beam pipeline proto. The runner fuses the pipeline's transforms into
// stages and sends these to the workers, where stage.go compiles each transform into a value of type step. Each kind of
// step has a file: keygroupinit.go, reads.go, enumerator.go, unboundedread.go, keyed.go, side.go, sinks.go, commits.go,
// and scripts.go for scripted test sources. keys.go encodes key groups. Besides elements, steps exchange marks
// (marks.go), the watermarks of bounded sources (lastwatermark.go) and resume blocks (restore.go).
// statelog.go saves the state of a task, and spill.go keeps it within a memory budget.
// Runner.Start submits the pipeline, and job.go and health.go monitor it. identity.go and attach.go find a job that is
// already running, and jar.go writes a job that Flink starts by itself.
// Workers run in the submitting process, in separately started processes (workers.go), or in processes
// that the runner launches (launch.go). spark.go introduces the differences on Spark, and prismorder.go that on Prism.
package distributed
