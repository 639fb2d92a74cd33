package source

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/millrace/millrace/model"
)

// WithEventTime returns src with event times that at takes from the elements. w estimates
// the watermark of each split from the event times seen in it.
//
// If at returns [model.NoTimestamp], the element has no event time of its own. It is
// stamped with the split's watermark, so that it is not late, and does not move the
// watermark. If it goes into windows by event time, and the split has had no event time yet, it
// gets the watermark that the first event time brings. Until that has come, it waits.
// Event times beyond [model.MaxTimestamp] are cut to it. A single element far in
// the future takes the watermark along, and makes those after it late. If you cannot trust
// the payloads, use [Watermarks.MaxAhead].
//
// A watermark never goes back, and is MinTimestamp until there is something to estimate it
// from. It is part of the split's position: a reader that goes on where another stopped has
// the same watermark. The timestamps of src itself are not used, nor are its watermarks,
// except by [Manual]. The cost is a call of at per element, and no allocation.
//
// How src is cut into splits affects the times of elements without an event time, and which
// elements are late.
func WithEventTime[T any](src Source[T], at func(T) model.Timestamp, w Watermarks) Source[T] {
	s := &eventTime[T]{src: src, at: at, watermarks: w, first: firstTime{src: src}}
	if at == nil {
		s.err = errors.New("source.WithEventTime: the function that returns the event time is nil")
	}
	return s
}

// WithWatermarks is like [WithEventTime], but keeps the event times that src gives its
// elements. An element with NoTimestamp has none. Only the watermarks are estimated anew.
func WithWatermarks[T any](src Source[T], w Watermarks) Source[T] {
	return &eventTime[T]{src: src, watermarks: w, first: firstTime{src: src}}
}

type eventTime[T any] struct {
	src        Source[T]
	at         func(T) model.Timestamp // nil for the timestamps of src
	watermarks Watermarks
	err        error // of the arguments that it was made with
	first      firstTime
}

// Unwrap lets [As] find what the wrapped source can do.
func (s *eventTime[T]) Unwrap() any { return wrapped{s.src, s.watermarks} }

func (s *eventTime[T]) Validate() error {
	var errs []error
	if s.src == nil {
		errs = append(errs, errors.New("source.WithEventTime: the source is nil"))
	}
	errs = append(errs, s.err, s.watermarks.Validate())
	if v, ok := As[Validator](s.src); ok {
		errs = append(errs, v.Validate())
	}
	return errors.Join(errs...)
}

func (s *eventTime[T]) String() string {
	if n, ok := s.src.(fmt.Stringer); ok {
		return fmt.Sprintf("%v, %v", n, s.watermarks)
	}
	return s.watermarks.String()
}

func (s *eventTime[T]) Bounded() bool { return s.src.Bounded() }

func (s *eventTime[T]) Splits(ctx context.Context, hint int) ([]Split, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	return begun(s.src.Splits(ctx, hint))
}

// begun turns splits that a wrapped source has listed into splits that have no watermark yet.
func begun(inner []Split, err error) ([]Split, error) {
	if err != nil {
		return nil, err
	}
	splits := make([]Split, len(inner))
	for i, split := range inner {
		split.Position = wrapPosition(model.MinTimestamp, false, split.Position)
		splits[i] = split
	}
	return splits, nil
}

func (s *eventTime[T]) Open(ctx context.Context, split Split) (Reader[T], error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	latest, timed, position, err := unwrapPosition(split.Position)
	if err != nil {
		return nil, fmt.Errorf("split %q: %w", split.ID, err)
	}
	split.Position = position
	inner, err := s.src.Open(ctx, split)
	if err != nil {
		return nil, err
	}
	r := &eventTimeReader[T]{Reader: inner, at: s.at, basis: s.watermarks.basis, slack: s.watermarks.slack, latest: latest, timed: timed, most: model.MaxTimestamp, mostAhead: s.watermarks.ahead, quiet: s.watermarks.quiet, clock: model.MinTimestamp}
	r.stamped = r.stamp
	r.splitter, _ = As[Splitter](inner)
	r.begun = split
	if again, ok := As[repeatable](s.src); ok && again.Repeats() {
		r.look, r.first = s, &s.first
	}
	if r.basis == processingTime || r.mostAhead > 0 || r.quiet > 0 {
		r.clocked, _ = As[Clocked](inner)
		r.caughtUp, _ = As[CaughtUp](inner)
		return clockedReader[T]{r}, nil
	}
	return r, nil
}

