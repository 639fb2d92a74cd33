package transforms

import (
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A timeOrderedBuffer holds the values of a key until the watermark passes them, and releases them in timestamp order.
// It keeps only the last value to arrive for each timestamp.
type timeOrderedBuffer[V any] struct {
	values       state.OrderedList[V]
	releaseTimer state.EventTimer // fires when the watermark has passed the first value
}

func newTimeOrderedBuffer[V any]() timeOrderedBuffer[V] {
	return timeOrderedBuffer[V]{state.NewOrderedList[V]("ahead"), state.NewEventTimer("passed")}
}

// add buffers v. The timestamp must be that of the current element.
func (a *timeOrderedBuffer[V]) add(s state.Scope, at model.Timestamp, v V) {
	a.values.ClearRange(s, at, at+1)
	first, ok := a.values.Earliest(s)
	a.values.Add(s, at, v)
	if !ok || at < first {
		a.setTimer(s, at)
	}
}

// thin keeps only the first and the last value between two multiples of the given interval. Call it after each add,
// with the same timestamp.
func (a *timeOrderedBuffer[V]) thin(s state.Scope, every, at model.Timestamp) {
	to := nextGridPoint(every, at) + 1
	n, second := 0, at
	for t := range a.values.Range(s, to-every, to) {
		if n++; n == 2 {
			second = t
		}
	}
	if n > 2 {
		a.values.ClearRange(s, second, second+1)
	}
}

// setTimer sets the timer for the earliest value and holds the watermark at its timestamp. The timer is capped at the
// end of the global window, after which no value can arrive.
func (a *timeOrderedBuffer[V]) setTimer(s state.Scope, at model.Timestamp) {
	a.releaseTimer.SetWithOutput(s, min(at+1, model.GlobalWindow.MaxTimestamp()), at)
}

// popEarliest removes and returns the earliest value after its timer has fired.
func (a *timeOrderedBuffer[V]) popEarliest(s state.Scope) (at model.Timestamp, v V) {
	for t, first := range a.values.All(s) {
		at, v = t, first
		break
	}
	a.values.ClearRange(s, at, at+1)
	if next, ok := a.values.Earliest(s); ok {
		a.setTimer(s, next)
	}
	return at, v
}
