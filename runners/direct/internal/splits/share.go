package splits

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// This file implements dynamic work rebalancing. A task with nothing left to read waits. Each task that is still
// reading then gives away the end of its split in its next scheduling step, if its reader is a [source.Splitter]. A
// reader that has declined to split is not asked again. When no split can be divided any further, the waiting tasks
// finish. A waiting task therefore gets work or finishes within one step of each other task.
//
// Invariant: a task's watermark never exceeds the watermark of an unread split, or of a split that another task may
// still divide. Otherwise the task could be assigned elements that are older than its own watermark.

// A readerState is the assigner's record of a task.
type readerState struct {
	reading            bool            // the task has a split to read
	maybeSplittable    bool            // the task's split is not known to be unsplittable
	needsWork          bool            // the task waits for another task to share work
	watermark          model.Timestamp // watermark of the task's current split
	initialWatermark   model.Timestamp // the split's watermark when it was assigned
	handoffAtReadCount int64           // the task's total read count at which its turn ends
}

// canAnyTaskShareSplit reports whether any task may still share its split.
func (d *Assigner) canAnyTaskShareSplit() bool {
	for i := range d.readers {
		if d.readers[i].maybeSplittable {
			return true
		}
	}
	return false
}

// starvedTaskCount returns the number of tasks waiting for work, minus the splits that are unassigned or were already
// requested from other tasks.
func (d *Assigner) starvedTaskCount() int {
	n := -d.unassignedCount() - d.requestedResiduals
	for i := range d.readers {
		if d.readers[i].needsWork {
			n++
		}
	}
	return max(0, n)
}

// MarkSplitFinished records that a task has read its split to the end.
func (d *Assigner) MarkSplitFinished(task int) {
	if !d.assignsOnDemand {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.readers[task] = readerState{}
}

// RebalanceSplit records the progress of t, the task with the given index, and splits its work for waiting tasks. The
// batch argument is t's maximum number of elements per step.
func (d *Assigner) RebalanceSplit(t *engine.Task, task, batch int) error {
	if !d.assignsOnDemand {
		return nil
	}
	read := t.Source().ReadCount()
	residuals, turnOver := d.recordProgressAndRequestResiduals(task, read, t.Source().MinActiveSplitWatermark())
	keepLimit := 0 // how many more elements the task may keep of its split; 0 means all
	if turnOver {
		keepLimit = batchesPerSplitTurn * batch
	}
	if residuals == 0 && keepLimit == 0 {
		return nil
	}
	result, err := t.Source().SplitOffResiduals(residuals, keepLimit)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.requestedResiduals -= residuals
	r := &d.readers[task]
	for _, x := range slices.Backward(result.Residuals) { // queue the first residual last
		d.requeueSplit(x, max(r.initialWatermark, result.Watermark), false)
	}
	r.maybeSplittable = result.More
	if result.Short {
		r.handoffAtReadCount = read + int64(keepLimit)
	}
	return err
}

// recordProgressAndRequestResiduals records a task's progress. It returns how many residual splits the task should give
// away, and whether the task has read enough of its split to leave the remainder to the next task (see batchesPerSplitTurn).
func (d *Assigner) recordProgressAndRequestResiduals(task int, read int64, watermark model.Timestamp) (residuals int, turnOver bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := &d.readers[task]
	if !r.maybeSplittable {
		return 0, false
	}
	// The watermark that the split had when it was assigned may be higher than the one from its first few elements.
	r.watermark = max(r.initialWatermark, watermark)
	residuals = d.starvedTaskCount()
	d.requestedResiduals += residuals
	return residuals, read >= r.handoffAtReadCount && (len(d.readers) > 1 || d.unassignedCount() > 0)
}

// CanShareSplits reports whether tasks may get work from each other.
func (d *Assigner) CanShareSplits() bool { return d.assignsOnDemand }

// CanWaitingTaskProceed reports whether a waiting task can proceed, either with new work or by ending.
func (d *Assigner) CanWaitingTaskProceed(task int) bool {
	if d.growingSource != nil {
		return d.HasMoreSplits(task)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unassignedCount() > 0 || !d.canAnyTaskShareSplit()
}
