package inbox_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/internal/testutil/ontime"
	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model/source"
)

// A remoteLog behaves like the Kafka runner's: while its server is unreachable, its cursor returns no entries and no error.
// Appends still succeed, like those of other workers.
type remoteLog struct {
	msglog.Log
	isUnreachable *atomic.Bool
}

func (l remoteLog) Bounds(ctx context.Context) (first, end int64, err error) {
	if l.isUnreachable.Load() {
		return 0, 0, errRefused
	}
	return l.Log.Bounds(ctx)
}

func (l remoteLog) Open(ctx context.Context, p msglog.Position) (msglog.Cursor, error) {
	c, err := l.Log.Open(ctx, p)
	return remoteCursor{c, l.isUnreachable}, err
}

type remoteCursor struct {
	msglog.Cursor
	isUnreachable *atomic.Bool
}

func (c remoteCursor) Poll() ([]msglog.Entry, int64, error) {
	if c.isUnreachable.Load() {
		return nil, -1, nil
	}
	return c.Cursor.Poll()
}

// A remoteInbox wraps the runner's log in a remoteLog.
type remoteInbox struct {
	*inbox.Inbox
	isUnreachable *atomic.Bool
}

func (in remoteInbox) Log() (string, int64) {
	inner, _ := source.As[msglog.Source](in.Inbox)
	return inner.Log()
}

func (in remoteInbox) Attach(ctx context.Context, log msglog.Log, receive bool) (func(), error) {
	inner, _ := source.As[msglog.Source](in.Inbox)
	return inner.Attach(ctx, remoteLog{log, in.isUnreachable}, receive)
}

func TestOrderedInputIsNeverLateInARemoteLog(t *testing.T) {
	ontime.ForEachSeed(t, func(t *testing.T, seed uint64) {
		ontime.InFakeTime(t, func(t *testing.T) {
			var in *inbox.Inbox
			var isUnreachable atomic.Bool
			newSource := func() source.Source[message.Message] {
				in = inbox.New(inbox.Options{Name: "events"}, inbox.Receiver{})
				return remoteInbox{in, &isUnreachable}
			}
			ontime.Check(t, seed, ontime.Backend{
				Read:     ontime.Reading(newSource, func(m message.Message) int64 { return ontime.Decode(m.Data) }),
				NeedsJob: true,
				Append: func(_ int, second int64) {
					must(t, in.Append(t.Context(), message.Message{Data: ontime.Encode(second)}))
				},
				Obstacles: []ontime.Obstacle{{Name: "an unreachable log", Begin: func() func() {
					isUnreachable.Store(true)
					return func() { isUnreachable.Store(false) }
				}}},
			})
		})
	})
}
