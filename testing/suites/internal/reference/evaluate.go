package reference

import (
	"slices"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
)

// Evaluate returns the behavior of an aggregation with the given strategy and input. The result function maps a
// pane's values to its output, and nil is the identity. A retracting pane whose output equals the previous one is
// suppressed.
func Evaluate(strategy model.WindowingStrategy, steps []Step, result func(values []int) []int) Result {
	if result == nil {
		result = func(values []int) []int { return values }
	}
	if strategy.Trigger == nil {
		strategy.Trigger = triggers.Default{}
	}
	if strategy.Panes == 0 {
		strategy.Panes = model.Discarding
	}
	var keys []int
	for _, s := range steps {
		for _, e := range s.Elements {
			keys = append(keys, e.Key)
		}
	}
	slices.Sort(keys)
	out := Result{Watermarks: inputWatermarks(steps)}
	for _, key := range slices.Compact(keys) {
		k := keyState{strategy: strategy, aggregate: result, key: key, wm: model.MinTimestamp, now: model.MinTimestamp, out: &out}
		for i, s := range steps {
			k.step = i
			k.applyStep(s)
			out.Watermarks[i] = min(out.Watermarks[i], k.watermarkHold())
		}
	}
	return out
}

// inputWatermarks returns the input watermark after each step.
func inputWatermarks(steps []Step) (watermarks []model.Timestamp) {
	wm := model.MinTimestamp
	for _, s := range steps {
		wm = max(wm, s.Watermark)
		watermarks = append(watermarks, wm)
	}
	return watermarks
}

// keyState is the state of one key.
type keyState struct {
	strategy       model.WindowingStrategy
	aggregate      func(values []int) []int
	key            int
	step           int
	wm, now        model.Timestamp
	openWindows    []*openWindow
	changedWindows []*openWindow // windows changed by the current update
	out            *Result
}

// An openWindow is an unexpired window and its history.
type openWindow struct {
	model.Window
	history history
}

// applyStep applies one input step. Time advances incrementally, stopping at each instant at which a window must be
// evaluated.
func (k *keyState) applyStep(s Step) {
	for {
		at, due := k.nextDeadline(k.now, s.Now, k.processingDeadlines)
		if at > s.Now {
			break
		}
		k.now = at
		k.evaluateWindows(due)
	}
	k.now = max(k.now, s.Now)
	for i, e := range s.Elements {
		if e.Key == k.key {
			k.addElement(e)
		}
		if i+1 == len(s.Elements) || s.Elements[i+1].Update != e.Update {
			k.finishUpdate()
		}
	}
	for {
		at, due := k.nextDeadline(k.wm, s.Watermark, k.eventDeadlines)
		if at > s.Watermark {
			break
		}
		k.wm = at
		k.evaluateWindows(due)
	}
	k.wm = max(k.wm, s.Watermark)
}

// eventDeadlines returns the event times at which window l must be evaluated.
func (k *keyState) eventDeadlines(l *openWindow) []model.Timestamp {
	return []model.Timestamp{l.End, k.strategy.Expiry(l.Window)}
}

// processingDeadlines returns the processing times that the trigger of window l waits for.
func (k *keyState) processingDeadlines(l *openWindow) []model.Timestamp {
	if isTriggerFinished(k.strategy.Trigger, l.history) {
		return nil
	}
	return processingTimers(k.strategy.Trigger, l.history, k.newEvent(eventFired, l))
}

// nextDeadline returns the earliest deadline in (from, to], and the windows that have that deadline. The callback
// returns the deadlines of one window.
func (k *keyState) nextDeadline(from, to model.Timestamp, deadlinesOf func(*openWindow) []model.Timestamp) (at model.Timestamp, due []*openWindow) {
	at = to + 1
	for _, l := range k.openWindows {
		for _, t := range deadlinesOf(l) {
			switch {
			case t <= from || t > at || t > to:
			case t < at:
				at, due = t, []*openWindow{l}
			case !slices.Contains(due, l):
				due = append(due, l)
			}
		}
	}
	return at, due
}

func (k *keyState) evaluateWindows(due []*openWindow) {
	slices.SortFunc(due, func(a, b *openWindow) int { return a.Compare(b.Window) })
	for _, l := range due {
		k.evaluateWindow(l)
	}
}

// newEvent returns an event for l's window at the current processing time and watermark.
func (k *keyState) newEvent(kind eventKind, l *openWindow) event {
	return event{kind: kind, wm: k.wm, now: k.now, windowEnd: l.End}
}

