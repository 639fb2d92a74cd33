package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A reader reads one partition from its fetcher's queue.
type reader struct {
	src *topicSource
	partitionCursor
	id        string
	fetcher   *fetcher
	queue     *partitionQueue // nil if there is nothing to fetch
	deletedAt time.Time       // when the topic was last seen to be deleted
	batch     []*kgo.Record   // remainder of the current batch
	openBatch batchDecoder    // the batch being decoded from an envelope (envelope.go); read before r.batch
	record    Record          // reused, because emit takes its address
	// consecutiveWaitTimeouts counts consecutive waits that timed out although records were expected.
	consecutiveWaitTimeouts int
	backlogEndOffset        int64 // the end offset that MarkBacklog recorded
	rejectedOffsetPlusOne   int64 // one more than the last offset that a broker rejected as out of range
	timer                   *time.Timer
	wake                    func() // nil if no callback is registered
}

const (
	// recordWaitTimeout is how long Read waits for expected records.
	recordWaitTimeout = 5 * time.Millisecond
	// maxEmptyWaits is the number of consecutive recordWaitTimeout timeouts after which the reader checks whether the remaining
	// offsets of the partition have no visible records (see tail.go).
	maxEmptyWaits = 400
	// pollInterval is the polling interval of a reader without records. With a wake callback, pollIntervalWithWake applies instead.
	pollInterval         = 2 * time.Millisecond
	pollIntervalWithWake = 250 * time.Millisecond
)

// Open implements source.Source.
func (s *topicSource) Open(ctx context.Context, split source.Split) (source.Reader[Record], error) {
	if feed := scripted.FeedOf(ctx); feed != nil {
		return scripted.Open(feed, split, s.emitScripted)
	}
	if err := s.Validate(); err != nil {
		return nil, err
	}
	p, err := decodePartitionCursor(split)
	if err != nil {
		return nil, err
	}
	if (p.end >= 0) != s.ToEnd {
		return nil, errors.New("kafkaio: ToEnd has changed since the checkpoint was taken; restore its previous value, or start without the checkpoint")
	}
	r := &reader{src: s, partitionCursor: p, id: split.ID}
	if err := r.startFetching(ctx); err != nil {
		return nil, err
	}
	return r, nil
}

// validateAndFetch validates the position and starts fetching the partition.
func (r *reader) validateAndFetch(ctx context.Context) error {
	end, polledAt, err := r.checkOffsetsAvailable(ctx)
	if err != nil {
		return err
	}
	return r.attachQueue(ctx, end, polledAt)
}

// attachQueue starts fetching at the reader's position. Its arguments are the partition's end offset and the time at
// which that offset was requested.
func (r *reader) attachQueue(ctx context.Context, end int64, polledAt time.Time) (err error) {
	if r.fetcher, r.queue, err = r.src.fetcherFor(ctx, r.partitionCursor); err != nil {
		return err
	}
	r.queue.advanceEndOffset(end)
	r.queue.endOffsetPolledAt.CompareAndSwap(nil, &polledAt)
	r.fetcher.setWakeCallback(r.queue, r.wake)
	return nil
}

// checkOffsetsAvailable verifies that the partition still has the unread records. It returns the end offset and the time of the
// request.
func (r *reader) checkOffsetsAvailable(ctx context.Context) (end int64, polledAt time.Time, err error) {
	b, err := r.src.offsetBounds(ctx, r.partitionCursor)
	if err == nil {
		b, err = r.awaitFreshEndOffset(ctx, b)
	}
	if err != nil {
		return 0, polledAt, err
	}
	from, to, _, err := r.resolveOffsetRange(ctx, b)
	if err != nil {
		return 0, polledAt, err
	}
	done := r.end >= 0 && r.next >= r.end
	if (r.next < from || r.next > to) && !done {
		if err := r.skipGap(ctx, from, to); err != nil {
			return 0, polledAt, err
		}
	}
	return to, b.requestedAt, nil
}

