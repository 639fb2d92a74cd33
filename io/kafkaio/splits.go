package kafkaio

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A partitionCursor is a partition and its unread offset range [next, end).
type partitionCursor struct {
	topic     string
	partition int32
	// id is the topic ID, which distinguishes a recreated topic from its predecessor. It is zero if the broker has
	// no topic IDs.
	id kadm.TopicID
	// startOffset is the offset at which reading began. Progress is measured from that offset.
	startOffset, next int64
	end               int64 // unbounded if negative
	// leaderEpoch is the leader epoch of the last record, or -1. The client uses it to detect log truncation, even if the
	// log has grown since.
	leaderEpoch int32
}

// positionFormat is the stored encoding of a partitionCursor; the topic and partition are in the split ID. Format 1 has no
// epoch.
const (
	positionFormat   = "kafka 2 %s %d %d %d %d"
	positionFormatV1 = "kafka 1 %s %d %d %d"
)

func (p partitionCursor) splitID() string { return p.topic + "/" + strconv.Itoa(int(p.partition)) }

func (p partitionCursor) toSplit() source.Split {
	s := source.Split{
		ID:       p.splitID(),
		Position: fmt.Appendf(nil, positionFormat, hex.EncodeToString(p.id[:]), p.startOffset, p.next, p.end, p.leaderEpoch),
	}
	if p.end >= 0 {
		s.Size = p.end - p.next
	}
	return s
}

func decodePartitionCursor(s source.Split) (p partitionCursor, err error) {
	slash := strings.LastIndexByte(s.ID, '/')
	number := -1
	if slash > 0 {
		if n, err := strconv.ParseInt(s.ID[slash+1:], 10, 32); err == nil {
			number = int(n)
		}
	}
	var id string
	if _, err = fmt.Sscanf(string(s.Position), positionFormat, &id, &p.startOffset, &p.next, &p.end, &p.leaderEpoch); err != nil {
		p.leaderEpoch = -1
		_, err = fmt.Sscanf(string(s.Position), positionFormatV1, &id, &p.startOffset, &p.next, &p.end)
	}
	n := 0
	if err == nil {
		n, err = hex.Decode(p.id[:], []byte(id[:min(len(id), 2*len(p.id))]))
	}
	if err != nil || n != len(p.id) || number < 0 || p.startOffset < 0 || p.next < p.startOffset || p.end >= 0 && p.next > p.end {
		return p, fmt.Errorf("kafkaio: split %q with position %.60q is not a Kafka partition; use the source that the checkpoint was taken with, or start without the checkpoint", s.ID, s.Position)
	}
	p.topic, p.partition = s.ID[:slash], int32(number)
	return p, nil
}

// Splits implements source.Source. It returns one split per partition and ignores the hint.
func (s *topicSource) Splits(ctx context.Context, _ int) ([]source.Split, error) {
	if feed := scripted.FeedOf(ctx); feed != nil {
		return feed.Splits(), nil
	}
	if err := s.Validate(); err != nil {
		return nil, err
	}
	var splits []source.Split
	err := s.retryStaleMetadata(ctx, s.isMissingOnReachableBrokers, func() (err error) {
		splits, err = s.listNewSplits(ctx, s.Start, func(string) bool { return false })
		if err == nil && s.RefreshEvery() == 0 && len(s.Partitions) == 0 { // partitions missed now would never be discovered later
			err = s.checkAllPartitionsListed(ctx, splits)
		}
		return err
	})
	if err == nil && len(splits) == 0 {
		err = fmt.Errorf("kafkaio: no topic matches %q; check the pattern, and whether the user may DESCRIBE the topics", s.Pattern)
	}
	return splits, err
}

// listNewSplits returns a split for each partition that is not yet known. Each split begins at the given start
// position.
func (s *topicSource) listNewSplits(ctx context.Context, start Start, known func(id string) bool) ([]source.Split, error) {
	cl, err := s.newCheckedClient(ctx)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	admin := kadm.NewClient(cl)
	deleted := func(topic string) bool { return s.OnGap != GapFails && known(partitionCursor{topic: topic}.splitID()) }
	cursors, err := s.listPartitions(ctx, admin, deleted)
	if err != nil {
		return nil, err
	}
	s.failRecreatedTopics(cursors)
	cursors = slices.DeleteFunc(cursors, func(p partitionCursor) bool { return known(p.splitID()) })
	if len(cursors) == 0 {
		return nil, nil
	}
	if err := s.resolveOffsets(ctx, admin, cursors, start); err != nil {
		return nil, err
	}
	splits := make([]source.Split, len(cursors))
	for i, p := range cursors {
		splits[i] = p.toSplit()
	}
	return splits, nil
}

