package transforms

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// applyLateElement emits the result of a late element, and updates the results of the later elements whose frames include it.
func (t *combineOverTask[K, V, A, O]) applyLateElement(k *overKey[V, A, O], at, watermark model.Timestamp, e *engine.KeyedElement[K, V]) {
	t.out.Key, t.element.Key = e.Key, e.Key
	first, end := k.indexAtOrAfter(at), min(k.indexAtOrAfter(t.frame.lastFrameContaining(at)+1), k.Passed)
	lateIndex := k.insert(at, &e.Value)
	k.Results = slices.Insert(k.Results, lateIndex, overResult[O]{})
	k.Passed++
	t.recomputeResults(k, first, end+1, lateIndex)
	t.op.BeginUpdate(watermark)
	for i := range t.recomputedResults {
		r, now := &k.Results[first+i], &t.recomputedResults[i]
		if first+i != lateIndex && !t.resultComparer.equal(&r.Result, now) {
			t.emit(&k.Elements[first+i], r, true)
			*r = overResult[O]{r.Said + 1, *now}
			t.emit(&k.Elements[first+i], r, false)
		}
	}
	k.Results[lateIndex] = overResult[O]{1, t.recomputedResults[lateIndex-first]}
	t.emit(&k.Elements[lateIndex], &k.Results[lateIndex], false) // emit the new result last, so that Changes pairs each retraction with its correction
	t.op.EndUpdate()
	clear(t.recomputedResults)
	if lateIndex == len(k.Elements)-1 {
		t.scheduleCleanup(at)
	}
}

// recomputeResults computes the results of k.Elements[first:end], and stores them in t.recomputedResults. If the combiner fails, only
// the newly arrived element, k.Elements[lateIndex], can be quarantined.
func (t *combineOverTask[K, V, A, O]) recomputeResults(k *overKey[V, A, O], first, end, lateIndex int) {
	t.op.Enter(&t.meta, &t.element)
	t.initFrame(k, k.Elements[first].At, first)
	t.recomputedResults = t.recomputedResults[:0]
	for from := first; from < end; from = t.aggregator.end {
		at := k.Elements[from].At
		t.aggregator.removeBefore(&k.Fold, t.frame.frameStart(at), k.Elements)
		for t.aggregator.end < end && k.Elements[t.aggregator.end].At == at {
			if t.op.Enter(&t.meta, &t.element); t.aggregator.end == lateIndex {
				t.quarantineGate.Enter(at, &t.element)
			}
			t.aggregator.add(&k.Fold, k.Elements[t.aggregator.end].Value)
		}
		now := t.aggregator.result(&k.Fold)
		t.op.Enter(&t.meta, &t.element)
		for range t.aggregator.end - from {
			t.recomputedResults = append(t.recomputedResults, now)
		}
	}
	k.Fold = foldedKey[V, A]{} // discard the accumulator, which now covers an earlier range of elements
}
