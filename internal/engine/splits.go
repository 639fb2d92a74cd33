package engine

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// An openSplit is a split that a task is reading.
type openSplit struct {
	*SplitReader
	id         string
	timekeeper source.Timekeeper // this field and the next two hold the reader's optional interfaces; nil if not implemented
	clocked    source.Clocked
	splitter   source.Splitter
	progress   source.Progress // this field and the next cache the values that the reader last reported
	watermark  model.Timestamp
	// emptySince is the processing time since which the split has returned no elements, or MaxTimestamp if the last
	// read returned some.
	emptySince model.Timestamp
	// resumeAt is the processing time at which a reader that implements [source.Clocked] will have elements again, or
	// MaxTimestamp if the reader is not waiting.
	resumeAt        model.Timestamp
	idle            bool
	caughtUp        source.CaughtUp  // optional interface, or nil
	incomplete      incompleteReader // optional interface, or nil
	initialLoadDone bool             // the initial contents have been read
	totalAtStart    int64            // Progress().Total at the start, or 0 if unknown
	noDataAvailable bool             // the last read returned a ResumeAfter delay
	elementsRead    int64            // number of elements read
	doneAtOpen      int64            // Progress().Done when the split was opened
	backlog         drainBacklog
	alreadyCounted  int64 // portion of doneAtOpen already included in other tasks' progress

	initialLoadConfirmed bool // the reader has shown that initialLoadDone is accurate; see updateLoaded
}

// syncReaderClock passes the processing time, if known, to a reader that implements source.Clocked.
func (t *Task) syncReaderClock(r *openSplit) {
	if r.clocked != nil && t.now > model.MinTimestamp {
		if c, ok := source.As[source.Corrected](r.clocked); ok {
			c.SetAhead(t.clockSkew)
		}
		r.clocked.AdvanceProcessingTime(t.now)
	}
}

// pollSplit reads from r and updates its idleness.
func (t *Task) pollSplit(r *openSplit, limit int) (source.Status, error) {
	t.syncReaderClock(r)
	before := t.sourceOp.Counts.Read
	st, err := t.readFromSplit(r, limit)
	r.elementsRead += t.sourceOp.Counts.Read - before
	r.resumeAt, r.noDataAvailable = model.MaxTimestamp, st.ResumeAfter > 0
	if r.clocked != nil && st.ResumeAfter > 0 {
		r.resumeAt = t.now.Add(max(st.ResumeAfter, time.Microsecond))
	}
	switch {
	case t.sourceOp.Counts.Read > before || st.ResumeAfter <= 0:
		r.emptySince, r.idle = model.MaxTimestamp, false
	case t.now > model.MinTimestamp:
		r.emptySince = min(r.emptySince, t.now)
		r.idle = t.idleTimeout > 0 && t.now >= r.emptySince.Add(t.idleTimeout)
	}
	if err == nil {
		r.updateLoaded(t.sourceOp.Counts.Read-before, st.ResumeAfter > 0, st.Done)
		t.initialLoadPresumed = t.initialLoadPresumed || r.isLoadPresumed()
		if !r.initialLoadDone && r.caughtUp != nil && t.cfg.TracksInitialLoad && st.ResumeAfter > 0 {
			st.ResumeAfter = min(st.ResumeAfter, loadPollInterval)
		}
	}
	return st, err
}

// hasOnlyIdleSplits reports whether all of the task's splits are idle and no splits are waiting to be assigned. A task
// without splits counts as idle only if its source may discover more splits; otherwise the task finishes instead.
func (t *Task) hasOnlyIdleSplits() bool {
	for _, r := range t.readers {
		if !r.idle {
			return false
		}
	}
	return (len(t.readers) > 0 || t.expectsMoreSplits) && t.unassignedSplitsWatermark == model.MaxTimestamp
}

// nextReaderWakeup is the next processing time at which a reader has elements or a split becomes idle.
func (t *Task) nextReaderWakeup() model.Timestamp {
	next := model.MaxTimestamp
	for _, r := range t.readers {
		next = min(next, r.resumeAt)
		if t.idleTimeout > 0 && !r.idle && r.emptySince < model.MaxTimestamp {
			next = min(next, r.emptySince.Add(t.idleTimeout))
		}
	}
	return next
}

// SplitResult describes the work that a task gave up in a dynamic split.
type SplitResult struct {
	Residuals []Split // in reverse order of position in the split
	// Watermark is a lower bound on the timestamps in both the Residuals and the retained part.
	Watermark model.Timestamp
	// More reports whether a later call might split off more.
	More bool
	// Short is set if the part that the task retains has, by estimate, no more elements than the per-part limit passed to
	// [Task.SplitOffResiduals].
	Short bool
}

// SplitOffResiduals splits off the end of the task's split as up to n residuals, each about as large as the part that the task
// retains.
//
// The partSize argument is an approximate limit on the number of elements per part, or 0 for no limit. The limit
// applies only if the elements have event times. The data beyond the limited parts becomes one additional residual.
func (t *Task) SplitOffResiduals(n, partSize int) (SplitResult, error) {
	s := SplitResult{Watermark: model.MinTimestamp}
	if t.err == nil {
		t.splitIntoResiduals(&s, n, partSize)
	}
	return s, t.err
}

