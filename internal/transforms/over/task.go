package over

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
)

// A task is the per-task working memory of a CombineOver. Only keyed state persists between calls.
//
// Most of its steps are functions, because Go compiles a method of a generic type twice.
//
// Invariant: an element that is waiting for the watermark is not late and has no result yet.
type task[K comparable, V, A, O any] struct {
	frame             Frame
	resultComparer    *stateful.Comparer
	timer             keyTimer
	op                *engine.Op
	quarantineGate    *engine.QuarantineGate
	next              func(*model.Meta, *K, *V, *O)
	aggregator        slidingAggregator[V, A, O]
	meta              model.Meta
	element           model.KV[K, V] // input of the combiner, for error messages
	result            overResult[O]  // of the current elements; a local variable would escape
	recomputedResults []O            // scratch buffer for recomputed results
}

// bufferElement buffers an element until the watermark passes it.
func bufferElement[K comparable, V, A, O any](t *task[K, V, A, O], k *overKey[V, A, O], at model.Timestamp, v *V) {
	x, _ := dofn.CellIndexOf(t.op).(*overIndex[V, A])
	if x != nil && len(x.queue.heap) > 0 && at >= k.Elements[len(k.Elements)-1].At {
		x.values = setSlot(x.values, x.queue.push(at, false), v)
		return
	}

	i := k.insert(at, v)
	if i == k.Passed {
		t.timer.setForElement(at)
	}
	if len(k.Elements)-i <= maxMovedElements {
		return
	}

	// Queue all waiting elements but the first, so that the next insertions move none.
	if x == nil {
		x = new(overIndex[V, A])
		dofn.SetCellIndex(t.op, x)
	}
	x.elements = &k.Elements
	for last := len(k.Elements) - 1; last > k.Passed; last-- {
		e := &k.Elements[last]
		x.values = setSlot(x.values, x.queue.push(e.At, true), &e.Value)
	}
	clear(k.Elements[k.Passed+1:])
	k.Elements = k.Elements[:k.Passed+1]
}

// initFrame initializes the aggregator with the elements of k.Elements[:end] that are in the OVER frame of an element
// with timestamp at. The frame will slide as far as that of the timestamp last.
func (t *task[K, V, A, O]) initFrame(k *overKey[V, A, O], at, last model.Timestamp, end int) {
	frameStart := t.frame.frameStart(at)
	first := min(k.indexAtOrAfter(frameStart), end)
	t.aggregator.resetRange(&k.Fold, frameStart, first)
	if f := &t.aggregator; f.mode == accumulateNone { // the older part needs only the elements that will leave
		f.end = min(k.indexAtOrAfter(t.frame.frameStart(last)), end)
		f.newerPartStart = f.end
		f.rebuildSuffixAggregates(k.Elements[first:f.end])
	}
	addUntil(&t.aggregator, t.op, k, end)
}

// emitReadyResults emits the results of all elements that the watermark has passed. It returns false if the key's state
// can be released.
func emitReadyResults[K comparable, V, A, O any](t *task[K, V, A, O], k *overKey[V, A, O]) bool {
	readyBefore, ended := t.op.FirstInputWatermark(), stateful.InputEnded(t.timer.scope)
	first := k.Elements[k.Passed].At
	if readyBefore = max(readyBefore, first+1); ended {
		readyBefore = model.MaxTimestamp + 1
	}
	if x, ok := dofn.CellIndexOf(t.op).(*overIndex[V, A]); ok {
		x.release(readyBefore)
	}
	t.op.Enter(&t.meta, &t.element)
	t.aggregator.end = k.Passed
	if k.Fold.Mode == accumulateNone || k.Fold.Mode != t.aggregator.mode || t.frame.retainsElements() && t.frame.frameStart(first) < k.Fold.Since {
		t.initFrame(k, first, k.Elements[k.indexAtOrAfter(readyBefore)-1].At, k.Passed)
	}
	last := first
	for k.Passed < len(k.Elements) && k.Elements[k.Passed].At < readyBefore {
		last = k.Elements[k.Passed].At
		if !t.quarantineGate.Armed() || !removePoisonElements(t, k) {
			emitEarliestResults(t, k)
		}
	}
	discardBefore(t, k, t.frame.frameStart(min(readyBefore, model.MaxTimestamp).Add(-t.frame.Lateness)))
	switch {
	case k.Passed < len(k.Elements):
		t.timer.setForElement(k.Elements[k.Passed].At)
	case ended:
		return false
	default:
		t.timer.setForCleanup(last)
	}
	return true
}

// removePoisonElements removes any poison elements among the waiting elements that have the earliest timestamp, and
// reports whether it found any. Filtering the input is not enough, because state restored from a checkpoint may already
// contain poison elements.
func removePoisonElements[K comparable, V, A, O any](t *task[K, V, A, O], k *overKey[V, A, O]) (removed bool) {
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
func emitEarliestResults[K comparable, V, A, O any](t *task[K, V, A, O], k *overKey[V, A, O]) {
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
	r := &t.result
	*r = overResult[O]{Result: t.aggregator.result(&k.Fold)}
	if t.frame.Lateness > 0 {
		r.Said = 1
	}
	for i := first; i < k.Passed; i++ {
		t.emit(&k.Elements[i], r, false)
		if r.Said > 0 {
			k.Results = append(k.Results, *r)
		}
	}
}

// emit emits a result or its retraction.
func (t *task[K, V, A, O]) emit(e *overElement[V], r *overResult[O], retraction bool) {
	t.meta.Timestamp = e.At
	if r.Said > 0 {
		t.meta.Pane = model.Pane{Index: r.Said - 1, NonSpeculativeIndex: -1, Timing: model.Early, First: r.Said == 1, Retraction: retraction}
	}
	t.next(&t.meta, &t.element.Key, &e.Value, &r.Result)
}

// discardBefore discards the elements earlier than the given time, which no future frame includes.
func discardBefore[K comparable, V, A, O any](t *task[K, V, A, O], k *overKey[V, A, O], before model.Timestamp) {
	if t.aggregator.mode == accumulateNone {
		k.Fold = foldedKey[V, A]{}
	} else {
		t.op.Enter(&t.meta, &t.element)
		t.aggregator.removeBefore(&k.Fold, before, k.Elements)
	}
	n := 0
	for n < k.Passed && (k.Elements[n].At < before || !t.frame.retainsElements()) {
		n++
	}
	k.removeFirst(n)
	if x, ok := dofn.CellIndexOf(t.op).(*overIndex[V, A]); ok {
		x.blocks.offset += n
	}
}