// addElement adds an element to each of its windows.
func (k *keyState) addElement(e Element) {
	windows := []model.Window{e.Window}
	if e.Window.IsZero() {
		windows = windowsOf(k.strategy.Windows, e.At)
	}
	if len(windows) == 0 {
		k.out.Windowless++
	}
	for _, w := range windows {
		k.addElementToWindow(e, w)
	}
}

func (k *keyState) addElementToWindow(e Element, w model.Window) {
	l := k.windowFor(w, isMergingWindowFn(k.strategy.Windows) && e.Window.IsZero())
	drop := Drop{k.step, e.Key, e.Value, e.At, l.Window, k.wm, 0}
	switch {
	case k.strategy.Expiry(l.Window) <= k.wm:
		k.closeWindow(l)
		drop.Reason = model.WindowExpired
	case isTriggerFinished(k.strategy.Trigger, l.history):
		drop.Reason = model.TriggerFinished
	default:
		h := k.newEvent(eventElementArrived, l)
		h.value, h.elementTimestamp, h.retraction = e.Value, e.At, e.Retraction
		l.history = append(l.history, h)
		if h.isOnTime() {
			k.out.OnTime++
		} else {
			k.out.Late++
		}
		if e.Update == 0 {
			k.evaluateWindow(l)
		} else if !slices.Contains(k.changedWindows, l) {
			k.changedWindows = append(k.changedWindows, l)
		}
		return
	}
	k.out.Dropped++
	if e.Retraction {
		k.out.DroppedRetractions++
	}
	k.out.Drops = append(k.out.Drops, drop)
}

// finishUpdate evaluates the windows that the current update changed.
func (k *keyState) finishUpdate() {
	for _, l := range k.changedWindows {
		k.evaluateWindow(l)
	}
	k.changedWindows = nil
}

// windowFor returns the open window that equals w or that w merges into, creating it if necessary.
func (k *keyState) windowFor(w model.Window, merging bool) *openWindow {
	var parts []*openWindow
	span := w
	for _, l := range k.openWindows {
		if l.Window == w || merging && l.Overlaps(w) {
			parts = append(parts, l)
			span = span.Span(l.Window)
		}
	}
	if len(parts) == 1 && parts[0].Window == span {
		return parts[0]
	}
	l := &openWindow{Window: span}
	switch h := k.newEvent(eventMerged, l); len(parts) {
	case 0:
	case 1:
		l.history = append(parts[0].history, k.newEvent(eventWindowGrew, l))
	default:
		for _, p := range parts {
			h.preMergeHistories = append(h.preMergeHistories, p.history)
		}
		l.history = history{h}
	}
	k.openWindows = append(slices.DeleteFunc(k.openWindows, func(o *openWindow) bool { return slices.Contains(parts, o) }), l)
	slices.SortFunc(k.openWindows, func(a, b *openWindow) int { return a.Compare(b.Window) })
	return l
}

// evaluateWindow fires the trigger of window l if it is ready, and closes the window if it has expired.
func (k *keyState) evaluateWindow(l *openWindow) {
	t := k.strategy.Trigger
	expired := k.strategy.Expiry(l.Window) <= k.wm
	if !isTriggerFinished(t, l.history) && isTriggerReady(t, l.history, k.newEvent(eventFired, l)) {
		l.history = append(l.history, k.newEvent(eventFired, l))
		onTime := k.strategy.OnTime == model.FireAlways && l.history.nonSpeculativePanes() == 0 && l.End <= k.wm
		if k.hasPendingPane(l) || onTime {
			k.emitPane(l, expired || isTriggerFinished(t, l.history))
		}
	}
	if !expired {
		if k.canDiscardWindow(l) {
			k.closeWindow(l)
		}
		return
	}
	panes := l.history.panes()
	closed := len(panes) > 0 && panes[len(panes)-1].Last
	if k.hasPendingPane(l) || k.strategy.Closing == model.FireAlways && !closed {
		k.emitPane(l, true)
	}
	k.closeWindow(l)
}

func (k *keyState) closeWindow(l *openWindow) {
	k.openWindows = slices.DeleteFunc(k.openWindows, func(o *openWindow) bool { return o == l })
}

// canDiscardWindow reports whether l is a global window that is indistinguishable from a new one. Such a window is
// empty, has no pane to retract, and has a trigger that resets after each pane. The trigger may have counted elements
// that were later retracted, but must not be waiting for a timer.
func (k *keyState) canDiscardWindow(l *openWindow) bool {
	_, resets := k.strategy.Trigger.(triggers.Repeatedly)
	resets = resets && l.Window == model.GlobalWindow && k.strategy.Panes == model.Retracting && !k.mustFireUnchangedPane()
	return len(l.history.paneContents(k.strategy.Panes)) == 0 && (k.isTableRow(l) || resets && len(l.history.unretractedPanes()) == 0 && (len(l.history.unemittedElements()) == 0 || !k.awaitsProcessingTime(l)))
}

