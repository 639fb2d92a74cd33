package timestats

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model"
)

// An AheadLimit finds the event times of one reader that are too far ahead of the clock to advance a watermark.
type AheadLimit struct {
	maxAhead        time.Duration // 0 means no limit
	isDefault       bool
	isClockScripted bool
	horizon         model.Timestamp // the latest time that is not ahead

	// The times that were ahead since the last report.
	count  int64
	latest model.Timestamp
}

// ChosenAheadLimit returns a limit that the user has set. 0 means no limit.
func ChosenAheadLimit(maxAhead time.Duration) AheadLimit {
	return AheadLimit{maxAhead: maxAhead, horizon: model.MaxTimestamp}
}

// DefaultAheadLimit returns a limit that the user has not asked for. It therefore distrusts a simulated clock, which need not
// be related to a test's event times, and then excludes only times that no test means as real.
func DefaultAheadLimit(maxAhead time.Duration, isClockScripted bool) AheadLimit {
	return AheadLimit{maxAhead: maxAhead, isDefault: true, isClockScripted: isClockScripted, horizon: model.MaxTimestamp}
}

// earliestRealClock is 2026-01-01. A clock before it is simulated, as in package synctest, or has never been set.
const earliestRealClock model.Timestamp = 1_767_225_600_000_000

// IsEnabled reports whether there is a limit.
func (l *AheadLimit) IsEnabled() bool { return l.maxAhead > 0 }

// SetClock sets the time of the wall clock. No event time is ahead before the first call.
func (l *AheadLimit) SetClock(clock model.Timestamp) {
	if !l.IsEnabled() {
		return
	}
	l.horizon = clock.Add(l.maxAhead)
	if l.isDefault && (l.isClockScripted || clock < earliestRealClock) {
		l.horizon = max(l.horizon, year2050)
	}
}

// Horizon returns the latest event time that is not ahead.
func (l *AheadLimit) Horizon() model.Timestamp { return l.horizon }

// Exclude reports whether an event time is ahead, and if so keeps it for the next report.
func (l *AheadLimit) Exclude(t model.Timestamp) bool {
	if t <= l.horizon {
		return false
	}
	if l.count == 0 || t > l.latest {
		l.latest = t
	}
	l.count++
	return true
}

// Report raises a data warning if times were excluded since the last call. The arguments key and name form a log attribute
// that identifies where they came from.
func (l *AheadLimit) Report(ctx context.Context, key, name string) {
	if l.count == 0 {
		return
	}
	toDo := "correct the producer's clock or the conversion of its times; if the times are right, raise MaxAhead (max_ahead in SQL)"
	if _, cause := findImplausibleTime(Range{Earliest: l.latest, Latest: l.latest}); cause != "" {
		toDo = "check the conversion of the times: " + cause
	}
	warncode.EventTimeAhead.Report(ctx, key, name).Warn("event times are far ahead of the clock; their rows are kept, but do not advance the watermark",
		key, name, "rows", l.count, "time", l.latest.String(), "limit", l.maxAhead, "to do", toDo)
	l.count = 0
}
