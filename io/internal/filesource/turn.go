package filesource

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

const (
	// elementsBeforeFileSwitch is the number of elements read from an uncompressed file before the reader may switch to a file with
	// an earlier event time.
	elementsBeforeFileSwitch = 16 << 10
	// maxSampledElements is the maximum number of elements searched for a file's first event time.
	maxSampledElements = 1000
	// maxIterationsPerRead limits the loop iterations of one Read call, and thus the number of files that it opens, because a
	// checkpoint waits for Read to return.
	maxIterationsPerRead = 64
)

// A fileReadSession is one uninterrupted period of reading a followed file.
type fileReadSession struct {
	tracked       *trackedFile
	file          *liveFile
	in            *Input
	elementCount  int
	initialDigest digest // the file's digest before this session
	settled       bool   // the file has been unchanged for Follow.Settle
	// unterminatedLineEnd is the file size if the file's last line is read even though it has no line ending. Otherwise it is -1.
	unterminatedLineEnd int64
}

func (t *fileReadSession) close() (err error) {
	if t.in != nil {
		t.in.Close()
	}
	if t.file != nil {
		err = t.file.fileContent.Close()
	}
	*t = fileReadSession{}
	return err
}

// openFollowReader creates a follower and passes it the type-dependent operations as closures.
//
//go:noinline
func openFollowReader[T any](ctx context.Context, s *Source[T], split source.Split) (source.Reader[T], error) {
	f, err := s.Files.newFollower(ctx, split)
	if err != nil {
		return nil, err
	}
	at, gate := s.eventTime, stamping.GateFromContext(ctx)
	f.hasEventTimes, f.outOfOrderness = at != nil, s.Files.outOfOrderness
	r := &liveReader[T]{liveFacade: liveFacade{f}}
	stamp := func(v *T, t model.Timestamp) {
		f.recordEmittedElement()
		if at != nil {
			eventTime, admitted := stamping.CallEventTimeFunc(gate, at, v)
			if !admitted {
				return
			}
			t = f.outputTimestamp(eventTime)
		}
		r.emit(v, t)
	}
	sample := func(v *T, _ model.Timestamp) { f.recordSampledTime(stamping.PeekEventTime(at, v)) }
	var decode Decoder[T]
	f.decoder = decoderFuncs{
		begin: func(ctx context.Context, in *Input) (err error) {
			decode, _, err = s.decoders(ctx, in)
			return err
		},
		emit:            func(max int) error { return decode(max, stamp) },
		sampleEventTime: func() error { return decode(1, sample) },
	}
	return r, nil
}

// A decoderFuncs holds the type-erased decoder operations for the current file.
type decoderFuncs struct {
	begin           func(context.Context, *Input) error
	emit            func(max int) error // emits up to max elements, like a [Decoder]
	sampleEventTime func() error        // passes one element's event time to recordSampledTime without emitting it
}

func (f *fileFollower) read(ctx context.Context, limit int) (source.Status, error) {
	if err := ctx.Err(); err != nil || f.now == model.MinTimestamp {
		return source.Status{ResumeAfter: time.Millisecond}, err
	}
	f.ahead.SetClock(f.now.Add(-f.processingTimeOffset))
	defer func() {
		f.advanceWatermark()
		f.files.stats.Report(timestats.SplitLocation{}, f.eventTimeStats, &f.delays)
		f.files.stats.Check(ctx, f.eventTimeStats, "pattern", f.files.Pattern)
	}()
	for steps := 0; limit > 0 && steps < maxIterationsPerRead; steps++ {
		var err error
		if f.readSession.tracked != nil {
			before := f.readSession.elementCount
			err = f.decoder.emit(min(limit, elementsBeforeFileSwitch-before%elementsBeforeFileSwitch))
			limit -= f.readSession.elementCount - before
			f.ahead.Report(f.warningCtx, "file", string(f.readSession.tracked.Path))
			if err != nil || f.shouldSwitchFile() {
				err = f.endReadSession(ctx, err)
			}
		} else if e, elements, scanErr := f.nextFile(ctx); scanErr != nil {
			err = scanErr
		} else if e == nil {
			return source.Status{ResumeAfter: max(f.nextScan.Sub(f.now), time.Microsecond)}, nil
		} else {
			err = f.startReadSession(ctx, e, elements)
		}
		if err != nil {
			return source.Status{}, fmt.Errorf("%s: %w", f.files.Name, err)
		}
	}
	return source.Status{}, nil
}

