package natsio

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/millrace/millrace/io/internal/broker"
	"github.com/millrace/millrace/io/internal/readahead"
	"github.com/millrace/millrace/model/source"
)

const (
	prefetchMessages   = 512         // messages buffered between the fetcher and the reader
	streamPollInterval = time.Second // how often the stream's state is polled
	maxStalledPolls    = 10          // checks without an expected delivery before the consumer is replaced
)

// A delivery is a message that the fetcher passes to the reader. If msg is nil, the delivery reports that no unread message
// exists up to its sequence number.
type delivery struct {
	msg           *nats.Msg
	sequence      uint64
	storedAtNanos int64
	filteredGap   bool // a mirror's filter explains the missing sequence numbers before this delivery
}

// size returns the bytes that d takes from the fetcher's budget.
func (d delivery) size() int {
	if d.msg == nil {
		return 0
	}
	return d.msg.Size()
}

// A fetcher receives messages in the background, through an ephemeral consumer without acknowledgements. After any
// failure it reconnects, verifies the stream and creates a new consumer. The client's ordered consumer does not
// suffice, because it resumes in a recreated stream without notice.
type fetcher struct {
	stream     *stream
	ctx        context.Context
	cancel     context.CancelFunc
	deliveries chan delivery     // closed when err is set
	budget     *readahead.Budget // of deliveries
	err        error

	lastStreamSequence  atomic.Uint64             // the stream's last sequence number
	lastPolledAt        atomic.Pointer[time.Time] // when the last sequence number was requested
	firstStreamSequence atomic.Uint64             // the stream's first sequence number
	streamCreatedNanos  atomic.Int64              // the creation time that the server reported at the last verification
	mirror              atomic.Bool
	filteredMirror      atomic.Bool
	connected           atomic.Bool
	needsWake           atomic.Bool // the reader needs a notification
	wake                atomic.Pointer[func()]

	mu                sync.Mutex // held while sending on deliveries
	deliveredPosition position   // the position after the last delivery
}

// startFetcher starts receiving messages after the given position. It returns once the first JetStream consumer exists.
func startFetcher(ctx context.Context, s *stream, at position) (*fetcher, error) {
	f := &fetcher{stream: s, deliveredPosition: at, deliveries: make(chan delivery, prefetchMessages), budget: readahead.NewBudget()}
	f.ctx, f.cancel = context.WithCancel(context.WithoutCancel(ctx))
	started := make(chan error, 1)
	go func() {
		defer close(f.deliveries)
		var once sync.Once
		f.err = broker.Reconnect(f.ctx, s.String(), func(ctx context.Context, connected func()) error {
			defer f.connected.Store(false)
			from, established, caughtUp := f.deliveredPosition.lastReadSequence, false, false
			err := f.runSession(ctx, func() {
				established, caughtUp = true, from >= f.lastStreamSequence.Load()
				f.connected.Store(true)
				once.Do(func() { connected(); started <- nil })
			})
			// A session that delivers none of the waiting messages is a failed attempt, unless the reader is backpressured.
			if established && (caughtUp || f.deliveredPosition.lastReadSequence > from || f.isBackpressured()) {
				connected()
			} else if established {
				err = fmt.Errorf("no message after sequence number %d was delivered: %w; check the server's log, and the permission to use CONSUMER.MSG.NEXT", from, err)
			}
			return err
		})
		once.Do(func() { started <- f.err })
	}()
	defer context.AfterFunc(ctx, f.cancel)()
	if err := <-started; err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

func (f *fetcher) isBackpressured() bool {
	return len(f.deliveries) == prefetchMessages || f.budget.IsFull()
}

func (f *fetcher) close() {
	f.cancel()
	for range f.deliveries {
	}
}

func (f *fetcher) runSession(ctx context.Context, connected func()) (err error) {
	polledAt := time.Now()
	js, st, err := f.stream.connectAndLookUp(ctx)
	if err != nil {
		return err
	}
	defer js.Conn().Close()
	defer func() { err = markOutage(js.Conn(), err) }()

	// Create the consumer before verifying the stream. If the stream is recreated after the verification, the server
	// deletes the consumer, so it cannot read the wrong stream.
	consumer, err := st.CreateConsumer(ctx, jetstream.ConsumerConfig{
		DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: f.deliveredPosition.lastReadSequence + 1,
		AckPolicy: jetstream.AckNonePolicy, MemoryStorage: true, Replicas: 1, InactiveThreshold: inactiveThreshold(st),
	})
	if err != nil {
		return fmt.Errorf("creating a consumer: %w", err)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = st.DeleteConsumer(ctx, consumer.CachedInfo().Name) // if this fails, the consumer expires
	}()
	info, err := st.Info(ctx)
	if err != nil {
		return err
	}
	if err := f.verifyStreamHistory(ctx, js, info); err != nil {
		return err
	}
	f.streamCreatedNanos.Store(info.Created.UnixNano())
	f.recordStreamInfo(info, polledAt)
	if info.State.Msgs == 0 {
		f.sendDelivery(ctx, delivery{sequence: info.State.LastSeq})
	}

	ctx, fail := context.WithCancelCause(ctx)
	var received uint64
	nextSubject := f.stream.Server.apiPrefix() + "CONSUMER.MSG.NEXT." + f.stream.Stream + "." + consumer.CachedInfo().Name
	pulling, err := pull(js.Conn(), nextSubject, func(m *nats.Msg) {
		meta, err := m.Metadata()
		if received++; err != nil {
			fail(err)
		} else if meta.Sequence.Consumer != received {
			fail(errors.New("a message from the server was dropped in transit (gap in the consumer sequence numbers)"))
		} else {
			f.sendDelivery(ctx, delivery{msg: m, sequence: meta.Sequence.Stream, storedAtNanos: meta.Timestamp.UnixNano()})
		}
	}, fail)
	if err == nil {
		defer func() { _ = pulling.Unsubscribe() }() // fails if the connection is closed
		connected()
		err = f.pollStreamState(ctx, js, st)
	}
	fail(err)
	// Taking the lock waits for a sendDelivery call in progress, which the cancellation unblocks. Later calls see the
	// cancellation and send nothing.
	f.mu.Lock()
	defer f.mu.Unlock()
	return context.Cause(ctx)
}

// inactiveThreshold returns how long the server keeps the consumer of a killed or backpressured reader.
func inactiveThreshold(st jetstream.Stream) time.Duration {
	if limit := st.CachedInfo().Config.ConsumerLimits.InactiveThreshold; limit > 0 {
		return min(limit, time.Minute)
	}
	return time.Minute
}

func (f *fetcher) sendDelivery(ctx context.Context, d delivery) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if ctx.Err() != nil || d.sequence <= f.deliveredPosition.lastReadSequence {
		return
	}
	// A mirror keeps its origin's sequence numbers, so a filter leaves gaps. A gap can hide a loss by retention or a purge
	// only if the mirror now starts after the position.
	read := f.deliveredPosition.lastReadSequence
	d.filteredGap = f.filteredMirror.Load() && (read == 0 || f.firstStreamSequence.Load() <= read+1)
	if !f.budget.Acquire(ctx, d.size()) {
		return
	}
	select {
	case f.deliveries <- d:
	default:
		select {
		case f.deliveries <- d:
		case <-ctx.Done():
			f.budget.Release(d.size())
			return
		}
	}
	f.deliveredPosition.lastReadSequence, f.deliveredPosition.lastStoredAtNanos = d.sequence, d.storedAtNanos
	if wake := f.wake.Load(); wake != nil && f.needsWake.Swap(false) {
		(*wake)()
	}
}

