package reference

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// A history is the append-only event sequence of one key and window. If the window resulted from a merge, the first
// event contains the histories of the pre-merge windows.
type history []event

// An event is an entry in a history, with the watermark and processing time at which it occurred.
type event struct {
	kind              eventKind
	wm, now           model.Timestamp
	windowEnd         model.Timestamp // end of the window
	value             int             // for eventElementArrived: the element's value
	elementTimestamp  model.Timestamp // for eventElementArrived: the element's timestamp
	retraction        bool            // for eventElementArrived: the element is a retraction
	pane              Pane            // for eventEmitted: the pane
	preMergeHistories []history       // for eventMerged: the pre-merge windows' histories
}

type eventKind uint8

const (
	// eventMerged starts the history of a window that results from a merge.
	eventMerged eventKind = iota
	// eventWindowGrew changes the window's bounds, after which it counts as a new window.
	eventWindowGrew
	// eventElementArrived adds an element.
	eventElementArrived
	// eventFired records a trigger firing.
	eventFired
	// eventEmitted records an emitted pane.
	eventEmitted
	// eventSuppressed records a pane that was suppressed because it equals the previous one.
	eventSuppressed
)

// isOnTime reports whether the watermark had not reached the window's end.
func (h event) isOnTime() bool { return h.wm < h.windowEnd }

// paneContents returns the elements of the window's next pane.
func (s history) paneContents(mode model.PaneMode) (values []int) {
	for _, h := range s {
		switch {
		case h.kind == eventMerged:
			for _, p := range h.preMergeHistories {
				values = append(values, p.paneContents(mode)...)
			}
		case h.kind == eventElementArrived && h.retraction:
			if i := slices.Index(values, h.value); i >= 0 {
				values = slices.Delete(values, i, i+1)
			}
		case h.kind == eventElementArrived:
			values = append(values, h.value)
		case h.kind == eventEmitted && mode == model.Discarding:
			values = nil
		}
	}
	return values
}

// unemittedElements returns the elements that arrived since the last pane.
func (s history) unemittedElements() (list []event) {
	for _, h := range s {
		switch h.kind {
		case eventMerged:
			for _, p := range h.preMergeHistories {
				list = append(list, p.unemittedElements()...)
			}
		case eventElementArrived:
			list = append(list, h)
		case eventEmitted, eventSuppressed:
			list = nil
		}
	}
	return list
}

// unretractedPanes returns the panes that the next pane must retract.
func (s history) unretractedPanes() (list []Pane) {
	for _, h := range s {
		switch h.kind {
		case eventMerged:
			for _, p := range h.preMergeHistories {
				list = append(list, p.unretractedPanes()...)
			}
		case eventEmitted:
			list = nil
			if len(h.pane.Values) > 0 {
				list = []Pane{h.pane}
			}
		}
	}
	return list
}

// hasOnTimeElement reports whether any element that arrived since the last pane is on time. An element is on time if it
// arrived before the watermark reached the window's end. It also becomes on time if the window later grows or merges,
// and the watermark has not yet reached the new end.
func (s history) hasOnTimeElement() (found bool) {
	for i, h := range s {
		switch h.kind {
		case eventMerged:
			for _, p := range h.preMergeHistories {
				found = found || p.hasOnTimeElement() || h.isOnTime() && len(p.unemittedElements()) > 0
			}
		case eventWindowGrew:
			found = found || h.isOnTime() && len(s[:i].unemittedElements()) > 0
		case eventElementArrived:
			found = found || h.isOnTime()
		case eventEmitted, eventSuppressed:
			found = false
		}
	}
	return found
}

// panes returns the window's own panes, excluding those of the windows merged into it.
func (s history) panes() (list []Pane) {
	for _, h := range s {
		switch h.kind {
		case eventWindowGrew:
			list = nil
		case eventEmitted:
			list = append(list, h.pane)
		}
	}
	return list
}

// nonSpeculativePanes returns the number of the window's panes that were not early.
func (s history) nonSpeculativePanes() (n int64) {
	for _, p := range s.panes() {
		if p.Timing != model.Early {
			n++
		}
	}
	return n
}

// paneTimestamp returns the timestamp of window w's next pane if it fires at watermark wm. It applies the timestamp
// combiner to the elements that were not behind the watermark when they arrived. If there are no such elements, it
// returns the watermark, clamped to the window. This ensures that on-time elements are not late for a downstream
// aggregation.
func (s history) paneTimestamp(c model.TimestampCombiner, w model.Window, wm model.Timestamp) model.Timestamp {
	times := s.nonLateTimestamps()
	switch {
	case c == model.EndOfWindow:
		return w.End - 1
	case len(times) == 0:
		return min(max(wm, w.Start), w.End-1)
	case c == model.Earliest:
		return slices.Min(times)
	}
	return slices.Max(times)
}

// watermarkHold returns window w's watermark hold. If the next pane has an on-time element, the hold is that pane's
// timestamp. In retracting mode, windows that were merged into w may have panes that must still be retracted. The hold
// then stays before the expiry of those windows, because downstream transforms must keep them until the retraction
// arrives.
func (s history) watermarkHold(strategy model.WindowingStrategy, w model.Window) model.Timestamp {
	at := model.MaxTimestamp
	if s.hasOnTimeElement() {
		at = s.paneTimestamp(strategy.Timestamps, w, model.MaxTimestamp)
	}
	for _, p := range s.unretractedPanes() {
		if strategy.Panes == model.Retracting && p.Window != w {
			at = min(at, strategy.Expiry(p.Window)-1)
		}
	}
	return at
}

// nonLateTimestamps returns the timestamps of the unemitted elements that were not earlier than the watermark on
// arrival.
func (s history) nonLateTimestamps() (times []model.Timestamp) {
	for _, h := range s.unemittedElements() {
		if h.elementTimestamp >= h.wm {
			times = append(times, h.elementTimestamp)
		}
	}
	return times
}
