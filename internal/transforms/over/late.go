package over

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/model"
)

// applyLateElement emits the result of a late element, and updates the results of the later elements whose frames include it.
func applyLateElement[K comparable, V, A, O any](t *task[K, V, A, O], k *overKey[V, A, O], at, watermark model.Timestamp, e *engine.KeyedElement[K, V]) {
	t.element.Key = e.Key
	first, end := k.indexAtOrAfter(at), min(k.indexAtOrAfter(t.frame.lastFrameContaining(at)+1), k.Passed)
	t.op.Enter(&t.meta, &t.element)
	rewound := rewindFrame(t, k, at, first)
	lateIndex := k.insert(at, &e.Value)
	if x, ok := dofn.CellIndexOf(t.op).(*overIndex[V, A]); ok {
		x.blocks.truncate(lateIndex + x.blocks.offset)
	}
	k.Results = slices.Insert(k.Results, lateIndex, overResult[O]{})
	k.Passed++
	if !rewound {
		t.initFrame(k, at, k.Elements[end].At, first)
	}
	recomputeResults(t, k, first, end+1, lateIndex)
	t.op.BeginUpdate(watermark)
	for i := range t.recomputedResults {
		r, now := &k.Results[first+i], &t.recomputedResults[i]
		if first+i != lateIndex && !t.resultComparer.Equal(&r.Result, now) {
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
		t.timer.setForCleanup(at)
	}
}

// rewindFrame is an alternative to initFrame for an aggregation.Retractor, which has no overBlocks. It moves the stored
// accumulator back to the frame of a late element, up to the given index, and reports whether that was possible.
func rewindFrame[K comparable, V, A, O any](t *task[K, V, A, O], k *overKey[V, A, O], at model.Timestamp, end int) bool {
	f, fold, start := &t.aggregator, &k.Fold, t.frame.frameStart(at)
	if f.retractor.Put == nil || fold.Mode != f.mode || end < fold.First || f.mode == accumulateWindow && fold.Since != start {
		return false
	}
	for f.end = k.Passed; f.end > end; f.end-- {
		f.retractor.Take(&fold.Exact, &k.Elements[f.end-1].Value)
	}
	for ; fold.First > 0 && k.Elements[fold.First-1].At >= start; fold.First-- {
		f.retractor.Put(&fold.Exact, &k.Elements[fold.First-1].Value)
	}
	fold.Since = min(fold.Since, start)
	return true
}

// recomputeResults computes the results of k.Elements[first:end], and stores them in t.recomputedResults. The aggregated
// range must end at first. If the combiner fails, only the newly arrived element, k.Elements[lateIndex], can be
// quarantined.
func recomputeResults[K comparable, V, A, O any](t *task[K, V, A, O], k *overKey[V, A, O], first, end, lateIndex int) {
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
	if t.aggregator.mode == accumulateNone || end < k.Passed {
		k.Fold = foldedKey[V, A]{} // later calls cannot continue from this accumulator
	}
}