func (t *Task) splitIntoResiduals(s *SplitResult, n, partSize int) {
	defer t.recover()
	t.cursor.op = nil
	if len(t.readers) != 1 || t.readers[0].splitter == nil {
		return
	}
	r := t.readers[0]
	s.Watermark, s.More = r.Watermark(), true
	if partSize > 0 && s.Watermark > model.MinTimestamp {
		var fraction float64
		if fraction, s.Short = r.estimateFraction((n + 1) * partSize); s.Short && fraction < 1 {
			t.splitAtFraction(s, fraction)
		}
	}
	for ; n > 0 && s.More; n-- {
		t.splitAtFraction(s, float64(n)/float64(n+1))
	}
}

// splitAtFraction retains the given fraction of the split's unread part and adds the rest to s as a residual.
func (t *Task) splitAtFraction(s *SplitResult, fraction float64) {
	r := t.readers[0]
	residual, ok, err := r.splitter.TrySplit(fraction)
	if err != nil {
		t.err = t.sourceError(r.id, fmt.Errorf("splitting: %w", err))
	}
	if s.More = ok && err == nil; s.More {
		s.Residuals = append(s.Residuals, residual)
	}
}

// estimateFraction estimates the fraction of the split's unread part that the given number of elements occupies, from
// the average size of those read so far. If there is no basis for an estimate, known is false.
func (r *openSplit) estimateFraction(elements int) (fraction float64, known bool) {
	p := r.Progress()
	left, size := p.Total-p.Done, float64(p.Done-r.doneAtOpen)/float64(r.elementsRead)
	switch {
	case left <= 0:
		return 1, true
	case r.elementsRead == 0 || size <= 0:
		return 1, false
	}
	return min(1, float64(elements)*size/float64(left)), true
}

// EventTimesKnown reports whether the task has read enough to determine whether its split has event times: either the split
// has a watermark, or at least minElements elements have been read.
func (t *Task) EventTimesKnown(minElements int64) (known bool) {
	defer t.recover()
	if t.err != nil || len(t.readers) != 1 {
		return true
	}
	r := t.readers[0]
	return r.elementsRead >= minElements || r.Watermark() > model.MinTimestamp
}

// ReleaseSplitIfAhead releases the task's split if the split's watermark exceeds the given timestamp. It returns the
// unread part of the split and the split's watermark.
func (t *Task) ReleaseSplitIfAhead(limit model.Timestamp) (s Split, watermark model.Timestamp, ok bool, err error) {
	if t.err == nil {
		s, watermark, ok = t.releaseSplitIfAhead(limit)
	}
	return s, watermark, ok && t.err == nil, t.err
}

func (t *Task) releaseSplitIfAhead(limit model.Timestamp) (s Split, watermark model.Timestamp, ok bool) {
	defer t.recover()
	t.cursor.op = nil
	if len(t.readers) != 1 {
		return s, watermark, false
	}
	r := t.readers[0]
	if watermark = r.Watermark(); watermark <= limit {
		return s, watermark, false
	}
	s = r.Position()
	done := r.Progress().Done - r.alreadyCounted
	t.finishedProgress.Done, t.finishedProgress.Total = t.finishedProgress.Done+done, t.finishedProgress.Total+done
	t.readers, t.readSinceWatermark = t.readers[:0], 0
	if err := r.Close(); err != nil {
		t.err = t.sourceError(r.id, fmt.Errorf("closing: %w", err))
	}
	return s, watermark, true
}

// alignmentPollInterval is how often a task checks whether a split paused by watermark alignment may resume.
const alignmentPollInterval = 10 * time.Millisecond

// alignmentLimit returns the watermark beyond which a split must wait for lagging splits, or MaxTimestamp if
// alignment is off.
func (t *Task) alignmentLimit() model.Timestamp {
	if t.maxDrift <= 0 {
		return model.MaxTimestamp
	}
	return min(t.slowestPeerWatermark, t.SlowestWatermark()).Add(t.maxDrift)
}

// SlowestWatermark returns the lowest watermark of the task's splits, or MaxTimestamp if there is none. It ignores splits with
// no available data and splits that return elements but no watermark.
func (t *Task) SlowestWatermark() model.Timestamp {
	w := model.MaxTimestamp
	for _, r := range t.readers {
		if !r.noDataAvailable && (r.watermark > model.MinTimestamp || r.elementsRead == 0) {
			w = min(w, r.watermark)
		}
	}
	return w
}

// SetSlowestWatermark sets the lowest value of [Task.SlowestWatermark] among the other tasks, for watermark alignment.
func (t *Task) SetSlowestWatermark(watermark model.Timestamp) { t.slowestPeerWatermark = watermark }

// IsAlignmentEnabled reports whether watermark alignment is enabled.
func (t *Task) IsAlignmentEnabled() bool { return t.maxDrift > 0 }

// recordFinishedSplit records a finished split if its source requires acknowledgments.
func (t *Task) recordFinishedSplit(r *openSplit) {
	if t.sourceNeedsAcks {
		t.finishedSplits = append(t.finishedSplits, r.Position())
	}
}

// ProcessedSplits returns the current positions of the task's splits, and the splits finished since the last snapshot. It
// is used to acknowledge a [source.Acknowledging] source in a job without checkpoints.
func (t *Task) ProcessedSplits() (splits []Split, err error) {
	err = t.callWithRecover(nil, func() error {
		splits = t.finishedSplits
		for _, r := range t.readers {
			splits = append(splits, r.Position())
		}
		return nil
	})
	return splits, err
}
