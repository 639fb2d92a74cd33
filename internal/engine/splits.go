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
	// idleAt is the processing time at which the split will become idle, or MaxTimestamp if it is not at its end.
	idleAt model.Timestamp
	// resumeAt is the processing time at which a reader that implements [source.Clocked] will have elements again, or
	// MaxTimestamp if the reader is not waiting.
	resumeAt        model.Timestamp
	idle            bool
	idleLimit       idleLimit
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
func (src *Source) syncReaderClock(r *openSplit) {
	if r.clocked != nil && src.task.now > model.MinTimestamp {
		if c, ok := source.As[source.Corrected](r.clocked); ok {
			c.SetAhead(src.task.clockSkew)
		}
		r.clocked.AdvanceProcessingTime(src.task.now)
	}
}

// pollSplit reads from r and updates its idleness.
func (src *Source) pollSplit(r *openSplit, limit int) (source.Status, error) {
	src.syncReaderClock(r)
	before := src.op.Counts.Read
	st, err := src.readFromSplit(r, limit)
	r.elementsRead += src.op.Counts.Read - before
	r.resumeAt, r.noDataAvailable = model.MaxTimestamp, st.ResumeAfter > 0
	if r.clocked != nil && st.ResumeAfter > 0 {
		r.resumeAt = src.task.now.Add(max(st.ResumeAfter, time.Microsecond))
	}
	src.updateIdleness(r, err == nil && src.op.Counts.Read == before && st.ResumeAfter > 0)
	if err == nil {
		r.updateLoaded(src.op.Counts.Read-before, st.ResumeAfter > 0, st.Done)
		src.initialLoadPresumed = src.initialLoadPresumed || r.isLoadPresumed()
		if !r.initialLoadDone && r.caughtUp != nil && src.task.cfg.TracksInitialLoad && st.ResumeAfter > 0 {
			st.ResumeAfter = min(st.ResumeAfter, loadPollInterval)
		}
	}
	return st, err
}

