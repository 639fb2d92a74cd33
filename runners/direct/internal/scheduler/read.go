package scheduler

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct/internal/splits"
)

// readSplits reads from the task's splits, or requests new splits if they are exhausted. It returns how long to wait
// before the readers may have more input.
func (t *task) readSplits(o stepInput) (resumeAfter time.Duration, err error) {
	if o.draining {
		if err := t.Source().Drain(); err != nil {
			return 0, fmt.Errorf("ending the input: %w", err)
		}
		return 0, nil
	}
	d := t.splits
	if t.Source().IsAlignmentEnabled() {
		t.Source().SetSlowestWatermark(d.MinWatermarkOfOtherTasks(t.index))
		defer func() { d.RecordTaskWatermark(t.index, t.Source().SlowestWatermark()) }()
	}
	switch {
	case o.stopping:
		t.stoppedEarly = t.Source().OpenSplitCount() > 0 || d.HasMoreSplits(t.index) || d.GrowingSource() != nil
		return 0, t.Source().EndSource(t.stoppedEarly)
	case t.Source().OpenSplitCount() == 0 || d.HasNewSplits(t.index):
		if assigned, err := t.requestSplits(); !assigned || err != nil {
			return 0, err
		}
	default:
		t.Source().SetUnassignedSplitsWatermark(d.MinPendingWatermark(t.index))
	}
	limit := o.maxElements
	if t.probingSplitWatermark {
		limit = min(limit, splits.WatermarkProbeElements)
	}
	status, err := t.pollSource(limit)
	if err != nil {
		return 0, err
	}
	if t.onFirstRead != nil {
		t.onFirstRead(t.Stage().Head.Name)
		t.onFirstRead = nil
	}
	return t.reportSplitProgress(status)
}

// reportSplitProgress reports the task's progress to the split assigner. It may hand the task's split, or an unread
// part of it, back to the assigner for other tasks to read.
func (t *task) reportSplitProgress(status source.Status) (resumeAfter time.Duration, err error) {
	if status.Done {
		t.splits.MarkSplitFinished(t.index)
		return status.ResumeAfter, nil
	}
	if t.probingSplitWatermark {
		outcome, err := t.splits.KeepOrReturnProbedSplit(t.Task, t.index)
		t.probingSplitWatermark = outcome == splits.ProbeInconclusive
		switch {
		case err != nil || outcome == splits.ProbeSplitReturned: // the resume delay no longer applies once the split is given back
			return 0, err
		case t.probingSplitWatermark:
			return status.ResumeAfter, nil
		}
	}
	return status.ResumeAfter, t.splits.RebalanceSplit(t.Task, t.index, t.maxElementsPerStep)
}

// requestSplits assigns the task more splits. If there are none, the task waits or ends.
func (t *task) requestSplits() (assigned bool, err error) {
	assignment := t.splits.NextAssignment(t.index)
	t.needsSplits, t.probingSplitWatermark = assignment.Wait, assignment.Probe
	switch {
	case assignment.Wait && t.splits.GrowingSource() != nil:
		t.Source().SetUnassignedSplitsWatermark(assignment.Floor)
		return false, t.Source().SendWatermark() // marks the task as idle
	case assignment.Wait:
		return false, nil
	case len(assignment.Splits) == 0:
		return false, t.Source().EndSource(false)
	}
	shouldPad := t.readersPadded && t.paddedAssignments < maxPaddedAssignments
	if shouldPad {
		t.paddedAssignments++
		t.readerPadding[0] = newCacheLinePadding()
	}
	for _, s := range assignment.Splits {
		if err := t.Source().AddSplit(s, assignment.Again); err != nil {
			return false, err
		}
	}
	t.measurements.openedSplits += len(assignment.Splits)
	if shouldPad {
		t.readerPadding[1] = newCacheLinePadding()
	}
	t.Source().SetUnassignedSplitsWatermark(assignment.Floor)
	return true, nil
}

// pollSource reads up to limit elements. It measures time from the first element, because a reader's initial I/O latency
// does not depend on the number of elements.
func (t *task) pollSource(limit int) (source.Status, error) {
	before := t.Source().ReadCount()
	batch := t.maxElementsPerStep
	if !t.bounded { // keep the watermark as fresh as possible
		batch = limit
	}
	status, err := t.pollWithinAsyncCapacity(limit, batch)
	if n := t.Source().ReadCount() - before; n > 0 {
		t.measurements.elementCount += n
		t.measurements.elapsed += time.Since(t.measurements.firstEmitAt)
	}
	switch now := time.Now(); {
	case t.watermarkSentAt.IsZero():
		t.watermarkSentAt = now
	case err == nil && t.stepsTimeLimited && now.Sub(t.watermarkSentAt) >= maxWatermarkDelay:
		t.watermarkSentAt = now
		err = t.Source().SendWatermark()
	}
	return status, err
}

// pollWithinAsyncCapacity reads up to limit elements, but no more than the task's asynchronous capacity.
func (t *task) pollWithinAsyncCapacity(limit, batch int) (status source.Status, err error) {
	for {
		n := min(limit, max(t.AsyncCapacity(), 1))
		before := t.Source().ReadCount()
		if status, err = t.Source().Poll(n, batch); err != nil || n == limit || status.Done || status.ResumeAfter > 0 {
			return status, err
		}
		read := int(t.Source().ReadCount() - before)
		switch limit -= read; {
		case read == 0 || limit <= 0:
			return status, nil
		case t.AsyncCapacity() == 0:
			return status, t.Source().SendWatermark()
		}
	}
}

// statelessSnapshot returns the snapshot of a finished task that has no state store. Such a snapshot is never restored,
// so it includes reader positions only if they are needed to acknowledge the source.
func (t *task) statelessSnapshot() *TaskSnapshot {
	part := &TaskSnapshot{Snapshot: &engine.Snapshot{}}
	if spec, ok := t.Stage().Head.Spec.(engine.SourceSpec); ok && engine.AcknowledgingSourceOf(spec) != nil {
		part.Splits, part.Unknown = t.Source().ProcessedSplits()
	}
	return part
}