// awaitFreshEndOffset requests the offsets again, for a limited time, while the end offset in b is before the reader's
// position. A broker that is no longer the leader may report a stale end offset. Mistaking it for log truncation would
// fail the job or, if OnGap allows gaps, duplicate records.
func (r *reader) awaitFreshEndOffset(ctx context.Context, b topicOffsetRanges) (_ topicOffsetRanges, err error) {
	for range maxStaleOffsetRetries {
		end, ok := b.endOffsets.Lookup(r.topic, r.partition)
		newLeader := r.leaderEpoch >= 0 && end.LeaderEpoch > r.leaderEpoch // newer than the leader of the last record read
		if !ok || end.Err != nil || end.Offset >= r.next || b.id != r.partitionCursor.id || newLeader {
			break
		}
		if err := r.src.waitBeforeRetry(ctx); err != nil {
			return b, err
		}
		if b, err = r.src.currentOffsetBounds(ctx, r.partitionCursor); err != nil {
			break
		}
	}
	return b, err
}

// maxStaleOffsetRetries is the number of times that a possibly stale end offset is requested again. At one retry per
// metadataRetryInterval, this takes longer than the 9 seconds that a cluster needs to replace an unreachable leader.
const maxStaleOffsetRetries = 12

// resolveOffsetRange looks up the offset range of the reader's partition in b. If the topic was recreated, it moves the
// reader's position to the first record of the new topic.
func (r *reader) resolveOffsetRange(ctx context.Context, b topicOffsetRanges) (from, to int64, recreated bool, err error) {
	recreated = r.partitionCursor.id != b.id && b.id != kadm.TopicID{} && r.partitionCursor.id != kadm.TopicID{}
	if recreated { // b may come from a broker that still has an earlier topic with this name
		deleted, err := r.src.confirmDeleted(ctx, &unknownPartitionError{topic: r.topic, id: r.partitionCursor.id})
		if err != nil {
			return 0, 0, false, err
		}
		if !deleted {
			return 0, 0, false, kerr.UnknownTopicID
		}
	}
	if recreated && r.src.OnGap == GapFails {
		return 0, 0, recreated, fmt.Errorf("kafkaio: topic %q was deleted and recreated; to read the new topic from its first record, set OnGap or start without the checkpoint", r.topic)
	}
	from, ferr := lookupListedOffset(b.startOffsets, &r.partitionCursor)
	to, terr := lookupListedOffset(b.endOffsets, &r.partitionCursor)
	if err := errors.Join(ferr, terr); err != nil {
		return 0, 0, recreated, r.src.withRemedy(err)
	}
	if recreated {
		r.resetToRecreatedTopic(ctx, b.id, from)
	}
	if b.id != (kadm.TopicID{}) {
		r.partitionCursor.id = b.id // an older broker version may have had no topic IDs
	}
	return from, to, recreated, nil
}

// skipGap moves the position to the offset that OnGap selects.
func (r *reader) skipGap(ctx context.Context, from, to int64) error {
	next, err := r.src.offsetAfterGap(ctx, &r.partitionCursor, from, to)
	if err != nil {
		return err
	}
	if r.end >= 0 {
		next = min(next, r.end)
	}
	r.next, r.leaderEpoch = next, -1 // the epoch belonged to the record before the gap
	r.startOffset = min(r.startOffset, next)
	return nil
}

// boundsCacheTTL is how long a topic's offset ranges are cached. A job opens many readers in succession at startup.
const boundsCacheTTL = time.Second

