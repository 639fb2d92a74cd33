package natsio

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A reader emits the deliveries of a fetcher, and checks that their sequence numbers are consecutive.
type reader struct {
	stream             *stream
	fetcher            *fetcher
	pos                position
	backlogEndSequence uint64
	message            message.Message
	err                error // permanent, because the delivery that caused the error was consumed
}

func (r *reader) Read(ctx context.Context, limit int, emit func(*message.Message, model.Timestamp)) (source.Status, error) {
	emitted := 0
	// Limit the messages examined, not only those emitted, so that Read returns promptly if the subject filters reject
	// most messages.
	for received := 0; r.err == nil && !r.atEnd() && emitted < limit && received < limit+prefetchMessages; received++ {
		d, ok := r.nextDelivery(ctx, emitted == 0)
		if !ok {
			break
		}
		if r.advancePosition(ctx, d) && r.stream.matchesSubjects(d.msg.Subject) {
			r.message = message.Message{ID: strconv.FormatUint(d.sequence, 10), Topic: d.msg.Subject, Data: d.msg.Data, Time: time.Unix(0, d.storedAtNanos).UTC()}
			if headers := d.msg.Header; len(headers) > 0 {
				r.message.Attributes = make(map[string]string, len(headers))
				for name, values := range headers {
					r.message.Attributes[name] = strings.Join(values, ", ")
				}
			}
			emit(&r.message, model.TimestampOf(r.message.Time))
			emitted++
		}
	}
	switch {
	case r.err != nil:
		return source.Status{}, r.stream.wrapError(r.err)
	case r.atEnd():
		return source.Status{Done: true}, nil
	case emitted > 0:
		return source.Status{}, nil
	case len(r.fetcher.deliveries) > 0:
		return source.Status{ResumeAfter: time.Microsecond}, nil
	case r.fetcher.wake.Load() != nil:
		return source.Status{ResumeAfter: 200 * time.Millisecond}, nil
	}
	return source.Status{ResumeAfter: 10 * time.Millisecond}, nil
}

// atEnd reports whether a source with ToEnd has read its last message.
func (r *reader) atEnd() bool {
	return r.stream.ToEnd && r.pos.lastReadSequence >= r.pos.initialLastSequence
}

// nextDelivery returns the next delivery. If wait is set, it waits briefly for a message that is known to exist.
func (r *reader) nextDelivery(ctx context.Context, wait bool) (d delivery, ok bool) {
	f, open := r.fetcher, true
	if len(f.deliveries) == 0 {
		f.needsWake.Store(true) // before the last attempt, so that no notification is missed
	}
	select {
	case d, open = <-f.deliveries:
	default:
		if !wait || r.pos.lastReadSequence >= f.lastStreamSequence.Load() || !f.connected.Load() {
			return d, false
		}
		select {
		case d, open = <-f.deliveries:
		case <-ctx.Done():
			return d, false
		case <-time.After(streamPollInterval):
			return d, false
		}
	}
	if !open {
		r.err = f.err
	}
	f.budget.Release(d.size())
	return d, open
}

