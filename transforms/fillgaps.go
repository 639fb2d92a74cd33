package transforms

import (
	"errors"
	"math"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A Grid defines evenly spaced points in event time, for [FillGaps] and [TimeWeightedMean].
type Grid struct {
	// Every is the interval between points. The grid is aligned to 1970-01-01 00:00 UTC.
	Every time.Duration
	// MaxGap is the longest gap between values that is filled.
	MaxGap time.Duration
}

// validate returns an error if the grid is invalid or cannot be applied to c.
func (g Grid) validate(c model.Input) error {
	return errors.Join(checkDuration("Every", g.Every), checkDuration("MaxGap", g.MaxGap), requireUnwindowed(c, "a gap"))
}

// FillGaps resamples the values of each key onto a regular time grid: PCollection[KV[K, V]] -> PCollection[KV[K,
// V]].
//
//	eachMinute := transforms.FillGaps(temperatures, transforms.Grid{Every: time.Minute, MaxGap: time.Hour}, nil)
//
// If interpolate is nil, each grid point gets the latest value at or before that point, unless the value is
// more than MaxGap older than the point.
//
// Otherwise the function, such as [Linear], interpolates. A grid point that lies between two values gets the result of
// interpolate(before, after, part), where part is the point's relative position, strictly between 0 and 1. A
// point that coincides with a value gets that value. No points are emitted between values more than MaxGap apart.
//
// Values may arrive out of order, because a point waits for the watermark. An interpolated point also waits, for up
// to MaxGap, for the next value, and holds the watermark meanwhile. Among values with equal timestamps, the last to
// arrive wins. A late value is dropped and counted, or sent to a [model.LateData].
//
// For averages, use [TimeWeightedMean].
//
// The input must be in the global window, without retractions. Apply windows downstream.
//
// State: per key, at most two values for each grid interval that the watermark has not reached. The last value that the
// watermark has passed is also kept for as long as a grid point may need it.
func FillGaps[K comparable, V any](c model.PCollection[model.KV[K, V]], grid Grid, interpolate func(before, after V, part float64) V, opts ...model.Option) model.PCollection[model.KV[K, V]] {
	_, err := coderForType(reflect.TypeFor[V](), "value")
	err = errors.Join(err, grid.validate(c))
	return addKeyed(c, &fillGaps[K, V]{
		gridInterval:   model.Timestamp(grid.Every / time.Microsecond),
		maxGap:         model.Timestamp(grid.MaxGap / time.Microsecond),
		interpolate:    interpolate,
		pendingValues:  newTimeOrderedBuffer[V](),
		previousValue:  state.NewValue[stamped[V]]("last"),
		gridPointTimer: state.NewEventTimer("point"),
	}, model.Definition{Kind: "FillGaps", Windowing: preservedWindowing(c), Traits: model.Traits{KeepsAll: true, KeepsKeys: true, AwaitsTime: true}, Err: err, Options: opts})
}

// nextGridPoint returns the first multiple of the given grid interval that is at or after t.
func nextGridPoint(every, t model.Timestamp) model.Timestamp {
	remainder := t % every
	if remainder > 0 {
		remainder -= every
	}
	return t - remainder
}

// Linear interpolates linearly between two numbers, for use with [FillGaps]. Integers are rounded to the nearest
// value.
func Linear[N Number](before, after N, part float64) N {
	if before == after { // interpolating could introduce a rounding error
		return before
	}
	at := float64(before)*(1-part) + float64(after)*part
	if !isFloat[N]() {
		at = math.Round(at)
	}
	return N(at)
}

// fillGaps is the keyedTransform of FillGaps. It processes the values of a key in timestamp order as the watermark
// passes them.
type fillGaps[K comparable, V any] struct {
	gridInterval, maxGap model.Timestamp
	interpolate          func(before, after V, part float64) V
	pendingValues        timeOrderedBuffer[V]
	previousValue        state.Value[stamped[V]] // the last value that the watermark passed, if a grid point may need it
	// gridPointTimer is a timer that holds the output watermark at the next grid point that may need the last value. It fires when
	// the watermark has passed that grid point. When interpolating, it fires instead when the watermark is more than
	// MaxGap past the last value, so that no further value can arrive in time.
	gridPointTimer state.EventTimer
}

// Cells lists the buffer's timer before the grid point timer, because timers set for the same time fire in the listed
// order. A value is thus applied before a grid point with the same timestamp is emitted.
func (g *fillGaps[K, V]) Cells() []state.Cell {
	return []state.Cell{g.previousValue, g.pendingValues.values, g.pendingValues.releaseTimer, g.gridPointTimer}
}

func (g *fillGaps[K, V]) Callbacks(op *engine.Op, s state.Scope, next engine.Emit[model.KV[K, V]], drop func(model.Timestamp, model.KV[K, V])) dofn.KeyedCalls[K, V] {
	meta := model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}
	var out model.KV[K, V]
	emit := func(at model.Timestamp, v V) {
		meta.Timestamp, out.Value = at, v
		next(&meta, &out)
	}
	return dofn.KeyedCalls[K, V]{
		Process: func(m *model.Meta, e *engine.KeyedElement[K, V]) error {
			if m.Timestamp < binding.CurrentEventTime(s) {
				drop(m.Timestamp, model.KV[K, V]{Key: e.Key, Value: e.Value})
				return nil
			}
			g.pendingValues.add(s, m.Timestamp, e.Value)
			g.pendingValues.thin(s, g.gridInterval, m.Timestamp) // a point needs only the nearest value on each side
			return stateful.RequireEventTime(m.Timestamp, "a time grid")
		},
		OnTimer: func(m *model.Meta, f *dofn.KeyedFiring) error {
			out.Key = dofn.FiringKey[K](f)
			if f.Timer == g.gridPointTimer.Name() {
				g.emitPoint(s, m.Timestamp, emit)
				return nil
			}
			at, v := g.pendingValues.popEarliest(s)
			if g.interpolate != nil {
				g.emitPointsBetween(s, at, v, func(at model.Timestamp, before V, part float64) {
					op.Enter(m, f)
					emit(at, g.interpolate(before, v, part))
				})
			}
			g.processReadyValue(s, at, v, emit)
			return nil
		},
	}
}

