package inbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// A position is the point in the log at which a reader resumes.
type position struct {
	location string
	logID    string // "" if the log has no ID, or if an earlier version wrote the position
	msglog.Position
	// emitted is the number of messages of the log entry at Next that were already emitted.
	emitted int
}

// positionFormat is followed by logIDSeparator and the log's ID, if it has one.
const positionFormat = "inbox 1 %q %d %d %d"

const logIDSeparator = " log="

func (p position) toSplit() source.Split {
	b := fmt.Appendf(nil, positionFormat, p.location, p.IDs, p.Next, p.emitted)
	if p.logID != "" {
		b = append(append(b, logIDSeparator...), p.logID...)
	}
	return source.Split{ID: "inbox", Position: b}
}

// resolvePosition returns the attached log and the position of s in it.
func (in *Inbox) resolvePosition(ctx context.Context, s source.Split) (log *attachedLog, p position, err error) {
	if log = in.attached.Load(); log == nil {
		return nil, p, errDetached
	}
	if _, err := fmt.Sscanf(string(s.Position), positionFormat, &p.location, &p.IDs, &p.Next, &p.emitted); err != nil || p.IDs < 0 || p.IDs > p.Next || p.emitted < 0 {
		return nil, p, fmt.Errorf("%w: the position %.48q was not written by an inbox; use the source that wrote it, or rename the transform", source.ErrChanged, s.Position)
	}
	if p.location != log.Location() {
		return nil, p, fmt.Errorf("%w: the restored inbox is in %s, but this job's is in %s; stop the senders, let the old job read its inbox to the end, "+
			"and then restore with a new name for this transform (model.Name) and -allow-dropped-state", source.ErrChanged, p.location, log.Location())
	}
	if p.logID, err = log.ID(ctx); err != nil {
		return nil, p, err
	}
	if _, stored, ok := strings.Cut(string(s.Position), logIDSeparator); ok && p.logID != "" && stored != p.logID {
		return nil, p, fmt.Errorf("%w: the log of %v in %s was deleted or replaced after its position was stored (its ID is %s, not %s), so unread messages of the old log are lost; "+
			"to read the new log from its start, rename the transform (model.Name) and start once with -allow-dropped-state", source.ErrChanged, in, p.location, p.logID, stored)
	}
	return log, p, nil
}

var errDetached = errors.New("an inbox can be read only by the direct runner or the Kafka runner")

// Bounded implements [source.Source].
func (*Inbox) Bounded() bool { return false }

// Describe implements [source.Described].
func (in *Inbox) Describe() string { return in.String() }

func (in *Inbox) String() string { return "inbox " + in.opts.Name }

// Splits implements [source.Source].
func (in *Inbox) Splits(ctx context.Context, _ int) ([]source.Split, error) {
	if feed := scripted.FeedOf(ctx); feed != nil {
		return feed.Splits(), nil
	}
	log := in.attached.Load()
	if log == nil {
		return nil, errDetached
	}
	id, err := log.ID(ctx)
	if err != nil {
		return nil, err
	}
	first, _, err := log.Bounds(ctx)
	if err != nil {
		return nil, err
	}
	return []source.Split{position{location: log.Location(), logID: id, Position: msglog.Position{IDs: first, Next: first}}.toSplit()}, nil
}

// Unwrap lets [source.As] find the methods that only runners call.
func (in *Inbox) Unwrap() any { return runnerFacade{in} }

type runnerFacade struct{ inbox *Inbox }

func (r runnerFacade) Log() (name string, maxBytes int64) {
	return r.inbox.opts.Name, r.inbox.opts.MaxBytes
}
func (r runnerFacade) Duplicates() string { return r.inbox.receiver.Duplicates }
func (runnerFacade) Acknowledges() bool   { return true }
func (runnerFacade) Replayable() bool     { return true }

// SetEndpoint is called by the connectors of brokers, before the job starts.
func (r runnerFacade) SetEndpoint(e outage.Endpoint) { r.inbox.endpoint = e }

// SetConnected is called by the connectors of brokers. The silence of a queue counts only while it is connected.
func (r runnerFacade) SetConnected(isConnected bool) {
	r.inbox.markActive()
	r.inbox.isDisconnected.Store(!isConnected)
}

// Endpoint implements [outage.Client].
func (r runnerFacade) Endpoint() outage.Endpoint { return r.inbox.endpoint }

