package dofn

import (
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/prefetch"
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/engine/sideinput"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// keyedOp is the Receiver for a stateful DoFn. Each key has a list of open windows, each holding the DoFn's state
// cells and timers. A window stays open as long as it has state or timers.
//
// There is one wakeup queue for event time and one for processing time. A window has at most one valid entry in each
// queue, scheduled for the earliest time at which a timer fires, a state value expires or the window expires. The
// operator's clock does not move past an entry's time until all work due at that time is done, so timers that user code
// sets in the meantime fire in order.
type keyedOp struct {
	op           *engine.Op
	layout       *binding.Layout
	lifetime     engine.WindowLifetime
	hasTTL       [2]bool // per clock: whether any state cell has a TTL
	onTimer      func(*model.Meta, *KeyedFiring) error
	onExpiry     func(*model.Meta, *KeyedFiring) error
	onReplay     func(*model.Meta, *KeyedFiring) bool
	frame        *binding.Frame
	processBatch func(batch any) // calls processKeyedRecords
	sides        *keyedSidesOp   // nil unless the DoFn has side inputs

	isTimeOrdered bool                                  // see TimeOrder
	sorter        *sorter                               // nil unless the operator sorts its input
	processRecord func(m *model.Meta, record any) error // see KeyedCalls

	watermark, now          model.Timestamp
	inputEnded              bool          // the watermark has passed the expiry of the global window
	outlivesInput           bool          // see OutliveInput
	loadsByTimers           bool          // see LoadsByTimers
	justRestored            bool          // no batch has arrived since the restore
	expiryCursor            backend.Entry // index of the key at which expireUnboundedWindows resumes
	keys                    *backend.Table
	windows                 keyedWindows
	unstoredWindow          backend.Entry         // window not yet added to its key's list, or 0
	openWindowCount         int                   // number of open windows
	firingsPastEffectiveEnd int                   // number of timers fired past the horizon, the effective end of an unbounded window
	wakeupQueues            [2]timequeue.KeyQueue // by clock
	holds                   timerHoldQueue
	cellIndexes             map[backend.Entry]CellIndex // by window number

	call              keyedCall
	currentFiring     KeyedFiring
	freeCellStates    [][]binding.CellState // free list of cell states, per state cell
	freeTimersAndTTLs []*timersAndTTLs      // free list
	maxFreeListLen    int

	packed           PackedRows // nil unless the transform packs its rows
	writesShortRows  bool
	queuedPackedKeys entrySet // the keys that have a queue entry

	prefetchBuf []backend.Entry // keys to prefetch
	prefetcher  prefetch.Prefetcher

	prefetchesEarly bool // see PrefetchEarly
	runsKeysAhead   bool // see RunKeysAhead
}

// A keyedWindow holds the state of one key and window. It is kept small because windows dominate the memory use of
// many pipelines.
type keyedWindow struct {
	window model.Window
	// latestTimestamp is the highest element timestamp seen.
	latestTimestamp model.Timestamp
	// eventWakeup is the next event time at which the window has work to do, or the sentinel `never`. eventQueueSeq is
	// the sequence number of the matching queue entry, and distinguishes it from stale entries that are still in the
	// queue. Sequence numbers wrap around after 4 billion entries. A collision is harmless: the window is visited early,
	// has nothing to do and is requeued.
	eventWakeup   model.Timestamp
	eventQueueSeq uint32
	number        backend.Entry
	timerState    *timersAndTTLs // allocated on demand
}

// nextWakeup returns w's next wakeup on the given clock, or never.
func (w *keyedWindow) nextWakeup(clock int) model.Timestamp {
	if clock == backend.EventTime {
		return w.eventWakeup
	}
	return w.readTimersAndTTLs().processingWakeup
}

// isLiveQueueEntry reports whether the sequence number identifies w's current, non-stale entry in the wakeup queue of
// the given clock.
func (w *keyedWindow) isLiveQueueEntry(clock int, number uint32) bool {
	if clock == backend.EventTime {
		return w.eventWakeup < never && w.eventQueueSeq == number
	}
	r := w.readTimersAndTTLs()
	return r.processingWakeup < never && r.processingQueueSeq == number
}

// setWakeup records the time and sequence number of w's entry in the wakeup queue of the given clock. If the time is
// the sentinel value `never`, w is not queued.
func (g *keyedOp) setWakeup(w *keyedWindow, clock int, at model.Timestamp, number uint32) {
	switch {
	case clock == backend.EventTime:
		w.eventWakeup, w.eventQueueSeq = at, number
	case at < never || w.timerState != nil:
		r := g.mutableTimersAndTTLs(w)
		r.processingWakeup, r.processingQueueSeq = at, number
	}
}

// A timersAndTTLs holds a window's timers and TTL deadlines. It is allocated separately because many windows have neither.
type timersAndTTLs struct {
	timers [2]timerHeap // by clock
	// nextTTLExpiry is the next TTL expiry in any state cell, per clock.
	nextTTLExpiry [2]model.Timestamp
	// effectiveEnd is the effective end of an unbounded window, which is determined when the input ends. Until then it holds
	// the sentinel value `never`. firingsPastEffectiveEnd counts the timer firings at or after that end.
	effectiveEnd            model.Timestamp
	firingsPastEffectiveEnd int32
	// processingQueueSeq and processingWakeup are the processing-time equivalents of eventQueueSeq and eventWakeup.
	processingQueueSeq uint32
	processingWakeup   model.Timestamp
}

// isEmpty reports whether r is equivalent to emptyTimersAndTTLs.
func (r *timersAndTTLs) isEmpty() bool {
	return len(r.timers[0].items)+len(r.timers[1].items) == 0 && min(r.nextTTLExpiry[0], r.nextTTLExpiry[1], r.effectiveEnd, r.processingWakeup) == never
}

// emptyTimersAndTTLs stands in for windows that have no timersAndTTLs. It must not be modified.
var emptyTimersAndTTLs = newTimersAndTTLs()

func newTimersAndTTLs() *timersAndTTLs {
	return &timersAndTTLs{nextTTLExpiry: [2]model.Timestamp{never, never}, effectiveEnd: never, processingWakeup: never}
}

// readTimersAndTTLs returns w's timersAndTTLs for read-only use.
func (w *keyedWindow) readTimersAndTTLs() *timersAndTTLs {
	if w.timerState == nil {
		return emptyTimersAndTTLs
	}
	return w.timerState
}

// A keyedCall holds the key, window and time of the current user callback.
type keyedCall struct {
	k              backend.Entry
	w              *keyedWindow
	cellStates     []binding.CellState // w's cell states, cached to avoid a lookup on each state access
	meta           model.Meta
	at             model.Timestamp // event time
	windowExpiring bool            // the window is expiring
}

// setCurrentWindow makes w the window of the current callback.
func (g *keyedOp) setCurrentWindow(w *keyedWindow) {
	g.call.w, g.call.cellStates = w, g.windows.CellStatesOf(w.number)
	if g.windows.Journals.IsTracking() {
		g.trackCallbackStateChanges(w)
	}
}

// isEmpty reports whether the callback's window has neither state nor timers.
func (c *keyedCall) isEmpty() bool {
	for _, s := range c.cellStates {
		if s != nil {
			return false
		}
	}
	r := c.w.readTimersAndTTLs()
	return len(r.timers[0].items)+len(r.timers[1].items) == 0
}

// isUnboundedWindow reports whether w extends to the end of the global window.
func isUnboundedWindow(w model.Window) bool { return w.End >= model.EndOfGlobalWindow }

// Receive implements [engine.Receiver]. After a restore, it first expires windows whose allowed lateness was reduced, so
// that no element is merged into them.
func (g *keyedOp) Receive(_ int, batch any) {
	if g.justRestored {
		g.justRestored = false
		g.Advance(0, g.watermark)
	}
	g.processBatch(batch)
}

// beginElement starts the callback for an element of the current key and returns the element's window. If that window
// has expired, it returns nil and the element is dropped.
func (g *keyedOp) beginElement(m *model.Meta) *keyedWindow {
	if g.sides != nil && g.sides.disposition(m.Window) == sideinput.DispositionDrop {
		return nil
	}
	c := &g.call
	w := g.findOrCreateWindow(m.Window)
	if w == nil || g.op.Failed() {
		return nil
	}
	if w.window.End <= g.watermark {
		g.op.Counts.Late++
	} else {
		g.op.Counts.OnTime++
	}
	w.latestTimestamp = max(w.latestTimestamp, m.Timestamp)
	g.setCurrentWindow(w)
	c.at, c.windowExpiring = m.Timestamp, false
	c.meta.Window = w.window
	g.frame.Begin()
	return w
}

// findOrCreateWindow returns the state of window w for the current key, creating it if necessary. It returns nil if w
// has expired.
func (g *keyedOp) findOrCreateWindow(w model.Window) *keyedWindow {
	if g.windows.MergingFn != nil {
		return g.findOrMergeWindow(w)
	}
	if w.End <= g.watermark && g.lifetime.Expiry(w) <= g.watermark {
		return nil
	}
	if n := g.windows.SingleWindow(g.call.k); n != 0 && g.windows.At(n).window == w {
		return g.windows.At(n)
	}
	if o := g.windows.find(g.call.k, w); o != nil {
		return o
	}
	return g.newWindow(w)
}

// These limits detect infinite timer loops. A key's timers may fire about maxTimerFirings times without time advancing.
// After the input ends, the task fails if one key's timers have fired more than maxKeyTimerFirings times and the timers
// of all keys together have fired more than maxTimerFirings times.
const (
	maxTimerFirings    = 1 << 20
	maxKeyTimerFirings = 1 << 10
)

// fireDueTimers fires the due timers of w, the current window, in order.
func (g *keyedOp) fireDueTimers(w *keyedWindow) {
	r := w.timerState
	if r == nil || r.timers[binding.EventTime].earliestTime() > g.watermark && r.timers[binding.ProcessingTime].earliestTime() > g.now {
		return
	}
	limit := maxTimerFirings + len(r.timers[0].items) + len(r.timers[1].items) // maximum number of timer firings at one timestamp
	var at model.Timestamp
	for n := 0; !g.op.Failed(); n++ {
		clock := binding.EventTime
		t, ok := r.timers[clock].popDue(g.watermark)
		if !ok {
			if clock = binding.ProcessingTime; g.op.FrozenClock().SuspendsTimers() {
				return
			}
			if t, ok = r.timers[clock].popDue(g.now); !ok {
				return
			}
		}
		if t.at > at || n == 0 {
			at, n = t.at, 0
		}
		g.fireTimer(w, clock, t)
		if n == limit {
			g.op.Fail(&g.call.meta, g.currentFiring, fmt.Errorf("OnTimer was called %d times for one key without time advancing; it must not keep setting timers for a time that has already passed", limit))
		}
	}
}

func (g *keyedOp) fireTimer(w *keyedWindow, clock binding.Clock, t timer) {
	c := &g.call
	c.windowExpiring = false
	c.meta = model.Meta{Timestamp: t.outputTimestamp, Window: w.window, Pane: model.NoPane}
	c.at = t.at
	if clock == binding.ProcessingTime {
		if !t.hasFixedOutputTimestamp {
			c.meta.Timestamp = max(t.outputTimestamp, min(g.watermark, w.window.MaxTimestamp()))
		}
		c.at = c.meta.Timestamp
	}
	if t.holdSeq != 0 {
		g.holds.liveCount--
	}
	g.currentFiring = KeyedFiring{keys: g.keys.Keys, k: c.k, Timer: g.layout.Timers[t.declarationIndex].Name, Tag: t.tag, At: t.at}
	g.invokeFiringCallback(g.onTimer)
	if r := w.timerState; clock == binding.EventTime && t.at >= r.effectiveEnd {
		g.firingsPastEffectiveEnd++
		r.firingsPastEffectiveEnd++
		if r.firingsPastEffectiveEnd > maxKeyTimerFirings && g.firingsPastEffectiveEnd > maxTimerFirings {
			g.op.Fail(&c.meta, g.currentFiring, fmt.Errorf("timers for this key have fired %d times since the input ended and keep setting new timers; a repeating timer must stop at state.Expiry, which for this key is %v", r.firingsPastEffectiveEnd, r.effectiveEnd))
		}
	}
}

// invokeFiringCallback invokes a timer or expiration callback with g.currentFiring.
func (g *keyedOp) invokeFiringCallback(f func(*model.Meta, *KeyedFiring) error) {
	c := &g.call
	if g.op.IsTracing() {
		g.op.TraceTimer(c.meta.Window, g.currentFiring.At, &g.currentFiring)
	}
	g.op.Enter(&c.meta, &g.currentFiring)
	g.frame.Begin()
	err := f(&c.meta, &g.currentFiring)
	if misuse := g.frame.End(); err == nil {
		err = misuse
	}
	if err != nil {
		g.op.Fail(&c.meta, g.currentFiring, err)
	}
}

// storeOrRemoveWindow stores and schedules the current window if it has state or timers, and removes it otherwise.
func (g *keyedOp) storeOrRemoveWindow(w *keyedWindow) {
	switch {
	case g.op.Failed():
	case !g.call.isEmpty():
		if !g.isInKeyWindowList(w) {
			g.storeWindow(w)
		}
		if g.scheduleWakeups(w); w.timerState != nil && w.timerState.isEmpty() { // otherwise a key that once had a timer would keep the memory forever
			g.releaseTimersAndTTLs(w)
		}
	case g.isInKeyWindowList(w):
		g.removeWindow(w)
	default:
		g.recycleWindow(w)
		g.removeIfEmpty(g.call.k)
	}
}

// removeIfEmpty removes key k if it has no open windows.
func (g *keyedOp) removeIfEmpty(k backend.Entry) {
	if g.packed != nil {
		g.removeOrSchedulePackedKey(k)
	} else if len(g.windows.OpenWindows(k)) == 0 {
		g.keys.Remove(k)
	}
}
