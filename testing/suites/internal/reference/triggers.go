package reference

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
)

// This file defines trigger semantics as functions of a history of arrivals, firings and merges. A subtrigger sees
// only the suffix of the history since it was last reset or became active.

// isTriggerReady reports whether t fires at event h, given history s.
func isTriggerReady(t model.Trigger, s history, h event) bool {
	switch t := t.(type) {
	case triggers.Default:
		return !h.isOnTime()
	case triggers.Never:
		return false
	case triggers.Always:
		return true
	case triggers.AfterCount:
		return !isTriggerFinished(t, s) && int64(len(countedArrivals(t, s))) >= t.N
	case triggers.AfterProcessingTime, triggers.AfterSynchronizedProcessingTime:
		for _, e := range countedArrivals(t, s) {
			if !isTriggerFinished(t, s) && firingDeadline(t, e.now) <= h.now {
				return true
			}
		}
		return false
	case triggers.Repeatedly:
		return isTriggerReady(t.Trigger, eventsSinceReset(t.Trigger, s), h)
	case triggers.AfterWatermark:
		onTimeFired, active := watermarkTriggerPhase(t, s)
		part := t.Early
		if onTimeFired {
			part = t.Late
		}
		return !onTimeFired && !h.isOnTime() || part != nil && isTriggerReady(part, active, h)
	case triggers.AfterEach:
		current, histories := afterEachState(t, s)
		return current < len(t) && isTriggerReady(t[current], histories[current], h)
	case triggers.AfterAll, triggers.AfterAny, triggers.OrFinally:
		histories, finished, _ := compositeState(t, s)
		return !finished && isCompositeReady(t, histories, h)
	}
	panic(fmt.Sprintf("reference: no definition of %T", t))
}

// isTriggerFinished reports whether t has finished: it never fires again, unless the window grows.
func isTriggerFinished(t model.Trigger, s history) bool {
	finished, _ := triggerFinishState(t, s)
	return finished
}

// triggerFinishState reports whether t has finished, and whether it finished because the watermark reached the end of
// the window. A trigger that finished for that reason resumes if its window merges into a window that ends after the
// watermark.
func triggerFinishState(t model.Trigger, s history) (finished, byEnd bool) {
	switch t := t.(type) {
	case triggers.Default, triggers.Never, triggers.Always, triggers.Repeatedly:
		return false, false
	case triggers.AfterWatermark:
		onTimeFired, _ := watermarkTriggerPhase(t, s)
		return onTimeFired && t.Late == nil, true
	case triggers.AfterEach:
		current, histories := afterEachState(t, s)
		for i := range current {
			_, partByEnd := triggerFinishState(t[i], histories[i])
			byEnd = byEnd || partByEnd
		}
		return current == len(t), byEnd
	case triggers.AfterAll, triggers.AfterAny, triggers.OrFinally:
		_, finished, byEnd = compositeState(t, s)
		return finished, byEnd
	}
	for _, h := range s {
		switch h.kind {
		case eventMerged:
			finished = len(h.preMergeHistories) > 0
			for _, p := range h.preMergeHistories {
				finished = finished && isTriggerFinished(t, p)
			}
		case eventFired:
			finished = true
		}
	}
	return finished, false
}

// wasFinalFiring reports whether the latest firing in history s finished trigger t.
func wasFinalFiring(t model.Trigger, s history) bool {
	switch t.(type) {
	case triggers.AfterCount, triggers.AfterProcessingTime, triggers.AfterSynchronizedProcessingTime, triggers.AfterAll, triggers.AfterAny:
		return true
	}
	return isTriggerFinished(t, s)
}

// subtriggers returns the subtriggers of an AfterAll, AfterAny or OrFinally trigger.
func subtriggers(t model.Trigger) []model.Trigger {
	switch t := t.(type) {
	case triggers.AfterAll:
		return t
	case triggers.AfterAny:
		return t
	case triggers.OrFinally:
		return []model.Trigger{t.Main, t.Until}
	}
	return nil
}

// isCompositeReady reports whether the composite trigger t fires at event h. Subtrigger i has histories[i].
func isCompositeReady(t model.Trigger, histories []history, h event) bool {
	_, all := t.(triggers.AfterAll)
	for i, part := range subtriggers(t) {
		if ready := isTriggerReady(part, histories[i], h) || all && isTriggerFinished(part, histories[i]); ready != all {
			return ready
		}
	}
	return all
}