// External implements [source.External].
func (runnerFacade) External() {}

// MaxAhead is called by package source.
func (r runnerFacade) MaxAhead() time.Duration { return r.inbox.receiver.MaxAhead }

// Refused records that a sender was told to retry. Package httpio calls it too.
func (r runnerFacade) Refused() { r.inbox.lastRefusedNanos.Store(r.inbox.now().UnixNano()) }

// DeclareMetrics is called by [message.Read].
func (r runnerFacade) DeclareMetrics(p *model.Pipeline) {
	r.inbox.reusedIDs.Store(new(metric.NewCounter(p, "inbox_reused_ids")))
}

// ReadSideEffects implements [source.SideEffecting]. It reports no side effects, because only the inbox's [Receiver]
// has any, and the runner enables or disables the Receiver through Attach.
func (runnerFacade) ReadSideEffects() string { return "" }

func (r runnerFacade) Attach(ctx context.Context, log msglog.Log, receive bool) (detach func(), err error) {
	in, stop := r.inbox, func() {}
	known := newRecentIDs(in.opts.DeduplicateFor, byID)
	if !in.attached.CompareAndSwap(nil, &attachedLog{Log: log, acceptsMessages: receive, knownIDs: known}) {
		return nil, errors.New("the inbox is in use by another job; create one for each job")
	}
	if receive && in.receiver.Listen != nil {
		if stop, err = in.receiver.Listen(ctx, in); err != nil {
			in.attached.Store(nil)
			return nil, err
		}
	}
	return func() {
		stop()
		in.attached.Store(nil)
	}, nil
}

