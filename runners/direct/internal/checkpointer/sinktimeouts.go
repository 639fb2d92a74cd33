package checkpointer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sinkcontract/linked"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/model"
)

// Sink commits have timeouts, because a hung sink would block the next checkpoint and the end of the job.

// commitGracePeriod is how long sinks may keep committing after the job has failed or was cancelled.
const commitGracePeriod = 10 * time.Second

// commitTimeout limits a sink's commit in a job without checkpoints.
const commitTimeout = 10 * time.Minute

// commitContext returns the context for the commits after a durable checkpoint. It is cancelled commitGracePeriod after
// the job fails or is cancelled, so that sinks can finish.
func (d *directorySaver) commitContext() (context.Context, context.CancelFunc) {
	ctx := context.WithoutCancel(d.Context)
	if d.Host.Driver != nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(d.Context, func() {
		grace := time.NewTimer(commitGracePeriod)
		defer grace.Stop()
		select {
		case <-grace.C:
			cancel(fmt.Errorf("the sink commit did not finish within %v after the job ended; the job ended with: %w", commitGracePeriod, context.Cause(d.Context)))
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// commitWithTimeout calls commit with the checkpoint timeout, and logs warnings while it is slow.
func (d *directorySaver) commitWithTimeout(ctx context.Context, n *model.Node, commit func(context.Context) error) error {
	ctx = stalls.WithProgress(ctx, func() { d.jobState.Commits.recordCommitProgress(n.Name) })
	if d.Host.Driver != nil {
		return commit(ctx)
	}
	done, warned := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(warned)
		d.warnWhileCommitIsSlow(done, n.Name)
	}()
	err := callSink(ctx, n, d.Timeout, " (-checkpoint-timeout, or millrace.Options.CheckpointTimeout)", commit)
	close(done)
	<-warned
	return err
}

// runFinalSinkCall calls f, which commits or aborts a sink at the end of the job, with the given timeout.
func (o *pendingOutputs) runFinalSinkCall(n *model.Node, limit time.Duration, f func(context.Context) error) error {
	guarded := func(ctx context.Context) error { return engine.CallWithRecover(func() error { return f(ctx) }) }
	ctx := context.WithoutCancel(o.Context)
	if o.Host.Driver != nil {
		return guarded(ctx)
	}
	return callSink(ctx, n, limit, "", guarded)
}

// callSink is like callWithTimeout. For a database, the time starts again whenever the sink reports progress, because a
// transaction that times out loses all its work, and would time out again.
func callSink(parent context.Context, n *model.Node, limit time.Duration, option string, f func(context.Context) error) error {
	if linked.Of(n) == nil {
		return callWithTimeout(parent, limit, option, f)
	}
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	timer := time.AfterFunc(limit, func() { cancel(timeoutError(limit, option)) })
	defer timer.Stop()
	return withCause(ctx, f(stalls.WithProgress(ctx, func() {
		timer.Reset(limit)
		stalls.ReportProgress(parent)
	})))
}

// timeoutError is not an outage, because the commit may be too large for the limit.
func timeoutError(limit time.Duration, option string) error {
	return outage.Exclude(fmt.Errorf("timed out after %v%s", limit, option))
}

// callWithTimeout calls f with a timeout. The option argument names the setting that controls the timeout, and is
// appended to the error message.
func callWithTimeout(ctx context.Context, limit time.Duration, option string, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, timeoutError(limit, option))
	defer cancel()
	return withCause(ctx, f(ctx))
}

// withCause adds the reason why ctx has ended to an error.
func withCause(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); err != nil && cause != nil && !errors.Is(err, cause) {
		err = fmt.Errorf("%w: %w", cause, err)
	}
	return err
}

// warnWhileCommitIsSlow logs warnings about a slow commit until done is closed.
func (d *directorySaver) warnWhileCommitIsSlow(done <-chan struct{}, sink string) {
	start, pause := time.Now(), slowCheckpointThreshold
	long := time.NewTimer(pause)
	defer long.Stop()
	for {
		select {
		case <-done:
			return
		case <-long.C:
			d.Log.Warn("a sink's commit is slow", "sink", sink, "age", time.Since(start).Round(time.Millisecond), "time-out", d.Timeout,
				"to do", "check that the system it writes to responds and keeps up; no other checkpoint starts meanwhile")
			pause *= 2
			long.Reset(pause)
		}
	}
}