// compositeState returns the history of each subtrigger of t, an AfterAll, AfterAny or OrFinally trigger. The other
// results are as for triggerFinishState.
func compositeState(t model.Trigger, s history) (histories []history, finished, byEnd bool) {
	histories = make([]history, len(subtriggers(t)))
	for _, h := range s {
		switch {
		case h.kind == eventMerged:
			histories, finished, byEnd = compositeAfterMerge(t, h)
			continue
		case h.kind == eventFired && !finished:
			histories, finished, byEnd = compositeAfterFiring(t, histories, h)
			continue
		case h.kind == eventFired:
			continue
		case h.kind == eventWindowGrew && byEnd && h.isOnTime():
			finished, byEnd = false, false
		}
		for i := range histories {
			histories[i] = append(histories[i], h)
		}
	}
	return histories, finished, byEnd
}

// compositeAfterMerge returns the compositeState after the merge event h. The trigger continues with the histories of
// the pre-merge windows in which it had not finished. If it had finished in all of them, it keeps only the histories in
// which the watermark finished it by reaching the window's end. Those histories are needed if the merged window later
// grows and the trigger resumes.
func compositeAfterMerge(t model.Trigger, h event) (histories []history, finished, byEnd bool) {
	var active, ended [][]history
	for _, p := range h.preMergeHistories {
		switch preMerge, wasFinished, wasByEnd := compositeState(t, p); {
		case !wasFinished || wasByEnd && h.isOnTime():
			active = append(active, preMerge)
		case wasByEnd:
			ended = append(ended, preMerge)
		}
	}
	if finished = len(h.preMergeHistories) > 0 && active == nil; finished {
		active, byEnd = ended, ended != nil
	}
	for i := range subtriggers(t) {
		all := h
		all.preMergeHistories = nil
		for _, preMerge := range active {
			all.preMergeHistories = append(all.preMergeHistories, preMerge[i])
		}
		histories = append(histories, history{all})
	}
	return histories, finished, byEnd
}

// compositeAfterFiring returns the compositeState after t fired at h. If t finishes, the subtriggers that did not
// fire are reset.
func compositeAfterFiring(t model.Trigger, histories []history, h event) (left []history, finished, byEnd bool) {
	before := h
	before.wm = min(h.wm, h.windowEnd-1)
	if f, ok := t.(triggers.OrFinally); ok {
		main := append(slices.Clone(histories[0]), h)
		switch {
		case isTriggerReady(f.Until, histories[1], h):
			return []history{nil, append(slices.Clone(histories[1]), h)}, true, !isTriggerReady(f.Until, histories[1], before)
		case wasFinalFiring(f.Main, main):
			_, byEnd = triggerFinishState(f.Main, main)
			return []history{main, nil}, true, byEnd
		}
		return []history{main, histories[1]}, false, false // a firing of f.Main is not added to the history of f.Until
	}
	_, all := t.(triggers.AfterAll)
	for i, part := range subtriggers(t) {
		var is history
		if all || isTriggerReady(part, histories[i], h) {
			is = append(slices.Clone(histories[i]), h)
		}
		left = append(left, is)
	}
	return left, true, !isCompositeReady(t, histories, before)
}

// withoutFinishedWindows returns history s without the pre-merge windows in which the leaf trigger t had finished.
func withoutFinishedWindows(t model.Trigger, s history) history {
	return mapPreMergeHistories(s, func(p history) (history, bool) { return withoutFinishedWindows(t, p), !isTriggerFinished(t, p) })
}

// mapPreMergeHistories returns s with f applied to the history of each pre-merge window. It omits the windows for which f
// returns false.
func mapPreMergeHistories(s history, f func(history) (history, bool)) (out history) {
	for _, h := range s {
		if h.kind == eventMerged {
			var parts []history
			for _, p := range h.preMergeHistories {
				if q, keep := f(p); keep {
					parts = append(parts, q)
				}
			}
			h.preMergeHistories = parts
		}
		out = append(out, h)
	}
	return out
}

// countedArrivals returns the element arrivals that count toward the firing condition of t, which must be a trigger
// that fires only once.
func countedArrivals(t model.Trigger, s history) (list []event) {
	for _, h := range withoutFinishedWindows(t, s) {
		switch h.kind {
		case eventMerged:
			for _, p := range h.preMergeHistories {
				list = append(list, countedArrivals(t, p)...)
			}
		case eventElementArrived:
			list = append(list, h)
		}
	}
	return list
}

// firingDeadline returns the time at which t fires if its first element arrived at now.
func firingDeadline(t model.Trigger, now model.Timestamp) model.Timestamp {
	p, ok := t.(triggers.AfterProcessingTime)
	if !ok {
		return now + 1
	}
	now += microseconds(p.Delay)
	for p.Align > 0 && now%microseconds(p.Align) != 0 {
		now++
	}
	return now
}

