package natsio

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model/source"
)

// Options configure a [Source].
type Options struct {
	Server Server
	// Stream is the name of an existing stream with the retention policy "limits".
	Stream string
	// Subjects, if set, selects the messages that match any of these filters, such as "sensors.*.temperature". The
	// source filters after receiving, because a server-side filter would hide removed messages.
	Subjects []string
	// Latest makes a new job start after the newest message instead of at the oldest.
	Latest bool
	// ToEnd makes the input bounded: the stream is read up to its last message at the job's first start.
	ToEnd bool
	// SkipRemoved logs a warning instead of failing the job if messages were removed before they were read.
	SkipRemoved bool
}

// Source returns a source of a stream's messages, with one split. It is unbounded unless ToEnd is set. Decode the
// messages with [message.Read]. A message's Topic is its subject, its ID is its sequence number, and its Time is
// when the server stored it.
//
// Reading fails with [source.ErrChanged] if unread messages were removed, or if the stream was recreated or has lost
// messages that were already read.
//
// Messages that expire between the job's first start and its first read cause a warning, if both happen in one
// process. If the stream already had n deleted messages at the start, the source ignores the first n missing sequence
// numbers in that backlog. A further removal can then be reported late. It can be missed only after such an expiry,
// whose warning gives n.
//
// If retention or a purge has trimmed a filtered mirror past the job's position, the source checks the origin stream,
// with STREAM.INFO and STREAM.MSG.GET. Unless SkipRemoved is set, the job fails if the origin cannot prove that no
// matching message was lost.
//
// On NATS 2.9 to 2.11, a restart, an update of the stream and another restart change its creation time. The source
// accepts a new creation time if the stream has an older message, or if the last message read is newer. Otherwise, once
// that message is gone, the stream looks like a recreated one, and the job fails. If you then rename the transform, no
// message is repeated, provided that the stream was not recreated and retention has removed all messages that were
// read.
//
// Cost: the source buffers 512 messages, plus 4 MiB or twice the server's maximum payload.
func Source(opts Options) source.Source[message.Message] {
	opts.Subjects = slices.Compact(slices.Sorted(slices.Values(opts.Subjects)))
	return &stream{Options: opts}
}

type stream struct {
	Options
	// initialFirstSequence is the oldest message at the first start, or 0 if there was none, or another process saw it.
	initialFirstSequence atomic.Uint64
}

// External implements [source.External].
func (*stream) External() {}

func (s *stream) Bounded() bool  { return s.ToEnd }
func (s *stream) Tails() bool    { return s.Latest }
func (s *stream) String() string { return "NATS stream " + s.Stream }

// Describe omits the URL, which may change while the stream remains the same. A different stream is detected from the
// checkpointed position instead.
func (s *stream) Describe() string {
	text := s.String()
	if len(s.Subjects) > 0 {
		text += ", subjects " + strings.Join(s.Subjects, " ")
	}
	if s.ToEnd {
		text += ", to its end"
	}
	return text
}

func (s *stream) Validate() error {
	if err := s.Server.validate(); err != nil {
		return fmt.Errorf("natsio: %w", err)
	}
	if s.Stream == "" || strings.ContainsAny(s.Stream, ".*>/\\ \t\r\n") {
		return fmt.Errorf("natsio: Stream is %q; set it to the name of a stream, and put subjects in Subjects", s.Stream)
	}
	if s.Latest && s.ToEnd {
		return errors.New("natsio: both Latest and ToEnd are set, so nothing would be read; set only one")
	}
	for _, filter := range s.Subjects {
		if !validSubject(filter, true) {
			return fmt.Errorf(`natsio: invalid subject filter %q; use a form such as "sensors.*.temperature" or "sensors.>"`, filter)
		}
	}
	return nil
}

func (s *stream) matchesSubjects(subject string) bool {
	return len(s.Subjects) == 0 || slices.ContainsFunc(s.Subjects, func(filter string) bool { return subjectMatchesFilter(filter, subject) })
}

func (s *stream) wrapError(err error) error {
	return fmt.Errorf("natsio: stream %s: %w", s.Stream, err)
}

// A position is the checkpointed progress from which a reader resumes.
type position struct {
	streamCreatedNanos int64  // the stream's creation time, in nanoseconds
	lastReadSequence   uint64 // the last sequence number that was processed; 0 starts at the oldest message
	lastStoredAtNanos  int64  // the timestamp of that message, or 0 if unknown
	// Sequence numbers that were already missing when the job first started do not count as lost messages.
	// initialLastSequence is the stream's last sequence number at that time. remainingAllowedGaps is how many more of
	// the numbers up to that one may be missing. With ToEnd, reading ends at initialLastSequence.
	initialLastSequence, remainingAllowedGaps uint64
}

