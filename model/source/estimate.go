package source

import (
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/model"
)

// A watermarkEstimator is the watermark estimator of one split of [WithEventTime]. It tracks the latest event time,
// reader watermark or processing time, depending on the strategy, starting from MinTimestamp.
type watermarkEstimator struct {
	reader   untypedReader // the wrapped reader
	splitter Splitter      // the wrapped reader, if it supports dynamic splitting
	clocked  Clocked       // the wrapped reader, if the estimator forwards processing time to it
	isFiller bool          // the wrapped reader is a Filler
	basis    watermarkBasis
	delay    time.Duration
	latest   model.Timestamp

	// Event times after maxTime, which is the clock plus maxAhead, do not advance the watermark.
	maxTime  model.Timestamp
	maxAhead time.Duration

	// While the split has no data, the watermark trails the clock by clockLag.
	clockLag time.Duration
	clock    model.Timestamp
	caughtUp CaughtUp // the wrapped reader, if it can confirm that it is caught up

	// For a watermark based on processing time:
	clockSet          bool            // processing time has been set
	restoredClockLead model.Timestamp // how far the restored watermark was ahead of the first processing time
	clockSkew         time.Duration   // how far processing time is ahead of the wall clock; also used to compute e.maxTime
	hasEventTimes     bool            // some element had an event time of its own

	seen   timestats.Range // range of event times seen by this reader
	part   timestats.SplitLocation
	delays timestats.DelayHistogram // element delays observed since the last read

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
func (e *watermarkEstimator) restoreFromSplit(s *eventTimeConfig, split *Split) error {
	if err := s.Validate(); err != nil {
		return err
	}
	latest, timed, position, err := unwrapPosition(split.Position)
	if err != nil {
		return fmt.Errorf("split %q: %w", split.ID, err)
	}
	w := s.watermarks
	*e = watermarkEstimator{
		basis: w.basis, delay: w.delay, maxAhead: w.maxAhead, clockLag: w.clockLag,
		latest: latest, hasEventTimes: timed, maxTime: model.MaxTimestamp, clock: model.MinTimestamp,
		seen:                 timestats.EmptyRange(),
		delays:               timestats.DelayHistogram{Allowed: model.Timestamp(w.delay.Microseconds())},
		firstEventTimeSearch: firstEventTimeSearch{source: s, initialSplit: *split},
	}
	if w.atEnd { // no element can be late
		e.delays.Allowed = math.MaxInt64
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
		e.part = p.Part()
	}
	if again, ok := As[reopenableSource](e.source.inner); ok && again.Repeats() {
		e.scanner = s
	}
	if needsClock = e.basis == processingTime || e.maxAhead > 0 || e.clockLag > 0; needsClock {
		e.clocked, _ = As[Clocked](r)
		e.caughtUp, _ = As[CaughtUp](r)
	}
	return needsClock
}

// observeEventTime records an element's event time and returns its timestamp.
func (e *watermarkEstimator) observeEventTime(t model.Timestamp) model.Timestamp {
	e.hasEventTimes = true
	e.seen.Add(min(t, model.MaxTimestamp))
	e.delays.Add(e.seen.Latest - t)
	if t > e.latest {
		t = min(t, model.MaxTimestamp)
		if e.basis == eventTimes && t <= e.maxTime {
			e.latest = t
		}
	}
	return t
}

// observeBatch assigns the timestamps of a batch. It must not be called while the reader is still waiting for the
// split's first event time.
func (e *watermarkEstimator) observeBatch(times []model.Timestamp) {
	// In the common case, all event times are valid and within the out-of-orderness, and can be recorded together.
	earliest, latest := model.MaxTimestamp, model.MinTimestamp
	before, disorder := e.seen.Latest, model.Timestamp(0)
	for _, t := range times {
		earliest, latest = min(earliest, t), max(latest, t)
		disorder = max(disorder, max(before, latest)-t)
	}
	if len(times) > 0 && earliest > model.MinTimestamp && latest <= min(e.maxTime, model.MaxTimestamp) && disorder <= e.delays.Allowed {
		e.seen = timestats.Range{Earliest: min(e.seen.Earliest, earliest), Latest: max(before, latest), Disorder: max(e.seen.Disorder, disorder)}
		e.delays.Elements += int64(len(times))
		if e.hasEventTimes = true; e.basis == eventTimes {
			e.latest = max(e.latest, latest)
		}
		return
	}
	for i, t := range times {
		if t > model.MinTimestamp {
			times[i] = e.observeEventTime(t)
		} else {
			times[i] = e.defaultTimestamp(e.watermark())
		}
	}
}

// defaultTimestamp returns the timestamp for an element without an event time, which is normally the watermark w. If
// every event time so far was too far in the future (see [Watermarks.MaxAhead]), it returns the current time.
func (e *watermarkEstimator) defaultTimestamp(w model.Timestamp) model.Timestamp {
	if w == model.MinTimestamp && e.hasEventTimes && e.maxAhead > 0 {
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
		status.ResumeAfter = min(status.ResumeAfter, followClockInterval)
	}
	if e.awaitingFirstTime && err == nil && (status.Done || e.latest > model.MinTimestamp || e.bufferedCount >= maxBuffered) {
		e.flushBuffered()
	}
	e.source.stats.Report(e.part, e.seen, &e.delays)
	e.source.stats.Check(e.ctx, e.seen, "split", e.initialSplit.ID)
	e.ctx = nil
	return status, err
}

// advanceIdleWatermark advances the watermark of a split that has no data.
func (e *watermarkEstimator) advanceIdleWatermark() {
	at := e.clock
	if e.caughtUp != nil {
		ago, known := e.caughtUp.CaughtUp()
		if !known {
			return
		}
		at = at.Add(-ago)
	}
	e.latest = max(e.latest, at.Add(e.delay-e.clockLag))
}

// followClockInterval is how often advanceIdleWatermark advances the watermark.
const followClockInterval = 200 * time.Millisecond

func (e *watermarkEstimator) advanceProcessingTime(now model.Timestamp) {
	if e.clocked != nil {
		e.clocked.AdvanceProcessingTime(now)
	}
	if e.basis == eventTimes {
		e.clock = now.Add(-e.clockSkew)
		if e.maxAhead > 0 {
			e.maxTime = e.clock.Add(e.maxAhead)
		}
		return
	}
	if back := e.latest.Sub(now); !e.clockSet && back > clockSkewTolerance {
		e.restoredClockLead = e.latest - now
	}
	e.clockSet = true
	if e.hasEventTimes {
		// The local clock may have been set back, but the event times come from correct clocks. The watermark therefore
		// waits for the local clock to catch up. If the watermark stayed ahead of the clock, every later element would be
		// late.
		e.latest = max(e.latest, min(now.Add(-e.clockSkew), model.MaxTimestamp))
		return
	}
	e.latest = max(e.latest, min(now, model.MaxTimestamp-e.restoredClockLead)+e.restoredClockLead)
}

// clockSkewTolerance is how far the processing time saved in a position may be ahead of a reader's clock. A small
// difference is normal, because readers receive the time at slightly different moments. A larger one means that the
// clock was set back.
const clockSkewTolerance = time.Second

func (e *watermarkEstimator) setClockSkew(offset time.Duration) {
	e.clockSkew = offset
	if c, ok := As[Corrected](e.clocked); ok {
		c.SetAhead(offset)
	}
}

func (e *watermarkEstimator) watermark() model.Timestamp {
	if e.basis == readerWatermarks {
		e.latest = max(e.latest, e.reader.Watermark())
	}
	return e.latest.Add(-e.delay)
}

// wrapSplit converts a split of the wrapped source to a split of this source.
func (e *watermarkEstimator) wrapSplit(s Split) Split {
	s.Position = wrapPosition(e.latest, e.hasEventTimes && e.basis == processingTime, s.Position)
	return s
}