// A clockedReader has a watermark for which it must know the processing time.
type clockedReader[T any] struct{ *eventTimeReader[T] }

// AdvanceProcessingTime implements [Clocked].
func (r clockedReader[T]) AdvanceProcessingTime(now model.Timestamp) { r.advance(now) }

// SetAhead implements [Corrected].
func (r clockedReader[T]) SetAhead(by time.Duration) {
	r.corrected = by
	if c, ok := As[Corrected](r.clocked); ok {
		c.SetAhead(by)
	}
}

// Unwrap lets [As] find what the wrapped reader can do.
func (r *eventTimeReader[T]) Unwrap() any { return r.Reader }

// An eventTimeReader passes elements through. It remembers the latest time of the kind that
// its watermark goes by, or MinTimestamp before there is any.
type eventTimeReader[T any] struct {
	Reader[T]
	splitter Splitter // the same reader, if it can be cut
	clocked  Clocked  // the same reader, if only this one tells it the time
	at       func(T) model.Timestamp
	basis    basis
	slack    time.Duration
	latest   model.Timestamp
	emit     func(*T, model.Timestamp)

	// Event times beyond most do not move the watermark. It is mostAhead after the clock.
	most      model.Timestamp
	mostAhead time.Duration

	// While there is nothing to read, the watermark is quiet behind the clock.
	quiet    time.Duration
	clock    model.Timestamp
	caughtUp CaughtUp // the same reader, if it can say whether there is really nothing

	// For a watermark that goes by processing time:
	told      bool            // the reader was told the time
	ahead     model.Timestamp // how far the position was ahead of the time that was first told
	corrected time.Duration   // how far processing time is ahead of the clock; also for most
	timed     bool            // some element had an event time of its own

	// stamped is the method value r.stamp, made once and not at each Read.
	stamped func(*T, model.Timestamp)

	// early is not nil while each element needs a time, and the first event time is not known. The others are for it.
	early *early[T]
	begun Split
	look  searched
	first *firstTime
}

func (r *eventTimeReader[T]) Read(ctx context.Context, limit int, emit func(*T, model.Timestamp)) (Status, error) {
	r.emit = emit
	early := r.early
	if early != nil {
		early.ctx = ctx
	}
	status, err := r.Reader.Read(ctx, limit, r.stamped)
	if early != nil && early.err != nil {
		status, err = Status{}, early.err
	}
	if r.quiet > 0 && status.ResumeAfter > 0 && r.clock > model.MinTimestamp {
		r.followClock()
		status.ResumeAfter = min(status.ResumeAfter, quietEvery)
	}
	if r.early != nil && err == nil && (status.Done || r.latest > model.MinTimestamp || len(early.held) >= mostHeld) {
		r.release()
	}
	r.emit = nil
	return status, err
}

// followClock raises the watermark, since there is nothing to read.
func (r *eventTimeReader[T]) followClock() {
	at := r.clock
	if r.caughtUp != nil {
		ago, known := r.caughtUp.CaughtUp()
		if !known {
			return
		}
		at = at.Add(-ago)
	}
	r.latest = max(r.latest, at.Add(r.slack-r.quiet))
}

// quietEvery is how often the watermark goes on by the clock.
const quietEvery = 200 * time.Millisecond

func (r *eventTimeReader[T]) stamp(v *T, t model.Timestamp) {
	if r.at != nil {
		t = r.at(*v)
	}
	if t <= model.MinTimestamp {
		if e := r.early; e != nil && e.look == nil {
			e.held = append(e.held, *v)
			return
		} else if e != nil {
			if r.latest = e.lookAhead(r.most); e.err != nil {
				return // Read returns the error
			}
			r.early = nil
		}
		r.emit(v, streamTime(r.Watermark(), r.clock, r.timed && r.mostAhead > 0))
		return
	}
	r.timed = true
	if t > r.latest {
		t = min(t, model.MaxTimestamp)
		if r.basis == eventTimes && t <= r.most {
			r.latest = t
		}
	}
	if r.early != nil && (r.early.look == nil || r.latest > model.MinTimestamp) {
		r.release()
	}
	r.emit(v, t)
}

