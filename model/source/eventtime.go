package source

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/model"
)

// WithEventTime wraps src so that the given timestamp function extracts each element's event time, and the strategy w
// estimates a watermark for each split.
//
// If the timestamp function returns [model.NoTimestamp], the element gets the split's watermark as its timestamp, so it
// is not late and does not advance the watermark. If the pipeline has event-time windows and the split has had no event
// time yet, the element waits for the split's first event time and gets the resulting watermark. Event times are capped
// at [model.MaxTimestamp]. For an unbounded connector, an element far in the future does not advance the watermark; see
// [Watermarks.MaxAhead].
//
// The watermark starts at MinTimestamp and never decreases. It is stored in the split's position, so a restored reader
// has the same watermark. The timestamps of src are ignored. Its watermarks are ignored too, unless the strategy is
// [Manual]. The cost is one call of the timestamp function per element, without allocation.
//
// If the timestamp function panics, the job fails. With -quarantine-after, the element is quarantined, as for a panic
// in a transform.
//
// The division of src into splits affects which elements are late, and the timestamps of elements without an event
// time.
func WithEventTime[T any](src Source[T], at func(T) model.Timestamp, w Watermarks) Source[T] {
	return newEventTime(src, at, w, at == nil)
}

// WithWatermarks is like [WithEventTime], but keeps the event times that src assigns and replaces only the
// watermarks. An element with NoTimestamp has no event time.
func WithWatermarks[T any](src Source[T], w Watermarks) Source[T] {
	return newEventTime(src, nil, w, false)
}

// eventTime is the source returned by WithEventTime. The compiler duplicates this type, including the methods of its
// embedded types, for each element type. To limit code size, it has only per-element code and the methods that runners
// look up. All other code is marked go:noinline, so that it is not copied into each instantiation.
type eventTime[T any] struct {
	eventTimeConfig
	src         Source[T]
	timestampOf func(T) model.Timestamp // nil to keep the timestamps of src
}

//go:noinline
func newEventTime[T any](src Source[T], at func(T) model.Timestamp, w Watermarks, nilTimeFunc bool) Source[T] {
	s := &eventTime[T]{src: src, timestampOf: at}
	s.inner, s.watermarks, s.nilTimeFunc = src, w, nilTimeFunc
	if at != nil {
		s.timeFunc = at
	}
	rows, isRowSource := s.inner.(stamping.RowSource)
	s.zeroTimeIsMissing = isRowSource && rows.ZeroTimeIsMissing()
	return s
}

// An eventTimeConfig is the non-generic part of an eventTime.
type eventTimeConfig struct {
	inner             untypedSource
	watermarks        Watermarks
	timeFunc          any  // eventTime.timestampOf, or nil
	nilTimeFunc       bool // WithEventTime was passed a nil function
	zeroTimeIsMissing bool // see [stamping.RowSource]
	firstTimeCache    firstEventTimeCache
	stats             timestats.Source
}

// isEventTime reports whether t is an event time, and not a marker for a missing one.
func isEventTime(s *eventTimeConfig, t model.Timestamp) bool {
	return t > model.MinTimestamp && (t != stamping.ZeroTime || !s.zeroTimeIsMissing)
}

// An untypedSource is a [Source] without Open.
type untypedSource interface {
	Bounded() bool
	Splits(ctx context.Context, hint int) ([]Split, error)
}

// Unwrap lets [As] find the optional interfaces of the wrapped source.
//
//go:noinline
func (s *eventTimeConfig) Unwrap() any {
	return sourceForwarder{s.inner, s.watermarks, &s.stats, s.timeFunc}
}

func (s *eventTimeConfig) Validate() error {
	var errs []error
	if s.inner == nil {
		errs = append(errs, errors.New("source.WithEventTime: the source is nil"))
	}
	if s.nilTimeFunc {
		errs = append(errs, errors.New("source.WithEventTime: the function that returns the event time is nil"))
	}
	if s.watermarks.atEnd && s.inner != nil && !s.inner.Bounded() {
		errs = append(errs, errors.New("source.AtEnd: the source is unbounded, so its watermark would never advance; use source.BoundedOutOfOrderness"))
	}
	errs = append(errs, s.watermarks.Validate())
	if v, ok := As[Validator](s.inner); ok {
		errs = append(errs, v.Validate())
	}
	return errors.Join(errs...)
}

