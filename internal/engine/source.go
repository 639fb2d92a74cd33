package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A Split is a [source.Split]. The engine does not interpret it.
type Split = source.Split

// A SplitOpener is the first operator of a source stage. It opens the splits assigned to a task.
type SplitOpener func(ctx context.Context, s Split) (*SplitReader, error)

// A SplitReader is a [source.Reader] whose elements go to the outputs of its SplitOpener.
type SplitReader struct {
	untypedReader
	Poll func(ctx context.Context, max int) (source.Status, error)
}

// An untypedReader is the part of a [source.Reader] that does not depend on the type of elements.
type untypedReader interface {
	Watermark() model.Timestamp
	Position() Split
	Progress() source.Progress
	Close() error
}

// ReadSpec is the SourceSpec of a [source.Source].
type ReadSpec struct {
	source         untypedSource
	newSplitOpener func(op *Op, outs [][]any) SplitOpener
}

// An untypedSource is the part of a [source.Source] that does not depend on the type of elements.
type untypedSource interface {
	Bounded() bool
	Splits(ctx context.Context, hint int) ([]Split, error)
}

// NewReadSpec returns the spec of src.
//
//go:noinline
func NewReadSpec[T any](src source.Source[T]) *ReadSpec {
	return &ReadSpec{src, func(op *Op, outs [][]any) SplitOpener { return newSplitOpener(src, op, outs) }}
}

// Bounded implements [SourceSpec].
func (s *ReadSpec) Bounded() bool { return s.source.Bounded() }

// Lockstep implements [SourceSpec]. It reports whether the source is read only while the rest of the
// pipeline is idle; see [source.Lockstep].
func (s *ReadSpec) Lockstep() bool {
	_, ok := source.As[source.Lockstep](s.source)
	return ok
}

// Splits implements [SourceSpec].
func (s *ReadSpec) Splits(ctx context.Context, hint int) ([]Split, error) {
	return s.source.Splits(ctx, hint)
}

// Head implements [SourceSpec]. It returns the operator that opens the splits of one task.
func (s *ReadSpec) Head(op *Op, outs [][]any) SplitOpener { return s.newSplitOpener(op, outs) }

// checkOpenedReader validates the result of a source's Open method. If the timed argument is true, it also notifies the
// reader that the pipeline needs event times.
func checkOpenedReader(r untypedReader, err error, timed bool) error {
	if err != nil {
		return err
	}
	if r == nil {
		return errors.New("the source returned neither a reader nor an error")
	}
	if n, ok := source.As[interface{ NeedTimes() }](r); ok && timed {
		n.NeedTimes()
	}
	return nil
}

//go:noinline
func newSplitOpener[T any](src source.Source[T], op *Op, outs [][]any) SplitOpener {
	next, timed := Tee[T](outs[0]), needsEventTimes(op.Node)
	var vs []T // values of the batch, shared by the task's readers
	var batch Elements
	return func(ctx context.Context, split Split) (*SplitReader, error) {
		typed, err := src.Open(op.contextWithQuarantineGate(ctx), split)
		var r untypedReader = typed
		if err := checkOpenedReader(r, err, timed); err != nil {
			return nil, err
		}
		m := &model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}
		first := int64(-1) // value of Counts.Read at the start of the current Poll
		emit := func(v *T, ts model.Timestamp) {
			if op.Counts.Read == first {
				op.task.notifyObserver(Emitting)
			}
			op.Counts.Read++
			op.ObserveTimestamp(ts)
			m.Timestamp = ts
			next(m, v)
			op.task.cursor.op = nil // attribute later panics to the source reader
		}
		read := func(ctx context.Context, max int) (source.Status, error) {
			first = op.Counts.Read
			return typed.Read(ctx, max, emit)
		}
		filler, isFiller := r.(source.Filler[T]) // not source.As, which would bypass a wrapping reader that must see each element
		wrapper, isWrapper := r.(conditionalBatchReader[T])
		if !isFiller && !isWrapper {
			return &SplitReader{r, read}, nil
		}
		return &SplitReader{r, op.batchPollFunc(r, &batch, func(ctx context.Context, times []model.Timestamp) (int, source.Status, error) {
			if vs == nil {
				vs = make([]T, MaxBatchLen)
				batch.Values = vs
			}
			n := len(times)
			if isWrapper {
				return wrapper.FillWrapped(ctx, vs[:n:n], times[:n:n])
			}
			return filler.Fill(ctx, vs[:n:n], times[:n:n])
		}, read)}, nil
	}
}

