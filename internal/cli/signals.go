package cli

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// A SignalNotifier subscribes to the process's signals. Calling the returned restore function ends the subscription.
type SignalNotifier func() (signals <-chan os.Signal, restore func())

// NotifyShutdownSignals is the SignalNotifier for SIGINT and SIGTERM. Before the call and after restore, these signals
// terminate the process.
func NotifyShutdownSignals() (signals <-chan os.Signal, restore func()) {
	c := make(chan os.Signal, 2)
	signal.Notify(c, os.Interrupt, syscall.SIGTERM)
	return c, func() { signal.Stop(c) }
}

// signalDebounceInterval is the time within which several signals count as one. The timeout command, for example, signals both
// the process and its group.
const signalDebounceInterval = 100 * time.Millisecond

// signalHandler implements a two-stage shutdown. The first signal closes the stop channel to request a graceful stop,
// and the second signal cancels ctx.
type signalHandler struct {
	ctx    context.Context
	stop   <-chan struct{}
	cancel context.CancelCauseFunc

	mu    sync.Mutex
	first os.Signal
}

// watchSignals handles the signals from incoming until stopWatching is called. The caller has passed incoming to
// [os/signal.Notify].
func watchSignals(ctx context.Context, logger *slog.Logger, incoming <-chan os.Signal) *signalHandler {
	stop := make(chan struct{})
	s := &signalHandler{stop: stop}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	go func() {
		var last time.Time
		for n := 1; ; {
			select {
			case <-s.ctx.Done():
				return
			case sig := <-incoming:
				if n > 1 && time.Since(last) < signalDebounceInterval {
					continue
				}
				last = time.Now()
				if n > 1 {
					logger.Warn("second signal: cancelling the job; a third signal exits without waiting for user code", "signal", sig.String())
					s.cancel(fmt.Errorf("ended by signal: %v", sig))
					return
				}
				logger.Info("stopping gracefully; a second signal cancels the job", "signal", sig.String())
				s.mu.Lock()
				s.first = sig
				s.mu.Unlock()
				close(stop)
				n++
			}
		}
	}()
	return s
}

// restoreAfterSecondSignal arranges for default signal handling to be reinstated, by a call to restore, once
// signalDebounceInterval has elapsed after the second signal. Calling the returned function before the second signal cancels
// this.
func (s *signalHandler) restoreAfterSecondSignal(restore func()) (stop func() bool) {
	return context.AfterFunc(s.ctx, func() { time.AfterFunc(signalDebounceInterval, restore) })
}

// firstSignal returns the first signal, or nil.
func (s *signalHandler) firstSignal() os.Signal {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.first
}

// stopWatching ends signal handling and cancels ctx.
func (s *signalHandler) stopWatching() { s.cancel(nil) }

// eitherClosed returns a channel that is closed when one of the given channels is. The second may be nil.
func eitherClosed(ctx context.Context, a, b <-chan struct{}) <-chan struct{} {
	if b == nil {
		return a
	}
	either := make(chan struct{})
	go func() {
		select {
		case <-a:
		case <-b:
		case <-ctx.Done():
		}
		close(either)
	}()
	return either
}
