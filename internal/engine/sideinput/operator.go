package sideinput

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// Operator is the Receiver of a SideSpec. It buffers each main input element until the matching window of every
// side input is ready. Buffered elements keep their order within a window and hold the watermark. Side input
// watermarks do not hold back the output.
//
// Batches are accepted on all ports as they arrive, so buffered elements never block the side inputs that they wait
// for.
type Operator struct {
	op       *engine.Op
	replicas []*Replica
	// These callbacks contain the operator's generic code. processMainBatch processes a batch of the main input,
	// loadView reads the side inputs for the next elements, and processBuffered processes a range of the buffered
	// elements in a waitingCell.
	processMainBatch func(batch any)
	loadView         func(windows []model.Window)
	processBuffered  func(waiting any, from, to int)
	// releasesOnRequest leaves the calls of ProcessIfReady to the caller of NewEmbedded.
	releasesOnRequest bool
	lookupWindows     []model.Window // the last result of Lookup

	watermark              model.Timestamp // main input watermark
	bufferOps              bufferedElementsOps
	bufferedElements       *backend.TaskCells // a waitingCell per main input window
	progress               *backend.TaskCells // a sideProgress in the global window
	blockedWindows         []*blockedWindow   // windows with buffered elements, ordered by arrival of their first element
	byWindow               map[model.Window]*blockedWindow
	hold                   model.Timestamp // earliest timestamp of a buffered element
	blockedWindowsCreated  uint64          // number of blockedWindows created
	initialWindowsRecorded bool            // IsLoading has set lastInitialLoadWindow
	lastInitialLoadWindow  uint64

	// These fields cache the decision to process, buffer or drop the elements of the most recent main input window. They
	// are valid only if dispositionCached is set.
	cachedWindow      model.Window
	dispositionCached bool
	disposition       Disposition
	sideWindows       []model.Window // matching window of each side input
	lastDroppedMeta   model.Meta     // metadata of the last dropped element
}

func newSideInputOp(op *engine.Op, inputs []*SideInput, kind bufferedElementsOps) *Operator {
	s := &Operator{
		op:        op,
		watermark: model.MinTimestamp,
		bufferOps: kind,
		hold:      model.MaxTimestamp,
		byWindow:  map[model.Window]*blockedWindow{},
	}
	s.bufferedElements = engine.OpenTaskCells(op, "waiting", kind.codec, backend.TaskKind{New: kind.empty, Merge: kind.merge})
	s.progress = OpenProgress(op, "watermarks")
	for i, in := range inputs {
		s.replicas = append(s.replicas, in.newReplica(op, i+1))
	}
	s.sideWindows = make([]model.Window, len(s.replicas))
	s.lookupWindows = make([]model.Window, len(s.replicas))
	return s
}

// A Disposition specifies whether an element is processed, buffered or dropped.
type Disposition uint8

const (
	DispositionProcess Disposition = iota
	DispositionBuffer
	DispositionDrop
)

// A blockedWindow is a main input window with buffered elements, and the side input windows that they wait for.
type blockedWindow struct {
	window          model.Window
	creationSeq     uint64 // increases with creation order
	sideWindows     []model.Window
	keyGroupBuffers []*backend.TaskCell // buffered elements, one waitingCell per origin key group
	// arrivalOrder records, in run-length encoded form, the order in which elements arrived in the per-key-group buffers above.
	arrivalOrder []arrivalSpan
}

type arrivalSpan struct{ cell, n int }

func (g *blockedWindow) recordArrival(c *backend.TaskCell, n int) {
	last := len(g.arrivalOrder) - 1
	if last >= 0 && g.keyGroupBuffers[g.arrivalOrder[last].cell] == c {
		g.arrivalOrder[last].n += n
		return
	}
	i := slices.Index(g.keyGroupBuffers, c)
	if i < 0 {
		i, g.keyGroupBuffers = len(g.keyGroupBuffers), append(g.keyGroupBuffers, c)
	}
	g.arrivalOrder = append(g.arrivalOrder, arrivalSpan{i, n})
}

// Receive implements [engine.Receiver].
func (s *Operator) Receive(port int, batch any) {
	if port > 0 {
		s.replicas[port-1].receive(batch)
		s.releaseReadyElements()
		return
	}
	s.processMainBatch(batch)
	s.EvictExcess()
}

// admitElement counts an element, which has exactly one window, and returns its disposition.
func (s *Operator) admitElement(m *model.Meta) Disposition {
	switch c := &s.op.Counts; {
	case s.DispositionOf(m.Window) == DispositionDrop:
		c.CountDropped(m)
	case m.Window.End <= s.watermark:
		c.Late++
	default:
		c.OnTime++
	}
	return s.disposition
}