func (s *eventTimeConfig) String() string {
	if n, ok := s.inner.(fmt.Stringer); ok {
		return fmt.Sprintf("%v, %v", n, s.watermarks)
	}
	return s.watermarks.String()
}

func (s *eventTimeConfig) Bounded() bool { return s.inner.Bounded() }

func (s *eventTimeConfig) Splits(ctx context.Context, hint int) ([]Split, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	return wrapNewSplits(s.inner.Splits(ctx, hint))
}

// wrapNewSplits wraps newly listed splits of the inner source, with no watermark yet.
func wrapNewSplits(inner []Split, err error) ([]Split, error) {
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
	clocked := new(clockedReader[T])
	r, e, at := &clocked.eventTimeReader, &clocked.estimator, s.timestampOf
	err := e.restoreFromSplit(ctx, &s.eventTimeConfig, &split)
	if err == nil {
		r.inner, err = s.src.Open(ctx, e.initialSplit)
	}
	if err != nil {
		return nil, err
	}
	var buffered []T
	e.emitBuffered = func(t model.Timestamp) {
		for i := range buffered {
			r.emit(&buffered[i], t)
		}
		buffered = nil
	}
	gate := stamping.GateFromContext(ctx)
	r.timestampOf, r.quarantineGate = at, gate
	r.filler, e.isFiller = r.inner.(Filler[T])
	r.assignTimestamp = func(v *T, t model.Timestamp) {
		if at != nil {
			var admitted bool
			if t, admitted = stamping.CallEventTimeFunc(gate, at, v); !admitted {
				return
			}
		}
		if isEventTime(e.source, t) {
			if t = e.observeEventTime(t); e.awaitingFirstTime {
				e.flushIfTimeKnown()
			}
		} else if e.shouldBuffer() {
			buffered = append(buffered, *v)
			e.bufferedCount++
			return
		} else if e.awaitingFirstTime && !e.findFirstEventTime() {
			return // Read returns the error
		} else {
			t = e.defaultTimestamp(e.watermark())
		}
		r.emit(v, t)
	}
	if e.attachReader(r.inner, s) {
		return clocked, nil
	}
	return r, nil
}

// An eventTimeReader assigns timestamps to the elements of the wrapped reader.
type eventTimeReader[T any] struct {
	eventTimeReaderBase
	inner           Reader[T]
	assignTimestamp func(*T, model.Timestamp) // callback that assigns a timestamp to each element of the wrapped reader
	emit            func(*T, model.Timestamp) // callback of the Read in progress

	timestampOf    func(T) model.Timestamp
	quarantineGate stamping.Gate // nil unless quarantine is enabled
	filler         Filler[T]     // the wrapped reader if it is a Filler, or else nil
}

func (r *eventTimeReader[T]) Read(ctx context.Context, limit int, emit func(*T, model.Timestamp)) (Status, error) {
	r.emit, r.estimator.ctx = emit, ctx
	status, err := r.estimator.afterRead(r.inner.Read(ctx, limit, r.assignTimestamp))
	r.emit = nil
	return status, err
}

// FillWrapped reads a batch from the wrapped [Filler] and assigns its timestamps.
// The engine calls it only while the method Fills of readerForwarder returns true. The values are a []T, at least as long
// as times.
func (r *eventTimeReader[T]) FillWrapped(ctx context.Context, values any, times []model.Timestamp) (int, Status, error) {
	vs := values.([]T)[:len(times):len(times)]
	n, status, err := r.filler.Fill(ctx, vs, times)
	if n < 0 || n > len(vs) { // the engine reports the invalid count
		return n, status, err
	}
	switch {
	case r.timestampOf == nil:
	case r.quarantineGate == nil:
		for i := range n {
			times[i] = r.timestampOf(vs[i])
		}
	default:
		read := vs[:n]
		n = 0
		for i := range read {
			if t, admitted := stamping.CallEventTimeFunc(r.quarantineGate, r.timestampOf, &read[i]); admitted {
				vs[n], times[n] = read[i], t
				n++
			}
		}
	}
	r.estimator.ctx = ctx
	r.estimator.observeBatch(times[:n])
	status, err = r.estimator.afterRead(status, err)
	return n, status, err
}

// A clockedReader is an eventTimeReader whose watermark depends on processing time.
type clockedReader[T any] struct{ eventTimeReader[T] }

// AdvanceProcessingTime implements [Clocked].
func (r *clockedReader[T]) AdvanceProcessingTime(now model.Timestamp) {
	r.estimator.advanceProcessingTime(now)
}

