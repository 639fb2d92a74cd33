package source

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/model"
)

// A watermarkEstimator is the watermark estimator of one split of [WithEventTime]. It tracks the latest event time,
// reader watermark or processing time, depending on the strategy, starting from MinTimestamp.
type watermarkEstimator struct {
	reader         untypedReader // the wrapped reader
	splitter       Splitter      // the wrapped reader, if it supports dynamic splitting
	clockedReader  Clocked       // the wrapped reader, if the estimator forwards processing time to it
	isFiller       bool          // the wrapped reader is a Filler
	basis          watermarkBasis
	delay          time.Duration
	latestObserved model.Timestamp

	ahead timestats.AheadLimit

	// While the split has no data, the watermark trails the clock by clockLag.
	clockLag       time.Duration
	clock          model.Timestamp
	caughtUpReader CaughtUp // the wrapped reader, if it can confirm that it is caught up

	// For a watermark based on processing time:
	clockSet          bool            // processing time has been set
	restoredClockLead model.Timestamp // how far the restored watermark was ahead of the first processing time
	clockSkew         time.Duration   // how far processing time is ahead of the wall clock
	hasEventTimes     bool            // some element had an event time of its own

	eventTimeRange timestats.Range // range of event times seen by this reader
	splitLocation  timestats.SplitLocation
	delayHistogram timestats.DelayHistogram // element delays observed since the last read

	firstEventTimeSearch
}

// An untypedReader is a [Reader] without Read.
type untypedReader interface {
	Position() Split
	Watermark() model.Timestamp
	Progress() Progress
	Close() error
}

// restoreFromSplit initializes e from the position of a split of s, and sets e.initialSplit to the wrapped source's split.
func (e *watermarkEstimator) restoreFromSplit(ctx context.Context, s *eventTimeConfig, split *Split) error {
	if err := s.Validate(); err != nil {
		return err
	}
	latest, timed, position, err := unwrapPosition(split.Position)
	if err != nil {
		return fmt.Errorf("split %q: %w", split.ID, err)
	}
	w := s.watermarks
	*e = watermarkEstimator{
		basis: w.basis, delay: w.delay, ahead: aheadLimit(ctx, s), clockLag: w.clockLag,
		latestObserved: latest, hasEventTimes: timed, clock: model.MinTimestamp,
		eventTimeRange:       timestats.EmptyRange(),
		delayHistogram:       timestats.DelayHistogram{Allowed: model.Timestamp(w.delay.Microseconds())},
		firstEventTimeSearch: firstEventTimeSearch{source: s, initialSplit: *split},
	}
	if w.atEnd { // no element can be late
		e.delayHistogram.Allowed = math.MaxInt64
	}
	e.initialSplit.Position = position
	return nil
}

// attachReader binds e to the wrapped reader and its source. It reports whether e needs processing time.
func (e *watermarkEstimator) attachReader(r untypedReader, s firstEventTimeScanner) (needsClock bool) {
	e.reader = r
	e.splitter, _ = As[Splitter](r)
	if p, ok := As[interface {
		Part() timestats.SplitLocation
	}](r); ok && !e.source.watermarks.atEnd {
		e.splitLocation = p.Part()
	}
	if reopenable, ok := As[reopenableSource](e.source.inner); ok && reopenable.Repeats() {
		e.scanner = s
	}
	if needsClock = e.basis == processingTime || e.ahead.IsEnabled() || e.clockLag > 0; needsClock {
		e.clockedReader, _ = As[Clocked](r)
		e.caughtUpReader, _ = As[CaughtUp](r)
	}
	return needsClock
}

// observeEventTime records an element's event time and returns its timestamp.
func (e *watermarkEstimator) observeEventTime(t model.Timestamp) model.Timestamp {
	e.hasEventTimes = true
	t = min(t, model.MaxTimestamp)

	// In the statistics, one such time would make all later elements look out of order.
	if e.ahead.Exclude(t) {
		return t
	}
	e.eventTimeRange.Add(t)
	e.delayHistogram.Add(e.eventTimeRange.Latest - t)
	if e.basis == eventTimes {
		e.latestObserved = max(e.latestObserved, t)
	}
	return t
}

