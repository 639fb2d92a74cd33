package engine

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// sideInputOp is the Receiver of a SideSpec. It buffers each main input element until the matching window of every
// side input is ready. Buffered elements keep their order within a window and hold the watermark. Side input
// watermarks do not hold back the output.
//
// Batches are accepted on all ports as they arrive, so buffered elements never block the side inputs that they wait
// for.
type sideInputOp struct {
	op       *Op
	replicas []*sideInputReplica
	// These callbacks contain the operator's generic code. processMainBatch processes a batch of the main input,
	// loadView reads the side inputs for the next elements, and processBuffered processes a range of the buffered
	// elements in a waitingCell.
	processMainBatch func(batch any)
	loadView         func(windows []model.Window)
	processBuffered  func(waiting any, from, to int)
	// releasesOnRequest leaves the calls of processIfReady to a keyedSidesOp.
	releasesOnRequest bool

	watermark              model.Timestamp // main input watermark
	bufferOps              bufferedElementsOps
	bufferedElements       *backend.TaskCells // a waitingCell per main input window
	progress               *backend.TaskCells // a sideProgress in the global window
	blockedWindows         []*blockedWindow   // windows with buffered elements, ordered by arrival of their first element
	byWindow               map[model.Window]*blockedWindow
	hold                   model.Timestamp // earliest timestamp of a buffered element
	blockedWindowsCreated  uint64          // number of blockedWindows created
	initialWindowsRecorded bool            // initialWindowsProcessed has set lastInitialLoadWindow
	lastInitialLoadWindow  uint64

	// These fields cache the decision to process, buffer or drop the elements of the most recent main input window. They
	// are valid only if dispositionCached is set.
	cachedWindow      model.Window
	dispositionCached bool
	disposition       elementDisposition
	sideWindows       []model.Window // matching window of each side input
	lastDroppedMeta   model.Meta     // metadata of the last dropped element
}

func newSideInputOp(op *Op, inputs []*SideInput, kind bufferedElementsOps) *sideInputOp {
	s := &sideInputOp{
		op:        op,
		watermark: model.MinTimestamp,
		bufferOps: kind,
		hold:      model.MaxTimestamp,
		byWindow:  map[model.Window]*blockedWindow{},
	}
	s.bufferedElements = openTaskCells(op, "waiting", kind.codec, backend.TaskKind{New: kind.empty, Merge: kind.merge})
	s.progress = openTaskCells(op, "watermarks", backend.PlainCodec(reflect.TypeFor[sideProgress]()), backend.TaskKind{
		New: func() any { return new(sideProgress) }, Replicated: true, Merge: mergeSideInputWatermarks,
	})
	for i, in := range inputs {
		s.replicas = append(s.replicas, in.newReplica(op, i+1))
	}
	s.sideWindows = make([]model.Window, len(s.replicas))
	return s
}

// An elementDisposition specifies whether an element is processed, buffered or dropped.
type elementDisposition uint8