// DispositionOf returns the disposition of the elements of main input window w.
func (s *Operator) DispositionOf(w model.Window) Disposition {
	if !s.dispositionCached || w != s.cachedWindow {
		s.classifyWindow(w)
	}
	return s.disposition
}

// classifyWindow determines the disposition of elements in main input window w.
func (s *Operator) classifyWindow(w model.Window) {
	s.cachedWindow, s.dispositionCached, s.disposition = w, true, DispositionProcess
	for i, t := range s.replicas {
		s.sideWindows[i] = t.sideWindowFor(w)
		switch {
		case t.isObsolete(s.sideWindows[i]):
			s.disposition = DispositionDrop
		case s.disposition == DispositionProcess && !t.isReady(s.sideWindows[i]):
			s.disposition = DispositionBuffer
		}
	}
	if s.disposition == DispositionProcess {
		s.loadView(s.sideWindows)
	}
}

// droppedMeta returns the Meta for the dropped-elements output. Its timestamp is at least the watermark, so that the
// element is not dropped again downstream.
func (s *Operator) droppedMeta(m *model.Meta) *model.Meta {
	s.lastDroppedMeta = model.Meta{Timestamp: max(s.watermark, m.Timestamp), Window: model.GlobalWindow, Pane: model.NoPane}
	return &s.lastDroppedMeta
}

// bufferFor returns the buffer, a *waitingCell, for an element that must wait for its side inputs. The caller must
// append the element to the buffer.
func (s *Operator) bufferFor(m *model.Meta) (waiting any) {
	cell, _ := s.bufferedElements.WindowInGroup(m.Window, s.op.OriginKeyGroup())
	s.blockedWindowOf(m.Window, func(_ *Replica, i int) model.Window { return s.sideWindows[i] }).recordArrival(cell, 1)
	if earliest := s.bufferOps.earliest(cell.V); m.Timestamp < *earliest {
		*earliest = m.Timestamp
		s.hold = min(s.hold, m.Timestamp)
	}
	s.op.Counts.Waiting++
	return cell.V
}

// blockedWindowOf returns the blockedWindow for main input window w, creating it if necessary. The callback returns the
// window of the i'th side input that corresponds to w.
func (s *Operator) blockedWindowOf(w model.Window, side func(t *Replica, i int) model.Window) *blockedWindow {
	g := s.byWindow[w]
	if g == nil {
		s.blockedWindowsCreated++
		g = &blockedWindow{window: w, creationSeq: s.blockedWindowsCreated}
		for i, t := range s.replicas {
			g.sideWindows = append(g.sideWindows, side(t, i))
			t.pin(g.sideWindows[i])
		}
		s.blockedWindows, s.byWindow[w] = append(s.blockedWindows, g), g
	}
	return g
}

// releaseReadyElements processes the buffered elements whose side inputs are ready. It is called after a side input changes.
func (s *Operator) releaseReadyElements() {
	s.dispositionCached = false
	if !s.releasesOnRequest {
		s.ProcessIfReady()
	}
}

// ProcessIfReady processes the buffered elements whose side inputs have become ready.
func (s *Operator) ProcessIfReady() {
	if !s.op.IsRebuilt() && s.readinessChanged() { // a side input that is being rebuilt is incomplete
		s.processReadyWindows()
	}
	s.publishReleasedWindows()
	s.EvictExcess()
}

func (s *Operator) processReadyWindows() {
	kept := s.blockedWindows[:0]
	hold := model.MaxTimestamp
	for _, g := range s.blockedWindows {
		if s.op.Failed() || !s.areWindowsReady(g.sideWindows) {
			kept = append(kept, g)
			for _, c := range g.keyGroupBuffers {
				hold = min(hold, *s.bufferOps.earliest(c.V))
			}
			for i, t := range s.replicas {
				t.scheduleReadinessCheck(g.sideWindows[i])
			}
			continue
		}
		s.processBlockedWindow(g)
	}
	clear(s.blockedWindows[len(kept):])
	s.blockedWindows, s.hold = kept, hold
}

// readinessChanged reports whether a side input window may have become ready since the previous call.
func (s *Operator) readinessChanged() (changed bool) {
	for _, t := range s.replicas {
		changed = changed || t.readinessChanged
	}
	if changed {
		for _, t := range s.replicas {
			t.readinessChanged, t.nextReadyCheck, t.earliestAwaitedEnd = false, model.MaxTimestamp, model.MaxTimestamp
		}
	}
	return changed
}

