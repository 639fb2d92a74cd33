package commitbuffer

import "context"

// A Lane describes the ordered deliveries of one shard in a commit to a destination that limits their total cost.
type Lane struct {
	// Shards is the number of the job's shards, including those that commit separately.
	Shards int
	// Index is the position of the current delivery, and Len is the number of deliveries.
	Index, Len int
	// Cost is the total cost of the earlier deliveries, including those that a retried commit skips. A delivery adds
	// its own cost when it succeeds.
	Cost int64
}

type laneKey struct{}

// WithLane returns the context for the deliveries of a lane.
func WithLane(ctx context.Context, l *Lane) context.Context {
	return context.WithValue(ctx, laneKey{}, l)
}

// LaneOf returns the lane of a delivery. It panics unless ctx is derived from [WithLane].
func LaneOf(ctx context.Context) *Lane { return ctx.Value(laneKey{}).(*Lane) }
