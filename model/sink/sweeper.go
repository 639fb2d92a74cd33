package sink

import "context"

// A Sweeper is a sink that cleans up after writers whose process died. A runner calls Sweep after committing the
// restored checkpoint's prepared output and before opening writers. At that point, any uncommitted output that earlier
// attempts left behind is garbage.
type Sweeper interface {
	// Sweep removes the uncommitted output of writers with this [Shard.Owner], and returns the number of items
	// removed. None of those writers is active.
	Sweep(ctx context.Context, owner string) (int, error)
}
