package kafkaio

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
)

// A fetcher fetches the partitions of several readers with one client. Its goroutine exits when the last reader
// closes.
//
// Invariant: the partition queues together hold fewer bytes than f.maxBufferedBytes, with two exceptions: the last fetch may
// exceed the limit, and a partition with an empty queue is fetched even above the limit. Above the limit, partitions
// with queued records are paused until those records are read.
type fetcher struct {
	client           *kgo.Client
	store            *batchStore
	maxBufferedBytes int64
	// decompressor is shared with the client and enforces its batch size limit.
	decompressor kgo.Decompressor
	// readUncommitted is set if the fetcher reads past the last stable offset.
	readUncommitted    bool
	ctx                context.Context // canceled when the last reader closes
	cancel             context.CancelFunc
	done               chan struct{}
	backgroundRequests sync.WaitGroup // background requests that no reader waits for

	mu            sync.Mutex
	queuesDrained sync.Cond // signaled when queues are drained
	queues        map[partitionKey]*partitionQueue
	// everAssigned holds every partition that was ever added to this fetcher. A partition is never added twice, because
	// records in flight for its old reader could be delivered to its new reader.
	everAssigned map[partitionKey]bool
	// topicIDs holds the ID of every topic that was ever added. It is used to detect a recreated topic, which the same client
	// cannot fetch.
	topicIDs          map[string]kadm.TopicID
	bufferedBytes     int64 // bytes in queues
	pausedQueueCount  int   // number of paused queues
	closing           bool
	pollingEndOffsets bool      // an end offset request is in flight
	lastEndOffsetPoll time.Time // start of the last end offset request

	// borrowerCount counts the callers of borrowFetcher that still use the client. If the fetcher has ended, the last such
	// caller closes the client. The source's mu guards borrowerCount and loopExited.
	borrowerCount int
	loopExited    bool
}

type partitionKey struct {
	topic     string
	partition int32
}

// A partitionQueue holds the fetched but unread records of a partition. The fetcher's mu guards all fields except the atomics
// and the channel.
type partitionQueue struct {
	key         partitionKey
	startOffset int64 // the first offset to fetch, or -1 once records have arrived
	batches     [][]*kgo.Record
	batchSizes  []int64 // bytes per batch
	paused      bool
	err         error // returned after the last batch
	// endOffset is the latest known end offset at this reader's isolation level.
	endOffset atomic.Int64
	// endOffsetPolledAt is the time of the last successful end offset request, or nil.
	endOffsetPolledAt atomic.Pointer[time.Time]
	// stableAt is the time of the last request whose high watermark endOffset has reached, or nil. unstableEnd is the next
	// such request, while an open transaction keeps endOffset below its result.
	stableAt    atomic.Pointer[time.Time]
	unstableEnd *highWatermark
	// emptyOffsets is a range of offsets at the end of the partition that has no visible records. The reader has not
	// skipped the range yet.
	emptyOffsets        atomic.Pointer[trailingNonDataOffsets]
	probingEmptyOffsets bool // a fetch that looks for trailing empty offsets is in flight
	// ready holds a token when the queue may have changed.
	ready chan struct{}
	// wake, if set, is called whenever ready is signaled.
	wake func()
}

const (
	defaultMaxBufferedBytes = 64 << 20
	// maxFetchBytes and maxPartitionBytes limit the compressed size of a fetch response. Small records take about seven
	// times as much memory once the client has decoded them.
	maxFetchBytes     = 8 << 20
	maxPartitionBytes = 1 << 20
	// maxFetchWait is how long a broker without records delays a fetch. A resumed partition may wait this long for
	// an in-flight fetch of other partitions.
	maxFetchWait = 250 * time.Millisecond
)

// newFetcher creates a fetcher without readers.
func (s *topicSource) newFetcher(ctx context.Context) (*fetcher, error) {
	limit := s.MaxBufferedBytes
	if limit == 0 {
		limit = defaultMaxBufferedBytes
	}
	batches := new(batchStore)
	opts, err := s.envelopeOptions(batches)
	if err != nil {
		return nil, err
	}
	client, err := s.newCheckedClient(ctx, append(opts,
		kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.FetchIsolationLevel(s.isolationLevel()),
		kgo.KeepControlRecords(), // control records also occupy offsets
		kgo.WithPools(&sharedRecordSlicePool),
		kgo.FetchMaxWait(maxFetchWait),
		kgo.FetchMaxBytes(int32(min(limit, maxFetchBytes))),
		kgo.FetchMaxPartitionBytes(int32(min(limit, maxPartitionBytes))),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{}),
	)...)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	f := &fetcher{
		client: client, store: batches, maxBufferedBytes: limit, readUncommitted: s.Uncommitted, ctx: ctx, cancel: cancel, done: make(chan struct{}),
		queues: map[partitionKey]*partitionQueue{}, everAssigned: map[partitionKey]bool{}, topicIDs: map[string]kadm.TopicID{},
	}
	if f.decompressor, _ = client.OptValue(kgo.WithDecompressor).(kgo.Decompressor); f.decompressor == nil {
		f.decompressor = kgo.DefaultDecompressor()
	}
	f.queuesDrained.L = &f.mu
	go f.run(ctx)
	f.backgroundRequests.Go(f.watchPartitions)
	return f, nil
}