// listPartitions lists the partitions to be read, in order. A missing topic is an error, unless the callback reports
// that the topic was deleted and may be skipped.
func (s *topicSource) listPartitions(ctx context.Context, admin *kadm.Client, deleted func(topic string) bool) (cursors []partitionCursor, err error) {
	names := slices.Clone(s.Topics)
	for t := range s.Partitions {
		names = append(names, t)
	}
	topics, err := admin.ListTopics(ctx, names...)
	if err != nil {
		return nil, s.withRemedy(err)
	}
	pattern, err := s.topicPattern()
	if err != nil {
		return nil, err
	}
	for _, t := range topics.Sorted() {
		if s.Pattern != "" && !pattern.MatchString(t.Topic) {
			continue
		}
		if isUnknownTopic(t.Err) && deleted(t.Topic) {
			continue
		}
		if t.Err != nil {
			return nil, wrapUnknownPartition(t.Topic, 0, fmt.Errorf("topic %q: %w", t.Topic, s.withRemedy(t.Err)))
		}
		for _, p := range t.Partitions.Sorted() {
			if chosen := s.Partitions[t.Topic]; chosen == nil || slices.Contains(chosen, p.Partition) {
				cursors = append(cursors, partitionCursor{topic: t.Topic, partition: p.Partition, id: t.ID, end: -1, leaderEpoch: -1})
			}
		}
		for _, chosen := range s.Partitions[t.Topic] {
			if _, ok := t.Partitions[chosen]; !ok {
				return nil, &unknownPartitionError{topic: t.Topic, partition: chosen, error: fmt.Errorf("kafkaio: topic %q has no partition %d: it has %d, numbered from 0", t.Topic, chosen, len(t.Partitions))}
			}
		}
	}
	return cursors, nil
}

// resolveOffsets sets the start offset of each partition and, for a bounded source, its end offset.
func (s *topicSource) resolveOffsets(ctx context.Context, admin *kadm.Client, cursors []partitionCursor, start Start) error {
	topics := topicsOf(cursors)
	earliest, err := listOffsets(ctx, func() (kadm.ListedOffsets, error) { return admin.ListStartOffsets(ctx, topics...) })
	if err != nil {
		return wrapUnknownPartition(topics[0], 0, s.withRemedy(err))
	}
	latest, err := s.listEndOffsets(ctx, admin, topics...)
	if err != nil {
		return wrapUnknownPartition(topics[0], 0, s.withRemedy(err))
	}
	starts, err := s.startOffsetResolver(ctx, admin, cursors, start, earliest, latest, topics)
	if err != nil {
		return err
	}
	until := func(*partitionCursor) (at int64, known bool) { return 0, false }
	if !s.Until.IsZero() {
		if until, err = s.startOffsetResolver(ctx, admin, cursors, At(s.Until), earliest, latest, topics); err != nil {
			return err
		}
	}
	for i := range cursors {
		p := &cursors[i]
		from, ferr := lookupListedOffset(earliest, p)
		to, terr := lookupListedOffset(latest, p)
		if err := errors.Join(ferr, terr); err != nil {
			return wrapUnknownPartition(p.topic, p.partition, fmt.Errorf("%s, partition %d: %w", p.topic, p.partition, s.withRemedy(err)))
		}
		p.next = from
		if at, ok := starts(p); ok {
			p.next = at
		}
		if p.next < from || p.next > to {
			if p.next, err = s.offsetAfterGap(ctx, p, from, to); err != nil {
				return err
			}
		}
		p.startOffset = p.next
		if s.ToEnd {
			p.end = to
		}
		if at, ok := until(p); ok {
			p.end = max(p.next, at)
		}
	}
	return nil
}

