package patterns

import (
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// An Operator is the keyed transform of MatchPattern. It feeds the values of a key to a matcher in timestamp
// order as the watermark passes them. The matcher sees only their sequence numbers.
type Operator[K comparable, V, R any] struct {
	Steps *Steps
	// Satisfies calls the predicate of a step, and Result the function of a match. The last three arguments are the match.
	Satisfies func(step int, v *V, at model.Timestamp, values *Values[V], path *Path) bool
	Result    func(k *K, at model.Timestamp, values *Values[V], path *Path) R
	Ties      func(a, b V) int

	pendingValues  state.OrderedList[V] // values ahead of the watermark
	retainedValues state.OrderedList[V] // values the watermark has passed, indexed by sequence number
	matcherState   state.Value[patternState]
	// timer is a timer that fires when the watermark passes the earliest waiting value's timestamp or the oldest partial
	// match's deadline, whichever is earlier. It holds the output watermark at that time.
	timer state.EventTimer
}

// Cells declares the state cells. It must be called once, before Callbacks.
func (v *Operator[K, V, R]) Cells() []state.Cell {
	v.pendingValues = state.NewOrderedList[V]("waiting")
	v.retainedValues = state.NewOrderedList[V]("kept")
	v.matcherState = state.NewValue[patternState]("progress")
	v.timer = state.NewEventTimer("due")
	return []state.Cell{v.pendingValues, v.retainedValues, v.matcherState, v.timer}
}

// Values resolves sequence numbers to values during a call.
type Values[V any] struct {
	Steps          *Steps
	scope          state.Scope
	retainedValues state.OrderedList[V]
	State          patternState
	// readyValues holds the values that the watermark has just passed, and firstReadySequenceNumber is the sequence
	// number of readyValues[0].
	readyValues              []V
	firstReadySequenceNumber int64
	MatchRead                bool // a method of Match was called
}

// At returns the value with sequence number n.
func (p *Values[V]) At(n int64) (v V) {
	if n >= p.firstReadySequenceNumber {
		return p.readyValues[n-p.firstReadySequenceNumber]
	}
	for _, v = range p.retainedValues.Range(p.scope, model.Timestamp(n), model.Timestamp(n+1)) {
		break
	}
	return v
}

// Callbacks returns the callbacks of one task.
func (v *Operator[K, V, R]) Callbacks(op *engine.Op, s state.Scope, next engine.Emit[R], drop func(model.Timestamp, model.KV[K, V])) dofn.KeyedCalls[K, V] {
	values := &Values[V]{Steps: v.Steps, scope: s, retainedValues: v.retainedValues}
	meta := model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}
	var row model.KV[K, V] // input of the user function, for error messages
	var out R
	matcher := &matcher{Steps: v.Steps, op: op}
	matcher.matchesStep = func(step int, n int64, p *patternPath) (ok, pathRead bool) {
		meta.Timestamp, row.Value = values.State.TimestampOfValue(n), values.At(n)
		op.Enter(&meta, &row)
		values.MatchRead = false
		ok = v.Satisfies(step, &row.Value, meta.Timestamp, values, p)
		return ok, values.MatchRead
	}
	matcher.onMatch = func(at model.Timestamp, p *patternPath) {
		meta.Timestamp, row.Value = at, values.At(p.endSequenceNumber()-1)
		op.Enter(&meta, &row)
		out = v.Result(&row.Key, at, values, p)
		next(&meta, &out)
	}
	return dofn.KeyedCalls[K, V]{
		Process: func(m *model.Meta, e *engine.KeyedElement[K, V]) error {
			if m.Timestamp < binding.CurrentEventTime(s) {
				drop(m.Timestamp, model.KV[K, V]{Key: e.Key, Value: e.Value})
				return nil
			}
			first, hasPending := v.pendingValues.Earliest(s)
			v.pendingValues.Add(s, m.Timestamp, e.Value)
			if !hasPending || m.Timestamp < first {
				v.Steps.setTimer(s, v.matcherState, v.timer, m.Timestamp)
			}
			return stateful.RequireEventTime(m.Timestamp, "a pattern")
		},
		OnTimer: func(m *model.Meta, f *dofn.KeyedFiring) error {
			row.Key = dofn.FiringKey[K](f)
			for at, more := m.Timestamp, true; more; {
				v.feedReadyValues(values, at, matcher)
				first, hasPending := v.pendingValues.Earliest(s)
				at, more = v.Steps.nextWakeup(&values.State, first, hasPending)
				if more && !stateful.InputEnded(s) {
					stateful.SetTimerWithHold(s, v.timer, at)
					break
				}
			}
			return nil
		},
	}
}

// feedReadyValues feeds the values with timestamp at, which the watermark has passed, to the matcher.
func (v *Operator[K, V, R]) feedReadyValues(values *Values[V], at model.Timestamp, matcher *matcher) {
	s := values.scope
	values.readyValues = values.readyValues[:0]
	for _, value := range v.pendingValues.Range(s, at, at+1) {
		values.readyValues = append(values.readyValues, value)
	}
	v.pendingValues.ClearRange(s, at, at+1)
	if ready := values.readyValues; v.Ties != nil && len(ready) > 1 { // ties are rare, and package sort is not generic
		sort.SliceStable(ready, func(i, j int) bool { return v.Ties(ready[i], ready[j]) < 0 })
	}

	// The matcher modifies this state in place. That is safe because any checkpoint in progress has already taken its
	// snapshot of the state.
	values.State = v.matcherState.Get(s)
	before := values.State.First
	values.firstReadySequenceNumber = values.State.nextSequenceNumber()
	matcher.processValues(&values.State, len(values.readyValues), at)
	after := values.State.First
	if after > before {
		v.retainedValues.ClearRange(s, model.Timestamp(before), model.Timestamp(after))
	}
	for n := max(after, values.firstReadySequenceNumber); n < values.State.nextSequenceNumber(); n++ {
		v.retainedValues.Add(s, model.Timestamp(n), values.At(n))
	}
	clear(values.readyValues)
	matcher.saveState(s, v.matcherState, &values.State)
}

// saveState stores the state of a key, or clears it if there are no partial matches.
func (m *matcher) saveState(s state.Scope, progress state.Value[patternState], st *patternState) {
	if len(st.Runs) == 0 {
		progress.Clear(s)
		*st = patternState{}
		return
	}
	if m.stateAliasesTimes {
		st.Times = slices.Clone(st.Times)
	}
	progress.Set(s, *st)
}

// setTimer sets the given timer for a waiting value's timestamp, unless the timer is already set for an earlier time.
// If the key's state was written for a different pattern, the timer's current time is unknown, so setTimer sets the
// timer unconditionally.
func (p *Steps) setTimer(s state.Scope, progress state.Value[patternState], due state.EventTimer, at model.Timestamp) {
	if st, ok := progress.Lookup(s); ok {
		if st.Pattern == p.fingerprint && p.deadline(&st) <= at {
			return
		}
		if st.Pattern != p.fingerprint && st.Pattern != 0 { // invalidate the state, so that a rollback to the old pattern does not reuse it
			st.Pattern = 0
			progress.Set(s, st)
		}
	}
	stateful.SetTimerWithHold(s, due, at)
}
