package transforms

import (
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// An intervalJoinSide stores the elements of one input of a joinWithin until they can no longer match.
//
// For an input of an outer join whose unmatched elements must be emitted, unmatched and matched elements are stored
// separately. Unmatched elements can then be identified without reading the other input's elements, which may already
// have been released.
type intervalJoinSide[T any] struct {
	outer bool
	// maxMatchOffset is the maximum time from an element to its match. It is negative if all matches precede the element.
	maxMatchOffset time.Duration
	elements       state.OrderedList[T]
	unmatched      state.OrderedList[T] // elements not yet matched; outer sides only
	cleanupTimer   state.EventTimer     // fires when the first element is no longer needed
}

func newIntervalJoinSide[T any](name string, maxMatchOffset time.Duration, outer bool) intervalJoinSide[T] {
	side := intervalJoinSide[T]{outer: outer, maxMatchOffset: maxMatchOffset, elements: state.NewOrderedList[T](name), cleanupTimer: state.NewEventTimer(name + " done")}
	if outer {
		side.unmatched = state.NewOrderedList[T](name + " alone")
	}
	return side
}

func (w *intervalJoinSide[T]) cells() []state.Cell {
	if w.outer {
		return []state.Cell{w.elements, w.unmatched, w.cleanupTimer}
	}
	return []state.Cell{w.elements, w.cleanupTimer}
}

// add stores an element.
func (w *intervalJoinSide[T]) add(s state.Scope, at model.Timestamp, v T, matched bool) {
	if first, ok := w.earliestTimestamp(s); !ok || at < first {
		w.setTimerFor(s, at)
	}
	if w.outer && !matched {
		w.unmatched.Add(s, at, v)
	} else {
		w.elements.Add(s, at, v)
	}
}

// markMatched marks the elements with timestamps in [from, to) as matched, by moving them from w.unmatched to w.elements.
func (w *intervalJoinSide[T]) markMatched(s state.Scope, from, to model.Timestamp) {
	if !w.outer {
		return
	}
	for at, v := range w.unmatched.Range(s, from, to) {
		w.elements.Add(s, at, v)
	}
	w.unmatched.ClearRange(s, from, to)
}

func (w *intervalJoinSide[T]) removeBefore(s state.Scope, before model.Timestamp) {
	w.elements.ClearRange(s, model.MinTimestamp, before)
	if w.outer {
		w.unmatched.ClearRange(s, model.MinTimestamp, before)
	}
}

// earliestTimestamp returns the time of the first element.
func (w *intervalJoinSide[T]) earliestTimestamp(s state.Scope) (at model.Timestamp, ok bool) {
	at, ok = w.elements.Earliest(s)
	if w.outer {
		if t, found := w.unmatched.Earliest(s); found && (!ok || t < at) {
			return t, true
		}
	}
	return at, ok
}

// resetTimer sets w.cleanupTimer for the earliest stored element.
func (w *intervalJoinSide[T]) resetTimer(s state.Scope) {
	if first, ok := w.earliestTimestamp(s); ok {
		w.setTimerFor(s, first)
	}
}

// setTimerFor sets the cleanup timer to just after the last possible match of an element with timestamp at. Elements
// that can match until the end of the global window are handled by onInputEnd.
func (w *intervalJoinSide[T]) setTimerFor(s state.Scope, at model.Timestamp) {
	if last := at.Add(w.maxMatchOffset); last < model.GlobalWindow.MaxTimestamp() {
		w.cleanupTimer.Set(s, last+1)
	}
}

// unmatchedOutputTimestamp returns the output timestamp of an unmatched element, given the element's timestamp and the time of the
// timer that fired. The result is never earlier than the instant before the timer's time. This matters if an upgrade
// shortened the join interval, because the watermark may already have passed the end of the shorter interval.
func (w *intervalJoinSide[T]) unmatchedOutputTimestamp(at, now model.Timestamp) model.Timestamp {
	return min(max(at, at.Add(w.maxMatchOffset), now-1), model.GlobalWindow.MaxTimestamp())
}
