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

// A Session holds the values of one session of a key, in timestamp order.
type Session[V any] struct {
	First, Last model.Timestamp // timestamps of the first and last value
	Values      []V
}

// GroupIntoSessions groups the values of each key into sessions: PCollection[KV[K, V]] -> PCollection[KV[K,
// Session[V]]].
//
//	visits := transforms.GroupIntoSessions(clicks, 30*time.Minute, func(c Click) bool { return c.Page == "/logout" })
//
// A session ends when no value occurs for the gap duration, or at a closing value, which is a value for which
// closesSession returns true. Other values with the same timestamp as the closing value belong to the same session. If
// closesSession is nil, only gaps end a session.
//
// Values may arrive out of order, because a session is emitted only when the watermark passes its end. A session's
// timestamp is that of its closing value, or else the last instant of the gap. The output watermark is held at that
// timestamp until the session is emitted.
//
// A late value is still included if it falls into a session that has not been emitted. It is also included if it is
// late by less than the gap duration and no closing value has ended its session. Other late values are dropped and
// counted, or sent to a [model.LateData]. When a closing value arrives late, its session is emitted immediately.
//
// To count or sum sessions that end only at gaps, an aggregation in [windowing.Sessions] needs less state. For more
// complex conditions, use [MatchPattern] or [DoKeyed].
//
// The input must be in the global window, without retractions. Apply windows downstream.
//
// State: the values of sessions not yet emitted, plus a few hundred bytes per key that has any.
func GroupIntoSessions[K comparable, V any](c model.PCollection[model.KV[K, V]], gap time.Duration, closesSession func(V) bool, opts ...model.Option) model.PCollection[model.KV[K, Session[V]]] {
	if closesSession == nil {
		closesSession = func(V) bool { return false }
	}
	return addKeyed(c, &sessions[K, V]{
		gap:                gap,
		closesSession:      closesSession,
		values:             state.NewOrderedList[V]("values"),
		earliestSessionEnd: state.NewValue[sessionEnd]("first"),
		sessionEndTimer:    state.NewEventTimer("over"),
		lastClosedAt:       state.NewValue[model.Timestamp]("ended", state.ExpireAfterEventTime(max(gap, time.Microsecond))),
	}, model.Definition{Kind: "GroupIntoSessions", Windowing: preservedWindowing(c), Traits: model.Traits{KeepsAll: true, KeepsKeys: true, AwaitsTime: true}, Err: errors.Join(checkDuration("the gap", gap), requireUnwindowed(c, "a session")), Options: opts})
}

// sessions is the keyedTransform of GroupIntoSessions. For each key, it tracks only the end of the earliest pending
// session. After emitting that session, it scans the buffered values to find the end of the next session.
type sessions[K comparable, V any] struct {
	gap                time.Duration
	closesSession      func(V) bool
	values             state.OrderedList[V]
	earliestSessionEnd state.Value[sessionEnd]
	sessionEndTimer    state.EventTimer // fires when the watermark passes the end of the first session
	// lastClosedAt is the timestamp of the last emitted value that closed a session. Values at or before that time must not
	// start a new session. This state expires after the gap duration, because such values are then dropped as late
	// anyway.
	lastClosedAt state.Value[model.Timestamp]
}

// A sessionEnd is the timestamp of a session's last value. Final is set if that value closes the session; otherwise
// a gap must follow.
type sessionEnd struct {
	At    model.Timestamp
	Final bool
}

func (g *sessions[K, V]) Cells() []state.Cell {
	return []state.Cell{g.values, g.earliestSessionEnd, g.sessionEndTimer, g.lastClosedAt}
}

