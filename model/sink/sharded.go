package sink

// A Sharded sink produces a fixed number of outputs (shards), such as files, regardless of parallelism. A runner reads
// the number when it plans the pipeline, and opens at most that many writers. If there are fewer writers than shards,
// the sink divides each writer's elements among the shards.
type Sharded interface {
	// Shards returns the number of shards; 0 lets the runner choose, with one writer per shard.
	Shards() int
}