// eventsSinceReset returns the events since t was last reset. The trigger is reset whenever it finishes.
func eventsSinceReset(t model.Trigger, s history) (out history) {
	for _, h := range mapPreMergeHistories(s, func(p history) (history, bool) { return eventsSinceReset(t, p), true }) {
		out = append(out, h)
		if h.kind == eventFired && wasFinalFiring(t, out) {
			out = nil
		}
	}
	return out
}

// watermarkTriggerPhase reports whether t's on-time pane has fired, and returns the active subtrigger's history since its last
// reset.
func watermarkTriggerPhase(t triggers.AfterWatermark, s history) (onTimeFired bool, active history) {
	for _, h := range s {
		switch {
		case h.kind == eventMerged:
			var early, late []history
			for _, p := range h.preMergeHistories {
				if onTimeFired, subHistory := watermarkTriggerPhase(t, p); onTimeFired {
					late = append(late, subHistory)
				} else {
					early = append(early, subHistory)
				}
			}
			onTimeFired = len(late) > 0 && !h.isOnTime()
			if h.preMergeHistories = early; onTimeFired {
				h.preMergeHistories = late
			}
			active = append(active, h)
		case h.kind == eventWindowGrew && onTimeFired && h.isOnTime(): // the window now ends after the watermark, so the trigger returns to its early phase
			onTimeFired, active = false, nil
		case h.kind == eventFired && !onTimeFired && !h.isOnTime():
			onTimeFired, active = true, nil
		default:
			active = append(active, h)
			if part := t.Early; h.kind == eventFired {
				if onTimeFired {
					part = t.Late
				}
				if wasFinalFiring(part, active) {
					active = nil
				}
			}
		}
	}
	return onTimeFired, active
}

// afterEachState returns the index of t's active subtrigger, and the histories of that subtrigger and its predecessors.
// After a merge, the active index is the lowest one among the pre-merge windows. After a window grows, an earlier
// subtrigger that is no longer finished becomes active again.
func afterEachState(t triggers.AfterEach, s history) (current int, histories []history) {
	histories = []history{nil}
	for _, h := range s {
		switch {
		case h.kind == eventMerged && len(h.preMergeHistories) > 0:
			current, histories = afterEachStateAfterMerge(t, h)
		case h.kind == eventMerged || h.kind == eventWindowGrew:
			for i := range histories {
				histories[i] = append(histories[i], h)
			}
			for i := range current {
				if !isTriggerFinished(t[i], histories[i]) {
					current, histories = i, histories[:i+1]
					break
				}
			}
		case current == len(t):
		default:
			histories[current] = append(histories[current], h)
			if h.kind == eventFired && wasFinalFiring(t[current], histories[current]) {
				current++
				if current < len(t) {
					histories = append(histories, nil)
				}
			}
		}
	}
	return current, histories
}

// afterEachStateAfterMerge returns the afterEachState after the merge event h.
func afterEachStateAfterMerge(t triggers.AfterEach, h event) (current int, histories []history) {
	for i := range t {
		var reached, active []history
		for _, p := range h.preMergeHistories {
			at, preMerge := afterEachState(t, p)
			if i >= len(preMerge) {
				continue
			}
			reached = append(reached, preMerge[i])
			if _, byEnd := triggerFinishState(t[i], preMerge[i]); at == i || byEnd && h.isOnTime() {
				active = append(active, preMerge[i])
			}
		}
		all := h
		if all.preMergeHistories = reached; len(active) > 0 {
			all.preMergeHistories = active
		}
		if histories = append(histories, history{all}); len(active) > 0 {
			return i, histories
		}
	}
	return len(t), histories
}

// processingTimers returns the processing times at which t must be reevaluated, given history s. These are the times
// that its active subtriggers wait for.
func processingTimers(t model.Trigger, s history, h event) (at []model.Timestamp) {
	if isTriggerFinished(t, s) {
		return nil
	}
	switch t := t.(type) {
	case triggers.AfterProcessingTime, triggers.AfterSynchronizedProcessingTime:
		for _, e := range countedArrivals(t, s) {
			at = append(at, firingDeadline(t, e.now))
		}
		return at
	case triggers.Repeatedly:
		return processingTimers(t.Trigger, eventsSinceReset(t.Trigger, s), h)
	case triggers.AfterWatermark:
		switch onTimeFired, active := watermarkTriggerPhase(t, s); {
		case onTimeFired && t.Late != nil:
			return processingTimers(t.Late, active, h)
		case !onTimeFired && h.isOnTime() && t.Early != nil:
			return processingTimers(t.Early, active, h)
		}
	case triggers.AfterEach:
		if current, histories := afterEachState(t, s); current < len(t) {
			return processingTimers(t[current], histories[current], h)
		}
	}
	histories, _, _ := compositeState(t, s)
	for i, part := range subtriggers(t) {
		at = append(at, processingTimers(part, histories[i], h)...)
	}
	return at
}
