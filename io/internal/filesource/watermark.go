package filesource

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// The watermark of followed files never passes an unread line. Only a file that has been read to its end does not hold it.

func (f *fileFollower) Watermark() model.Timestamp { return f.ledger.Watermark }

func aheadLimit(ctx context.Context, options files.Follow) timestats.AheadLimit {
	if options.MaxAhead > 0 {
		return timestats.ChosenAheadLimit(options.MaxAhead)
	}
	return timestats.DefaultAheadLimit(source.DefaultMaxAhead, stamping.IsClockScripted(ctx))
}

// discardTimesAhead forgets the event times that a position has from a reader without the present limit.
func (f *fileFollower) discardTimesAhead() {
	reached := f.ledger.Watermark
	if f.Latest > f.ahead.Horizon() {
		f.Latest = reached
	}
	for _, e := range f.Files {
		if e.Latest > f.ahead.Horizon() {
			e.Latest = reached
		}
	}
}

// unreadEventTime returns a lower bound of the event times in the unread data of e, without out-of-orderness.
func (e *trackedFile) unreadEventTime() model.Timestamp {
	if e.Latest == model.MinTimestamp && e.before != nil {
		return e.before.eventTime
	}
	return e.Latest
}

// holdWatermark holds back the watermark so that the unread data of file e will not be late.
func (f *fileFollower) holdWatermark(e *trackedFile) {
	f.watermarkHold = min(f.watermarkHold, e.unreadEventTime())
	f.awaitingData = true
}

// holdUntilRepair is like holdWatermark, but also applies to files that appear later, because one may replace e.
func (f *fileFollower) holdUntilRepair(e *trackedFile) {
	f.repairHold = min(f.repairHold, e.unreadEventTime())
	f.awaitingData = true
}

// advanceWatermark advances the watermark. The watermark does not pass the event time of any file with unread or
// pending data, or any time for which lines may still be written (see Follow.Delay).
func (f *fileFollower) advanceWatermark() {
	// Nothing is known about the lines behind an inaccessible path.
	if !f.hasEventTimes || f.lastScanProgress.wallTime == model.MinTimestamp || f.hasInaccessiblePath {
		return
	}

	w := min(f.writtenEventTime(), f.repairHold)
	f.lastScanProgress.eventTime = w

	w = min(w, f.watermarkHold, f.earliestUnclassifiedProgress.eventTime)
	if len(f.queue) > 0 {
		w = min(w, f.queue[0].Latest)
	}
	if f.readSession.tracked != nil {
		w = min(w, f.readSession.tracked.Latest)
	}
	f.ledger.Watermark = max(f.ledger.Watermark, w.Add(-f.outOfOrderness))
}

// writtenEventTime returns the event time that the writers had reached at the last scan.
func (f *fileFollower) writtenEventTime() model.Timestamp {
	w := f.Latest
	if f.options.IgnoreClock || w == model.MinTimestamp {
		return w
	}

	// Follow the clock only after input has stopped arriving, because the arriving files may be a backfill of old data.
	clock := f.lastScanWallTime.Add(-f.options.FollowClock)
	if f.options.FollowClock > 0 && clock >= model.Timestamp(f.Came/1e3) {
		w = max(w, clock.Add(f.outOfOrderness))
	}
	return min(w, f.lastScanWallTime.Add(-f.options.Delay))
}

// CaughtUp implements [source.CaughtUp]. It returns how long ago all available data was known to have been read.
func (f *fileFollower) CaughtUp() (time.Duration, bool) {
	ago := f.now.Sub(f.lastScan)
	known := f.earliestUnclassifiedProgress.wallTime > model.MinTimestamp
	if known && f.earliestUnclassifiedProgress.wallTime < f.lastScanWallTime {
		ago += f.lastScanWallTime.Sub(f.earliestUnclassifiedProgress.wallTime)
	}

	// A busy directory always has files that the last scan could not classify, but none of them for long.
	isUndecided := len(f.unclassifiedFiles) > 0 && ago > 2*f.nextScan.Sub(f.lastScan)
	hasUnreadData := isUndecided || f.awaitingData || f.hasInaccessiblePath || len(f.queue) > 0 || f.readSession.tracked != nil
	return ago, known && !hasUnreadData
}

// MayLackRows reports whether some lines cannot be read until a user intervenes.
func (f *fileFollower) MayLackRows() bool {
	return f.hasInaccessiblePath || slices.ContainsFunc(f.Files, func(e *trackedFile) bool { return e.Aside || e.stalled })
}