// nextFile returns the file to read, or nil, and the number of elements already emitted in that file's fileReadSession. It
// scans the files first if a scan is due.
func (f *fileFollower) nextFile(ctx context.Context) (*trackedFile, int, error) {
	var current *trackedFile // restored from the position
	if f.Current > 0 {
		current = f.Files[f.Current-1]
	}
	elements := f.Turn
	f.Current, f.Turn = 0, 0
	if f.now >= f.nextScan {
		if err := f.scanFiles(ctx); err != nil {
			return nil, 0, err
		}
	}
	for i := 0; current != nil && i < len(f.queue); i++ {
		if f.queue[i] == current {
			current.sampled = true
			return heap.Remove(&f.queue, i).(*trackedFile), elements, nil
		}
	}
	if len(f.queue) == 0 {
		return nil, 0, nil
	}
	return heap.Pop(&f.queue).(*trackedFile), 0, nil
}

// startReadSession opens tracked file e for reading. If the file's first event time is unknown, startReadSession only
// determines that time and closes the file again, without emitting elements.
func (f *fileFollower) startReadSession(ctx context.Context, e *trackedFile, elements int) error {
	f.readSession = fileReadSession{tracked: e, elementCount: elements, initialDigest: e.Digest}
	err := f.openFileToRead(ctx)
	if err == nil {
		err = f.decoder.begin(ctx, f.readSession.in)
	}
	if err != nil {
		return f.endReadSession(ctx, err)
	}
	if !f.hasEventTimes || e.sampled || e.Latest > model.MinTimestamp {
		return nil
	}
	e.sampled = true
	// Ignore errors while sampling, because they recur when the file's elements are emitted.
	for i := 0; i < maxSampledElements && e.Latest == model.MinTimestamp && f.decoder.sampleEventTime() == nil; i++ {
	}
	return f.endReadSession(ctx, nil)
}

// recordSampledTime records the event time of an element that is not yet emitted.
//
//go:noinline
func (f *fileFollower) recordSampledTime(t model.Timestamp) {
	e := f.readSession.tracked
	if t := f.normalizeEventTime(t, e); t <= f.ahead.Horizon() {
		e.Latest = max(e.Latest, t)
	}
}

// normalizeEventTime clamps t, the event time of an element of e, and supplies a missing year.
func (f *fileFollower) normalizeEventTime(t model.Timestamp, e *trackedFile) model.Timestamp {
	t = min(t, model.MaxTimestamp)
	if f.files.DatesByFile && InYearZero(t) {
		return f.inferYear(e, t)
	}
	return t
}

// recordEmittedElement updates the position for an emitted element.
func (f *fileFollower) recordEmittedElement() {
	e, in := f.readSession.tracked, f.readSession.in
	offset := in.Offset()
	f.ledger.Read += offset - e.Offset
	e.Offset, e.Line, e.Cut = offset, in.position.Line+in.lineCount, offset == f.readSession.unterminatedLineEnd
	f.readSession.elementCount++
	f.Came = f.Looked
	if e.Aside {
		e.Aside = false
		f.log.Info("resumed reading a suspended file", "file", string(e.Path), "line", e.Line)
	}
}

// outputTimestamp returns the output timestamp for an element with event time t.
func (f *fileFollower) outputTimestamp(t model.Timestamp) model.Timestamp {
	e := f.readSession.tracked
	t = f.normalizeEventTime(t, e)
	if f.ahead.Exclude(t) {
		return t
	}
	if t > model.MinTimestamp {
		e.Latest, f.Latest = max(e.Latest, t), max(f.Latest, t)
		f.eventTimeStats = timestats.Range{Earliest: min(f.eventTimeStats.Earliest, t), Latest: max(f.eventTimeStats.Latest, t), Disorder: max(f.eventTimeStats.Disorder, e.Latest-t)}
		f.delays.Allowed = model.Timestamp(f.outOfOrderness.Microseconds())
		f.delays.Add(e.Latest - t)
	} else if t = max(e.Latest.Add(-f.outOfOrderness), f.ledger.Watermark); t == model.MinTimestamp {
		t = model.Timestamp(e.Modified / 1e3)
	}
	return t
}

// openFileToRead opens the file to be read next. If the file is uncompressed and may grow, only complete lines are visible.
func (f *fileFollower) openFileToRead(ctx context.Context) error {
	t, e := &f.readSession, f.readSession.tracked
	h, err := f.openWithID(string(e.Path), string(e.ID))
	if err != nil {
		return err
	}
	t.file = &liveFile{fileContent: fileContent{h, e.Size, e.Format}, expectedFingerprint: e.Mark, digest: &e.Digest, mayGrow: !f.isComplete(e)}
	t.settled = f.hasStoppedChanging(&e.quiet, e.Modified)
	end, err := f.readableEndOffset()
	if err != nil {
		t.file.ioErr = err
		return err
	}
	if e.Mark.Bytes == 0 {
		head, _ := fileContent{h, e.Size, e.Format}.readHead()
		if _, err := detectCompression(string(e.Path), head, f.files.Options.Compression); err != nil && !e.isCompressed() {
			return err
		}
	}

	// A decoder of rows reads only parts of its file. Reading the other parts is cheap only on a local disk.
	if f.files.Options.Rows && !f.store.isRemote() && !e.isCompressed() {
		if err := t.file.digestUpTo(e.Mark.Bytes); err != nil {
			return err
		}
	}
	p := position{Path: cmp.Or(e.Link, e.Path), Format: e.Format.String(), Size: end, End: end, Offset: e.Offset, Line: e.Line, Modified: e.Modified, hole: e.hole, live: t.file}
	if t.in, err = f.files.openInputAt(ctx, p); err != nil {
		return err
	}
	e.hole = t.in.stream.leadingNULCount
	return nil
}

