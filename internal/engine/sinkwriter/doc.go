// Package sinkwriter has the engine's fused operator for sinks. Each task writes one shard, and converts retractions to
// upserts or net changes if the sink asks for them.
//
// Invariant: a task only prepares output. The runner commits it, through [engine.SinkSpec].
package sinkwriter