// startOffsetResolver returns a function that computes a partition's initial offset for the given Start. The function
// returns false if the Start specifies no offset for that partition.
func (s *topicSource) startOffsetResolver(ctx context.Context, admin *kadm.Client, cursors []partitionCursor, start Start, earliest, latest kadm.ListedOffsets, topics []string) (func(*partitionCursor) (int64, bool), error) {
	listed := func(l kadm.ListedOffsets) func(*partitionCursor) (int64, bool) {
		return func(p *partitionCursor) (int64, bool) {
			at, err := lookupListedOffset(l, p)
			return at, err == nil
		}
	}
	switch start.at {
	case atLatest:
		return listed(latest), nil
	case atTime:
		startMillis := ceilMillis(start.time)
		if startMillis < 0 {
			return listed(earliest), nil
		}
		l, err := listOffsets(ctx, func() (kadm.ListedOffsets, error) {
			return admin.ListOffsetsAfterMilli(ctx, startMillis, topics...)
		})
		if err == nil {
			err = l.Error()
		}
		if err != nil {
			return nil, wrapUnknownPartition(topics[0], 0, s.withRemedy(err))
		}
		found, err := s.seekEventTime(ctx, cursors, model.Timestamp(startMillis*1000), l, latest)
		if err != nil {
			return nil, err
		}
		return func(p *partitionCursor) (int64, bool) {
			o, _ := found.Lookup(p.topic, p.partition)
			return o.At, true
		}, nil
	case atCommitted:
		var offsets kadm.OffsetResponses
		err := kafkautil.Retry(ctx, func() (err error) {
			if offsets, err = admin.FetchOffsets(ctx, s.Group); err == nil {
				err = offsets.Error()
			}
			return err
		})
		if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return nil, fmt.Errorf("group %q: %w", s.Group, s.withRemedy(err))
		}
		return func(p *partitionCursor) (int64, bool) {
			o, ok := offsets.Lookup(p.topic, p.partition)
			return o.At, ok && o.At >= 0
		}, nil
	case atOffsets:
		return func(p *partitionCursor) (int64, bool) {
			o, ok := start.offsets[p.topic][p.partition]
			return o, ok
		}, nil
	}
	return listed(earliest), nil
}

// ceilMillis returns t in Unix milliseconds, rounded up. For times before 1970, the result is negative and must not be
// sent to a broker, which gives negative timestamps special meanings: -1 is the latest offset, -2 the earliest, and so
// on.
func ceilMillis(t time.Time) int64 {
	milli := t.UnixMilli()
	if t.Nanosecond()%int(time.Millisecond) != 0 {
		milli++
	}
	return milli
}

// offsetAfterGap returns the offset at which to resume when p.next is outside the available range [from, to).
func (s *topicSource) offsetAfterGap(ctx context.Context, p *partitionCursor, from, to int64) (int64, error) {
	next := to // the end is also the right offset if the log was truncated to before p.next
	switch {
	case s.OnGap == GapFails:
		return 0, fmt.Errorf("kafkaio: %s, partition %d: cannot resume at offset %d, because the broker has only offsets %d to %d: records were deleted or the log was truncated; to skip the gap, set OnGap, or run millrace skip-gap for the Kafka runner",
			p.topic, p.partition, p.next, from, to)
	case s.OnGap == GapToEarliest && p.next < from:
		next = from
	}
	s.reportRemoval(ctx, p).Warn("skipping records that are no longer in the topic", "topic", p.topic, "partition", p.partition, "wanted", p.next, "first", from, "end", to, "goingOnAt", next)
	return next, nil
}

// reportRemoval counts a loss at a position, and returns the logger for its details.
func (s *topicSource) reportRemoval(ctx context.Context, p *partitionCursor) *slog.Logger {
	if s.Logger != nil {
		ctx = ctxlog.WithLogger(ctx, s.Logger)
	}
	return warncode.MessagesRemoved.Report(ctx, p.splitID(), fmt.Sprint(p.id, p.next))
}

func lookupListedOffset(l kadm.ListedOffsets, p *partitionCursor) (int64, error) {
	o, ok := l.Lookup(p.topic, p.partition)
	if !ok {
		return 0, kerr.UnknownTopicOrPartition // the topic was recreated with fewer partitions
	}
	return o.Offset, o.Err
}

func topicsOf(cursors []partitionCursor) (topics []string) {
	for _, p := range cursors {
		if len(topics) == 0 || topics[len(topics)-1] != p.topic {
			topics = append(topics, p.topic)
		}
	}
	return topics
}

// topicOffsetRanges holds a topic's offset ranges as of requestedAt.
type topicOffsetRanges struct {
	requestedAt              time.Time
	id                       kadm.TopicID
	startOffsets, endOffsets kadm.ListedOffsets
}

// hasPartition reports whether b has both the start and the end offset of p's partition. The two are listed by separate
// requests, so a newly discovered partition may have only one.
func (b *topicOffsetRanges) hasPartition(p partitionCursor) bool {
	_, from := b.startOffsets.Lookup(p.topic, p.partition)
	_, to := b.endOffsets.Lookup(p.topic, p.partition)
	return from && to
}
