// Package broker contains the code that the connectors of message brokers share: reconnecting, batching of received
// messages, and a sink that publishes after checkpoints.
//
// Invariant: errors that pass through this package contain no credentials from a URL.
package broker

import (
	"context"
	"errors"
	"net/url"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model/source"
)

// reconnectTimeout is how long a source reconnects before it leaves recovery to the job's restart strategy.
const reconnectTimeout = time.Minute

// Reconnect calls the session function repeatedly until ctx is done. Once a session has connected to the broker, it
// must invoke its callback on the goroutine that runs the session. Reconnect returns an error if the first session does
// not connect, which suggests a wrong configuration. It also returns an error if no session connects for a minute, or
// if a session fails with [source.ErrChanged].
func Reconnect(ctx context.Context, name string, session func(ctx context.Context, connected func()) error) error {
	var lost time.Time
	var delay time.Duration
	for {
		worked, start := false, time.Now()
		err := Redact(session(ctx, func() {
			worked = true
			outage.FromContext(ctx).End(name)
		}))
		if worked {
			lost = time.Now()
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if errors.Is(err, source.ErrChanged) || time.Since(lost) > reconnectTimeout {
			return err
		}
		outage.FromContext(ctx).Observe(name, err)

		// Reset the backoff only after a session that lasted over a second. Two clients with the same ID disconnect each
		// other, and would otherwise reconnect in a tight loop.
		if worked && lost.Sub(start) > time.Second {
			delay = 0
		}
		delay = min(max(2*delay, 50*time.Millisecond), 2*time.Second)
		ctxlog.FromContext(ctx).Warn("connection to the broker failed; reconnecting", "source", name, "error", err)
		if !ctxtime.Sleep(ctx, delay) {
			return context.Cause(ctx)
		}
	}
}

// DeclareServer gives an inbox the address of its broker. The inbox can be read without the broker, so its connector must
// call the returned function when it has connected.
func DeclareServer(inbox any, address string) (markConnected func()) {
	var hasConnected atomic.Bool
	in, _ := source.As[interface{ SetEndpoint(outage.Endpoint) }](inbox)
	in.SetEndpoint(outage.Endpoint{Address: address, HasConnected: hasConnected.Load})
	return func() { hasConnected.Store(true) }
}

// SetConnected tells an inbox whether its connector can receive messages. While it cannot, the inbox holds the watermark,
// because messages may be waiting at the broker.
func SetConnected(inbox any, isConnected bool) {
	in, _ := source.As[interface{ SetConnected(bool) }](inbox)
	in.SetConnected(isConnected)
}

var urlUserinfoPattern = regexp.MustCompile(`://[^\s"]*@`)

// Redact removes the credentials of URLs from err.
func Redact(err error) error {
	if err == nil {
		return nil
	}
	// A URL parse error may quote fragments of the credentials, which the userinfo pattern cannot match, so replace the
	// whole error.
	if e, ok := errors.AsType[*url.Error](err); ok && e.Op == "parse" {
		return errors.New("the broker's URL is invalid; percent-encode special characters in its password")
	}
	if text := err.Error(); urlUserinfoPattern.MatchString(text) {
		return outage.MarkIf(outage.Is(err), errors.New(urlUserinfoPattern.ReplaceAllString(text, "://")))
	}
	return err
}

// BatchSize is the maximum number of received messages that are stored in the inbox with one durable write.
const BatchSize = 1024

// StoreInBatches passes the available messages to store, repeatedly, until ctx is done or store fails. Messages that arrive
// during one call form the next batch, so batching adds no latency.
func StoreInBatches[M any](ctx context.Context, messages <-chan M, store func([]M) error) error {
	var batch []M
	warnOfStall := sync.OnceFunc(func() {
		warncode.MessagesAtRisk.Report(ctx, "stalled inbox").Warn("the inbox has accepted no message for a minute; a broker can lose messages when its queue is full or its consumer timeout expires",
			"to do", "find what delays the job or its checkpoints, or raise Inbox.MaxBytes")
	})
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case m := <-messages:
			batch = append(batch, m)
		}
		for n := min(len(messages), BatchSize-1); n > 0; n-- {
			batch = append(batch, <-messages)
		}
		stall := time.AfterFunc(time.Minute, warnOfStall)
		err := store(batch)
		stall.Stop()
		if err != nil {
			return err
		}
		clear(batch)
		batch = batch[:0]
	}
}
