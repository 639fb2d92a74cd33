package filesource

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/stored"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/warning"
)

// A source that follows its files has one split, whose position lists every file and its offset. Rotation moves
// lines between files, so only a reader that tracks all files can read each line exactly once.

const (
	followedSplitID = "files"
	// scanIntervalPerFile lengthens the interval between scans in proportion to the number of files.
	scanIntervalPerFile = 100 * time.Microsecond
)

func followWithDefaults(f files.Follow) files.Follow {
	f.Every = cmp.Or(f.Every, time.Second)
	f.Settle = cmp.Or(f.Settle, time.Minute)
	f.Delay = cmp.Or(f.Delay, min(f.FollowClock, time.Minute), time.Minute)
	return f
}

func validateFollow(f *files.Follow) error {
	switch {
	case f == nil:
	case min(f.Every, f.Settle, f.Delay, f.FollowClock, f.MaxAhead, f.Forget) < 0:
		return errors.New("a duration in Follow is negative; 0 means the default")
	case f.IgnoreClock && f.Delay != 0:
		return errors.New("both Follow.Delay and Follow.IgnoreClock are set; set only one")
	case f.IgnoreClock && f.FollowClock != 0:
		return errors.New("both Follow.FollowClock and Follow.IgnoreClock are set; set only one")
	case f.Forget != 0 && f.Forget <= followWithDefaults(*f).Settle:
		return fmt.Errorf("Follow.Forget is %v, but a file is complete only after %v; make it longer than the longest pause between writes to a file", f.Forget, followWithDefaults(*f).Settle)
	}
	return nil
}

// WithEventTimes returns a source like src that calls the given function to get each element's event time.
// outOfOrderness bounds the disorder within each file. If it is 0 and the files are not followed, elements may be in
// any order.
//
//go:noinline
func WithEventTimes[T any](src *Source[T], at func(T) model.Timestamp, outOfOrderness time.Duration) source.Source[T] {
	if src.eventTime = at; src.Files.ZeroTimeIsMissing {
		src.eventTime = func(v T) model.Timestamp { return stamping.TimestampOrNone(at(v)) }
	}
	src.Files.timeFunc = src.eventTime
	if w := src.Files.enableEventTime(outOfOrderness); src.Bounded() {
		return source.WithEventTime(src, at, w)
	}
	return src
}

// enableEventTime records that elements have event times and returns the watermark strategy for bounded files.
//
//go:noinline
func (s *Files) enableEventTime(outOfOrderness time.Duration) source.Watermarks {
	w := source.BoundedOutOfOrderness(outOfOrderness)
	if s.hasEventTimes, s.outOfOrderness = true, outOfOrderness; !s.Bounded() {
		s.Err = errors.Join(s.Err, w.Validate())
	}
	if outOfOrderness == 0 {
		return source.AtEnd()
	}
	return w
}

// DisorderOption returns the name of the connector option that sets the out-of-orderness, if [WithEventTimes]
// configured the source's watermarks. Otherwise it returns "", because the user configures the watermarks directly.
func (s *Files) DisorderOption() string {
	if s.hasEventTimes {
		return cmp.Or(s.DelayOption, "OutOfOrderness")
	}
	return ""
}

// DisorderBound implements [timestats.OutOfOrdernessReporter]. It returns the allowed and observed out-of-orderness of followed files.
func (s *Files) DisorderBound() (timestats.OutOfOrdernessBound, bool) {
	return s.stats.OutOfOrdernessStats(s.DisorderOption(), s.outOfOrderness), s.hasEventTimes
}

// A fileFollower is the non-generic core of the reader of followed files. It has at most one file open.
type fileFollower struct {
	ledger
	files          *Files
	store          store
	options        files.Follow
	log            *slog.Logger
	warningCtx     context.Context // has log, and the data warnings of the job
	hasEventTimes  bool
	outOfOrderness time.Duration
	ahead          timestats.AheadLimit

	decoder decoderFuncs

	now                  model.Timestamp // processing time
	processingTimeOffset time.Duration   // lead of processing time over the wall clock
	// The time of the last scan, in processing time and wall-clock time, and the time of the next scan.
	lastScan, lastScanWallTime, nextScan model.Timestamp
	activeLogPaths                       map[string]bool // paths of the logs being written, from which rotated file names derive
	untracked                            map[string]untrackedFile

	lastScanProgress             scanProgress            // progress as of the last scan
	unclassifiedFiles            map[string]scanProgress // files that the last scan could not classify, by ID
	earliestUnclassifiedProgress scanProgress            // earliest scan progress among the files that are not yet classified

	queue         fileQueue
	watermarkHold model.Timestamp // minimum event time of the files awaiting data
	awaitingData  bool            // some file is awaiting data
	waitingBytes  int64           // the unread bytes of the files that wait for the end of a record
	repairHold    model.Timestamp // like watermarkHold, for the files that await a repair
	readSession   fileReadSession

	hasInaccessiblePath bool // since the last scan, permission was denied for a path that may have unread data

	reportedSuspended int64 // see reportSuspended

	backlog        backlogState
	eventTimeStats timestats.Range // out-of-orderness is measured per file
	delays         timestats.DelayHistogram
}