// advancePosition moves the position past d, and reports whether d is a new message.
func (r *reader) advancePosition(ctx context.Context, d delivery) bool {
	if d.sequence <= r.pos.lastReadSequence {
		return false
	}
	if end := r.pos.initialLastSequence; r.stream.ToEnd && d.sequence > end { // the last messages of the input were removed
		d = delivery{sequence: end, filteredGap: d.filteredGap}
	}
	at, missing := r.pos, d.sequence
	if d.msg != nil {
		missing--
	}
	lost := at.skipMissingSequences(missing)
	// A new mirror can be empty when the job starts, and then copy an origin that is already trimmed. A first message that
	// is older than the stream shows that the gap predates the job.
	predatesJob := r.pos.lastReadSequence == 0 && r.fetcher.mirror.Load() && d.msg != nil && d.storedAtNanos < r.pos.streamCreatedNanos
	if d.filteredGap || predatesJob {
		lost = 0
	}
	if lost > 0 && !r.stream.SkipRemoved && r.fetcher.filteredMirror.Load() && r.stream.originExplainsGap(ctx, r.pos, missing) {
		lost = 0
	}
	if r.stream.SkipRemoved {
		r.warnOfSkippedMessages(ctx, lost, missing)
	} else if lost > 0 && r.fetcher.filteredMirror.Load() {
		r.err = fmt.Errorf("%w: retention or a purge trimmed this filtered mirror past the job's position, so messages among the sequence numbers %d to %d may be lost, "+
			"and its origin does not rule that out or cannot be read; to accept that, set Options.SkipRemoved", source.ErrChanged, r.pos.lastReadSequence+1, missing)
		return false
	} else if lost > 0 {
		r.err = fmt.Errorf("%w: %s removed before being read, by retention, a purge or a delete (sequence numbers %d to %d are missing); "+
			"to accept the loss, set Options.SkipRemoved", source.ErrChanged, plural.Format(int(lost), "message"), r.pos.lastReadSequence+1, missing)
		return false
	}
	if r.pos.lastReadSequence == 0 {
		r.warnOfTrimmedBacklog(ctx, missing)
	}
	r.pos = at
	r.pos.streamCreatedNanos = r.fetcher.streamCreatedNanos.Load()
	r.pos.lastReadSequence, r.pos.lastStoredAtNanos = d.sequence, d.storedAtNanos
	return d.msg != nil
}

// warnOfTrimmedBacklog warns if the first read skips messages that existed at the first start. That is not an error,
// because a job could otherwise never start on a stream that is at its limit.
func (r *reader) warnOfTrimmedBacklog(ctx context.Context, lastMissing uint64) {
	if first := r.stream.initialFirstSequence.Load(); first > 0 && lastMissing >= first {
		warncode.MessagesRemoved.Report(ctx, r.stream.Stream).Warn("the oldest messages were removed between the start of the job and its first read", "stream", r.stream.Stream,
			"from", first, "to", lastMissing, "further removals that may go unreported", r.pos.remainingAllowedGaps)
	}
}

func (r *reader) warnOfSkippedMessages(ctx context.Context, count, lastMissing uint64) {
	if count == 0 {
		return
	}
	log := warncode.MessagesRemoved.Report(ctx, r.stream.Stream, strconv.FormatUint(lastMissing, 10))
	log.Warn("skipped messages that were removed before being read", "stream", r.stream.Stream, "messages", count, "sequence", lastMissing)
}

func (r *reader) Position() source.Split   { return r.pos.toSplit() }
func (*reader) Watermark() model.Timestamp { return model.MinTimestamp }

// Progress is measured in sequence numbers.
func (r *reader) Progress() source.Progress {
	if r.stream.ToEnd {
		return source.Progress{Done: int64(r.pos.lastReadSequence), Total: int64(r.pos.initialLastSequence)}
	}
	return source.Progress{Done: int64(r.pos.lastReadSequence), Total: int64(max(r.pos.lastReadSequence, r.fetcher.lastStreamSequence.Load()))}
}

// WakeBy implements [source.Waking]: it registers the callback that signals new messages. The reader still polls, to
// notice a failure of the fetcher.
func (r *reader) WakeBy(wake func()) { r.fetcher.wake.Store(&wake) }

// MarkBacklog implements [source.Backlogged]. It marks the current end of the stream, up to which a drain reads.
func (r *reader) MarkBacklog(ctx context.Context) error {
	info, err := r.stream.fetchInfo(ctx)
	if err == nil {
		r.backlogEndSequence = info.State.LastSeq
	}
	return err
}

// BacklogRead implements [source.Backlogged]. It reports whether the reader has reached the mark set by MarkBacklog.
func (r *reader) BacklogRead() bool { return r.pos.lastReadSequence >= r.backlogEndSequence }

// CaughtUp implements [source.CaughtUp]. It returns how long ago the reader was known to have no unread messages.
func (r *reader) CaughtUp() (ago time.Duration, known bool) {
	return time.Since(*r.fetcher.lastPolledAt.Load()), r.pos.lastReadSequence >= r.fetcher.lastStreamSequence.Load()
}

func (r *reader) Close() error {
	r.fetcher.close()
	return nil
}
