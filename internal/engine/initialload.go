package engine

import (
	"slices"
	"time"

	"github.com/millrace/millrace/model"
)

// This file tracks the initial load: the data that the sources contained when the job started. An unbounded source,
// such as a changelog topic, never completes, but it can signal that its initial contents have been read. Each task
// forwards that signal once, after all output derived from those contents. A side input does not become ready until the
// signal arrives.
//
// After a restart, the initial load also includes the data that arrived in the meantime.

// markChannelLoaded records that a channel has finished its initial load.
func (t *Task) markChannelLoaded(channel int) {
	port, loaded := t.in.markLoaded(channel)
	if t.hooks.Loaded != nil && loaded && t.err == nil {
		t.hooks.Loaded(port)
	}
}

// RestartInitialLoad makes the task wait for the end of another load, because other tasks have restarted without it. A source
// then waits only for splits that have never caught up.
func (t *Task) RestartInitialLoad() {
	if t.receiver != nil && !t.restartLoadOfInputs() {
		return
	}
	t.initialLoadReported = false
	for _, o := range t.ops {
		o.initialCallsRecorded = false
	}
}

// restartLoadOfInputs reports whether any input has not ended.
func (t *Task) restartLoadOfInputs() bool {
	t.in.restartLoad()
	for port, channels := range t.in.loadingChannels {
		if channels > 0 && t.hooks.Reloading != nil {
			t.hooks.Reloading(port)
		}
	}
	return !t.in.allLoaded()
}

// hasFinishedInitialLoad reports whether the task has emitted all output derived from the sources' initial contents.
func (t *Task) hasFinishedInitialLoad() bool {
	if t.receiver == nil {
		return t.source.hasReadInitialLoad() && t.hasEmittedInitialAsyncResults()
	}
	if !t.in.allLoaded() {
		return false
	}
	if t.hooks.IsLoading != nil && t.hooks.IsLoading() {
		return false
	}
	return t.hasEmittedInitialAsyncResults()
}

// hasEmittedInitialAsyncResults reports whether the asynchronous operators have emitted the results of all calls that were
// outstanding when this method was first called.
func (t *Task) hasEmittedInitialAsyncResults() bool {
	if !t.hasAsync {
		return true
	}
	for i := len(t.ops) - 1; i >= 0; i-- {
		o := t.ops[i]
		if o.async == nil {
			continue
		}
		oldest, newest := o.async.Outstanding()
		if !o.initialCallsRecorded {
			o.initialCallsRecorded, o.lastInitialLoadCall = true, newest
		}
		if oldest > 0 && oldest <= o.lastInitialLoadCall {
			return false
		}
	}
	return true
}

// loadPollInterval is how often a split with no available data is asked whether it has caught up.
const loadPollInterval = 100 * time.Millisecond

// updateLoaded records whether split r has read the data that it contained when the job started. It is called after a
// Poll that returned n elements. If the source does not report its size, the split counts as loaded once it returns any
// element, because a side input must become ready even if its source never waits. That load remains unconfirmed until the
// split has caught up.
func (r *openSplit) updateLoaded(n int64, isWaiting, done bool) {
	if r.initialLoadConfirmed {
		return
	}
	p := r.Progress()
	if r.totalAtStart == 0 {
		r.totalAtStart = p.Total
	}
	switch {
	case done, r.totalAtStart > 0 && p.Done >= r.totalAtStart:
		r.initialLoadConfirmed = true
	case r.caughtUp == nil:
		r.initialLoadConfirmed = isWaiting
	case isWaiting || r.initialLoadDone: // an empty read may just mean a slow server
		_, r.initialLoadConfirmed = r.caughtUp.CaughtUp()
	}
	if r.initialLoadConfirmed || r.totalAtStart == 0 && n > 0 {
		r.initialLoadDone = true
	}
}

// isLoadPresumed reports whether r counts as loaded only because it has returned an element.
func (r *openSplit) isLoadPresumed() bool { return r.initialLoadDone && !r.initialLoadConfirmed }

// A LoadStatus qualifies the end of a task's initial load, for callers that must not act on a presumed one.
type LoadStatus struct {
	// WasPresumed is set if a split has ever counted as loaded without confirmation. Downstream tasks may then report the
	// end of their load too early. IsPresumed is set while such a split has not caught up.
	WasPresumed, IsPresumed bool
	// HasWaitingElements is set if elements wait for an asynchronous call or a side input.
	HasWaitingElements bool
	// MayLackRows is set if a split has caught up without some of its rows; see incompleteReader.
	MayLackRows bool
}

// An incompleteReader may catch up although it has not delivered all existing rows, such as those after an invalid line of a
// file. Watermarks and side inputs do not wait for those rows, but nothing may be deleted because they are absent.
type incompleteReader interface{ MayLackRows() bool }

// LoadStatus returns the task's current LoadStatus.
func (t *Task) LoadStatus() LoadStatus {
	s := t.source.loadStatus()
	hasPendingCalls := t.hasAsync && t.pendingCallSummary().Of != nil
	s.HasWaitingElements = hasPendingCalls || t.hooks.HasWaitingElements != nil && t.hooks.HasWaitingElements()
	return s
}

func (src *Source) loadStatus() LoadStatus {
	return LoadStatus{
		WasPresumed: src.initialLoadPresumed,
		IsPresumed:  slices.ContainsFunc(src.readers, (*openSplit).isLoadPresumed),
		MayLackRows: slices.ContainsFunc(src.readers, func(r *openSplit) bool { return r.incomplete != nil && r.incomplete.MayLackRows() }),
	}
}

// hasReadInitialLoad reports whether the task has read the initial contents of all splits that it will get.
func (src *Source) hasReadInitialLoad() bool {
	for _, r := range src.readers {
		if !r.initialLoadDone {
			return false
		}
	}
	if src.unassignedSplitsWatermark < model.MaxTimestamp { // more splits may follow
		return false
	}
	return len(src.readers) > 0 || src.expectsMoreSplits // otherwise the end-of-input message reports the end of the load
}

// HasTimers reports whether n is a keyed transform that declares timers.
func HasTimers(n *model.Node) bool {
	layout := ExchangeOf(n).Layout
	return layout != nil && len(layout.Timers) > 0
}
