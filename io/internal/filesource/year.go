package filesource

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
)

// The bounds of year 0, which package time assigns to times parsed without a year.
var (
	yearZero = model.TimestampOf(time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC))
	yearOne  = model.TimestampOf(time.Time{})
)

// InYearZero reports whether t was read without a year.
func InYearZero(t model.Timestamp) bool { return t >= yearZero && t < yearOne }

// inferYear assigns a year to t, which was parsed without a year. It chooses the latest year that puts t no more than a
// day after the modification time of tracked file e.
func (f *fileFollower) inferYear(e *trackedFile, t model.Timestamp) model.Timestamp {
	const day = 24 * time.Hour
	read, limit := t.Time().UTC(), time.Unix(0, e.Modified).UTC().Add(day)
	at := WithYear(read, limit)
	if at.After(limit) {
		at = WithYear(read, limit.Add(-day))
	}
	// A time of day without a date parses as January 1. Treat t as really being on January 1 only if earlier event times
	// had dates, or if t is the first event time and its file was modified around January 1.
	newYear := f.Latest >= yearOne || f.Latest == model.MinTimestamp && limit.Sub(at) < 3*day
	if read.YearDay() == 1 && !newYear {
		return t
	}
	return model.TimestampOf(at)
}

// WithYear assigns t, parsed without a year, the latest year in which its date is not after lastDay. February 29 is
// assigned a leap year.
func WithYear(t, lastDay time.Time) time.Time {
	_, month, day := t.Date()
	year, lastMonth, last := lastDay.Date()
	if month > lastMonth || month == lastMonth && day > last {
		year--
	}
	for ; ; year-- {
		at := time.Date(year, month, day, t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), t.Location())
		if month != time.February || at.Month() == month {
			return at
		}
	}
}

// CheckYear returns an error that suggests LatestModificationDate if t, an event time in f, is a date without a year. January 1 of
// year 0 is accepted, because times without any date parse as that day.
func (f File) CheckYear(t model.Timestamp) error {
	if !InYearZero(t) || t.Time().UTC().YearDay() == 1 {
		return nil
	}
	year, month, day := f.LatestModificationDate().Date()
	return fmt.Errorf("the times in %s have no year: EventTime returns %v; set LastDay to their latest possible date; judging by the file's modification time, that is time.Date(%d, %d, %d, 0, 0, 0, 0, time.UTC)", f.Path, t, year, month, day)
}

// LatestModificationDate returns the date on which f was modified, in the time zone furthest ahead of UTC, or zero if that is unknown.
func (f File) LatestModificationDate() time.Time {
	if f.Modified == 0 {
		return time.Time{}
	}
	return time.Unix(0, f.Modified).UTC().Add(14 * time.Hour)
}
