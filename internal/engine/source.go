package engine

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A Source reads the splits that a runner has assigned to one task, and derives the task's watermark from them. A call
// of one of its methods is a step of that task.
type Source struct {
	task                 *Task
	open                 SplitOpener
	op                   *Op // set only for a source
	readers              []*openSplit
	readSinceWatermark   int             // elements read from the current split since the last watermark emission
	idleTimeout          time.Duration   // idle timeout of splits; 0 means never
	idleTarget           model.Timestamp // the watermark that idle splits should confirm; see idleness.go
	expectsMoreSplits    bool            // the task may be assigned more splits after finishing its current ones
	maxDrift             time.Duration   // maximum event-time skew between splits; 0 means no limit
	slowestPeerWatermark model.Timestamp // lowest split watermark among the other tasks
	needsAcks            bool            // the source requires acknowledgments
	finishedSplits       []Split         // splits finished since the last checkpoint, if the source requires acknowledgments
	finishedProgress     source.Progress // total progress of finished splits

	unassignedSplitsWatermark model.Timestamp // lower bound on the timestamps in unassigned splits
	watermarkCap              model.Timestamp // upper limit on the watermark; see SetWatermarkCap
	uncappedWatermark         model.Timestamp // the watermark before SetWatermarkCap is applied
	initialLoadPresumed       bool            // see LoadStatus.WasPresumed
	tracksLastWatermark       bool            // see LastWatermark
	endsAtLatestTimestamp     bool            // see recordLatestTimestamp
}

func newSource(t *Task) Source {
	return Source{
		task:                      t,
		idleTarget:                model.MinTimestamp,
		slowestPeerWatermark:      model.MaxTimestamp,
		unassignedSplitsWatermark: model.MinTimestamp,
		watermarkCap:              model.MaxTimestamp,
		uncappedWatermark:         model.MinTimestamp,
	}
}

func (src *Source) build(spec SourceSpec, op *Op, outs [][]any) {
	src.op = op
	src.open = spec.Head(op, outs)
	src.idleTimeout = IdleTimeout(spec)
	src.expectsMoreSplits = GrowingSourceOf(spec) != nil
	src.maxDrift = MaxWatermarkDrift(spec)
	src.needsAcks = AcknowledgingSourceOf(spec) != nil
	src.tracksLastWatermark = !spec.Lockstep() && len(src.task.cfg.Stage.EndObservers()) > 0 // a script sets each watermark itself
	src.endsAtLatestTimestamp = src.tracksLastWatermark && spec.Bounded() && src.task.cfg.Stage.FeedsSilenceDetector()
}

// addToSnapshot records the positions of the open splits, and hands over the finished ones.
func (src *Source) addToSnapshot(s *Snapshot) {
	for _, r := range src.readers {
		s.Splits = append(s.Splits, r.Position())
	}
	s.Ended, src.finishedSplits = src.finishedSplits, nil
}

// isInBatch reports whether elements have been read since the last watermark.
func (src *Source) isInBatch() bool { return src.readSinceWatermark > 0 }

// AddSplit assigns a split to the task. The reassigned argument is true if a task of this job has already read part of
// the split and then released it with [Source.ReleaseSplitIfAhead]. That part is not counted as progress a second time.
func (src *Source) AddSplit(s Split, reassigned bool) error {
	if src.task.err == nil {
		src.addSplit(s, reassigned)
	}
	return src.task.err
}

func (src *Source) addSplit(s Split, reassigned bool) {
	defer src.task.recover()
	src.task.cursor.op = nil
	r, err := src.open(src.task.cfg.Context, s)
	if err != nil {
		src.task.err = src.sourceError(s.ID, fmt.Errorf("opening: %w", err))
		return
	}
	rd := &openSplit{SplitReader: r, id: s.ID, watermark: model.MinTimestamp, emptySince: model.MaxTimestamp, resumeAt: model.MaxTimestamp}
	rd.idleAt = model.MaxTimestamp
	rd.idleLimit = newIdleLimit()
	rd.timekeeper, _ = source.As[source.Timekeeper](r.untypedReader)
	rd.clocked, _ = source.As[source.Clocked](r.untypedReader)
	rd.caughtUp, _ = source.As[source.CaughtUp](r.untypedReader)
	rd.incomplete, _ = source.As[incompleteReader](r.untypedReader)
	rd.splitter, _ = source.As[source.Splitter](r.untypedReader)
	if w, ok := source.As[source.Waking](r.untypedReader); ok && src.task.cfg.Wake != nil {
		w.WakeBy(src.task.cfg.Wake)
	}
	src.readers = append(src.readers, rd) // register first, so that Close closes it even after a panic
	if rd.doneAtOpen = r.Progress().Done; reassigned {
		rd.alreadyCounted = rd.doneAtOpen
	}
	src.syncReaderClock(rd)
}

