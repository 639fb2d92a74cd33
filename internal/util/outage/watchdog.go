package outage

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"
)

const (
	// probeInterval is the age of a call at its first probe, the interval between probes, and the timeout of each.
	probeInterval = 10 * time.Second
	// maxFailedProbes is the number of consecutive failures that cancel a call. One is not enough, because a probe may use a
	// pooled connection that a firewall has dropped, and database/sql keeps two of those.
	maxFailedProbes = 3
	maxDoublings    = 16
)

// ErrNoAnswer is wrapped by the error of a call that a [Watchdog] has cancelled.
var ErrNoAnswer = errors.New("the server does not answer")

// A Watchdog turns a server that is frozen, or whose packets are dropped, into an outage. A timeout cannot do that, because
// it would also cancel a call that is large or waits for a lock.
type Watchdog struct {
	// Subject names the server, as in [Outage].
	Subject string
	// Probe sends a trivial request on another connection. It returns nil if it cannot test the server. It should return
	// when its context ends, because a probe that takes twice its timeout has failed.
	Probe func(context.Context) error
	// Cancellations counts the earlier attempts that were cancelled. Each doubles the time until the next cancellation, so a
	// slow call completes even if the probes wait behind it, as in a proxy with one connection.
	Cancellations int
}

// Run returns the result of call, and probes the server while call is slow. If the probes get no answer, Run cancels call
// and returns an outage. The call must be safe to repeat, because the server may still execute it.
func (w Watchdog) Run(ctx context.Context, call func(context.Context) error) error {
	callCtx, cancelCall := context.WithCancelCause(ctx)
	defer cancelCall(nil)

	watchCtx, stopWatching := context.WithCancel(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		w.watch(watchCtx, cancelCall)
	}()
	defer func() {
		stopWatching()
		<-stopped
	}()

	err := call(callCtx)
	if cause := context.Cause(callCtx); err != nil && errors.Is(cause, ErrNoAnswer) {
		return cause
	}
	return err
}

// watch probes the server until ctx ends.
func (w Watchdog) watch(ctx context.Context, cancelCall context.CancelCauseFunc) {
	registry := FromContext(ctx)
	defer registry.End(w.Subject)
	ticker := time.NewTicker(probeInterval)
	defer ticker.Stop()

	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		err := w.probeOnce(ctx)
		if err == nil {
			failures = 0
			registry.End(w.Subject)
			continue
		}

		failures++
		if failures == maxFailedProbes<<min(w.Cancellations, maxDoublings) {
			cancelCall(err)
		} else if failures >= maxFailedProbes {
			// The runner has no error to report. The call continues, or the driver ignores the cancellation, as MySQL's does
			// in a COMMIT.
			registry.Record(w.Subject, err, 0)
		}
	}
}

// probeOnce returns an outage if the probe does not reach the server, and otherwise nil.
func (w Watchdog) probeOnce(ctx context.Context) error {
	probeCtx, cancel := context.WithTimeout(ctx, probeInterval)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- w.Probe(probeCtx) }()

	select {
	case <-ctx.Done():
		return nil
	case err := <-result:
		if err == nil || ctx.Err() != nil {
			return nil
		}
		if probeCtx.Err() == nil {
			return asUnreachable(err)
		}
	case <-time.After(2 * probeInterval): // the driver ignores the timeout
	}
	return MarkIf(true, fmt.Errorf("%w: a probe on another connection timed out after %v", ErrNoAnswer, probeInterval))
}

// asUnreachable returns nil unless err is an outage in which no server has answered. A server that is out of connections,
// or waits for its clients before it stops, still executes the call.
func asUnreachable(err error) error {
	isNetworkError := errors.As(err, new(*net.OpError)) || errors.Is(err, context.DeadlineExceeded)
	if !isNetworkError || errors.As(err, new(postgresError)) || !Is(err) {
		return nil
	}
	return MarkIf(true, fmt.Errorf("%w: a probe on another connection failed: %w", ErrNoAnswer, err))
}
