package over

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A task is the per-task working memory of a CombineOver. Only keyed state persists between calls.
//
// Invariant: an element that is waiting for the watermark is not late and has no result yet.
type task[K comparable, V, A, O any, P Result[V, O]] struct {
	frame             Frame
	resultComparer    *stateful.Comparer
	timer             state.EventTimer
	op                *engine.Op
	quarantineGate    *engine.QuarantineGate
	s                 state.Scope
	next              engine.Emit[model.KV[K, P]]
	aggregator        slidingAggregator[V, A, O]
	meta              model.Meta
	out               model.KV[K, P]
	element           model.KV[K, V] // input of the combiner, for error messages
	recomputedResults []O            // scratch buffer for recomputed results
}

// retainsElements reports whether elements are kept after their result is emitted.
func (t *task[K, V, A, O, P]) retainsElements() bool {
	return t.frame.Window == nil || t.frame.Lateness > 0
}

// bufferElement buffers an element until the watermark passes it.
func (t *task[K, V, A, O, P]) bufferElement(k *overKey[V, A, O], at model.Timestamp, v *V) {
	x, _ := t.op.CellIndex().(*overIndex[V, A])
	enqueue := func(at model.Timestamp, v *V, isFirst bool) {
		if slot := x.queue.push(at, isFirst); slot < len(x.values) {
			x.values[slot] = *v
		} else {
			x.values = append(x.values, *v)
		}
	}
	if x != nil && len(x.queue.heap) > 0 && at >= k.Elements[len(k.Elements)-1].At {
		enqueue(at, v, false)
		return
	}

	i := k.insert(at, v)
	if i == k.Passed {
		t.setTimer(at)
	}
	if len(k.Elements)-i <= maxMovedElements {
		return
	}

	// Queue all waiting elements but the first, so that the next insertions move none.
	if x == nil {
		x = new(overIndex[V, A])
		t.op.SetCellIndex(x)
	}
	x.elements = &k.Elements
	for last := len(k.Elements) - 1; last > k.Passed; last-- {
		enqueue(k.Elements[last].At, &k.Elements[last].Value, true)
	}
	clear(k.Elements[k.Passed+1:])
	k.Elements = k.Elements[:k.Passed+1]
}

// setTimer sets t.timer to fire when the watermark passes the given timestamp of the earliest waiting element, and holds
// the output watermark at that timestamp. The firing time is capped at the end of the global window, after which no
// element can arrive.
func (t *task[K, V, A, O, P]) setTimer(first model.Timestamp) {
	t.timer.SetWithOutput(t.s, min(first+1, model.GlobalWindow.MaxTimestamp()), first)
}

// initFrame initializes the aggregator with the elements of k.Elements[:end] that are in the OVER frame of an element
// with timestamp at. The frame will slide as far as that of the timestamp last.
func (t *task[K, V, A, O, P]) initFrame(k *overKey[V, A, O], at, last model.Timestamp, end int) {
	frameStart := t.frame.frameStart(at)
	first := min(k.indexAtOrAfter(frameStart), end)
	t.aggregator.resetRange(&k.Fold, frameStart, first)
	if f := &t.aggregator; f.mode == accumulateNone { // the older part needs only the elements that will leave
		f.end = min(k.indexAtOrAfter(t.frame.frameStart(last)), end)
		f.newerPartStart = f.end
		f.rebuildSuffixAggregates(k.Elements[first:f.end])
	}
	t.aggregator.addUntil(t.op, k, end)
}

// emitReadyResults emits the results of all elements that the watermark has passed. It returns false if the key's state
// can be released.
func (t *task[K, V, A, O, P]) emitReadyResults(k *overKey[V, A, O]) bool {
	readyBefore, ended := t.op.FirstInputWatermark(), stateful.InputEnded(t.s)
	first := k.Elements[k.Passed].At
	if readyBefore = max(readyBefore, first+1); ended {
		readyBefore = model.MaxTimestamp + 1
	}
	if x, ok := t.op.CellIndex().(*overIndex[V, A]); ok {
		x.release(readyBefore)
	}
	t.op.Enter(&t.meta, &t.element)
	t.aggregator.end = k.Passed
	if k.Fold.Mode == accumulateNone || k.Fold.Mode != t.aggregator.mode || t.retainsElements() && t.frame.frameStart(first) < k.Fold.Since {
		t.initFrame(k, first, k.Elements[k.indexAtOrAfter(readyBefore)-1].At, k.Passed)
	}
	last := first
	for k.Passed < len(k.Elements) && k.Elements[k.Passed].At < readyBefore {
		last = k.Elements[k.Passed].At
		if !t.quarantineGate.Armed() || !t.removePoisonElements(k) {
			t.emitEarliestResults(k)
		}
	}
	t.discardBefore(k, t.frame.frameStart(min(readyBefore, model.MaxTimestamp).Add(-t.frame.Lateness)))
	switch {
	case k.Passed < len(k.Elements):
		t.setTimer(k.Elements[k.Passed].At)
	case ended:
		return false
	default:
		t.scheduleCleanup(last)
	}
	return true
}

