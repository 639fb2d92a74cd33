package transforms

import (
	"errors"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// TimeWeightedMean computes the time-weighted mean of each key over each interval of a grid: PCollection[KV[K, N]]
// -> PCollection[KV[K, float64]].
//
//	hourly := transforms.TimeWeightedMean(temperatures, transforms.Grid{Every: time.Hour, MaxGap: 10*time.Minute})
//
// A value is weighted by its duration: until the next value, but at most MaxGap, possibly extending into later
// intervals. If 10 lasts for 45 minutes and 50 for 15, the hourly mean is 20, not 30. Time without a value is
// excluded, and an interval without any has no result.
//
// A result is emitted when the watermark passes its interval. It has the interval's last timestamp, so it falls into
// the matching fixed window. Values may arrive out of order. Among equal timestamps, the last to arrive wins. A late
// value is dropped and counted, or sent to a [model.LateData].
//
// The input must be in the global window, without retractions.
//
// State: per key, a few numbers until MaxGap after its last value, and the values ahead of the watermark.
func TimeWeightedMean[K comparable, N Number](c model.PCollection[model.KV[K, N]], grid Grid, opts ...model.Option) model.PCollection[model.KV[K, float64]] {
	_, err := coderForType(reflect.TypeFor[N](), "value")
	return addKeyed(c, &timeWeighted[K, N]{
		gridInterval:     model.Timestamp(grid.Every / time.Microsecond),
		maxGap:           model.Timestamp(grid.MaxGap / time.Microsecond),
		pendingValues:    newTimeOrderedBuffer[N](),
		sum:              state.NewValue[lasting]("sum"),
		intervalEndTimer: state.NewEventTimer("step"),
	}, model.Definition{Kind: "TimeWeightedMean", Windowing: preservedWindowing(c), Traits: model.Traits{KeepsKeys: true, AwaitsTime: true}, Err: errors.Join(err, grid.validate(c)), Options: opts})
}

// timeWeighted is the keyedTransform of TimeWeightedMean. It processes the values of a key in timestamp order as the
// watermark passes them.
type timeWeighted[K comparable, N Number] struct {
	gridInterval, maxGap model.Timestamp
	pendingValues        timeOrderedBuffer[N]
	sum                  state.Value[lasting]
	intervalEndTimer     state.EventTimer // fires when the watermark passes the current interval
}

// A lasting accumulates the time-weighted sum of a key's values in one grid interval. The At field is the time up to
// which the sum has been computed. The Value field is the current value, which is in effect until the next value or the
// time in the Until field, whichever comes first.
type lasting struct {
	At, Until model.Timestamp
	Value     float64
	Sum, Time float64 // integral of the values, and the time covered, in microseconds
}

// integrateUntil adds the current value, weighted by its duration up to the given time, to the sum.
func (l *lasting) integrateUntil(to model.Timestamp) {
	if d := float64(min(to, l.Until) - l.At); d > 0 {
		l.Sum += l.Value * d
		l.Time += d
	}
	l.At = to
}

// Cells lists the buffer's timer before the end-of-interval timer, w.intervalEndTimer, so that the buffer's timer fires first. An
// interval thus includes a value whose timestamp is the interval's last instant.
func (w *timeWeighted[K, N]) Cells() []state.Cell {
	return []state.Cell{w.pendingValues.values, w.sum, w.pendingValues.releaseTimer, w.intervalEndTimer}
}

func (w *timeWeighted[K, N]) Callbacks(_ *engine.Op, s state.Scope, next engine.Emit[model.KV[K, float64]], drop func(model.Timestamp, model.KV[K, N])) dofn.KeyedCalls[K, N] {
	meta := model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}
	var out model.KV[K, float64]
	emit := func(at model.Timestamp, mean float64) {
		meta.Timestamp, out.Value = at, mean
		next(&meta, &out)
	}
	return dofn.KeyedCalls[K, N]{
		Process: func(m *model.Meta, e *engine.KeyedElement[K, N]) error {
			if m.Timestamp < binding.CurrentEventTime(s) {
				drop(m.Timestamp, model.KV[K, N]{Key: e.Key, Value: e.Value})
				return nil
			}
			w.pendingValues.add(s, m.Timestamp, e.Value)
			return stateful.RequireEventTime(m.Timestamp, "a time grid")
		},
		OnTimer: func(_ *model.Meta, f *dofn.KeyedFiring) error {
			if f.Timer == w.intervalEndTimer.Name() {
				out.Key = dofn.FiringKey[K](f)
				w.finishInterval(s, f.At, emit)
				return nil
			}
			at, v := w.pendingValues.popEarliest(s)
			sum, exists := w.sum.Lookup(s)
			if exists {
				sum.integrateUntil(at)
			} else {
				w.scheduleIntervalEnd(s, nextGridPoint(w.gridInterval, at+1))
			}
			sum.At, sum.Until, sum.Value = at, at+w.maxGap, float64(v)
			w.sum.Set(s, sum)
			return nil
		},
	}
}

// scheduleIntervalEnd sets the timer for the given end of an interval, and holds the output watermark at the interval's
// last timestamp.
func (w *timeWeighted[K, N]) scheduleIntervalEnd(s state.Scope, end model.Timestamp) {
	if end < model.EndOfGlobalWindow {
		w.intervalEndTimer.SetWithOutput(s, end, end-1)
	}
}

// finishInterval emits the mean of an interval, and starts the next one if the current value extends into it.
func (w *timeWeighted[K, N]) finishInterval(s state.Scope, end model.Timestamp, emit func(model.Timestamp, float64)) {
	sum := w.sum.Get(s)
	_, hasPending := w.pendingValues.values.Earliest(s)
	for last := !hasPending && stateful.InputEnded(s); ; end += w.gridInterval {
		sum.integrateUntil(end)
		if sum.Time > 0 {
			emit(end-1, sum.Sum/sum.Time)
		}
		sum.Sum, sum.Time = 0, 0
		switch {
		case end >= sum.Until:
			w.sum.Clear(s)
			return
		case !last: // at the end of the input, loop instead of setting a timer per interval
			w.sum.Set(s, sum)
			w.scheduleIntervalEnd(s, end+w.gridInterval)
			return
		}
	}
}
