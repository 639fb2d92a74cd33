package transforms

import (
	"errors"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A Silence is a period in which a key had no element. [DetectSilence] emits one when the period exceeds its limit, and
// another when the period ends.
type Silence struct {
	// Since is the timestamp of the last element before the silence.
	Since model.Timestamp
	// Until is the timestamp of the element that ended the silence if Resumed is set, and otherwise Since plus the limit.
	Until   model.Timestamp
	Resumed bool
}

// DetectSilence emits an alert when a key has had no element for longer than limit, and another when the key resumes:
// PCollection[KV[K, V]] -> PCollection[KV[K, Silence]].
//
//	alerts := transforms.DetectSilence(heartbeats, 5*time.Minute)
//
// Silence is measured in event time, from a key's first element on. Elements may arrive out of order, because both
// results wait for the watermark to pass their timestamp, which is Until. To detect that a whole source is silent, give
// its watermarks FollowClock; see docs/connectors/sources.md. The end of the input does not start a silence, so draining a
// job raises no alerts. Bounded input that is read to its end is complete up to its latest timestamp, so every silence
// that reaches its limit before then is reported; see docs/concepts/pace.md.
//
// An element that is late by at most limit still counts. If it ends a silence, the result has the watermark as its
// timestamp. Other late elements are dropped and counted, or sent to a [model.LateData].
//
// The input must be in the global window, without retractions.
//
// State: one timestamp for each key, until the input ends, so the set of keys should be bounded. Ahead of the watermark,
// a key has at most two more timestamps for each period of length limit.
func DetectSilence[K comparable, V any](c model.PCollection[model.KV[K, V]], limit time.Duration, opts ...model.Option) model.PCollection[model.KV[K, Silence]] {
	return addKeyed(c, &silenceDetector[K, V]{newSilenceCells(limit)}, model.Definition{
		Kind:      "DetectSilence",
		Windowing: preservedWindowing(c),
		Traits:    model.Traits{KeepsKeys: true, AwaitsTime: true, Implements: "DetectSilence"},
		Err:       errors.Join(checkDuration("the limit", limit), requireUnwindowed(c, "a silence")),
		Options:   opts,
	})
}

// silenceDetector is the keyedTransform of DetectSilence. It processes the timestamps of a key in order as the
// watermark passes them.
type silenceDetector[K comparable, V any] struct{ tracker silenceTracker }

// A silenceTracker is a *silenceCells. The interface hides the types of the cells, whose methods Go would otherwise
// compile again in each package that calls DetectSilence.
type silenceTracker interface {
	Cells() []state.Cell
	process(s state.Scope, at, eventTime model.Timestamp) (silence Silence, outcome activityOutcome, err error)
	fire(s state.Scope, timer string, at model.Timestamp) (Silence, bool)
}

// An activityOutcome is the effect of an element on the output of DetectSilence.
type activityOutcome uint8

const (
	activityRecorded activityOutcome = iota
	activityTooLate
	activityEndsSilence
)

// silenceCells is the part of a silenceDetector that does not depend on the element type.
type silenceCells struct {
	limit    time.Duration
	pending  timeOrderedBuffer[bool] // only the timestamps matter
	last     state.Value[lastActivity]
	deadline state.EventTimer // fires when the watermark has passed the last timestamp plus the limit
}

// lastActivity is the latest timestamp of a key that the watermark has passed.
type lastActivity struct {
	At      model.Timestamp
	Alerted bool
}

//go:noinline
func newSilenceCells(limit time.Duration) silenceTracker {
	return &silenceCells{limit, newTimeOrderedBuffer[bool](), state.NewValue[lastActivity]("last"), state.NewEventTimer("deadline")}
}

// Cells lists the buffer's timer first, so that an element exactly at the deadline prevents the alert.
func (d *silenceCells) Cells() []state.Cell {
	return []state.Cell{d.last, d.pending.values, d.pending.releaseTimer, d.deadline}
}

func (d *silenceDetector[K, V]) Cells() []state.Cell { return d.tracker.Cells() }

func (d *silenceDetector[K, V]) Callbacks(_ *engine.Op, s state.Scope, next engine.Emit[model.KV[K, Silence]], drop func(model.Timestamp, model.KV[K, V])) dofn.KeyedCalls[K, V] {
	meta := model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}
	var out model.KV[K, Silence]
	return dofn.KeyedCalls[K, V]{
		Process: func(m *model.Meta, e *engine.KeyedElement[K, V]) error {
			eventTime := binding.CurrentEventTime(s)
			silence, outcome, err := d.tracker.process(s, m.Timestamp, eventTime)
			switch outcome {
			case activityTooLate:
				drop(m.Timestamp, model.KV[K, V]{Key: e.Key, Value: e.Value})
			case activityEndsSilence:
				meta.Timestamp, out.Key, out.Value = eventTime, e.Key, silence
				next(&meta, &out)
			}
			return err
		},
		OnTimer: func(m *model.Meta, f *dofn.KeyedFiring) error {
			if silence, ok := d.tracker.fire(s, f.Timer, m.Timestamp); ok {
				meta.Timestamp, out.Key, out.Value = m.Timestamp, dofn.FiringKey[K](f), silence
				next(&meta, &out)
			}
			return nil
		},
	}
}

// process handles an element with the timestamp at. The silence is set if the element ends it.
func (d *silenceCells) process(s state.Scope, at, eventTime model.Timestamp) (Silence, activityOutcome, error) {
	switch {
	case at >= eventTime:
		d.pending.add(s, at, true)
		d.pending.thin(s, model.Timestamp(d.limit/time.Microsecond), at) // no silence fits between the values that remain
		return Silence{}, activityRecorded, stateful.RequireEventTime(at, "detecting silence")
	case at.Add(d.limit) < eventTime:
		return Silence{}, activityTooLate, nil
	}
	if silence, ok := d.recordActivity(s, at); ok {
		return silence, activityEndsSilence, nil
	}
	return Silence{}, activityRecorded, nil
}

// fire handles the named timer, which has the given output timestamp, and returns the result to emit, if any.
func (d *silenceCells) fire(s state.Scope, timer string, at model.Timestamp) (Silence, bool) {
	if timer != d.deadline.Name() {
		at, _ = d.pending.popEarliest(s)
		return d.recordActivity(s, at)
	}
	since := d.last.Get(s).At
	if _, resumes := d.pending.values.Earliest(s); !resumes && stateful.InputEnded(s) {
		return Silence{}, false
	}
	d.last.Set(s, lastActivity{since, true})
	return Silence{Since: since, Until: at}, true
}

// recordActivity records a timestamp that the watermark has passed, and returns the silence that it ends, if any.
func (d *silenceCells) recordActivity(s state.Scope, at model.Timestamp) (Silence, bool) {
	last, ok := d.last.Lookup(s)
	if ok && at <= last.At {
		return Silence{}, false
	}
	d.last.Set(s, lastActivity{At: at})
	if deadline := at.Add(d.limit); deadline < model.GlobalWindow.MaxTimestamp() {
		d.deadline.SetWithOutput(s, deadline+1, deadline)
	} else {
		d.deadline.Clear(s)
	}
	return Silence{Since: last.At, Until: at, Resumed: true}, last.Alerted
}