// removePoisonElements removes any poison elements among the waiting elements that have the earliest timestamp, and
// reports whether it found any. Filtering the input is not enough, because state restored from a checkpoint may already
// contain poison elements.
func (t *task[K, V, A, O, P]) removePoisonElements(k *overKey[V, A, O]) (removed bool) {
	at := k.Elements[k.Passed].At
	for i := k.Passed; i < len(k.Elements) && k.Elements[i].At == at; {
		if t.element.Value = k.Elements[i].Value; t.quarantineGate.QuarantineIfMatched(at, &t.element) {
			k.Elements, removed = slices.Delete(k.Elements, i, i+1), true
		} else {
			i++
		}
	}
	return removed
}

// emitEarliestResults emits the results of the earliest waiting elements, which share a timestamp.
func (t *task[K, V, A, O, P]) emitEarliestResults(k *overKey[V, A, O]) {
	first, at := k.Passed, k.Elements[k.Passed].At
	t.meta.Timestamp = at
	t.op.Enter(&t.meta, &t.element)
	t.aggregator.removeBefore(&k.Fold, t.frame.frameStart(at), k.Elements)
	t.quarantineGate.Enter(at, &t.element)
	for ; k.Passed < len(k.Elements) && k.Elements[k.Passed].At == at; k.Passed++ {
		t.aggregator.add(&k.Fold, k.Elements[k.Passed].Value)
	}
	if k.Passed > first+1 { // the result is shared, so a failure to compute it cannot be blamed on one element
		t.op.Enter(&t.meta, &t.element)
	}
	r := overResult[O]{Result: t.aggregator.result(&k.Fold)}
	if t.frame.Lateness > 0 {
		r.Said = 1
	}
	for i := first; i < k.Passed; i++ {
		t.emit(&k.Elements[i], &r, false)
		if r.Said > 0 {
			k.Results = append(k.Results, r)
		}
	}
}

// emit emits a result or its retraction.
func (t *task[K, V, A, O, P]) emit(e *overElement[V], r *overResult[O], retraction bool) {
	t.meta.Timestamp = e.At
	if r.Said > 0 {
		t.meta.Pane = model.Pane{Index: r.Said - 1, NonSpeculativeIndex: -1, Timing: model.Early, First: r.Said == 1, Retraction: retraction}
	}
	t.out.Value = P{e.Value, r.Result}
	t.next(&t.meta, &t.out)
}

// discardBefore discards the elements earlier than the given time, which no future frame includes.
func (t *task[K, V, A, O, P]) discardBefore(k *overKey[V, A, O], before model.Timestamp) {
	if t.aggregator.mode == accumulateNone {
		k.Fold = foldedKey[V, A]{}
	} else {
		t.op.Enter(&t.meta, &t.element)
		t.aggregator.removeBefore(&k.Fold, before, k.Elements)
	}
	n := 0
	for n < k.Passed && (k.Elements[n].At < before || !t.retainsElements()) {
		n++
	}
	k.removeFirst(n)
	if x, ok := t.op.CellIndex().(*overIndex[V, A]); ok {
		x.blocks.offset += n
	}
}

// scheduleCleanup sets the timer t.timer to fire once an element with the given timestamp can no longer be in the OVER
// frame of any future element.
func (t *task[K, V, A, O, P]) scheduleCleanup(last model.Timestamp) {
	stateful.SetOrClearTimer(t.timer, t.s, t.frame.lastFrameContaining(last).Add(t.frame.Lateness)+1)
}