const positionFormat = "nats 1 %d %d %d %d %d"

func parsePosition(b []byte) (p position, err error) {
	_, err = fmt.Sscanf(string(b), positionFormat, &p.streamCreatedNanos, &p.lastReadSequence, &p.lastStoredAtNanos, &p.initialLastSequence, &p.remainingAllowedGaps)
	return p, err
}

func (p position) toSplit() source.Split {
	return source.Split{ID: "stream", Position: fmt.Appendf(nil, positionFormat, p.streamCreatedNanos, p.lastReadSequence, p.lastStoredAtNanos, p.initialLastSequence, p.remainingAllowedGaps)}
}

// skipMissingSequences advances p over missing sequence numbers, up to and including the given one. It returns how many
// of them are lost messages, as opposed to gaps that predate the job.
func (p *position) skipMissingSequences(last uint64) (lost uint64) {
	lost = last - p.lastReadSequence
	if p.lastReadSequence < p.initialLastSequence {
		old := min(last, p.initialLastSequence) - p.lastReadSequence
		if p.lastReadSequence > 0 {
			old = min(old, p.remainingAllowedGaps)
			p.remainingAllowedGaps -= old
		}
		lost -= old
	}
	p.lastReadSequence, p.lastStoredAtNanos = last, 0
	return lost
}

// connectAndLookUp connects and fetches the stream's state. Unless it fails, the caller must close the connection.
func (s *stream) connectAndLookUp(ctx context.Context) (jetstream.JetStream, jetstream.Stream, error) {
	js, err := s.Server.connect()
	if err != nil {
		return nil, nil, fmt.Errorf("connecting: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	st, err := js.Stream(ctx, s.Stream)
	err = markOutage(js.Conn(), err)
	if err == nil && st.CachedInfo().Config.Retention != jetstream.LimitsPolicy {
		err = fmt.Errorf("the retention policy is %v, which deletes messages on delivery, so they cannot be replayed; "+
			"read a stream with the policy Limits that has this one as its source", st.CachedInfo().Config.Retention)
	}
	if err != nil {
		js.Conn().Close()
		return nil, nil, err
	}
	return js, st, nil
}

// requireLeader returns an error if the stream had no leader, because a lagging replica may then have supplied info.
func requireLeader(info *jetstream.StreamInfo) error {
	if c := info.Cluster; c != nil && c.Leader == "" && len(c.Replicas) > 0 {
		return outage.MarkIf(true, errors.New("the stream has no leader; check that a majority of its replicas is running"))
	}
	return nil
}

// fetchInfo returns the stream's state as its leader reports it.
func (s *stream) fetchInfo(ctx context.Context) (*jetstream.StreamInfo, error) {
	js, st, err := s.connectAndLookUp(ctx)
	if err != nil {
		return nil, s.wrapError(err)
	}
	js.Conn().Close()
	if err := requireLeader(st.CachedInfo()); err != nil {
		return nil, s.wrapError(err)
	}
	return st.CachedInfo(), nil
}

func (s *stream) Splits(ctx context.Context, _ int) ([]source.Split, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	info, err := s.fetchInfo(ctx)
	if err != nil {
		return nil, err
	}
	p := position{streamCreatedNanos: info.Created.UnixNano(), initialLastSequence: info.State.LastSeq, remainingAllowedGaps: uint64(max(info.State.NumDeleted, 0))}
	if info.State.Msgs > 0 {
		s.initialFirstSequence.Store(info.State.FirstSeq)
	}
	if s.Latest {
		p.lastReadSequence, p.remainingAllowedGaps = p.initialLastSequence, 0
	}
	return []source.Split{p.toSplit()}, nil
}

func (s *stream) Open(ctx context.Context, split source.Split) (source.Reader[message.Message], error) {
	p, err := parsePosition(split.Position)
	if err != nil {
		return nil, s.wrapError(fmt.Errorf("%w: the position %.48q was not written by natsio; use the source that wrote it, or rename the transform", source.ErrChanged, split.Position))
	}
	f, err := startFetcher(ctx, s, p)
	if err != nil {
		return nil, s.wrapError(err)
	}
	p.streamCreatedNanos = f.streamCreatedNanos.Load()
	return &reader{stream: s, fetcher: f, pos: p}, nil
}
