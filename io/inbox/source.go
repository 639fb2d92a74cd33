package inbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// A position is the point in the log at which a reader resumes.
type position struct {
	location string
	msglog.Position
	// emitted is the number of messages of the log entry at Next that were already emitted.
	emitted int
}

const positionFormat = "inbox 1 %q %d %d %d"

func (p position) toSplit() source.Split {
	return source.Split{ID: "inbox", Position: fmt.Appendf(nil, positionFormat, p.location, p.IDs, p.Next, p.emitted)}
}

// resolvePosition returns the attached log and the position of s in it.
func (in *Inbox) resolvePosition(s source.Split) (log *attachedLog, p position, err error) {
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
	log := in.attached.Load()
	if log == nil {
		return nil, errDetached
	}
	first, _, err := log.Bounds(ctx)
	if err != nil {
		return nil, err
	}
	return []source.Split{position{location: log.Location(), Position: msglog.Position{IDs: first, Next: first}}.toSplit()}, nil
}

// Unwrap lets [source.As] find the methods that only runners call.
func (in *Inbox) Unwrap() any { return runnerFacade{in} }

type runnerFacade struct{ in *Inbox }

func (r runnerFacade) Log() (name string, maxBytes int64) { return r.in.opts.Name, r.in.opts.MaxBytes }
func (r runnerFacade) Duplicates() string                 { return r.in.receiver.Duplicates }
func (runnerFacade) Acknowledges() bool                   { return true }
func (runnerFacade) Replayable() bool                     { return true }

// ReadSideEffects implements [source.SideEffecting]. It reports no side effects, because only the inbox's [Receiver]
// has any, and the runner enables or disables the Receiver through Attach.
func (runnerFacade) ReadSideEffects() string { return "" }