func (r *eventTimeReader[T]) advance(now model.Timestamp) {
	if r.clocked != nil {
		r.clocked.AdvanceProcessingTime(now)
	}
	if r.basis == eventTimes {
		r.clock = now.Add(-r.corrected)
		if r.mostAhead > 0 {
			r.most = r.clock.Add(r.mostAhead)
		}
		return
	}
	if back := r.latest.Sub(now); !r.told && back > setBack {
		r.ahead = r.latest - now
	}
	r.told = true
	if r.timed {
		// Event times follow clocks that are right. So the watermark waits for the clock here:
		// if it stayed ahead of it, each later element would be late.
		r.latest = max(r.latest, min(now.Add(-r.corrected), model.MaxTimestamp))
		return
	}
	r.latest = max(r.latest, min(now, model.MaxTimestamp-r.ahead)+r.ahead)
}

// setBack is how far a position may be ahead of a reader's clock, since other readers may have been
// told the time a little later. If it is further ahead, the clock was set back in between.
const setBack = time.Second

func (r *eventTimeReader[T]) Watermark() model.Timestamp {
	if r.basis == readers {
		r.latest = max(r.latest, r.Reader.Watermark())
	}
	return r.latest.Add(-r.slack)
}

func (r *eventTimeReader[T]) Position() Split {
	r.Watermark() // brings latest up to date
	if r.early != nil && len(r.early.held) > 0 {
		return r.placed(r.early.begun)
	}
	return r.placed(r.Reader.Position())
}

// placed turns a split of the wrapped source into one of this source.
func (r *eventTimeReader[T]) placed(s Split) Split {
	s.Position = wrapPosition(r.latest, r.timed && r.basis == processingTime, s.Position)
	return s
}

// TrySplit implements [Splitter]. The watermark of the whole split holds for the residual,
// too.
func (r *eventTimeReader[T]) TrySplit(fraction float64) (Split, bool, error) {
	if r.splitter == nil || r.early != nil && len(r.early.held) > 0 {
		return Split{}, false, nil
	}
	r.Watermark() // brings latest up to date while the reader has the whole split
	residual, ok, err := r.splitter.TrySplit(fraction)
	if !ok || err != nil {
		return Split{}, false, err
	}
	return r.placed(residual), true, nil
}

// A position is the line "eventtime 1 <latest>", with latest in microseconds, and then the
// position of the wrapped source. The line ends in " timed" if the watermark goes by
// processing time, and some element had an event time of its own.
const (
	eventTimeMagic = "eventtime "
	timedMark      = " timed"
)

const eventTimeVersion = "1"

func wrapPosition(latest model.Timestamp, timed bool, inner []byte) []byte {
	p := make([]byte, 0, len(eventTimeMagic)+len(eventTimeVersion)+len(" -9223372036854775808\n")+len(timedMark)+len(inner))
	p = append(p, eventTimeMagic+eventTimeVersion+" "...)
	p = strconv.AppendInt(p, int64(latest), 10)
	if timed {
		p = append(p, timedMark...)
	}
	p = append(p, '\n')
	return append(p, inner...)
}

func unwrapPosition(p []byte) (latest model.Timestamp, timed bool, inner []byte, err error) {
	rest, ok := bytes.CutPrefix(p, []byte(eventTimeMagic))
	head, inner, more := bytes.Cut(rest, []byte{'\n'})
	version, number, fields := bytes.Cut(head, []byte{' '})
	number, timed = bytes.CutSuffix(number, []byte(timedMark))
	if !ok || !more || !fields {
		return 0, false, nil, fmt.Errorf("the position %s was not made by source.WithEventTime: was it added since the checkpoint? Use the source that made it, or start without the checkpoint", excerpt(p))
	}
	if string(version) != eventTimeVersion {
		return 0, false, nil, fmt.Errorf("the position %s is of version %q of source.WithEventTime, and this program reads version %s: run the program that made it, or a newer one", excerpt(p), version, eventTimeVersion)
	}
	v, err := strconv.ParseInt(string(number), 10, 64)
	t := model.Timestamp(v)
	if err != nil || t < model.MinTimestamp || t > model.MaxTimestamp {
		return 0, false, nil, fmt.Errorf("the position %s is damaged: %q is no event time; go back to an earlier checkpoint", excerpt(p), number)
	}
	return t, timed, inner, nil
}

// excerpt quotes the beginning of p.
func excerpt(p []byte) string {
	const limit = 48
	if len(p) > limit {
		return strconv.Quote(string(p[:limit])) + "..."
	}
	return strconv.Quote(string(p))
}
