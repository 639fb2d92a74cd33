package splits

import (
	"container/heap"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// This file makes tasks read a bounded source in event-time order, so that windows close and release their state while
// the source is still being read. Tasks first probe each split, by reading a few elements to find its watermark, and
// then continue with the splits that have the lowest watermarks. Tasks take turns on a split that can be divided: each
// keeps a fixed number of elements and leaves the residual to the next task. Tasks that share a long file thus read
// nearby parts of it.
//
// A split that has no watermark after it was probed is not ordered in this way. Its elements have no event time, so
// their order does not matter.

const (
	// WatermarkProbeElements is the number of elements that a task reads from the start of a split to find the split's watermark.
	WatermarkProbeElements = 64
	// batchesPerSplitTurn is the number of source batches that a task reads from a split before it leaves the residual to the
	// next task. Reading them should take much longer than opening a file. Tasks differ in event time by a few times this
	// amount of input.
	batchesPerSplitTurn = 16
)

// A startedSplit is an unassigned split with a known watermark, which is a lower bound for its elements.
type startedSplit struct {
	source.Split
	watermark      model.Timestamp
	seq            int  // breaks watermark ties
	alreadyCounted bool // the split's first elements were already read and counted
}

// startedSplitHeap is a min-heap by watermark.
type startedSplitHeap []startedSplit

func (b startedSplitHeap) Len() int { return len(b) }
func (b startedSplitHeap) Less(i, j int) bool {
	if b[i].watermark != b[j].watermark {
		return b[i].watermark < b[j].watermark
	}
	return b[i].seq < b[j].seq
}
func (b startedSplitHeap) Swap(i, j int) { b[i], b[j] = b[j], b[i] }
func (b *startedSplitHeap) Push(x any)   { *b = append(*b, x.(startedSplit)) }
func (b *startedSplitHeap) Pop() any {
	old := *b
	last := old[len(old)-1]
	old[len(old)-1] = startedSplit{}
	*b = old[:len(old)-1]
	return last
}

// requeueSplit queues a split for the next free task. The reread argument reports that the split's first elements were
// already read.
func (d *Assigner) requeueSplit(x source.Split, watermark model.Timestamp, reread bool) {
	d.seq++
	d.unassignedSize += x.Size
	heap.Push(&d.startedSplits, startedSplit{x, watermark, d.seq, reread})
}

// popLowestWatermarkSplit removes and returns the started split that is to be read next.
func (d *Assigner) popLowestWatermarkSplit() startedSplit {
	return heap.Pop(&d.startedSplits).(startedSplit)
}

// idleTaskCount returns the number of other tasks that have nothing to read.
func (d *Assigner) idleTaskCount(task int) (n int) {
	for i := range d.readers {
		if i != task && !d.readers[i].reading {
			n++
		}
	}
	return n
}

// minUnassignedWatermark returns the lowest watermark of the unassigned splits.
func (d *Assigner) minUnassignedWatermark() model.Timestamp {
	switch {
	case len(d.unstartedSplits) > 0:
		return model.MinTimestamp
	case len(d.startedSplits) > 0:
		return d.startedSplits[0].watermark
	}
	return model.MaxTimestamp
}

// A ProbeResult is the outcome of probing a split: reading its first elements to find its watermark.
type ProbeResult uint8

const (
	// ProbeInconclusive means that the split's first elements have not yet produced a watermark, so the task reads more
	// elements. Meanwhile, the task does not share the split, which holds back the watermarks of the other tasks (see
	// [Assignment.Floor]).
	ProbeInconclusive ProbeResult = iota
	// ProbeKeepReading means that the task keeps its split, because no unassigned split has a lower watermark.
	ProbeKeepReading
	// ProbeSplitReturned means that the task has returned the split, and takes one with a lower watermark.
	ProbeSplitReturned
)

// KeepOrReturnProbedSplit decides whether t, the task with the given index, keeps the split that it has just probed.
func (d *Assigner) KeepOrReturnProbedSplit(t *engine.Task, task int) (ProbeResult, error) {
	d.mu.Lock()
	lowest, hasUnassigned := d.minUnassignedWatermark(), d.unassignedCount() > 0
	d.mu.Unlock()
	if hasUnassigned && !t.Source().EventTimesKnown(WatermarkProbeElements) {
		return ProbeInconclusive, nil
	}
	x, watermark, left, err := t.Source().ReleaseSplitIfAhead(lowest)
	if !left || err != nil {
		return ProbeKeepReading, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.readers[task] = readerState{}
	d.requeueSplit(x, watermark, true)
	return ProbeSplitReturned, nil
}
