package source

import (
	"context"
	"time"
)

// A Growing source may gain splits after [Source.Splits] was called, as a topic gains partitions. For an unbounded
// source, a runner discovers them periodically and whenever a job is restored from a checkpoint.
//
// New splits are recognized by ID, so the IDs of a Growing source must not depend on the hint passed to Splits.
//
// A Growing source never finishes, even if all its current splits have.
type Growing interface {
	// RefreshEvery is the time between two calls of NewSplits while the source is read. 0 means
	// that the source does not grow.
	RefreshEvery() time.Duration
	// NewSplits returns the current splits for which known(id) is false, each positioned at its start. The function
	// returns true for every split ever returned by [Source.Splits] or NewSplits, including finished ones, because
	// checkpoints store their IDs. NewSplits must return when ctx is done.
	//
	// After an error, a runner retries after RefreshEvery. During a restore, an error fails the job.
	NewSplits(ctx context.Context, known func(id string) bool) ([]Split, error)
}

// A Partitioned source is a [Growing] source whose new splits continue the same stream as the existing ones, like a new
// partition of a topic. The first elements of a new split would be late if the watermark advanced before the split was
// discovered. A runner therefore delays each watermark until a subsequent call of NewSplits has found no new split. The
// watermark does not advance while NewSplits fails.
type Partitioned interface {
	// ListEvery is the time between two calls of NewSplits while a watermark waits. It adds to the latency of
	// event-time results, so it should be short, and NewSplits cheap. 0 means that watermarks do not wait.
	ListEvery() time.Duration
}
