package engine

import (
	"context"

	"github.com/millrace/millrace/model"
)

// A FrozenClock stops processing time in every stage that does not read a source. It is for offline jobs, whose results
// must not depend on how long they take. Sources keep the real clock, because they wait for input.
type FrozenClock struct {
	Now model.Timestamp
	// KeepsTimers leaves a DoFn's processing-time timers pending even if they are due at Now.
	KeepsTimers bool
	// OnSetTimer, if not nil, is called concurrently for each timer that a DoFn sets.
	OnSetTimer func(n *model.Node, at model.Timestamp, processingTime bool)
}

type frozenClockKey struct{}

// WithFrozenClock returns the context for a job that uses c.
func WithFrozenClock(ctx context.Context, c FrozenClock) context.Context {
	return context.WithValue(ctx, frozenClockKey{}, &c)
}

func frozenClockOf(ctx context.Context) (c *FrozenClock) {
	if ctx != nil {
		c, _ = ctx.Value(frozenClockKey{}).(*FrozenClock)
	}
	return c
}

// SuspendsTimers reports whether processing-time timers must not fire. A nil clock is the real one.
func (c *FrozenClock) SuspendsTimers() bool { return c != nil && c.KeepsTimers }

// FrozenClock returns the job's frozen clock, or nil if the job uses the real one.
func (o *Op) FrozenClock() *FrozenClock { return o.task.frozenClock }
