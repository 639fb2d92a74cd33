package source

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/util/timestats"
)

// sourceForwarder forwards the optional interfaces of a source wrapped by [WithEventTime] or [WithWatermarks]. It is
// not generic, so it is compiled once.
type sourceForwarder struct {
	src        any
	watermarks Watermarks
	stats      *timestats.Source
	timeFunc   any
}

// Unwrap lets [As] find the interfaces that sourceForwarder does not implement.
func (w sourceForwarder) Unwrap() any { return w.src }

// DisorderBound implements [timestats.OutOfOrdernessReporter]. It returns the configured out-of-orderness and the name of the option
// that sets it. A connector that calls WithEventTime itself supplies the name of its own option.
func (w sourceForwarder) DisorderBound() (timestats.OutOfOrdernessBound, bool) {
	b := w.stats.OutOfOrdernessStats("source.BoundedOutOfOrderness", w.watermarks.delay)
	if c, ok := As[interface{ DisorderOption() string }](w.src); ok && c.DisorderOption() != "" {
		b.Option = c.DisorderOption()
	}
	return b, w.watermarks.basis == eventTimes && !w.watermarks.atEnd
}

// EventTimePolicy returns the function that assigns event times, or nil, and the watermark strategy. A test applies both to
// the elements that replace those of the source.
func (w sourceForwarder) EventTimePolicy() (timeFunc any, _ Watermarks) {
	timeFunc = w.timeFunc
	if inner, ok := As[sourceForwarder](w.src); ok && timeFunc == nil {
		timeFunc, _ = inner.EventTimePolicy()
	}
	return timeFunc, w.watermarks
}

// IdleAfter implements [Idling]. It returns the idle timeout of a split.
func (w sourceForwarder) IdleAfter() time.Duration {
	if i, ok := As[Idling](w.src); ok && w.watermarks.idleTimeout == 0 {
		return i.IdleAfter()
	}
	return w.watermarks.idleTimeout
}

// MaxDrift implements [Aligned]. It returns the drift limit for watermark alignment.
func (w sourceForwarder) MaxDrift() time.Duration {
	if a, ok := As[Aligned](w.src); ok && w.watermarks.maxDrift == 0 {
		return a.MaxDrift()
	}
	return w.watermarks.maxDrift
}

// Moves implements [Movable]. It reports whether the wrapped source supports a relocated input.
func (w sourceForwarder) Moves() bool {
	m, ok := As[Movable](w.src)
	return ok && m.Moves()
}

// Moved implements [Movable]. It maps a checkpointed split to the input's new location.
func (w sourceForwarder) Moved(split Split) (Split, error) {
	latest, timed, position, err := unwrapPosition(split.Position)
	if err != nil {
		return Split{}, fmt.Errorf("split %q: %w", split.ID, err)
	}
	split.Position = position
	m, _ := As[Movable](w.src)
	if split, err = m.Moved(split); err == nil {
		split.Position = wrapPosition(latest, timed, split.Position)
	}
	return split, err
}

// RefreshEvery implements [Growing]. It returns the wrapped source's split discovery interval.
func (w sourceForwarder) RefreshEvery() time.Duration {
	if g, ok := As[Growing](w.src); ok {
		return g.RefreshEvery()
	}
	return 0
}

// NewSplits implements [Growing]. It returns the splits that the wrapped source has newly discovered.
func (w sourceForwarder) NewSplits(ctx context.Context, known func(id string) bool) ([]Split, error) {
	g, _ := As[Growing](w.src)
	return wrapNewSplits(g.NewSplits(ctx, known))
}

// Acknowledges implements [Acknowledging].
func (w sourceForwarder) Acknowledges() bool {
	a, ok := As[Acknowledging](w.src)
	return ok && a.Acknowledges()
}

// Acknowledge implements [Acknowledging].
func (w sourceForwarder) Acknowledge(ctx context.Context, left []Split) error {
	left = slices.Clone(left)
	for i := range left {
		_, _, position, err := unwrapPosition(left[i].Position)
		if err != nil {
			return fmt.Errorf("split %q: %w", left[i].ID, err)
		}
		left[i].Position = position
	}
	a, _ := As[Acknowledging](w.src)
	return a.Acknowledge(ctx, left)
}

// readerForwarder has the methods that the engine looks up with [As] on a reader of [WithEventTime] or
// [WithWatermarks]. Like sourceForwarder, it is compiled once.
type readerForwarder struct{ estimator *watermarkEstimator }

// Unwrap lets [As] find the optional interfaces of the wrapped reader.
func (r readerForwarder) Unwrap() any { return r.estimator.reader }

// Fills reports whether elements can be read in batches. The wrapped reader must be a [Filler], and assigning
// timestamps must require neither that reader's watermark nor a wait for the first event time.
func (r readerForwarder) Fills() bool {
	e := r.estimator
	return e.isFiller && !e.awaitingFirstTime && e.basis != readerWatermarks
}