// emitPointsBetween calls emit for each grid point between the key's last value and its next value, v, which has the
// given timestamp.
func (g *fillGaps[K, V]) emitPointsBetween(s state.Scope, to model.Timestamp, v V, emit func(at model.Timestamp, before V, part float64)) {
	last, ok := g.previousValue.Lookup(s)
	if !ok || to-last.At > g.maxGap {
		return
	}
	for at := nextGridPoint(g.gridInterval, last.At+1); at < to; at += g.gridInterval {
		emit(at, last.Value, float64(at-last.At)/float64(to-last.At))
	}
}

// processReadyValue records a value that the watermark has passed, and emits it if it is on a grid point.
func (g *fillGaps[K, V]) processReadyValue(s state.Scope, at model.Timestamp, v V, emit func(model.Timestamp, V)) {
	if nextGridPoint(g.gridInterval, at) == at {
		emit(at, v)
	}
	g.previousValue.Set(s, stamped[V]{true, at, v})
	g.scheduleNextPoint(s, at, at)
}

// scheduleNextPoint sets the timer for the next grid point. If no further grid point needs the key's last value, it
// clears that value instead.
func (g *fillGaps[K, V]) scheduleNextPoint(s state.Scope, last, after model.Timestamp) {
	at := nextGridPoint(g.gridInterval, after+1)
	fireAt, until := at+1, last+g.maxGap
	if g.interpolate != nil {
		fireAt, until = until+1, until-1
	}
	if at <= after || at > until || fireAt >= model.EndOfGlobalWindow { // at <= after means that the timestamp overflowed
		g.previousValue.Clear(s)
		g.gridPointTimer.Clear(s)
		return
	}
	g.gridPointTimer.SetWithOutput(s, fireAt, at)
}

// emitPoint emits the last value at a grid point that the watermark has passed. When interpolating it emits nothing,
// because no value arrived within MaxGap.
func (g *fillGaps[K, V]) emitPoint(s state.Scope, at model.Timestamp, emit func(model.Timestamp, V)) {
	last := g.previousValue.Get(s)
	if g.interpolate != nil {
		g.previousValue.Clear(s)
		return
	}
	emit(at, last.Value)
	if !stateful.InputEnded(s) {
		g.scheduleNextPoint(s, last.At, at)
		return
	}
	// The input has ended, so emit the remaining points directly rather than with a timer each.
	until := last.At + g.maxGap
	if next, ok := g.pendingValues.values.Earliest(s); ok {
		until = min(until, next-1)
	}
	for at += g.gridInterval; at <= until; at += g.gridInterval {
		emit(at, last.Value)
	}
	g.previousValue.Clear(s)
}