func (r runnerFacade) Attach(ctx context.Context, log msglog.Log, receive bool) (detach func(), err error) {
	in, stop := r.in, func() {}
	if !in.attached.CompareAndSwap(nil, &attachedLog{log, receive}) {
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
		log, p, err := r.in.resolvePosition(s)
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
	log, p, err := in.resolvePosition(s)
	if err != nil {
		return nil, err
	}
	_, end, err := log.Bounds(ctx)
	if err != nil {
		return nil, err
	}
	cursor, err := log.Open(ctx, p.Position)
	if err != nil {
		return nil, err
	}
	r := &reader{in: in, log: log, cursor: cursor, at: p, end: end, poll: 10 * time.Millisecond, seen: recentIDs{period: in.opts.DeduplicateFor, counts: map[idHash]uint32{}}}
	if log.receive && in.receiver.Consume != nil {
		r.consume(ctx, in)
	}
	return r, nil
}

// A reader emits the messages of a log, except for duplicates.
type reader struct {
	in      *Inbox
	log     msglog.Log
	cursor  msglog.Cursor
	at      position
	end     int64 // the last known end of the log
	backlog int64
	poll    time.Duration
	seen    recentIDs

	entries []msglog.Entry // polled, and not yet fully emitted
	// unpacker holds the remaining messages of entries[0], once the reader has begun to emit them.
	unpacker messageDecoder
	message  message.Message

	stop  context.CancelFunc // nil without a Consume function
	ended chan struct{}      // closed when Consume has returned
	err   error              // the result of Consume
}

func (r *reader) consume(ctx context.Context, in *Inbox) {
	ctx, r.stop = context.WithCancel(context.WithoutCancel(ctx))
	r.ended = make(chan struct{})
	in.lastActiveNanos.Store(in.now().UnixNano())
	go func() {
		defer close(r.ended)
		defer func() {
			if p := recover(); p != nil {
				r.err = fmt.Errorf("panic: %v", p)
			}
		}()
		r.err = cmp.Or(in.receiver.Consume(ctx, in), errors.New("the Consume function returned before the job ended"))
	}()
}

func (r *reader) Read(ctx context.Context, limit int, emit func(*message.Message, model.Timestamp)) (source.Status, error) {
	select {
	case <-r.ended:
		err := fmt.Errorf("receiving messages: %w", r.err)
		if _, end, failed := r.log.Bounds(ctx); failed == nil && end == 0 {
			err = transforms.Permanent(err)
		}
		return source.Status{}, err
	default:
	}
	if len(r.entries) == 0 {
		entries, end, err := r.cursor.Poll()
		if r.entries, r.end = entries, max(r.end, end); err != nil || len(entries) == 0 {
			return source.Status{ResumeAfter: r.poll}, err
		}
	}
	for limit > 0 && len(r.entries) > 0 {
		e := &r.entries[0]
		if r.unpacker.rest == nil {
			if err := r.beginLogEntry(e); err != nil {
				return source.Status{}, err
			}
		}
		for ; limit > 0 && len(r.unpacker.rest) > 0; limit-- {
			if err := r.unpacker.next(); err != nil {
				return source.Status{}, fmt.Errorf("offset %d: %w", e.Offset, err)
			}
			if r.message = r.unpacker.last; r.message.Time.IsZero() {
				r.message.Time = e.Time.Time()
			}
			r.at.emitted++
			emit(&r.message, model.TimestampOf(r.message.Time))
		}
		if len(r.unpacker.rest) == 0 {
			if e.Offset >= r.at.Next {
				r.at.Position, r.at.emitted = msglog.Position{IDs: r.seen.oldestOffset(e.Next), Next: e.Next}, 0
			}
			r.entries, r.unpacker = r.entries[1:], messageDecoder{}
		}
	}
	return source.Status{}, nil
}

// beginLogEntry prepares to emit the messages of log entry e. It skips the messages if e is a duplicate, or if e was
// already processed and is being reread only to rebuild the set of recent IDs.
func (r *reader) beginLogEntry(e *msglog.Entry) error {
	// An entry that was partly emitted before a restart is completed even if DeduplicateFor has changed.
	if duplicate := r.seen.add(e); e.Offset < r.at.Next || duplicate && r.at.emitted == 0 {
		return nil
	}
	r.unpacker.rest = e.Data
	for range r.at.emitted {
		if len(r.unpacker.rest) == 0 || r.unpacker.next() != nil {
			return fmt.Errorf("offset %d: %w", e.Offset, msglog.ErrCorrupt)
		}
	}
	return nil
}

func (r *reader) Position() source.Split {
	r.cursor.Reported(r.at.Position)
	return r.at.toSplit()
}

func (*reader) Watermark() model.Timestamp { return model.MinTimestamp }

// Progress is in bytes on the direct runner, and in records on the Kafka runner.
func (r *reader) Progress() source.Progress {
	return source.Progress{Done: r.at.Next, Total: max(r.end, r.at.Next)}
}

// WakeBy implements [source.Waking]. The reader still polls, to notice a failure of Consume.
func (r *reader) WakeBy(wake func()) {
	if r.cursor.WakeBy(wake) {
		r.poll = 200 * time.Millisecond
	}
}

// MarkBacklog implements [source.Backlogged]. It marks the end of the backlog that a drain must read.
func (r *reader) MarkBacklog(ctx context.Context) (err error) {
	_, r.backlog, err = r.log.Bounds(ctx)
	return err
}

// BacklogRead implements [source.Backlogged]. It reports whether the backlog marked by MarkBacklog has been read.
func (r *reader) BacklogRead() bool { return r.at.Next >= r.backlog }

// queueQuietFor is how long a queue must deliver nothing to count as empty.
const queueQuietFor = 5 * time.Second

// CaughtUp implements [source.CaughtUp]. An empty inbox is not enough, because the external queue that feeds it may
// still hold messages. After downtime, the watermark must not advance with the wall clock until that queue has
// delivered its backlog.
func (r *reader) CaughtUp() (ago time.Duration, known bool) {
	quiet := r.stop == nil || r.in.now().Sub(time.Unix(0, r.in.lastActiveNanos.Load())) >= queueQuietFor
	return 0, quiet && r.at.Next >= r.end
}

func (r *reader) Close() error {
	if r.stop != nil {
		r.stop()
		<-r.ended
	}
	return r.cursor.Close()
}
