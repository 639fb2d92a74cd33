package inbox

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/internal/util/ctxtime"
)

// This file determines whether a reader has caught up. Messages can wait in three places: in the log, in the queue that
// feeds the log, and at senders that were told to retry.

const (
	// queueIdleThreshold is how long a connected queue may take to deliver a message.
	queueIdleThreshold = 5 * time.Second
	// endPollInterval is the minimum interval between two requests for the end of a remote log.
	endPollInterval = 200 * time.Millisecond
)

// A localLog is a log in this process. Each poll of its cursor returns its current end.
type localLog interface {
	// Full reports whether an append would be refused.
	Full() bool
}

// CaughtUp implements [source.CaughtUp].
func (r *reader) CaughtUp() (ago time.Duration, known bool) {
	now := r.inbox.now()
	if r.awaitsRetries(now) || r.position.Next < r.endOffset {
		return 0, false
	}
	if r.cancelConsume != nil {
		if !r.inbox.isQueueSilent(now) {
			return 0, false
		}
		ago = queueIdleThreshold // a newer message may be in transit
	}
	if r.remoteEnd != nil {
		end := r.remoteEnd.latest()
		if r.position.Next < end.offset {
			return 0, false
		}
		ago += r.inbox.now().Sub(end.requestedAt)
	}
	return ago, true
}

// awaitsRetries reports whether senders may still repeat messages that the inbox has refused.
func (r *reader) awaitsRetries(now time.Time) bool {
	if now.Sub(time.Unix(0, r.inbox.lastRefusedNanos.Load())) >= queueIdleThreshold {
		return false
	}
	if log, ok := r.log.Log.(localLog); ok && log.Full() { // a retry would be refused too
		runnerFacade{r.inbox}.Refused()
	}
	return true
}

func (in *Inbox) markActive() { in.lastActiveNanos.Store(in.now().UnixNano()) }

// isQueueSilent reports whether the queue has been connected, and has delivered nothing, for queueIdleThreshold.
func (in *Inbox) isQueueSilent(now time.Time) bool {
	// The time is loaded last, because it is stored before either of these conditions ends.
	if in.isDisconnected.Load() || in.activeAppends.Load() > 0 {
		return false
	}
	return now.Sub(time.Unix(0, in.lastActiveNanos.Load())) >= queueIdleThreshold
}

// An endSighting is the end of a log, and the time at which it was requested.
type endSighting struct {
	offset      int64
	requestedAt time.Time
}

// An endWatch requests the end of a remote log in the background. The log's cursor does not suffice, because it also returns
// no entries while they are in transit or the server is unreachable.
type endWatch struct {
	sighting atomic.Pointer[endSighting]
	requests chan struct{}
	stop     func()
}

func newEndWatch(ctx context.Context, log msglog.Log, now func() time.Time, first endSighting) *endWatch {
	w := &endWatch{requests: make(chan struct{}, 1)}
	w.sighting.Store(&first)

	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() { w.run(ctx, log, now) })
	w.stop = func() {
		cancel()
		running.Wait()
	}
	return w
}

func (w *endWatch) run(ctx context.Context, log msglog.Log, now func() time.Time) {
	for ctxtime.Sleep(ctx, endPollInterval) {
		select {
		case <-w.requests:
		case <-ctx.Done():
			return
		}

		// After a failure, the last sighting keeps aging, which holds the watermark.
		requestedAt := now()
		if _, end, err := log.Bounds(ctx); err == nil {
			w.sighting.Store(&endSighting{end, requestedAt})
		}
	}
}

// latest returns the last sighting, and requests a newer one.
func (w *endWatch) latest() endSighting {
	select {
	case w.requests <- struct{}{}:
	default:
	}
	return *w.sighting.Load()
}