// nextReaderWakeup is the next processing time at which a reader has elements or a split becomes idle.
func (src *Source) nextReaderWakeup() model.Timestamp {
	next := model.MaxTimestamp
	for _, r := range src.readers {
		next = min(next, r.resumeAt)
		if !r.idle {
			next = min(next, r.idleAt)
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
	// [Source.SplitOffResiduals].
	Short bool
}

// SplitOffResiduals splits off the end of the task's split as up to n residuals, each about as large as the part that the task
// retains.
//
// The partSize argument is an approximate limit on the number of elements per part, or 0 for no limit. The limit
// applies only if the elements have event times. The data beyond the limited parts becomes one additional residual.
func (src *Source) SplitOffResiduals(n, partSize int) (SplitResult, error) {
	s := SplitResult{Watermark: model.MinTimestamp}
	if src.task.err == nil {
		src.splitIntoResiduals(&s, n, partSize)
	}
	return s, src.task.err
}

func (src *Source) splitIntoResiduals(s *SplitResult, n, partSize int) {
	defer src.task.recover()
	src.task.cursor.op = nil
	if len(src.readers) != 1 || src.readers[0].splitter == nil {
		return
	}
	r := src.readers[0]
	s.Watermark, s.More = r.Watermark(), true
	if partSize > 0 && s.Watermark > model.MinTimestamp {
		var fraction float64
		if fraction, s.Short = r.estimateFraction((n + 1) * partSize); s.Short && fraction < 1 {
			src.splitAtFraction(s, fraction)
		}
	}
	for ; n > 0 && s.More; n-- {
		src.splitAtFraction(s, float64(n)/float64(n+1))
	}
}

// splitAtFraction retains the given fraction of the split's unread part and adds the rest to s as a residual.
func (src *Source) splitAtFraction(s *SplitResult, fraction float64) {
	r := src.readers[0]
	residual, ok, err := r.splitter.TrySplit(fraction)
	if err != nil {
		src.task.err = src.sourceError(r.id, fmt.Errorf("splitting: %w", err))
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
func (src *Source) EventTimesKnown(minElements int64) (known bool) {
	defer src.task.recover()
	if src.task.err != nil || len(src.readers) != 1 {
		return true
	}
	r := src.readers[0]
	return r.elementsRead >= minElements || r.Watermark() > model.MinTimestamp
}

// ReleaseSplitIfAhead releases the task's split if the split's watermark exceeds the given timestamp. It returns the
// unread part of the split and the split's watermark.
func (src *Source) ReleaseSplitIfAhead(limit model.Timestamp) (s Split, watermark model.Timestamp, ok bool, err error) {
	if src.task.err == nil {
		s, watermark, ok = src.releaseSplitIfAhead(limit)
	}
	return s, watermark, ok && src.task.err == nil, src.task.err
}

func (src *Source) releaseSplitIfAhead(limit model.Timestamp) (s Split, watermark model.Timestamp, ok bool) {
	defer src.task.recover()
	src.task.cursor.op = nil
	if len(src.readers) != 1 {
		return s, watermark, false
	}
	r := src.readers[0]
	if watermark = r.Watermark(); watermark <= limit {
		return s, watermark, false
	}
	s = r.Position()
	done := r.Progress().Done - r.alreadyCounted
	src.finishedProgress.Done, src.finishedProgress.Total = src.finishedProgress.Done+done, src.finishedProgress.Total+done
	src.readers, src.readSinceWatermark = src.readers[:0], 0
	if err := r.Close(); err != nil {
		src.task.err = src.sourceError(r.id, fmt.Errorf("closing: %w", err))
	}
	return s, watermark, true
}

// alignmentPollInterval is how often a task checks whether a split paused by watermark alignment may resume.
const alignmentPollInterval = 10 * time.Millisecond

// alignmentLimit returns the watermark beyond which a split must wait for lagging splits, or MaxTimestamp if
// alignment is off.
func (src *Source) alignmentLimit() model.Timestamp {
	if src.maxDrift <= 0 {
		return model.MaxTimestamp
	}
	return min(src.slowestPeerWatermark, src.SlowestWatermark()).Add(src.maxDrift)
}

// SlowestWatermark returns the lowest watermark of the task's splits, or MaxTimestamp if there is none. It ignores splits with
// no available data and splits that return elements but no watermark.
func (src *Source) SlowestWatermark() model.Timestamp {
	w := model.MaxTimestamp
	for _, r := range src.readers {
		if !r.noDataAvailable && (r.watermark > model.MinTimestamp || r.elementsRead == 0) {
			w = min(w, r.watermark)
		}
	}
	return w
}

// SetSlowestWatermark sets the lowest value of [Source.SlowestWatermark] among the other tasks, for watermark alignment.
func (src *Source) SetSlowestWatermark(watermark model.Timestamp) {
	src.slowestPeerWatermark = watermark
}

// IsAlignmentEnabled reports whether watermark alignment is enabled.
func (src *Source) IsAlignmentEnabled() bool { return src.maxDrift > 0 }

// recordFinishedSplit records a finished split if its source requires acknowledgments.
func (src *Source) recordFinishedSplit(r *openSplit) {
	if src.needsAcks {
		src.finishedSplits = append(src.finishedSplits, r.Position())
	}
}

// ProcessedSplits returns the current positions of the task's splits, and the splits finished since the last snapshot. It
// is used to acknowledge a [source.Acknowledging] source in a job without checkpoints.
func (src *Source) ProcessedSplits() (splits []Split, err error) {
	err = src.task.callWithRecover(nil, func() error {
		splits = src.finishedSplits
		for _, r := range src.readers {
			splits = append(splits, r.Position())
		}
		return nil
	})
	return splits, err
}

// readFromSplit reads up to limit elements. While a poison filter is active, it reads one at a time to determine each
// element's position. No watermark is emitted in between, so lateness is unaffected.
func (src *Source) readFromSplit(r *openSplit, limit int) (st source.Status, err error) {
	if src.task.cfg.PoisonFilter == nil || !src.task.cfg.PoisonFilter.Armed() {
		return r.Poll(src.task.cfg.Context, limit)
	}
	observe, bounded := src.task.cfg.Observe, src.task.cfg.Stage.Head.Spec.(SourceSpec).Bounded()
	defer func() { src.task.cfg.Observe = observe }()
	for end, calls := src.op.Counts.Read+int64(limit), 0; calls < limit && src.op.Counts.Read < end; calls++ {
		read, known, position := src.op.Counts.Read, len(src.task.quarantine.quarantined), r.Progress().Done
		if st, err = r.Poll(src.task.cfg.Context, 1); err != nil || src.task.err != nil {
			break
		}
		src.recordSourcePosition(src.task.quarantine.quarantined[known:], r, position)
		readAny := src.op.Counts.Read > read
		if readAny {
			src.task.cfg.Observe = nil // report no more timing events, because the runner times the batch as a whole
		}
		if st.Done || st.ResumeAfter > 0 || !readAny && !bounded {
			break
		}
	}
	return st, err
}

// recordSourcePosition records r and position as the source location of the quarantined elements.
func (src *Source) recordSourcePosition(elements []QuarantinedElement, r *openSplit, position int64) {
	for i := range elements {
		a := &elements[i]
		a.Source, a.Split, a.Next = src.task.cfg.Stage.Head.Name, r.id, r.Position().Position
		if r.Progress().Done > position { // if Done did not advance, the reader does not report positions
			a.Position = position
		}
	}
}