// awaitsProcessingTime reports whether the trigger of window l waits for a future processing time.
func (k *keyState) awaitsProcessingTime(l *openWindow) bool {
	return slices.ContainsFunc(k.processingDeadlines(l), func(at model.Timestamp) bool { return at > k.now })
}

// isTableRow reports whether window l represents a table row. A row is not re-emitted if only its timestamp changes.
func (k *keyState) isTableRow(l *openWindow) bool {
	_, isAlways := k.strategy.Trigger.(triggers.Always)
	return isAlways && l.Window == model.GlobalWindow && k.strategy.Panes == model.Retracting && !k.mustFireUnchangedPane()
}

// mustFireUnchangedPane reports whether the strategy requires on-time or closing panes even if they repeat the previous pane.
func (k *keyState) mustFireUnchangedPane() bool {
	return k.strategy.OnTime == model.FireAlways || k.strategy.Closing == model.FireAlways
}

// hasPendingPane reports whether window l has a pane to emit. It does if it has new elements or if, in retracting mode,
// it must replace panes of the windows that were merged into it.
func (k *keyState) hasPendingPane(l *openWindow) bool {
	return len(l.history.unemittedElements()) > 0 || k.strategy.Panes == model.Retracting &&
		slices.ContainsFunc(l.history.unretractedPanes(), func(p Pane) bool { return p.Window != l.Window })
}

// emitPane emits the next pane of window l, preceded by retractions of the panes that it replaces.
func (k *keyState) emitPane(l *openWindow, last bool) {
	s, mode := l.history, k.strategy.Panes
	p := Pane{
		Step: k.step, Key: k.key, Window: l.Window,
		Pane:   model.Pane{Index: int64(len(s.panes())), NonSpeculativeIndex: -1, First: len(s.panes()) == 0, Last: last},
		At:     s.paneTimestamp(k.strategy.Timestamps, l.Window, k.wm),
		Values: s.paneContents(mode),
	}
	if before := s.unretractedPanes(); k.replacesPreviousPane(l) && len(before) == 1 && len(before[0].Values) > 0 {
		p.At = max(p.At, before[0].At)
	}
	if k.repeatsPreviousPane(l, p) {
		l.history = append(s, k.newEvent(eventSuppressed, l))
		return
	}
	switch {
	case l.End > k.wm:
		p.Timing = model.Early
	case s.nonSpeculativePanes() == 0 && (s.hasOnTimeElement() || len(s.unemittedElements()) == 0):
		p.Timing = model.OnTime
	default:
		p.Timing = model.Late
	}
	if p.Timing != model.Early {
		p.NonSpeculativeIndex = s.nonSpeculativePanes()
	}
	if mode == model.Retracting {
		for _, r := range s.unretractedPanes() {
			r.Step, r.Retraction = k.step, true
			k.out.Panes = append(k.out.Panes, r)
		}
	}
	h := k.newEvent(eventEmitted, l)
	h.pane = p
	l.history = append(s, h)
	if mode != model.Retracting || len(p.Values) > 0 {
		k.out.Panes = append(k.out.Panes, p)
	}
}

// replacesPreviousPane reports whether each pane of l supersedes the previous one in the global window. Pane timestamps are then
// monotonic.
func (k *keyState) replacesPreviousPane(l *openWindow) bool {
	return l.Window == model.GlobalWindow && k.strategy.Panes == model.Retracting && k.strategy.Timestamps == model.Latest
}

// repeatsPreviousPane reports whether p has the same output as the pane that it would retract.
func (k *keyState) repeatsPreviousPane(l *openWindow, p Pane) bool {
	before := l.history.unretractedPanes()
	return k.strategy.Panes == model.Retracting && !k.mustFireUnchangedPane() &&
		len(before) == 1 && len(p.Values) > 0 && before[0].Window == l.Window && (before[0].At == p.At || k.isTableRow(l)) &&
		slices.Equal(k.aggregate(before[0].Values), k.aggregate(p.Values))
}

// watermarkHold returns the earliest watermark hold of the key's open windows.
func (k *keyState) watermarkHold() model.Timestamp {
	at := model.MaxTimestamp
	for _, l := range k.openWindows {
		at = min(at, l.history.watermarkHold(k.strategy, l.Window))
	}
	return at
}