// contextWithQuarantineGate adds the source's [QuarantineGate] to ctx, if elements may be quarantined.
func (o *Op) contextWithQuarantineGate(ctx context.Context) context.Context {
	if !o.QuarantineEnabled() {
		return ctx
	}
	return stamping.WithGate(ctx, readerQuarantineGate{o.QuarantineGate()})
}

// conditionalBatchReader is implemented by the readers of [source.WithEventTime]. Such a reader can read whole batches,
// like a [source.Filler], but only while its Fills method returns true.
type conditionalBatchReader[T any] interface {
	batchReadReporter
	FillWrapped(ctx context.Context, vs []T, times []model.Timestamp) (int, source.Status, error)
}

type batchReadReporter interface{ Fills() bool }

// AddSplit assigns a split to the task. The reassigned argument is true if a task of this job has already read part of
// the split and then released it with [Task.ReleaseSplitIfAhead]. That part is not counted as progress a second time.
func (t *Task) AddSplit(s Split, reassigned bool) error {
	if t.err == nil {
		t.addSplit(s, reassigned)
	}
	return t.err
}

func (t *Task) addSplit(s Split, reassigned bool) {
	defer t.recover()
	t.cursor.op = nil
	r, err := t.source(t.cfg.Context, s)
	if err != nil {
		t.err = t.sourceError(s.ID, fmt.Errorf("opening: %w", err))
		return
	}
	rd := &openSplit{SplitReader: r, id: s.ID, watermark: model.MinTimestamp, emptySince: model.MaxTimestamp, resumeAt: model.MaxTimestamp}
	rd.timekeeper, _ = source.As[source.Timekeeper](r.untypedReader)
	rd.clocked, _ = source.As[source.Clocked](r.untypedReader)
	rd.caughtUp, _ = source.As[source.CaughtUp](r.untypedReader)
	rd.incomplete, _ = source.As[incompleteReader](r.untypedReader)
	rd.splitter, _ = source.As[source.Splitter](r.untypedReader)
	if w, ok := source.As[source.Waking](r.untypedReader); ok && t.cfg.Wake != nil {
		w.WakeBy(t.cfg.Wake)
	}
	t.readers = append(t.readers, rd) // register first, so that Close closes it even after a panic
	if rd.doneAtOpen = r.Progress().Done; reassigned {
		rd.alreadyCounted = rd.doneAtOpen
	}
	t.syncReaderClock(rd)
}

// OpenSplitCount is how many splits the task is reading.
func (t *Task) OpenSplitCount() int { return len(t.readers) }

// SetUnassignedSplitsWatermark sets an upper limit on the task's watermark. The limit should be the lowest watermark of
// the splits that the task may be assigned later, including residuals of other tasks' splits, so that the elements of
// those splits are not late. MaxTimestamp removes the limit. A limit below the current watermark stalls the watermark.
func (t *Task) SetUnassignedSplitsWatermark(floor model.Timestamp) {
	t.unassignedSplitsWatermark = floor
}

// SetWatermarkCap limits the watermark of a source's task until the input ends. Unlike
// [Task.SetUnassignedSplitsWatermark], it does not keep the task from becoming idle.
func (t *Task) SetWatermarkCap(ceiling model.Timestamp) { t.watermarkCap = ceiling }

// UncappedWatermark returns the watermark that a source's task would have last emitted without [Task.SetWatermarkCap].
func (t *Task) UncappedWatermark() model.Timestamp { return t.uncappedWatermark }

