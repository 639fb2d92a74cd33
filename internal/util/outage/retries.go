package outage

import (
	"context"
	"time"
)

// This file lets a runner see and limit the retries within one commit.

// A Commit describes the commit that a context belongs to.
type Commit struct {
	// Sink is the name of the transform.
	Sink string
	// IsUnproven reports whether an outage would end the job, because the sink has never worked at its address.
	IsUnproven func() bool
}

type commitContextKey struct{}

// WithCommit returns ctx with the description of a commit.
func WithCommit(ctx context.Context, c Commit) context.Context {
	return context.WithValue(ctx, commitContextKey{}, c)
}

// unprovenRetryLimit lets a server come up that was started together with the job.
const unprovenRetryLimit = 10 * time.Second

// MayRetry is for a sink whose request has been failing since the given time, most recently with err. It lists an outage
// in the job's status, and returns false if the address is probably wrong.
func MayRetry(ctx context.Context, err error, since time.Time) bool {
	c, isCommit := ctx.Value(commitContextKey{}).(Commit)
	if !isCommit || !Is(err) {
		return true
	}
	FromContext(ctx).Observe(c.Sink, err)
	return time.Since(since) < unprovenRetryLimit || !c.IsUnproven()
}