// fetcherFor adds p to a fetcher that has never read its partition, creating one if necessary.
func (s *topicSource) fetcherFor(ctx context.Context, p partitionCursor) (*fetcher, *partitionQueue, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.fetchers {
		if q := f.addPartition(p); q != nil {
			return f, q, nil
		}
	}
	f, err := s.newFetcher(ctx)
	if err != nil {
		return nil, nil, err
	}
	s.fetchers = append(s.fetchers, f)
	return f, f.addPartition(p), nil
}

// addPartition starts fetching p. It returns nil if the fetcher has fetched the partition before, or a different topic with
// the same name.
func (f *fetcher) addPartition(p partitionCursor) *partitionQueue {
	f.mu.Lock()
	defer f.mu.Unlock()
	k := partitionKey{p.topic, p.partition}
	if id, ok := f.topicIDs[p.topic]; f.everAssigned[k] || ok && id != p.id {
		return nil
	}
	f.everAssigned[k], f.topicIDs[p.topic] = true, p.id
	q := &partitionQueue{key: k, startOffset: p.next, ready: make(chan struct{}, 1)}
	f.queues[k] = q
	f.queuesDrained.Broadcast() // q is empty, so the fetcher must not wait for other queues to drain
	f.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{p.topic: {p.partition: kgo.NewOffset().At(p.next).WithEpoch(p.leaderEpoch)}})
	return q
}

// removeQueue removes a queue from its fetcher, and closes the client if no queue remains.
func (s *topicSource) removeQueue(f *fetcher, q *partitionQueue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.mu.Lock()
	f.resumePartition(q)
	delete(f.queues, q.key)
	for _, size := range q.batchSizes {
		f.bufferedBytes -= size
	}
	f.closing = len(f.queues) == 0
	last := f.closing
	f.queuesDrained.Broadcast()
	f.mu.Unlock()
	// Remove the partition even if the client is about to be closed. A client that still has partitions may reassign them
	// after a metadata request, and fetch while it is closing.
	f.client.RemoveConsumePartitions(map[string][]int32{q.key.topic: {q.key.partition}})
	if !last {
		return
	}
	for i, other := range s.fetchers {
		if other == f {
			s.fetchers = append(s.fetchers[:i], s.fetchers[i+1:]...)
			break
		}
	}
	f.cancel()
	<-f.done
	f.backgroundRequests.Wait()
	f.loopExited = true
	f.closeIfUnused()
}

// borrowFetcher returns a fetcher whose client stays open until releaseFetcher, or nil if there is none.
func (s *topicSource) borrowFetcher() *fetcher {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.fetchers) == 0 {
		return nil
	}
	s.fetchers[0].borrowerCount++
	return s.fetchers[0]
}

// releaseFetcher releases a fetcher that borrowFetcher returned.
func (s *topicSource) releaseFetcher(f *fetcher) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.borrowerCount--
	f.closeIfUnused()
}

func (f *fetcher) closeIfUnused() {
	if f.loopExited && f.borrowerCount == 0 {
		f.client.Close()
	}
}

func (f *fetcher) run(ctx context.Context) {
	defer close(f.done)
	for f.waitForCapacity() {
		fetches := f.client.PollFetches(ctx)
		if ctx.Err() != nil || fetches.IsClientClosed() {
			return
		}
		f.deliverFetches(fetches)
	}
}

// deliverFetches passes fetch results to the partition queues, errors first. The client may report a log truncation
// after records that it fetched from the truncated log. In that order, a reader would treat those records as directly
// following the last record that it read.
func (f *fetcher) deliverFetches(fetches kgo.Fetches) {
	for _, errs := range []bool{true, false} {
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if (p.Err != nil) == errs {
				f.deliver(p)
			}
		})
	}
}

// waitForCapacity blocks until more may be fetched. It returns false if no reader is left.
func (f *fetcher) waitForCapacity() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for !f.closing && f.bufferedBytes >= f.maxBufferedBytes {
		anyEmpty := false
		for _, q := range f.queues {
			anyEmpty = anyEmpty || len(q.batches) == 0
		}
		if anyEmpty {
			f.pauseNonEmptyQueues()
			break
		}
		f.queuesDrained.Wait()
	}
	return !f.closing
}