// MinActiveSplitWatermark returns the minimum watermark of the task's non-idle splits, as of the last watermark emission.
func (t *Task) MinActiveSplitWatermark() model.Timestamp {
	w := model.MaxTimestamp
	for _, r := range t.readers {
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
// [Task.SendWatermark] is called in between.
func (t *Task) Poll(limit, batch int) (source.Status, error) {
	if t.err != nil {
		return source.Status{}, t.err
	}
	status := t.poll(limit, batch)
	return status, t.err
}

func (t *Task) poll(limit, batch int) (status source.Status) {
	defer t.recover()
	t.cursor.op = nil
	limit = min(limit, batch-t.readSinceWatermark)
	maxWatermark := t.alignmentLimit()
	for i := 0; i < len(t.readers); {
		r := t.readers[0]
		if r.watermark > maxWatermark && !r.noDataAvailable && t.readSinceWatermark == 0 {
			t.readers = append(t.readers[1:], r)
			if status.ResumeAfter == 0 || alignmentPollInterval < status.ResumeAfter {
				status.ResumeAfter = alignmentPollInterval
			}
			i++
			continue
		}
		before := t.sourceOp.Counts.Read
		st, err := t.pollSplit(r, limit)
		if err != nil && t.err == nil {
			t.err = t.sourceError(r.id, err)
		}
		if t.err != nil {
			return status
		}
		if st.Done {
			p := r.Progress()
			t.recordFinishedSplit(r)
			t.readers = append(t.readers[:0], t.readers[1:]...)
			t.finishedProgress.Done += max(p.Done, p.Total) - r.alreadyCounted
			t.finishedProgress.Total += max(p.Done, p.Total) - r.alreadyCounted
			if err := r.Close(); err != nil {
				t.err = t.sourceError(r.id, fmt.Errorf("closing: %w", err))
				return status
			}
			status.ResumeAfter = 0 // do not wait, because the task's other splits have not been polled yet
			break
		}
		if n := int(t.sourceOp.Counts.Read - before); n == limit && st.ResumeAfter <= 0 && t.readSinceWatermark+n < batch {
			t.readSinceWatermark += n
			return source.Status{}
		}
		copy(t.readers, t.readers[1:]) // round robin
		t.readers[len(t.readers)-1] = r
		if st.ResumeAfter <= 0 {
			status.ResumeAfter = 0
			break
		}
		if status.ResumeAfter == 0 || st.ResumeAfter < status.ResumeAfter {
			status.ResumeAfter = st.ResumeAfter
		}
		i++
	}
	t.readSinceWatermark = 0
	t.forwardWatermark()
	status.Done = len(t.readers) == 0
	return status
}

// SendWatermark emits the watermark immediately, without waiting for a complete batch.
func (t *Task) SendWatermark() error {
	if t.err == nil {
		t.sendWatermark()
	}
	return t.err
}

func (t *Task) sendWatermark() {
	defer t.recover()
	if t.readSinceWatermark > 0 && len(t.readers) > 1 { // rotate, so that the other splits are not starved
		t.readers = append(t.readers[1:], t.readers[0])
	}
	t.readSinceWatermark = 0
	t.forwardWatermark()
}

// EndSource ends a source task. If stopped is set, the splits were not read to their end, and the watermark does not
// advance.
func (t *Task) EndSource(stopped bool) error {
	if t.err == nil && !t.done {
		t.endSource(stopped)
	}
	return t.err
}

// Drain ends the task as if its splits ended at the point up to which they were read.
func (t *Task) Drain() error {
	for len(t.readers) > 0 && t.err == nil {
		r := t.readers[0]
		t.readers = t.readers[1:]
		if err := t.callWithRecover(nil, func() error { t.recordFinishedSplit(r); return r.Close() }); err != nil {
			t.err = t.sourceError(r.id, fmt.Errorf("closing: %w", err))
		}
	}
	return t.EndSource(false)
}

func (t *Task) endSource(stopped bool) {
	defer t.recover()
	if !stopped {
		t.unassignedSplitsWatermark, t.watermarkCap, t.expectsMoreSplits = model.MaxTimestamp, model.MaxTimestamp, false
		t.forwardWatermark()
	}
	if t.err == nil {
		t.finish()
	}
}

// StopExpectingSplits declares that the task will be assigned no more splits, even if its source discovers some.
func (t *Task) StopExpectingSplits() { t.expectsMoreSplits = false }

// ReadCount is how many elements the task has read.
func (t *Task) ReadCount() int64 { return t.sourceOp.Counts.Read }

// Now returns the processing time set by the task's readers that implement [source.Timekeeper], as test sources do. The
// second result is false if the task has no such reader.
func (t *Task) Now() (now model.Timestamp, scripted bool) {
	now = model.MinTimestamp
	for _, r := range t.readers {
		if r.timekeeper != nil {
			now, scripted = max(now, r.timekeeper.Now()), true
		}
	}
	return now, scripted
}

// Progress adds up the progress of the splits that the task has read and is reading.
func (t *Task) Progress() (p source.Progress, err error) {
	if t.err == nil {
		p = t.progress()
	}
	return p, t.err
}

func (t *Task) progress() source.Progress {
	defer t.recover()
	t.cursor.op = nil
	p := t.finishedProgress
	for _, r := range t.readers {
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
func (t *Task) AppendSplits(dst []SplitProgress) []SplitProgress {
	for _, r := range t.readers {
		dst = append(dst, SplitProgress{r.id, r.progress, r.watermark, r.idle, r.elementsRead})
	}
	return dst
}

func (t *Task) sourceError(split string, err error) error {
	return &model.SourceError{Transform: t.cfg.Stage.Head.Name, Site: t.cfg.Stage.Head.Site, Split: split, Err: err}
}