// readableEndOffset verifies that the open file matches its state in the ledger and returns the offset up to which the
// file may be read.
func (f *fileFollower) readableEndOffset() (end int64, err error) {
	t, e := &f.readSession, f.readSession.tracked
	c := t.file.fileContent
	head, err := c.readHead()
	if err != nil || !e.Mark.matchesHead(head) {
		return 0, cmp.Or(err, errChangedSinceScan)
	}
	if c, err = f.hideTrailingNULs(e, head); err != nil {
		return 0, err
	}
	if err := f.resumeAfterPartialLine(e, c, head); err != nil {
		return 0, err
	}
	if t.unterminatedLineEnd = -1; e.isCompressed() || f.files.Options.Rows {
		return e.Size, nil
	}
	if end, err = c.lastLineEnd(e.Offset, f.files.Options.Text); err != nil || end == c.size {
		return end, err
	}
	if ok, err := f.mayReadLastLine(c, head); !ok || err != nil {
		return end, err
	}
	t.unterminatedLineEnd = c.size
	return c.size, nil
}

// shouldSwitchFile reports whether to close the open file so that another can be read. A file that cannot be reopened
// cheaply, or at all, is read to its end.
func (f *fileFollower) shouldSwitchFile() bool {
	e := f.readSession.tracked
	if f.readSession.elementCount%elementsBeforeFileSwitch != 0 || e.isCompressed() || f.files.Options.Rows {
		return false
	}
	now, err := f.store.stat(string(e.Path))
	return err == nil && now.ID == string(e.ID)
}

// endReadSession closes the current file. The argument cause is why reading stopped, or nil if the file has more data. A returned
// error fails the job; problems confined to one file are not returned.
func (f *fileFollower) endReadSession(ctx context.Context, cause error) (err error) {
	t, e := &f.readSession, f.readSession.tracked
	defer t.close()
	failure := cause
	if t.file != nil {
		failure = t.file.ioErr
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(failure, errChangedSinceScan):
		// Force the next scan to open the file, even if it appears unchanged.
		e.Modified--
		f.holdWatermark(e)
		return nil
	case errors.Is(failure, fs.ErrPermission):
		e.backlogEnd = 0
		f.hasInaccessiblePath = true
		f.warn(warncode.FileInaccessible, string(e.ID), "cannot open a file; it will be read when it becomes accessible", "file", string(e.Path), "error", failure)
		return nil
	case failure != nil:
		return failure
	case cause == nil:
		heap.Push(&f.queue, e)
		return nil
	case cause == io.EOF && (e.isCompressed() || t.in.File.Size == e.Size):
		e.Done, e.Aside = true, false
	case cause == io.EOF, errors.Is(cause, ErrIncompleteRecord), e.isCompressed() && t.file.mayGrow:
		e.waiting, e.drained = true, true
		f.waitingBytes += e.unreadBytes()
		f.holdWatermark(e)
		e.stalled = t.settled
		if e.stalled {
			f.warnOfUnterminatedLine(e)
			f.holdUntilRepair(e)
		}
	default:
		f.suspend(e, cause)
	}
	// Fingerprint only the bytes that were read, so that a file still matches after its corrupt or unterminated record is
	// repaired. This does not work with Options.Rows, where offsets are not real byte positions.
	awaitsRepair := e.Aside && e.Done || e.stalled
	if awaitsRepair && (e.Offset == 0 || !f.files.Options.Rows) || e.isCompressed() && e.Offset > e.Mark.Bytes {
		m, err := t.file.fingerprintPrefix(e.Offset)
		if m.Bytes == e.Offset && err == nil {
			e.Mark = m
		}
	}
	if awaitsRepair && e.Digest.Bytes > e.Mark.Bytes {
		d, err := t.file.extendDigest(t.initialDigest, e.Mark.Bytes)
		if err != nil {
			return err
		}
		e.Digest = d
	}
	return nil
}

func (f *fileFollower) suspend(e *trackedFile, cause error) {
	if !e.Aside || e.retried {
		f.warn(warncode.FileSuspended, e.describeProgress(), "suspended a file; if it is repaired, reading resumes after the lines already read", "file", string(e.Path), "lines read", e.Line, "error", cause)
	}
	e.Aside, e.Done, e.retried = true, true, false
	f.holdUntilRepair(e)
}