func (s *Operator) areWindowsReady(windows []model.Window) bool {
	for i, t := range s.replicas {
		if !t.isReady(windows[i]) {
			return false
		}
	}
	return true
}

// resumeBatchSize is the number of buffered elements processed between evictions.
const resumeBatchSize = 1024

// processBlockedWindow processes the buffered elements of g.
func (s *Operator) processBlockedWindow(g *blockedWindow) {
	s.loadView(g.sideWindows)
	hasRetractions := s.op.Node.Inputs[0].Windowing.Retractions
	if hasRetractions { // emit one atomic update, because the intermediate states were never visible downstream
		s.op.BeginUpdate(model.MinTimestamp)
	}
	done := make([]int, len(g.keyGroupBuffers))
	for _, r := range g.arrivalOrder {
		c, from := g.keyGroupBuffers[r.cell], done[r.cell]
		done[r.cell] += r.n
		s.op.SetOriginKeyGroup(c.Group())
		for ; from < done[r.cell]; from += resumeBatchSize {
			s.processBuffered(c.V, from, min(from+resumeBatchSize, done[r.cell]))
			s.EvictExcess()
		}
	}
	if hasRetractions && !s.op.Failed() {
		s.op.EndUpdate()
	}
	s.op.ClearOriginKeyGroup()
	for _, c := range g.keyGroupBuffers {
		s.op.Counts.Waiting -= int64(s.bufferOps.len(c.V))
		s.bufferedElements.Remove(c)
	}
	delete(s.byWindow, g.window)
	for i, t := range s.replicas {
		t.unpin(g.sideWindows[i])
	}
}

// Loaded implements Hooks.Loaded.
func (s *Operator) Loaded(port int) {
	if port > 0 {
		s.dispositionCached = false
		s.replicas[port-1].markLoaded()
		s.releaseReadyElements()
	}
}

// Reloading implements Hooks.Reloading.
func (s *Operator) Reloading(port int) {
	s.initialWindowsRecorded = false
	if port > 0 {
		s.dispositionCached = false
		s.replicas[port-1].initialLoadDone = false
		s.replicas[port-1].readyIfEmpty = false
	}
}

// Advance implements [engine.Receiver].
func (s *Operator) Advance(port int, watermark model.Timestamp) {
	s.dispositionCached = false
	if port > 0 {
		s.replicas[port-1].advance(watermark)
		s.saveWatermarks()
		s.releaseReadyElements()
		return
	}
	s.watermark = max(s.watermark, watermark)
	s.saveWatermarks()
	for _, t := range s.replicas {
		t.dropObsoleteWindows(s.watermark)
	}
	s.publishReleasedWindows()
	s.EvictExcess() // let other tasks use the memory of the dropped windows
}

// Hold implements [engine.Receiver]. It returns the earliest timestamp of a buffered element.
func (s *Operator) Hold() model.Timestamp { return s.hold }

// NextWatermark implements [engine.Receiver]. It returns the next time at which buffered elements may become ready or side
// input contents can be dropped.
func (s *Operator) NextWatermark() model.Timestamp {
	next := model.MaxTimestamp
	for _, t := range s.replicas {
		next = min(next, t.expiryQueue.EarliestTime(), t.nextReadyCheck)
	}
	return next
}

// AdvanceProcessingTime implements [engine.Receiver].
func (s *Operator) AdvanceProcessingTime(model.Timestamp) {}

// NextProcessingTime implements [engine.Receiver].
func (s *Operator) NextProcessingTime() model.Timestamp { return model.MaxTimestamp }

// Hooks implements [engine.Receiver].
func (s *Operator) Hooks() engine.Hooks {
	return engine.Hooks{
		Restore:            s.RebuildAfterRestore,
		EvictExcess:        s.EvictExcess,
		Loaded:             s.Loaded,
		Reloading:          s.Reloading,
		IsLoading:          s.IsLoading,
		HasWaitingElements: s.HasWaitingElements,
		HoldCause:          func() engine.HoldCause { return engine.HoldCause{Kind: engine.HoldBySideInput} },
	}
}

// IsLoading reports whether a window still waits that was waiting for side inputs when this method was first called.
// Later windows are ignored, because with unbounded inputs some window may always be waiting.
func (s *Operator) IsLoading() bool {
	if !s.initialWindowsRecorded {
		s.initialWindowsRecorded, s.lastInitialLoadWindow = true, s.blockedWindowsCreated
	}
	return len(s.blockedWindows) > 0 && s.blockedWindows[0].creationSeq <= s.lastInitialLoadWindow
}

// HasWaitingElements reports whether any element waits for a side input.
func (s *Operator) HasWaitingElements() bool { return len(s.blockedWindows) > 0 }
