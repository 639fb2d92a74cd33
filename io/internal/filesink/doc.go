// Package filesink writes elements to files with a two-phase commit. File connectors supply the encoder.
//
// It implements [sink.Sink] for those connectors and is independent of the element type. A writer collects elements
// in a part file, a hidden temporary file in the output directory. Prepare makes the file durable and returns its name;
// Commit renames it to its final name. Each further Prepare produces another part file.
//
// A connector configures a [Sink]. [Sink.By] adds a directory per key. A format with a footer sets Files.Begin and
// receives each file's encoded rows in a [Body]. [WriteBy] can mark complete partitions (marked.go).
//
// Invariant: a file under a final name is complete and immutable. A prepared file has exactly one name, temporary or
// final, which makes Commit idempotent. In a bucket it briefly has both; see [bucketDestination].
//
// A crashed process leaves its uncommitted temporary files behind. Their names contain the ID of the job's state
// directory. The next job with that state directory commits the temporary files that its checkpoint lists, and removes
// the other temporary files with that ID. If the crashed job had no state directory, its temporary files remain,
// because they are indistinguishable from those of a live writer.
//
// Consumers may remove a committed file immediately. A prepared file found under neither name is assumed to have
// been committed and consumed; see [sink.MissingOutputError].
package filesink