// OpenSplitCount is how many splits the task is reading.
func (src *Source) OpenSplitCount() int { return len(src.readers) }

// SetUnassignedSplitsWatermark sets an upper limit on the task's watermark. The limit should be the lowest watermark of
// the splits that the task may be assigned later, including residuals of other tasks' splits, so that the elements of
// those splits are not late. MaxTimestamp removes the limit. A limit below the current watermark stalls the watermark.
func (src *Source) SetUnassignedSplitsWatermark(floor model.Timestamp) {
	src.unassignedSplitsWatermark = floor
}

// SetWatermarkCap limits the watermark of a source's task until the input ends. Unlike
// [Source.SetUnassignedSplitsWatermark], it does not keep the task from becoming idle.
func (src *Source) SetWatermarkCap(ceiling model.Timestamp) { src.watermarkCap = ceiling }

// UncappedWatermark returns the watermark that a source's task would have last emitted without [Source.SetWatermarkCap].
func (src *Source) UncappedWatermark() model.Timestamp { return src.uncappedWatermark }

// MinActiveSplitWatermark returns the minimum watermark of the task's non-idle splits, as of the last watermark emission.
func (src *Source) MinActiveSplitWatermark() model.Timestamp {
	w := model.MaxTimestamp
	for _, r := range src.readers {
		if !r.idle {
			w = min(w, r.watermark)
		}
	}
	return w
}

// Poll reads up to limit elements from the first split with available data, and closes exhausted splits. The status
// is Done when no splits remain.
//
// The second argument is the number of elements to read from a split between two watermarks. The watermark is also
// emitted when the split has no more data available. Until the watermark is emitted, each call continues with the same
// split. Which elements are late therefore depends on that argument and not on the number of calls, unless
// [Source.SendWatermark] is called in between.
func (src *Source) Poll(limit, batch int) (source.Status, error) {
	if src.task.err != nil {
		return source.Status{}, src.task.err
	}
	status := src.poll(limit, batch)
	return status, src.task.err
}

func (src *Source) poll(limit, batch int) (status source.Status) {
	defer src.task.recover()
	src.task.cursor.op = nil
	limit = min(limit, batch-src.readSinceWatermark)
	maxWatermark := src.alignmentLimit()
	for i := 0; i < len(src.readers); {
		r := src.readers[0]
		if r.watermark > maxWatermark && !r.noDataAvailable && src.readSinceWatermark == 0 {
			src.readers = append(src.readers[1:], r)
			if status.ResumeAfter == 0 || alignmentPollInterval < status.ResumeAfter {
				status.ResumeAfter = alignmentPollInterval
			}
			i++
			continue
		}
		before := src.op.Counts.Read
		st, err := src.pollSplit(r, limit)
		if err != nil && src.task.err == nil {
			src.task.err = src.sourceError(r.id, err)
		}
		if src.task.err != nil {
			return status
		}
		src.recordLatestTimestamp()
		if st.Done {
			p := r.Progress()
			src.recordLastWatermark(r)
			src.recordFinishedSplit(r)
			src.readers = append(src.readers[:0], src.readers[1:]...)
			src.finishedProgress.Done += max(p.Done, p.Total) - r.alreadyCounted
			src.finishedProgress.Total += max(p.Done, p.Total) - r.alreadyCounted
			if err := r.Close(); err != nil {
				src.task.err = src.sourceError(r.id, fmt.Errorf("closing: %w", err))
				return status
			}
			status.ResumeAfter = 0 // do not wait, because the task's other splits have not been polled yet
			break
		}
		if n := int(src.op.Counts.Read - before); n == limit && st.ResumeAfter <= 0 && src.readSinceWatermark+n < batch {
			src.readSinceWatermark += n
			return source.Status{}
		}
		copy(src.readers, src.readers[1:]) // round robin
		src.readers[len(src.readers)-1] = r
		if st.ResumeAfter <= 0 {
			status.ResumeAfter = 0
			break
		}
		if status.ResumeAfter == 0 || st.ResumeAfter < status.ResumeAfter {
			status.ResumeAfter = st.ResumeAfter
		}
		i++
	}
	src.readSinceWatermark = 0
	src.task.forwardWatermark()
	status.Done = len(src.readers) == 0
	return status
}

// SendWatermark emits the watermark immediately, without waiting for a complete batch.
func (src *Source) SendWatermark() error {
	if src.task.err == nil {
		src.sendWatermark()
	}
	return src.task.err
}