// offsetBounds returns the offset ranges of all partitions of p's topic. It uses a cached result only if that result is
// recent and includes p's partition.
func (s *topicSource) offsetBounds(ctx context.Context, p partitionCursor) (topicOffsetRanges, error) {
	s.mu.Lock()
	b := s.offsetRangesByTopic[p.topic]
	s.mu.Unlock()
	if b.hasPartition(p) && time.Since(b.requestedAt) < boundsCacheTTL {
		return b, nil
	}
	b = topicOffsetRanges{}
	var err error
	if f := s.borrowFetcher(); f != nil {
		b, err = s.requestOffsetBounds(ctx, kadm.NewClient(f.client), p.topic)
		s.releaseFetcher(f)
	}
	if err == nil && !b.hasPartition(p) {
		return s.currentOffsetBounds(ctx, p)
	}
	if err != nil {
		return b, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.offsetRangesByTopic[p.topic] = b
	return b, nil
}

func (s *topicSource) requestOffsetBounds(ctx context.Context, admin *kadm.Client, topic string) (b topicOffsetRanges, err error) {
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	b.requestedAt = time.Now()
	topics, err := admin.ListTopics(ctx, topic)
	if err != nil {
		return b, s.withRemedy(err)
	}
	t := topics[topic]
	if t.Err != nil {
		return b, fmt.Errorf("topic %q: %w", topic, s.withRemedy(t.Err))
	}
	b.id = t.ID
	if b.startOffsets, err = listOffsets(ctx, func() (kadm.ListedOffsets, error) { return admin.ListStartOffsets(ctx, topic) }); err != nil {
		return b, s.withRemedy(err)
	}
	if b.endOffsets, err = s.listEndOffsets(ctx, admin, topic); err != nil {
		return b, s.withRemedy(err)
	}
	return b, nil
}

// Read implements source.Reader.
func (r *reader) Read(ctx context.Context, max int, emit func(*Record, model.Timestamp)) (source.Status, error) {
	return r.read(ctx, &recordOutput{limit: max, emit: emit, emitBuffer: &r.record})
}

// Fill implements source.Filler. It is like Read, but decodes into the caller's slices.
func (r *reader) Fill(ctx context.Context, records []Record, times []model.Timestamp) (int, source.Status, error) {
	to := recordOutput{limit: len(records), records: records, times: times}
	status, err := r.read(ctx, &to)
	return to.n, status, err
}

func (r *reader) read(ctx context.Context, to *recordOutput) (source.Status, error) {
	if r.queue == nil && !r.hasEnded() {
		if resumed, err := r.resumeIfRecreated(ctx); !resumed || err != nil {
			return source.Status{ResumeAfter: pollIntervalWithWake}, err
		}
	}
	if err := r.readFetched(ctx, to); err != nil {
		return source.Status{}, err
	}
	readNothing := to.n == 0 && to.limit > 0
	if readNothing && r.queue != nil && !r.hasEnded() {
		r.fetcher.pollEndOffsets()
		r.skipTrailingEmptyOffsets()
	}
	switch {
	case r.hasEnded():
		return source.Status{Done: true}, r.Close() // stop fetching the partition
	case readNothing && !r.mayHaveUnreadRecords():
		if r.wake != nil {
			return source.Status{ResumeAfter: pollIntervalWithWake}, nil
		}
		return source.Status{ResumeAfter: pollInterval}, nil
	}
	return source.Status{}, nil
}

// readFetched emits records that have already been fetched.
func (r *reader) readFetched(ctx context.Context, to *recordOutput) (err error) {
	for to.hasRoom() && !r.hasEnded() && err == nil {
		switch {
		case r.openBatch.remainingRecords > 0:
			err = r.readOpenBatch(to)
		case len(r.batch) > 0:
			err = r.readFirstRecord(to)
		default:
			if r.batch, err = r.nextBatch(ctx, to.n == 0); len(r.batch) == 0 {
				return err
			}
			r.consecutiveWaitTimeouts = 0
		}
	}
	return err
}

// readFirstRecord emits the first record of r.batch. If that record is a placeholder for a whole undecoded batch (see
// envelope.go), it starts decoding that batch instead.
func (r *reader) readFirstRecord(to *recordOutput) error {
	rec, shouldEmit := r.batch[0], false
	var at model.Timestamp
	if isEnvelope(rec) {
		if err := r.openEnvelopedBatch(rec); err != nil {
			return err
		}
	} else if shouldEmit = r.advancePast(rec.Offset, rec.LeaderEpoch) && !rec.Attrs.IsControl(); shouldEmit {
		*to.nextRecordBuffer() = Record{rec.Topic, rec.Partition, rec.Offset, rec.Key, rec.Value, rec.Headers}
		at = takeEventTime(to.nextRecordBuffer(), eventTime(rec.Timestamp))
	}
	r.batch[0] = nil
	r.batch = r.batch[1:]
	if rec.Recycle(); shouldEmit {
		to.emitBufferedRecord(at)
	}
	return nil
}

// advancePast moves the position past offset and reports whether that record should be emitted.
func (r *reader) advancePast(offset int64, epoch int32) bool {
	switch {
	case offset < r.next: // the batch starts before the position, or a gap was skipped
		return false
	case r.end >= 0 && offset >= r.end:
		r.next = r.end
		return false
	}
	r.next, r.leaderEpoch = offset+1, epoch
	return true
}

// eventTime returns the timestamp of a record. Brokers report -1 ms for records from old producers that set none.
func eventTime(t time.Time) model.Timestamp {
	if t.IsZero() || t.UnixMilli() == -1 {
		return model.MinTimestamp
	}
	return model.TimestampOf(t)
}

func (r *reader) hasEnded() bool { return r.end >= 0 && r.next >= r.end }

// nextBatch returns the next fetched batch. If wait is set and records are expected, it waits up to recordWaitTimeout.
func (r *reader) nextBatch(ctx context.Context, wait bool) ([]*kgo.Record, error) {
	for {
		batch, err := r.fetcher.takeBatch(r.queue)
		if err != nil {
			return nil, r.handleFetchError(ctx, err)
		}
		if len(batch) > 0 || !wait || !r.mayHaveUnreadRecords() {
			return batch, nil
		}
		wait = false
		if r.timer == nil {
			r.timer = time.NewTimer(recordWaitTimeout)
		} else {
			r.timer.Reset(recordWaitTimeout)
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-r.queue.ready:
			r.timer.Stop()
		case <-r.timer.C:
			r.consecutiveWaitTimeouts++
		}
	}
}

// handleFetchError skips a gap if OnGap allows it. Otherwise it returns the error with a remedy.
func (r *reader) handleFetchError(ctx context.Context, err error) error {
	var lost *kgo.ErrDataLoss
	if isUnknownTopic(err) || errors.Is(err, errBatchDiscarded) {
		return r.reopen(ctx)
	}
	if !errors.Is(err, kerr.OffsetOutOfRange) && !errors.As(err, &lost) {
		return r.src.withRemedy(err)
	}
	b, err := r.src.currentOffsetBounds(ctx, r.partitionCursor)
	if err == nil && lost == nil {
		b, err = r.awaitFreshEndOffset(ctx, b)
	}
	if isUnknownTopic(err) {
		return r.reopen(ctx)
	}
	if err != nil {
		return err
	}
	from, to, recreated, err := r.resolveOffsetRange(ctx, b)
	if isUnknownTopic(err) {
		return r.reopen(ctx)
	}
	if err != nil {
		return err
	}
	end := to
	if lost != nil {
		to = min(to, lost.ResetTo) // later offsets were written after the truncation
	}
	// If the rejected offset is within the partition's range, assume that the error came from a former leader, and fetch
	// again. If the same offset is rejected twice, treat it as lost records.
	stale := lost == nil && from <= r.next && r.next <= to && r.rejectedOffsetPlusOne != r.next+1
	if r.rejectedOffsetPlusOne = r.next + 1; !recreated && !stale {
		if err := r.skipGap(ctx, from, to); err != nil {
			return err
		}
	}
	r.src.removeQueue(r.fetcher, r.queue)
	return r.attachQueue(ctx, end, b.requestedAt)
}

// reopen fetches the partition with another client, which also detects a deleted topic.
func (r *reader) reopen(ctx context.Context) error {
	if err := r.Close(); err != nil {
		return err
	}
	if _, err := r.src.currentOffsetBounds(ctx, r.partitionCursor); err != nil && !isUnknownTopic(err) { // the cached bounds may be those of an earlier topic
		return err
	}
	return r.startFetching(ctx)
}

// WakeBy implements source.Waking. It registers a callback that is called when records may be available.
func (r *reader) WakeBy(wake func()) {
	r.wake = wake
	if r.queue != nil {
		r.fetcher.setWakeCallback(r.queue, wake)
	}
}

// currentOffsetBounds returns the current offset ranges of p's topic. It uses a new client, because a client caches topic
// metadata for several seconds.
func (s *topicSource) currentOffsetBounds(ctx context.Context, p partitionCursor) (topicOffsetRanges, error) {
	client, err := s.newCheckedClient(ctx)
	if err != nil {
		return topicOffsetRanges{}, err
	}
	defer client.Close()
	b, err := s.requestOffsetBounds(ctx, kadm.NewClient(client), p.topic)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.offsetRangesByTopic, p.topic)
	if err == nil {
		s.offsetRangesByTopic[p.topic] = b
	}
	return b, err
}

// Position implements source.Reader.
func (r *reader) Position() source.Split { return r.partitionCursor.toSplit() }

// Watermark implements source.Reader. It never advances, because record timestamps may be in any order.
func (r *reader) Watermark() model.Timestamp { return model.MinTimestamp }

// Progress implements source.Reader.
func (r *reader) Progress() source.Progress {
	end := r.end
	if end < 0 {
		end = r.next
		if r.queue != nil {
			end = max(end, r.queue.endOffset.Load())
		}
	}
	return source.Progress{Done: r.next - r.startOffset, Total: end - r.startOffset}
}

// Close implements source.Reader.
func (r *reader) Close() error {
	if r.queue != nil {
		r.src.removeQueue(r.fetcher, r.queue)
		r.queue = nil
	}
	return nil
}