// SetAhead implements [Corrected]. It records how far processing time is ahead of the wall clock.
func (r *clockedReader[T]) SetAhead(by time.Duration) { r.estimator.setClockSkew(by) }

// An eventTimeReaderBase provides the non-generic methods of an eventTimeReader. Go compiles four wrappers of each for
// every element type, so methods that only the engine calls belong to [readerForwarder].
type eventTimeReaderBase struct{ estimator watermarkEstimator }

// Unwrap lets [As] find the methods of readerForwarder, and the optional interfaces of the wrapped reader.
func (r *eventTimeReaderBase) Unwrap() any { return readerForwarder{&r.estimator} }

func (r *eventTimeReaderBase) Watermark() model.Timestamp {
	if r.estimator.source.watermarks.atEnd {
		return model.MinTimestamp
	}
	return r.estimator.watermark()
}

func (r *eventTimeReaderBase) Close() error       { return r.estimator.reader.Close() }
func (r *eventTimeReaderBase) Progress() Progress { return r.estimator.reader.Progress() }

func (r *eventTimeReaderBase) Position() Split {
	e := &r.estimator
	e.watermark() // updates e.latestObserved
	if e.bufferedCount > 0 {
		return e.wrapSplit(e.initialSplit)
	}
	return e.wrapSplit(e.reader.Position())
}

// TrySplit implements [Splitter]. The residual inherits the watermark of the whole split.
func (r *eventTimeReaderBase) TrySplit(fraction float64) (Split, bool, error) {
	e := &r.estimator
	if e.splitter == nil || e.bufferedCount > 0 {
		return Split{}, false, nil
	}
	e.watermark() // updates e.latestObserved before the split is divided
	residual, ok, err := e.splitter.TrySplit(fraction)
	if !ok || err != nil {
		return Split{}, false, err
	}
	return e.wrapSplit(residual), true, nil
}

// A position is the line "eventtime 1 <latest>", with latest in microseconds, followed by the position of the
// wrapped source. The line ends in " timed" if the watermark is based on processing time and some element had its
// own event time.
const (
	eventTimeMagic      = "eventtime "
	hasEventTimesSuffix = " timed"
)

const eventTimeVersion = "1"

func wrapPosition(latest model.Timestamp, timed bool, inner []byte) []byte {
	p := make([]byte, 0, len(eventTimeMagic)+len(eventTimeVersion)+len(" -9223372036854775808\n")+len(hasEventTimesSuffix)+len(inner))
	p = append(p, eventTimeMagic+eventTimeVersion+" "...)
	p = strconv.AppendInt(p, int64(latest), 10)
	if timed {
		p = append(p, hasEventTimesSuffix...)
	}
	p = append(p, '\n')
	return append(p, inner...)
}

func unwrapPosition(p []byte) (latest model.Timestamp, timed bool, inner []byte, err error) {
	rest, ok := bytes.CutPrefix(p, []byte(eventTimeMagic))
	head, inner, hasNewline := bytes.Cut(rest, []byte{'\n'})
	version, number, fields := bytes.Cut(head, []byte{' '})
	number, timed = bytes.CutSuffix(number, []byte(hasEventTimesSuffix))
	if !ok || !hasNewline || !fields {
		return 0, false, nil, fmt.Errorf("the position %s was not written by source.WithEventTime: was it added since the checkpoint? Use the source that wrote it, or start without the checkpoint", quotePositionPrefix(p))
	}
	if string(version) != eventTimeVersion {
		return 0, false, nil, fmt.Errorf("the position %s has version %q of source.WithEventTime, but this program reads version %s: run the program that wrote it, or a newer one", quotePositionPrefix(p), version, eventTimeVersion)
	}
	v, err := strconv.ParseInt(string(number), 10, 64)
	t := model.Timestamp(v)
	if err != nil || t < model.MinTimestamp || t > model.MaxTimestamp {
		return 0, false, nil, fmt.Errorf("the position %s is corrupt: invalid event time %q; restore an earlier checkpoint", quotePositionPrefix(p), number)
	}
	return t, timed, inner, nil
}

// quotePositionPrefix quotes the beginning of p.
func quotePositionPrefix(p []byte) string {
	const limit = 48
	if len(p) > limit {
		return strconv.Quote(string(p[:limit])) + "..."
	}
	return strconv.Quote(string(p))
}