func (src *Source) sendWatermark() {
	defer src.task.recover()
	if src.readSinceWatermark > 0 && len(src.readers) > 1 { // rotate, so that the other splits are not starved
		src.readers = append(src.readers[1:], src.readers[0])
	}
	src.readSinceWatermark = 0
	src.task.forwardWatermark()
}

// EndSource ends a source task. If stopped is set, the splits were not read to their end, and the watermark does not
// advance.
func (src *Source) EndSource(stopped bool) error {
	if src.task.err == nil && !src.task.done {
		src.endSource(stopped)
	}
	return src.task.err
}

// Drain ends the task as if its splits ended at the point up to which they were read.
func (src *Source) Drain() error {
	src.task.last.IsDrained = true
	for len(src.readers) > 0 && src.task.err == nil {
		r := src.readers[0]
		src.readers = src.readers[1:]
		if err := src.task.callWithRecover(nil, func() error { src.recordFinishedSplit(r); return r.Close() }); err != nil {
			src.task.err = src.sourceError(r.id, fmt.Errorf("closing: %w", err))
		}
	}
	return src.EndSource(false)
}

func (src *Source) endSource(stopped bool) {
	defer src.task.recover()
	if !stopped {
		src.unassignedSplitsWatermark, src.watermarkCap, src.expectsMoreSplits = model.MaxTimestamp, model.MaxTimestamp, false
		src.task.forwardWatermark()
	}
	if src.task.err == nil {
		src.task.finish()
	}
}

// StopExpectingSplits declares that the task will be assigned no more splits, even if its source discovers some.
func (src *Source) StopExpectingSplits() { src.expectsMoreSplits = false }

// ReadCount is how many elements the task has read.
func (src *Source) ReadCount() int64 { return src.op.Counts.Read }

// Now returns the processing time set by the task's readers that implement [source.Timekeeper], as test sources do. The
// second result is false if the task has no such reader.
func (src *Source) Now() (now model.Timestamp, scripted bool) {
	now = model.MinTimestamp
	for _, r := range src.readers {
		if r.timekeeper != nil {
			now, scripted = max(now, r.timekeeper.Now()), true
		}
	}
	return now, scripted
}

// Progress adds up the progress of the splits that the task has read and is reading.
func (src *Source) Progress() (p source.Progress, err error) {
	if src.task.err == nil {
		p = src.progress()
	}
	return p, src.task.err
}

func (src *Source) progress() source.Progress {
	defer src.task.recover()
	src.task.cursor.op = nil
	p := src.finishedProgress
	for _, r := range src.readers {
		r.progress = r.Progress()
		p.Done += r.progress.Done - r.alreadyCounted
		p.Total += r.progress.Total - r.alreadyCounted
	}
	return p
}

// A SplitProgress is a task's read progress in one split.
type SplitProgress struct {
	ID string
	source.Progress
	Watermark model.Timestamp
	// Idle is set if the split does not hold back the watermark.
	Idle bool
	// Read is the number of elements that the task has read from the split.
	Read int64
}

// AppendSplits appends the splits that the task reads to dst. Their progress is as of the
// last call of Progress.
func (src *Source) AppendSplits(dst []SplitProgress) []SplitProgress {
	for _, r := range src.readers {
		dst = append(dst, SplitProgress{r.id, r.progress, r.watermark, r.idle, r.elementsRead})
	}
	return dst
}

func (src *Source) sourceError(split string, err error) error {
	return &model.SourceError{Transform: src.task.cfg.Stage.Head.Name, Site: src.task.cfg.Stage.Head.Site, Split: split, Err: err}
}

// watermark returns the minimum watermark of the splits, within the limits that the runner has set.
func (src *Source) watermark() model.Timestamp {
	w, highest := src.unassignedSplitsWatermark, model.MinTimestamp
	for _, r := range src.readers {
		r.watermark = r.Watermark()
		highest = max(highest, r.watermark)
		src.RaiseIdleTarget(r.watermark)
		if !r.idle {
			w = min(w, r.watermark)
		}
	}
	if src.hasOnlyIdleSplits() { // the same rule as for idle channels, see watermarkTracker
		w = highest
	}
	w = min(w, src.idleUntil())
	src.uncappedWatermark = w
	return min(w, src.watermarkCap)
}

// close closes all readers, and returns the first error.
func (src *Source) close() error {
	var first error
	for _, r := range src.readers {
		if err := src.task.callWithRecover(nil, r.Close); err != nil && first == nil {
			first = src.sourceError(r.id, fmt.Errorf("closing: %w", err))
		}
	}
	src.readers = nil
	return first
}