func (r runnerFacade) Acknowledge(ctx context.Context, left []source.Split) error {
	for _, s := range left {
		log, p, err := r.inbox.resolvePosition(ctx, s)
		if err == nil {
			err = log.Release(ctx, p.Position)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Open implements [source.Source].
func (in *Inbox) Open(ctx context.Context, s source.Split) (source.Reader[message.Message], error) {
	if feed := scripted.FeedOf(ctx); feed != nil {
		return in.openScripted(feed, s)
	}
	log, p, err := in.resolvePosition(ctx, s)
	if err != nil {
		return nil, err
	}
	requestedAt := in.now()
	_, end, err := log.Bounds(ctx)
	if err != nil {
		return nil, err
	}
	cursor, err := log.Open(ctx, p.Position)
	if err != nil {
		return nil, err
	}
	r := &reader{inbox: in, log: log, cursor: cursor, position: p, endOffset: end, initialEndOffset: end, pollInterval: 10 * time.Millisecond, recentIDs: newRecentIDs(in.opts.DeduplicateFor, in.opts.identity())}
	if _, isLocal := log.Log.(localLog); !isLocal {
		r.remoteEnd = newEndWatch(ctx, log, in.now, endSighting{end, requestedAt})
	}
	if end > 0 { // senders are retrying what they could not deliver while the job was down
		runnerFacade{in}.Refused()
	}
	if log.acceptsMessages && in.receiver.Consume != nil {
		r.consume(ctx, in)
	}
	return r, nil
}

// A reader emits the messages of a log, except for duplicates.
type reader struct {
	inbox            *Inbox
	log              *attachedLog
	cursor           msglog.Cursor
	position         position
	endOffset        int64 // the last known end of the log
	initialEndOffset int64
	backlogEndOffset int64
	pollInterval     time.Duration
	recentIDs        recentIDs
	remoteEnd        *endWatch // nil for a localLog

	entries []msglog.Entry // polled, and not yet fully emitted
	// decoder holds the remaining messages of entries[0], once the reader has begun to emit them.
	decoder messageDecoder
	message message.Message

	cancelConsume context.CancelFunc // nil without a Consume function
	consumeDone   chan struct{}      // closed when Consume has returned
	consumeErr    error              // the result of Consume
}

func (r *reader) consume(ctx context.Context, in *Inbox) {
	ctx, r.cancelConsume = context.WithCancel(context.WithoutCancel(ctx))
	r.consumeDone = make(chan struct{})
	in.markActive()
	go func() {
		defer close(r.consumeDone)
		defer func() {
			if p := recover(); p != nil {
				r.consumeErr = fmt.Errorf("panic: %v", p)
			}
		}()
		r.consumeErr = cmp.Or(in.receiver.Consume(ctx, in), errors.New("the Consume function returned before the job ended"))
	}()
}

func (r *reader) Read(ctx context.Context, limit int, emit func(*message.Message, model.Timestamp)) (source.Status, error) {
	select {
	case <-r.consumeDone:
		err := fmt.Errorf("receiving messages: %w", r.consumeErr)
		if _, end, failed := r.log.Bounds(ctx); failed == nil && end == 0 {
			err = transforms.Permanent(err)
		}
		return source.Status{}, err
	default:
	}
	if len(r.entries) == 0 {
		entries, end, err := r.cursor.Poll()
		if r.entries, r.endOffset = entries, max(r.endOffset, end); err != nil || len(entries) == 0 {
			return source.Status{ResumeAfter: r.pollInterval}, err
		}
	}
	for limit > 0 && len(r.entries) > 0 {
		e := &r.entries[0]
		if r.decoder.rest == nil {
			if err := r.beginLogEntry(e); err != nil {
				return source.Status{}, err
			}
		}
		for ; limit > 0 && len(r.decoder.rest) > 0; limit-- {
			if err := r.decoder.next(); err != nil {
				return source.Status{}, fmt.Errorf("offset %d: %w", e.Offset, err)
			}
			if r.message = r.decoder.current; r.message.Time.IsZero() {
				r.message.Time = e.Time.Time()
			}
			r.position.emitted++
			emit(&r.message, model.TimestampOf(r.message.Time))
		}
		if len(r.decoder.rest) == 0 {
			if e.Offset >= r.position.Next {
				r.position.Position, r.position.emitted = msglog.Position{IDs: r.recentIDs.oldestOffset(e.Next), Next: e.Next}, 0
			}
			r.entries, r.decoder = r.entries[1:], messageDecoder{}
		}
	}
	return source.Status{}, nil
}

// beginLogEntry prepares to emit the messages of log entry e. It skips the messages if e is a duplicate, or if e was
// already processed and is being reread only to rebuild the set of recent IDs.
func (r *reader) beginLogEntry(e *msglog.Entry) error {
	if r.inbox.receiver.RejectReusedIDs && e.Offset < r.initialEndOffset && e.Offset >= r.log.scannedOffset.Load() {
		r.log.scannedOffset.Store(e.Offset + 1)
		r.log.remember(e)
	}
	duplicate, reused := r.recentIDs.add(e)
	// An entry that was partly emitted before a restart is completed even if DeduplicateFor has changed.
	if e.Offset < r.position.Next || duplicate && r.position.emitted == 0 {
		if reused && e.Offset >= r.position.Next {
			r.inbox.countReusedID()
		}
		return nil
	}
	r.decoder.rest = e.Data
	for range r.position.emitted {
		if len(r.decoder.rest) == 0 || r.decoder.next() != nil {
			return fmt.Errorf("offset %d: %w", e.Offset, msglog.ErrCorrupt)
		}
	}
	return nil
}

func (r *reader) Position() source.Split {
	r.cursor.Reported(r.position.Position)
	return r.position.toSplit()
}

func (*reader) Watermark() model.Timestamp { return model.MinTimestamp }

// Progress is in bytes on the direct runner, and in records on the Kafka runner.
func (r *reader) Progress() source.Progress {
	return source.Progress{Done: r.position.Next, Total: max(r.endOffset, r.position.Next)}
}

// WakeBy implements [source.Waking]. The reader still polls, to notice a failure of Consume.
func (r *reader) WakeBy(wake func()) {
	if r.cursor.WakeBy(wake) {
		r.pollInterval = 200 * time.Millisecond
	}
}

// MarkBacklog implements [source.Backlogged]. It marks the end of the backlog that a drain must read.
func (r *reader) MarkBacklog(ctx context.Context) (err error) {
	_, r.backlogEndOffset, err = r.log.Bounds(ctx)
	return err
}

// BacklogRead implements [source.Backlogged]. It reports whether the backlog marked by MarkBacklog has been read.
func (r *reader) BacklogRead() bool { return r.position.Next >= r.backlogEndOffset }

func (r *reader) Close() error {
	if r.cancelConsume != nil {
		r.cancelConsume()
		<-r.consumeDone
	}
	if r.remoteEnd != nil {
		r.remoteEnd.stop()
	}
	return r.cursor.Close()
}