// pauseNonEmptyQueues pauses all non-empty queues.
func (f *fetcher) pauseNonEmptyQueues() {
	for _, q := range f.queues {
		if len(q.batches) > 0 && !q.paused {
			q.paused = true
			f.pausedQueueCount++
			f.client.PauseFetchPartitions(map[string][]int32{q.key.topic: {q.key.partition}})
		}
	}
}

// resumePartition resumes fetching for q if it is paused.
func (f *fetcher) resumePartition(q *partitionQueue) {
	if !q.paused {
		return
	}
	q.paused = false
	f.pausedQueueCount--
	f.client.ResumeFetchPartitions(map[string][]int32{q.key.topic: {q.key.partition}})
}

// deliver appends a partition's fetched records to its queue and wakes its reader.
func (f *fetcher) deliver(p kgo.FetchTopicPartition) {
	for _, wake := range f.enqueue(p) {
		wake() // called without mu, because it may take other locks
	}
}

func (f *fetcher) enqueue(p kgo.FetchTopicPartition) (wake []func()) {
	const overhead = 160 // bytes per record, excluding key, value and headers
	var size int64
	for n, r := range p.Records {
		if isEnvelope(r) && r.Value == nil {
			p.Records, p.Err = p.Records[:n], errBatchDiscarded
			break
		}
		if r.Attrs.IsControl() { // avoid retaining the whole response while queued
			r.Key, r.Value = nil, nil
		}
		size += overhead + int64(len(r.Key)+cap(r.Value))
		for i := range r.Headers {
			size += int64(len(r.Headers[i].Key) + len(r.Headers[i].Value))
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if p.Partition < 0 { // a topic error, or a client error if there is no topic
		for _, q := range f.queues {
			if p.Topic == "" || p.Topic == q.key.topic {
				q.fail(p.Err)
				wake = q.signal(wake)
			}
		}
		return wake
	}
	q := f.queues[partitionKey{p.Topic, p.Partition}]
	if q == nil { // the reader has closed
		return nil
	}
	if len(p.Records) > 0 && q.startOffset >= 0 {
		if err := kafkautil.CheckStartOffset(p.FetchPartition, q.startOffset); err != nil {
			q.fail(err)
		}
		q.startOffset = -1
	}
	if len(p.Records) > 0 && q.err == nil { // drop records that the client fetched after a gap
		q.batches, q.batchSizes = append(q.batches, p.Records), append(q.batchSizes, size)
		f.bufferedBytes += size
	}
	if p.Err != nil {
		q.fail(p.Err)
	}
	end := p.LastStableOffset
	if end < 0 || f.readUncommitted {
		end = p.HighWatermark
	}
	q.advanceEndOffset(end)
	return q.signal(wake)
}

// advanceEndOffset raises the known end offset to end.
func (q *partitionQueue) advanceEndOffset(end int64) {
	for previous := q.endOffset.Load(); end > previous && !q.endOffset.CompareAndSwap(previous, end); previous = q.endOffset.Load() {
	}
}

// fail makes err the queue's terminal error, unless the client retries err itself.
func (q *partitionQueue) fail(err error) {
	var ke *kerr.Error
	if errors.As(err, &ke) && ke.Retriable && !errors.Is(err, kerr.UnknownTopicOrPartition) && !errors.Is(err, kerr.UnknownTopicID) {
		return
	}
	if q.err == nil {
		q.err = err
	}
}

// signal marks the queue as ready. It appends the queue's wake callback, if any, to the given slice and returns the
// result.
func (q *partitionQueue) signal(wake []func()) []func() {
	select {
	case q.ready <- struct{}{}:
	default:
	}
	if q.wake != nil {
		wake = append(wake, q.wake)
	}
	return wake
}

// setWakeCallback registers wake to be called when q may have changed.
func (f *fetcher) setWakeCallback(q *partitionQueue, wake func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	q.wake = wake
}

// takeBatch dequeues the next batch. After the last one, it returns the error that ended the queue.
func (f *fetcher) takeBatch(q *partitionQueue) ([]*kgo.Record, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(q.batches) == 0 {
		f.resumePartition(q)
		return nil, q.err
	}
	batch := q.batches[0]
	q.batches[0] = nil
	f.bufferedBytes -= q.batchSizes[0]
	q.batches, q.batchSizes = q.batches[1:], q.batchSizes[1:]
	if f.bufferedBytes < f.maxBufferedBytes/2 && f.pausedQueueCount > 0 {
		for _, other := range f.queues {
			f.resumePartition(other)
		}
	}
	if len(q.batches) == 0 {
		q.batches, q.batchSizes = nil, nil
		f.resumePartition(q)
	}
	f.queuesDrained.Broadcast()
	return batch, nil
}