func (g *sessions[K, V]) Callbacks(_ *engine.Op, s state.Scope, next engine.Emit[model.KV[K, Session[V]]], drop func(model.Timestamp, model.KV[K, V])) dofn.KeyedCalls[K, V] {
	meta := model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}
	var out model.KV[K, Session[V]]
	// emit emits the earliest pending session. Its arguments are the output timestamp and the timestamp of the session's
	// last value.
	emit := func(at, last model.Timestamp) {
		out.Value = Session[V]{Last: last}
		for t, v := range g.values.Range(s, model.MinTimestamp, last+1) {
			if len(out.Value.Values) == 0 {
				out.Value.First = t
			}
			out.Value.Values = append(out.Value.Values, v)
		}
		g.values.ClearRange(s, model.MinTimestamp, last+1)
		if start, more := g.values.Earliest(s); more {
			g.scheduleSessionEnd(s, at, g.findSessionEnd(s, start))
		} else {
			g.earliestSessionEnd.Clear(s)
			g.sessionEndTimer.Clear(s)
		}
		meta.Timestamp = at
		next(&meta, &out)
	}
	return dofn.KeyedCalls[K, V]{
		Process: func(m *model.Meta, e *engine.KeyedElement[K, V]) error {
			at, eventTime := m.Timestamp, binding.CurrentEventTime(s)
			start, hasPending := g.values.Earliest(s)
			inPendingSession := hasPending && start <= at // a late value falls into a pending session
			if ended, wasClosed := g.lastClosedAt.Lookup(s); wasClosed && at <= ended || !inPendingSession && at.Add(g.gap) <= eventTime {
				drop(at, model.KV[K, V]{Key: e.Key, Value: e.Value})
				return nil
			}
			g.values.Add(s, at, e.Value)
			switch closes := g.closesSession(e.Value); {
			case closes && at < eventTime:
				g.lastClosedAt.Set(s, at)
				out.Key = e.Key
				emit(eventTime, at)
			case !hasPending:
				g.scheduleSessionEnd(s, eventTime, sessionEnd{at, closes})
			default:
				g.recordValue(s, eventTime, start, at, closes)
			}
			return stateful.RequireEventTime(at, "a session")
		},
		OnTimer: func(m *model.Meta, f *dofn.KeyedFiring) error {
			first := g.earliestSessionEnd.Get(s)
			if first.Final {
				g.lastClosedAt.Set(s, first.At)
			}
			out.Key = dofn.FiringKey[K](f)
			emit(m.Timestamp, first.At)
			return nil
		},
	}
}

// recordValue updates the end of the earliest pending session after a new value was buffered. The start argument is the
// earliest timestamp among the values that were already buffered.
func (g *sessions[K, V]) recordValue(s state.Scope, eventTime, start, at model.Timestamp, closes bool) {
	switch first := g.earliestSessionEnd.Get(s); {
	case at > first.At && (first.Final || at >= first.At.Add(g.gap)): // the value is in a later session
	case at > first.At, closes:
		g.scheduleSessionEnd(s, eventTime, g.findSessionEnd(s, at))
	case at.Add(g.gap) <= start: // the value starts a session before all pending sessions
		g.scheduleSessionEnd(s, eventTime, sessionEnd{At: at})
	}
}

// findSessionEnd scans forward from the value with the given timestamp, and returns the end of the session that
// contains that value.
func (g *sessions[K, V]) findSessionEnd(s state.Scope, from model.Timestamp) sessionEnd {
	end := sessionEnd{At: from}
	for at, v := range g.values.Range(s, from, model.MaxTimestamp) {
		if at > end.At && (end.Final || at >= end.At.Add(g.gap)) {
			break
		}
		end = sessionEnd{at, end.Final || g.closesSession(v)}
	}
	return end
}

// scheduleSessionEnd records the end of the earliest pending session and sets its timer. The eventTime argument is the
// current event time. The output timestamp is never earlier than that time, even if an upgrade has shortened the gap
// and the session's end is now in the past.
func (g *sessions[K, V]) scheduleSessionEnd(s state.Scope, eventTime model.Timestamp, end sessionEnd) {
	fireAt := end.At.Add(g.gap)
	if end.Final {
		fireAt = end.At + 1
	}
	fireAt = min(max(fireAt, eventTime+1), model.EndOfGlobalWindow-1) // by the end of the global window, the input has ended
	g.earliestSessionEnd.Set(s, end)
	g.sessionEndTimer.SetWithOutput(s, fireAt, max(fireAt-1, end.At)) // a value may have the maximum timestamp
}