func (f *fetcher) recordStreamInfo(info *jetstream.StreamInfo, polledAt time.Time) {
	f.mirror.Store(info.Config.Mirror != nil)
	f.filteredMirror.Store(mirrorFilters(info.Config.Mirror) != nil)
	f.firstStreamSequence.Store(info.State.FirstSeq)
	f.lastStreamSequence.Store(info.State.LastSeq)
	f.lastPolledAt.Store(&polledAt)
}

// unstableCreationTime matches the server versions that may report a later creation time after a restart, an update of
// the stream and another restart.
var unstableCreationTime = regexp.MustCompile(`^2\.(9|10|11)\.`)

// predatesCreation reports whether a stream stored a message before its reported creation time, which shows that it was
// not created then. A mirror shows nothing, because it keeps its origin's timestamps.
func predatesCreation(info *jetstream.StreamInfo) bool {
	stored := info.State.FirstTime
	if info.State.Msgs == 0 {
		stored = info.State.LastTime
	}
	return info.Config.Mirror == nil && stored.Unix() > 0 && stored.Before(info.Created)
}

// createdBeforeLastRead reports whether a stream's reported creation time lies between the known one and the last
// message read. A stream that was recreated after that message was read would report a later time.
func (p position) createdBeforeLastRead(info *jetstream.StreamInfo) bool {
	created := info.Created.UnixNano()
	return p.streamCreatedNanos < created && created < p.lastStoredAtNanos
}

