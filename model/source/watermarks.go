package source

import (
	"fmt"
	"math"
	"time"
)

// Watermarks is a watermark strategy: it defines how the watermark of a split is estimated, and when the split is
// idle. It is plain data; the zero value is [Monotonic].
//
// Every estimate is the latest observed time minus a delay, so it never decreases and needs only one timestamp of
// state. That timestamp is stored in the split's position, so a restored reader has the same watermark.
type Watermarks struct {
	basis       watermarkBasis
	delay       time.Duration
	idleTimeout time.Duration
	maxAhead    time.Duration // 0 means no limit
	hasMaxAhead bool          // otherwise the source determines the limit
	maxDrift    time.Duration // 0 means no limit
	// While a split has no data, the watermark trails the clock by clockLag; 0 means that it does not advance.
	clockLag time.Duration
	atEnd    bool // the estimate is used only as the timestamp of elements without an event time
}

// A watermarkBasis is the kind of time from which a watermark is derived.
type watermarkBasis uint8

const (
	eventTimes       watermarkBasis = iota // event times of the elements that were read
	readerWatermarks                       // watermarks of the reader
	processingTime                         // processing time supplied to the reader
)

// Monotonic expects event times in each split that never decrease: the
// watermark is the latest event time seen.
func Monotonic() Watermarks { return Watermarks{} }

// BoundedOutOfOrderness expects the event times in each split to be at most d out of order. The watermark is the
// latest event time seen minus d, and older elements are late. d is rounded up to microseconds.
func BoundedOutOfOrderness(d time.Duration) Watermarks {
	return Watermarks{delay: roundUpToMicrosecond(d)}
}

// AtEnd holds the watermark until a bounded split is read to its end, as in batch processing. No element is late, so
// results do not depend on the order of the input, but all windows stay open until the end. An element without an event
// time gets the latest event time seen so far in its split.
func AtEnd() Watermarks { return Watermarks{atEnd: true} }

// Manual uses the wrapped reader's own [Reader.Watermark], ignoring any decrease.
func Manual() Watermarks { return Watermarks{basis: readerWatermarks} }

// WallTime expects each element to arrive at most delay after its event time, by the local clock. The watermark is
// processing time minus delay, whether or not elements arrive, and slower elements are late. Elements without an
// event time get the watermark as their timestamp, so WallTime(0) gives ingestion time. The watermark is
// MinTimestamp until the reader first receives the time. delay is rounded up to microseconds.
//
// If the clock is set back, the watermark keeps advancing from its current value, and so stays ahead by the size of the
// adjustment. If elements have their own event times, the watermark instead pauses until the clock catches up, and
// elements that arrive meanwhile may be late.
//
// After an outage or during a backlog, elements are read long after their event time and become late. Prefer
// [BoundedOutOfOrderness] if the elements have event times.
func WallTime(delay time.Duration) Watermarks {
	return Watermarks{basis: processingTime, delay: roundUpToMicrosecond(delay)}
}

// IdleAfter returns a copy of w that marks a split idle (see [Idling]) after d of processing time without elements.
// 0 means never.
func (w Watermarks) IdleAfter(d time.Duration) Watermarks {
	w.idleTimeout = d
	return w
}

// FollowClock returns a copy of w that advances the watermark to processing time minus d while a split has no data, so
// that the last window closes without further input. After such a gap, elements that arrive more than d after their
// event time may be late. The clock is not used while data is available, or while a [CaughtUp] reader reports that its
// server is unresponsive. If d is 0, the watermark waits for the next element.
func (w Watermarks) FollowClock(d time.Duration) Watermarks {
	w.clockLag = d
	return w
}

// MaxAhead returns a copy of w that ignores event times more than d ahead of the clock, so that a bad timestamp does
// not make later elements late. Such an element keeps its timestamp, so its window stays open until the watermark
// reaches that future time; use transforms.SplitAhead to divert such elements. They raise the data warning
// event-time-ahead. 0 means no limit. The default is [DefaultMaxAhead] for unbounded connectors, and otherwise no limit.
func (w Watermarks) MaxAhead(d time.Duration) Watermarks {
	w.maxAhead = d
	w.hasMaxAhead = true
	return w
}

// MaxDrift returns a copy of w with watermark alignment (see [Aligned]): a split whose watermark is more than d ahead
// of a slower split is paused until the slower split catches up. This bounds the state of open windows. 0 disables
// alignment.
//
// It applies only to splits that are read concurrently, such as the partitions of a topic. Do not use it if the
// event times of some splits always lag those of others.
func (w Watermarks) MaxDrift(d time.Duration) Watermarks {
	w.maxDrift = d
	return w
}

// Validate returns an error if w is invalid.
func (w Watermarks) Validate() error {
	switch {
	case w.delay < 0 && w.basis == processingTime:
		return fmt.Errorf("source.WallTime(%v): the delay must not be negative", w.delay)
	case w.delay < 0:
		return fmt.Errorf("source.BoundedOutOfOrderness(%v): the duration must not be negative", w.delay)
	case w.idleTimeout < 0:
		return fmt.Errorf("Watermarks.IdleAfter(%v): the duration must not be negative; 0 means never", w.idleTimeout)
	case w.clockLag < 0:
		return fmt.Errorf("Watermarks.FollowClock(%v): the duration must not be negative; 0 means that the watermark waits for elements", w.clockLag)
	case w.clockLag > 0 && w.basis != eventTimes:
		return fmt.Errorf("Watermarks.FollowClock(%v): the watermark is %v, and not derived from event times; remove FollowClock", w.clockLag, Watermarks{basis: w.basis, delay: w.delay})
	case w.maxAhead < 0:
		return fmt.Errorf("Watermarks.MaxAhead(%v): the duration must not be negative; 0 means no limit", w.maxAhead)
	case w.maxAhead > 0 && w.basis != eventTimes:
		return fmt.Errorf("Watermarks.MaxAhead(%v): the watermark is %v, and not derived from event times; remove MaxAhead", w.maxAhead, Watermarks{basis: w.basis, delay: w.delay})
	case w.maxDrift < 0:
		return fmt.Errorf("Watermarks.MaxDrift(%v): the duration must not be negative; 0 means no limit", w.maxDrift)
	}
	return nil
}

func (w Watermarks) String() string {
	s := "monotonic"
	switch {
	case w.atEnd:
		s = "at the end of the input"
	case w.basis == readerWatermarks:
		s = "by the reader"
	case w.basis == processingTime:
		s = fmt.Sprintf("%v behind processing time", w.delay)
	case w.delay != 0:
		s = fmt.Sprintf("out of order by %v", w.delay)
	}
	if w.idleTimeout > 0 {
		s += fmt.Sprintf(", idle after %v", w.idleTimeout)
	}
	if w.clockLag > 0 {
		s += fmt.Sprintf(", %v behind the clock while there is nothing", w.clockLag)
	}
	if w.maxAhead > 0 {
		s += fmt.Sprintf(", at most %v ahead of the clock", w.maxAhead)
	}
	if w.maxDrift > 0 {
		s += fmt.Sprintf(", splits at most %v apart", w.maxDrift)
	}
	return s
}

func roundUpToMicrosecond(d time.Duration) time.Duration {
	if r := d % time.Microsecond; r > 0 && d < math.MaxInt64-time.Microsecond {
		d += time.Microsecond - r
	}
	return d
}