const (
	dispositionProcess elementDisposition = iota
	dispositionBuffer
	dispositionDrop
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

// Receive implements [Receiver].
func (s *sideInputOp) Receive(port int, batch any) {
	if port > 0 {
		s.replicas[port-1].receive(batch)
		s.releaseReadyElements()
		return
	}
	s.processMainBatch(batch)
	s.evictExcess()
}

// admitElement counts an element, which has exactly one window, and returns its disposition.
func (s *sideInputOp) admitElement(m *model.Meta) elementDisposition {
	switch c := &s.op.Counts; {
	case s.dispositionOf(m.Window) == dispositionDrop:
		c.countDropped(m)
	case m.Window.End <= s.watermark:
		c.Late++
	default:
		c.OnTime++
	}
	return s.disposition
}

func (s *sideInputOp) dispositionOf(w model.Window) elementDisposition {
	if !s.dispositionCached || w != s.cachedWindow {
		s.classifyWindow(w)
	}
	return s.disposition
}

// classifyWindow determines the disposition of elements in main input window w.
func (s *sideInputOp) classifyWindow(w model.Window) {
	s.cachedWindow, s.dispositionCached, s.disposition = w, true, dispositionProcess
	for i, t := range s.replicas {
		s.sideWindows[i] = t.sideWindowFor(w)
		switch {
		case t.isObsolete(s.sideWindows[i]):
			s.disposition = dispositionDrop
		case s.disposition == dispositionProcess && !t.isReady(s.sideWindows[i]):
			s.disposition = dispositionBuffer
		}
	}
	if s.disposition == dispositionProcess {
		s.loadView(s.sideWindows)
	}
}

// droppedMeta returns the Meta for the dropped-elements output. Its timestamp is at least the watermark, so that the
// element is not dropped again downstream.
func (s *sideInputOp) droppedMeta(m *model.Meta) *model.Meta {
	s.lastDroppedMeta = model.Meta{Timestamp: max(s.watermark, m.Timestamp), Window: model.GlobalWindow, Pane: model.NoPane}
	return &s.lastDroppedMeta
}

// bufferFor returns the buffer, a *waitingCell, for an element that must wait for its side inputs. The caller must
// append the element to the buffer.
func (s *sideInputOp) bufferFor(m *model.Meta) (waiting any) {
	cell, _ := s.bufferedElements.WindowInGroup(m.Window, s.op.OriginKeyGroup())
	s.blockedWindowOf(m.Window, func(_ *sideInputReplica, i int) model.Window { return s.sideWindows[i] }).recordArrival(cell, 1)
	if earliest := s.bufferOps.earliest(cell.V); m.Timestamp < *earliest {
		*earliest = m.Timestamp
		s.hold = min(s.hold, m.Timestamp)
	}
	s.op.Counts.Waiting++
	return cell.V
}

// blockedWindowOf returns the blockedWindow for main input window w, creating it if necessary. The callback returns the
// window of the i'th side input that corresponds to w.
func (s *sideInputOp) blockedWindowOf(w model.Window, side func(t *sideInputReplica, i int) model.Window) *blockedWindow {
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
func (s *sideInputOp) releaseReadyElements() {
	s.dispositionCached = false
	if !s.releasesOnRequest {
		s.processIfReady()
	}
}

func (s *sideInputOp) processIfReady() {
	if !s.op.isRebuilt() && s.readinessChanged() { // a side input that is being rebuilt is incomplete
		s.processReadyWindows()
	}
	s.publishReleasedWindows()
	s.evictExcess()
}

func (s *sideInputOp) processReadyWindows() {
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
func (s *sideInputOp) readinessChanged() (changed bool) {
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

func (s *sideInputOp) areWindowsReady(windows []model.Window) bool {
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
func (s *sideInputOp) processBlockedWindow(g *blockedWindow) {
	s.loadView(g.sideWindows)
	hasRetractions := s.op.Node.Inputs[0].Windowing.Retractions
	if hasRetractions { // emit one atomic update, because the intermediate states were never visible downstream
		s.op.task.beginUpdate(model.MinTimestamp)
	}
	done := make([]int, len(g.keyGroupBuffers))
	for _, r := range g.arrivalOrder {
		c, from := g.keyGroupBuffers[r.cell], done[r.cell]
		done[r.cell] += r.n
		s.op.task.setOriginKeyGroup(c.Group())
		for ; from < done[r.cell]; from += resumeBatchSize {
			s.processBuffered(c.V, from, min(from+resumeBatchSize, done[r.cell]))
			s.evictExcess()
		}
	}
	if hasRetractions && !s.op.Failed() {
		s.op.task.endUpdate()
	}
	s.op.task.clearOriginKeyGroup()
	for _, c := range g.keyGroupBuffers {
		s.op.Counts.Waiting -= int64(s.bufferOps.len(c.V))
		s.bufferedElements.Remove(c)
	}
	delete(s.byWindow, g.window)
	for i, t := range s.replicas {
		t.unpin(g.sideWindows[i])
	}
}

// Loaded implements [initialLoadListener].
func (s *sideInputOp) Loaded(port int) {
	if port > 0 {
		s.dispositionCached = false
		s.replicas[port-1].markLoaded()
		s.releaseReadyElements()
	}
}

// Advance implements [Receiver].
func (s *sideInputOp) Advance(port int, watermark model.Timestamp) {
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
	s.evictExcess() // let other tasks use the memory of the dropped windows
}

// Hold implements [Receiver]. It returns the earliest timestamp of a buffered element.
func (s *sideInputOp) Hold() model.Timestamp { return s.hold }

// NextWatermark implements [Receiver]. It returns the next time at which buffered elements may become ready or side
// input contents can be dropped.
func (s *sideInputOp) NextWatermark() model.Timestamp {
	next := model.MaxTimestamp
	for _, t := range s.replicas {
		next = min(next, t.expiryQueue.earliestTime(), t.nextReadyCheck)
	}
	return next
}

// AdvanceProcessingTime implements [Receiver].
func (s *sideInputOp) AdvanceProcessingTime(model.Timestamp) {}

// NextProcessingTime implements [Receiver].
func (s *sideInputOp) NextProcessingTime() model.Timestamp { return model.MaxTimestamp }
