package source

import (
	"context"
	"fmt"
	"sync"

	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/model"
)

// This file assigns timestamps to elements that precede the first event time of their split. An element without an
// event time normally takes the split's watermark, but a split has no watermark before its first event time. Such
// elements therefore take the watermark that the first event time produces, as if that time had been known from the
// start.
//
// If a split can be opened twice, a second reader scans ahead to find the first event time. Otherwise the reader
// buffers the elements, and its position stays at the start of the split because nothing has been emitted.

// A reopenableSource can open a split that another reader is still reading.
type reopenableSource interface{ Repeats() bool }

const (
	// maxLookAheadElements limits the number of elements scanned for an event time. If all scanned elements lack an event time,
	// the timestamp function is probably wrong, and the error should be reported promptly.
	maxLookAheadElements = 1_000_000
	// maxBufferedElements limits the number of elements buffered until the first event time.
	maxBufferedElements = 10_000
)

// A firstEventTimeSearch is the state of a reader that has not yet seen its first event time.
type firstEventTimeSearch struct {
	awaitingFirstTime bool // timestamps are required, and the first event time is unknown
	bufferedCount     int  // number of buffered elements
	emitBuffered      func(model.Timestamp)
	source            *eventTimeConfig
	initialSplit      Split                 // the wrapped source's split when the reader was opened
	ctx               context.Context       // context of the Read in progress
	scanner           firstEventTimeScanner // nil if the source cannot be read again
	err               error                 // error from scanForFirstEventTime
}

// A firstEventTimeScanner can scan a split for its first event time.
type firstEventTimeScanner interface {
	firstEventTimeIn(ctx context.Context, split Split, most model.Timestamp, left *int) (model.Timestamp, error)
}

// NeedTimes notifies the reader that every element needs a timestamp, because the pipeline has event-time windows. The
// engine calls it before the first Read. If it is not called, the reader emits elements immediately, with or without a
// timestamp.
func (r readerForwarder) NeedTimes() {
	e := r.estimator
	e.awaitingFirstTime = e.basis == eventTimes && e.latestObserved == model.MinTimestamp
}

// shouldBuffer reports whether an element without an event time must be buffered.
func (s *firstEventTimeSearch) shouldBuffer() bool { return s.awaitingFirstTime && s.scanner == nil }

// findFirstEventTime looks ahead for the first event time. It returns false after an error.
func (e *watermarkEstimator) findFirstEventTime() bool {
	e.latestObserved = e.scanForFirstEventTime(e.ahead.Horizon())
	e.awaitingFirstTime = e.err != nil
	return !e.awaitingFirstTime
}

// flushIfTimeKnown is called after an element with an event time. It ends the search for the split's first event time
// and emits the buffered elements. A reader that can look ahead keeps searching if the element did not advance the
// watermark.
func (e *watermarkEstimator) flushIfTimeKnown() {
	if e.scanner == nil || e.latestObserved > model.MinTimestamp {
		e.flushBuffered()
	}
}

// flushBuffered emits the buffered elements.
//
//go:noinline
func (e *watermarkEstimator) flushBuffered() {
	e.awaitingFirstTime, e.bufferedCount = false, 0
	e.emitBuffered(e.defaultTimestamp(e.watermark()))
}

// A firstEventTimeCache caches the first event time of a whole source.
type firstEventTimeCache struct {
	mu    sync.Mutex
	time  model.Timestamp
	known bool
}

// scanForFirstEventTime returns the split's first event time that does not exceed maxTime. If the split has none, such as a
// file of comments, it returns the source's first event time, or MinTimestamp.
func (s *firstEventTimeSearch) scanForFirstEventTime(maxTime model.Timestamp) (t model.Timestamp) {
	if s.err != nil {
		return model.MinTimestamp
	}
	left := maxLookAheadElements
	if t, s.err = s.scanner.firstEventTimeIn(s.ctx, s.initialSplit, maxTime, &left); s.err != nil || t > model.MinTimestamp {
		return t
	}
	first := &s.source.firstTimeCache
	first.mu.Lock()
	defer first.mu.Unlock()
	if first.known {
		return first.time
	}
	splits, err := s.source.inner.Splits(s.ctx, 1)
	for i := 0; i < len(splits) && err == nil && t == model.MinTimestamp && left > 0; i++ {
		t, err = s.scanner.firstEventTimeIn(s.ctx, splits[i], maxTime, &left)
	}
	if err != nil {
		s.err = fmt.Errorf("looking for the first event time: %w", err)
		return t
	}
	first.time, first.known = t, true
	return t
}

// firstEventTimeIn looks for an event time in one split. It scans at most *left elements, and decrements *left for each
// one.
func (s *eventTime[T]) firstEventTimeIn(ctx context.Context, split Split, maxTime model.Timestamp, left *int) (first model.Timestamp, err error) {
	first = model.MinTimestamp
	r, err := s.src.Open(ctx, split)
	if err != nil {
		return first, err
	}
	defer r.Close()
	observe := func(v *T, t model.Timestamp) {
		*left--
		if first > model.MinTimestamp {
			return
		}
		if s.timestampOf != nil {
			t = stamping.PeekEventTime(s.timestampOf, v)
		}
		if t = min(t, model.MaxTimestamp); isEventTime(&s.eventTimeConfig, t) && t <= maxTime {
			first = t
		}
	}
	for *left > 0 && first == model.MinTimestamp {
		const batchSize = 100
		status, err := r.Read(ctx, min(*left, batchSize), observe)
		if err != nil || status.Done || status.ResumeAfter > 0 {
			return first, err
		}
	}
	return first, nil
}