func (s *Files) newFollower(ctx context.Context, split source.Split) (*fileFollower, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	l, err := decodeLedger(split.Position)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.Name, err)
	}
	for _, e := range l.Files {
		// Retry suspended files: the options may have changed, and the earlier warning may no longer be in the
		// log.
		if e.Aside {
			e.Modified-- // makes the first scan treat the file as changed
			e.retried = true
		}
	}
	rules := *s.Options.Follow
	if s.store().isRemote() { // each scan incurs request charges
		rules.Every = cmp.Or(rules.Every, 10*time.Second)
	}
	log := ctxlog.FromContext(ctx).With("pattern", s.pattern())
	return &fileFollower{
		ledger: l, files: s, store: s.store(), options: followWithDefaults(rules),
		log: log, warningCtx: ctxlog.WithLogger(ctx, log), ahead: aheadLimit(ctx, rules),
		eventTimeStats: timestats.EmptyRange(), now: model.MinTimestamp, nextScan: model.MinTimestamp, lastScanProgress: noScanProgress, earliestUnclassifiedProgress: noScanProgress,
	}, nil
}

// warn reports a data warning about a subject, such as the ID of a file.
func (f *fileFollower) warn(code warning.Code, subject, message string, args ...any) {
	code.Report(f.warningCtx, f.files.Pattern, subject, message).Warn(message, args...)
}

// openWithID opens the file at path, or returns errChangedSinceScan if it does not have the given ID.
func (f *fileFollower) openWithID(path, id string) (Handle, error) {
	h, err := f.store.open(path)
	if isNotExist(err) {
		return nil, errChangedSinceScan
	} else if err != nil {
		return nil, err
	}
	if now, err := h.Info(); err != nil || now.ID != id {
		h.Close()
		return nil, cmp.Or(err, errChangedSinceScan)
	}
	return h, nil
}

// An unchangedPeriod records how long a file has been observed unchanged.
type unchangedPeriod struct {
	started   bool
	sawChange bool // a change was observed, so the modification time is not relied on
	since     model.Timestamp
}

func (s *unchangedPeriod) startIfUnset(now model.Timestamp) {
	if !s.started {
		*s = unchangedPeriod{started: true, since: now}
	}
}

// hasStoppedChanging reports whether a file counts as complete. An object in a bucket always does; a local file
// does once it has been unchanged for the duration of Follow.Settle.
func (f *fileFollower) hasStoppedChanging(s *unchangedPeriod, modified int64) bool {
	s.startIfUnset(f.lastScan)
	return f.store.isRemote() || f.lastScan.Sub(s.since) >= f.options.Settle || !s.sawChange && f.lastScanWallTime.Sub(model.Timestamp(modified/1e3)) >= f.options.Settle
}

// rebuildQueue queues the files with unread data after a scan.
func (f *fileFollower) rebuildQueue() {
	suspended := f.countSuspended()
	f.reportSuspended(suspended)
	if suspended > 0 {
		warncode.FileSuspended.Renew(f.warningCtx)
	}

	if f.hasInaccessiblePath {
		warncode.FileInaccessible.Renew(f.warningCtx)
	}

	f.queue, f.watermarkHold, f.awaitingData = f.queue[:0], model.MaxTimestamp, false
	f.repairHold = model.MaxTimestamp
	f.waitingBytes = 0
	for i, e := range f.Files {
		e.order = i
		if e.NULs > 1 { // a copy in progress may have its original's modification time
			e.quiet.startIfUnset(f.lastScan)
			e.quiet.sawChange = true
		}
		settled := f.hasStoppedChanging(&e.quiet, e.Modified)
		if e.stalled && !f.isComplete(e) {
			warncode.LineUnterminated.Renew(f.warningCtx)
			f.waitingBytes += e.unreadBytes()
			f.holdUntilRepair(e)
			continue
		}
		e.stalled = false
		if e.waiting && (settled || e.isCompressed() && !e.drained && e.quiet.since < f.lastScan) {
			e.waiting = false
		}
		if e.waiting {
			f.waitingBytes += e.unreadBytes()
		}
		switch {
		case e.Done && e.Aside:
			f.holdUntilRepair(e)
		case e.Done:
		case e.missedScans > 0 || e.waiting || f.files.Options.OnlyComplete && !settled:
			f.holdWatermark(e)
		default:
			f.queue = append(f.queue, e)
		}
	}
	heap.Init(&f.queue)
}

// AdvanceProcessingTime implements [source.Clocked].
func (f *fileFollower) AdvanceProcessingTime(now model.Timestamp) { f.now = now }

// SetAhead implements [source.Corrected]. It records how far processing time is ahead of the wall clock.
func (f *fileFollower) SetAhead(by time.Duration) { f.processingTimeOffset = by }

func (f *fileFollower) Position() source.Split {
	l := f.ledger
	if e := f.readSession.tracked; e != nil {
		l.Current, l.Turn = e.order+1, f.readSession.elementCount
	}
	return source.Split{ID: followedSplitID, Position: stored.Encode(l), Size: f.unreadBytes()}
}

func (f *fileFollower) unreadBytes() (n int64) {
	for _, e := range f.queue {
		n += e.unreadBytes()
	}
	if e := f.readSession.tracked; e != nil {
		n += e.unreadBytes()
	}
	return n
}

// Progress counts a waiting line as unread, because the initial load ends when Done reaches the first Total.
func (f *fileFollower) Progress() source.Progress {
	return source.Progress{Done: f.ledger.Read, Total: f.ledger.Read + f.unreadBytes() + f.waitingBytes}
}

func (f *fileFollower) Close() error {
	f.reportSuspended(0)
	return f.readSession.close()
}

func unixNanos(t model.Timestamp) int64 { return int64(t) * 1e3 }