// verifyStreamHistory checks that the stream was not recreated and has not lost messages that were already read.
func (f *fetcher) verifyStreamHistory(ctx context.Context, js jetstream.JetStream, info *jetstream.StreamInfo) error {
	const remedy = "to read it as a new input, rename the transform (model.Name) and restore with -allow-dropped-state"
	if err := requireLeader(info); err != nil {
		return err
	}
	version := js.Conn().ConnectedServerVersion()
	isUnstable := unstableCreationTime.MatchString(version)
	sameCreation := info.Created.UnixNano() == f.deliveredPosition.streamCreatedNanos ||
		isUnstable && (predatesCreation(info) || f.deliveredPosition.createdBeforeLastRead(info))
	sameStream := sameCreation && info.State.LastSeq >= f.deliveredPosition.lastReadSequence
	mayBeTrimmed := isUnstable && info.State.LastSeq >= f.deliveredPosition.lastReadSequence

	// If possible, identify the stream by the timestamp of the last message read, not by its creation time. A stream
	// restored from a backup may have a new creation time, and a server that lost unsynced messages reuses their sequence
	// numbers.
	if f.deliveredPosition.lastStoredAtNanos != 0 {
		sequence, stored, err := f.firstMessageFrom(ctx, js, f.deliveredPosition.lastReadSequence)
		if err != nil {
			return err
		}
		if sequence == f.deliveredPosition.lastReadSequence {
			sameStream = stored.UnixNano() == f.deliveredPosition.lastStoredAtNanos
			mayBeTrimmed = false
		}
	}
	switch {
	case sameStream:
		f.deliveredPosition.streamCreatedNanos = info.Created.UnixNano()
		return nil
	case sameCreation:
		return fmt.Errorf("%w: the server lost messages that were already read, up to sequence number %d; %s", source.ErrChanged, f.deliveredPosition.lastReadSequence, remedy)
	case mayBeTrimmed:
		return fmt.Errorf("%w: the stream cannot be identified: its creation time changed to %s, and it has no earlier message to compare; "+
			"either it was created again, or NATS %s changed that time after a restart and an update of the stream, which version 2.12 does not do; "+
			"%s; the job then starts at the stream's oldest message, unless Options.Latest is set",
			source.ErrChanged, info.Created.UTC().Format(time.RFC3339), version, remedy)
	}
	return fmt.Errorf("%w: the stream was recreated at %s; %s", source.ErrChanged, info.Created.UTC().Format(time.RFC3339), remedy)
}

// pollStreamState polls the stream's state to measure the reader's lag. If expected messages do not arrive, it
// determines whether they were removed or the consumer has stalled.
func (f *fetcher) pollStreamState(ctx context.Context, js jetstream.JetStream, st jetstream.Stream) error {
	tick := time.NewTicker(streamPollInterval)
	defer tick.Stop()
	var previous uint64
	for stalls := 0; stalls < maxStalledPolls; {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
		polledAt, expected := time.Now(), f.lastStreamSequence.Load()
		info, err := st.Info(ctx)
		if err != nil {
			return err
		}
		if info.Created.UnixNano() != f.deliveredPosition.streamCreatedNanos || info.State.LastSeq < expected {
			return errors.New("the stream's state was reset")
		}
		if requireLeader(info) == nil { // a lagging replica does not show the stream's end
			f.recordStreamInfo(info, polledAt)
		}
		if !f.mu.TryLock() { // a delivery is in progress, or the reader is backpressured
			stalls = 0
			continue
		}
		read := f.deliveredPosition.lastReadSequence
		f.mu.Unlock()
		if read != previous || read >= expected {
			previous, stalls = read, 0
			continue
		}
		sequence, _, err := f.firstMessageFrom(ctx, js, read+1)
		if err != nil {
			return err
		}
		if stalls++; sequence == 0 {
			f.sendDelivery(ctx, delivery{sequence: expected})
		}
	}
	return errors.New("the consumer stopped delivering messages")
}

// firstMessageFrom returns the first existing message at or after a sequence number; the result is 0 if there is none. It
// asks the stream's leader, whereas [jetstream.Stream.GetMsg] may be answered by a lagging replica.
func (f *fetcher) firstMessageFrom(ctx context.Context, js jetstream.JetStream, from uint64) (sequence uint64, stored time.Time, err error) {
	return firstMatchFrom(ctx, js, f.stream.Server.apiPrefix()+"STREAM.MSG.GET."+f.stream.Stream, ">", from)
}

// firstMatchFrom is like firstMessageFrom for the messages that match filter, in the stream with the given API subject.
func firstMatchFrom(ctx context.Context, js jetstream.JetStream, getSubject, filter string, from uint64) (sequence uint64, stored time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	reply, err := js.Conn().RequestWithContext(ctx, getSubject, fmt.Appendf(nil, `{"seq":%d,"next_by_subj":%q}`, from, filter))
	var response struct {
		Error   *jetstream.APIError
		Message struct {
			Seq  uint64
			Time time.Time
		}
	}
	if err == nil {
		err = json.Unmarshal(reply.Data, &response)
	}
	if e := response.Error; e != nil && e.ErrorCode != jetstream.JSErrCodeMessageNotFound {
		err = e
	}
	if err != nil {
		return 0, time.Time{}, fmt.Errorf("looking up sequence number %d: %w", from, err)
	}
	return response.Message.Seq, response.Message.Time, nil
}
