package direct

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// This file limits how long sinks may take to commit. Otherwise a sink that waits for ever
// would keep the run from its next checkpoint, and from its end.

// commitGrace is how long sinks may go on committing after the run has failed or was cancelled.
const commitGrace = 10 * time.Second

// commitLimit is how long a sink may commit in a run without checkpoints. It is also how long a checkpoint may
// take, unless the run has another limit.
const commitLimit = 10 * time.Minute

// lasting returns a context for what follows a durable checkpoint. If the run fails or is
// cancelled, the context ends a little later, so that sinks can finish.
func (c *checkpoints) lasting() (context.Context, context.CancelFunc) {
	ctx := context.WithoutCancel(c.run.ctx)
	if c.run.host.Driver != nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(c.run.ctx, func() {
		grace := time.NewTimer(commitGrace)
		defer grace.Stop()
		select {
		case <-grace.C:
			cancel(fmt.Errorf("it had %v after the end of the run, which ended with: %w", commitGrace, context.Cause(c.run.ctx)))
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// patiently calls commit, which makes a sink commit. Its context ends after the time that a
// checkpoint may take. The log warns of a commit that takes long, like await.
func (c *checkpoints) patiently(ctx context.Context, sink string, commit func(context.Context) error) error {
	if c.run.host.Driver != nil {
		return commit(ctx)
	}
	done, warned := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(warned)
		c.warnUntil(done, sink)
	}()
	err := within(ctx, c.cfg.Timeout, " (-checkpoint-timeout, or millrace.Options.CheckpointTimeout)", commit)
	close(done)
	<-warned
	return err
}

// finally calls f, by which a sink commits or aborts at the end of the run. Its context ends after limit.
func (r *run) finally(limit time.Duration, f func(context.Context) error) error {
	ctx := context.WithoutCancel(r.ctx)
	if r.host.Driver != nil {
		return f(ctx)
	}
	return within(ctx, limit, "", f)
}

// within calls f with a context that ends after limit. option names the option with the limit.
func within(ctx context.Context, limit time.Duration, option string, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("it took too long, more than %v%s", limit, option))
	defer cancel()
	err := f(ctx)
	if cause := context.Cause(ctx); err != nil && cause != nil && !errors.Is(err, cause) {
		err = fmt.Errorf("%w: %w", cause, err)
	}
	return err
}

// warnUntil warns of a sink that commits for long, until done is closed.
func (c *checkpoints) warnUntil(done <-chan struct{}, sink string) {
	begun, pause := time.Now(), longAfter
	long := time.NewTimer(pause)
	defer long.Stop()
	for {
		select {
		case <-done:
			return
		case <-long.C:
			c.run.cfg.Logger.Warn("a sink has been committing for long", "sink", sink, "age", time.Since(begun).Round(time.Millisecond), "time-out", c.cfg.Timeout,
				"to do", "find out whether the place that it writes to answers; no other checkpoint begins meanwhile")
			pause *= 2
			long.Reset(pause)
		}
	}
}