// observeBatch assigns the timestamps of a batch. It must not be called while the reader is still waiting for the
// split's first event time.
func (e *watermarkEstimator) observeBatch(times []model.Timestamp) {
	// In the common case, all event times are valid and within the out-of-orderness, and can be recorded together.
	earliest, latest := model.MaxTimestamp, model.MinTimestamp
	before, disorder := e.eventTimeRange.Latest, model.Timestamp(0)
	for _, t := range times {
		earliest, latest = min(earliest, t), max(latest, t)
		disorder = max(disorder, max(before, latest)-t)
	}
	if len(times) > 0 && earliest > stamping.ZeroTime && latest <= e.ahead.Horizon() && disorder <= e.delayHistogram.Allowed {
		e.eventTimeRange = timestats.Range{Earliest: min(e.eventTimeRange.Earliest, earliest), Latest: max(before, latest), Disorder: max(e.eventTimeRange.Disorder, disorder)}
		e.delayHistogram.Elements += int64(len(times))
		if e.hasEventTimes = true; e.basis == eventTimes {
			e.latestObserved = max(e.latestObserved, latest)
		}
		return
	}
	for i, t := range times {
		if isEventTime(e.source, t) {
			times[i] = e.observeEventTime(t)
		} else {
			times[i] = e.defaultTimestamp(e.watermark())
		}
	}
}

// defaultTimestamp returns the timestamp for an element without an event time, which is normally the watermark w. If
// every event time so far was too far in the future (see [Watermarks.MaxAhead]), it returns the current time.
func (e *watermarkEstimator) defaultTimestamp(w model.Timestamp) model.Timestamp {
	if w == model.MinTimestamp && e.hasEventTimes && e.ahead.IsEnabled() {
		return e.clock
	}
	return w
}

// afterRead updates the estimate after a Read of the wrapped reader, and returns the final status.
func (e *watermarkEstimator) afterRead(status Status, err error) (Status, error) {
	if e.err != nil {
		status, err = Status{}, e.err
	}
	if e.clockLag > 0 && status.ResumeAfter > 0 && e.clock > model.MinTimestamp {
		e.advanceIdleWatermark()
		status.ResumeAfter = min(status.ResumeAfter, idleWatermarkInterval)
	}
	if e.awaitingFirstTime && err == nil && (status.Done || e.latestObserved > model.MinTimestamp || e.bufferedCount >= maxBufferedElements) {
		e.flushBuffered()
	}
	e.source.stats.Report(e.splitLocation, e.eventTimeRange, &e.delayHistogram)
	e.source.stats.Check(e.ctx, e.eventTimeRange, "split", e.initialSplit.ID)
	e.ahead.Report(e.ctx, "split", e.initialSplit.ID)
	e.ctx = nil
	return status, err
}

// advanceIdleWatermark advances the watermark of a split that has no data.
func (e *watermarkEstimator) advanceIdleWatermark() {
	at := e.clock
	if e.caughtUpReader != nil {
		ago, known := e.caughtUpReader.CaughtUp()
		if !known {
			return
		}
		at = at.Add(-ago)
	}
	e.latestObserved = max(e.latestObserved, at.Add(e.delay-e.clockLag))
}

// idleWatermarkInterval is how often advanceIdleWatermark advances the watermark.
const idleWatermarkInterval = 200 * time.Millisecond

func (e *watermarkEstimator) advanceProcessingTime(now model.Timestamp) {
	if e.clockedReader != nil {
		e.clockedReader.AdvanceProcessingTime(now)
	}
	if e.basis == eventTimes {
		e.clock = now.Add(-e.clockSkew)
		e.ahead.SetClock(e.clock)
		return
	}
	if rewind := e.latestObserved.Sub(now); !e.clockSet && rewind > clockSkewTolerance {
		e.restoredClockLead = e.latestObserved - now
	}
	e.clockSet = true
	if e.hasEventTimes {
		// The local clock may have been set back, but the event times come from correct clocks. The watermark therefore
		// waits for the local clock to catch up. If the watermark stayed ahead of the clock, every later element would be
		// late.
		e.latestObserved = max(e.latestObserved, min(now.Add(-e.clockSkew), model.MaxTimestamp))
		return
	}
	e.latestObserved = max(e.latestObserved, min(now, model.MaxTimestamp-e.restoredClockLead)+e.restoredClockLead)
}

// clockSkewTolerance is how far the processing time saved in a position may be ahead of a reader's clock. A small
// difference is normal, because readers receive the time at slightly different moments. A larger one means that the
// clock was set back.
const clockSkewTolerance = time.Second

func (e *watermarkEstimator) setClockSkew(offset time.Duration) {
	e.clockSkew = offset
	if c, ok := As[Corrected](e.clockedReader); ok {
		c.SetAhead(offset)
	}
}

func (e *watermarkEstimator) watermark() model.Timestamp {
	if e.basis == readerWatermarks {
		e.latestObserved = max(e.latestObserved, e.reader.Watermark())
	}
	return e.latestObserved.Add(-e.delay)
}

// wrapSplit converts a split of the wrapped source to a split of this source.
func (e *watermarkEstimator) wrapSplit(s Split) Split {
	s.Position = wrapPosition(e.latestObserved, e.hasEventTimes && e.basis == processingTime, s.Position)
	return s
}
