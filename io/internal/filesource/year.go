package filesource

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
)

// The year 0, in which package time leaves a time without a year.
var (
	yearZero = model.TimestampOf(time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC))
	yearOne  = model.TimestampOf(time.Time{})
)

// InYearZero reports whether t was read without a year.
func InYearZero(t model.Timestamp) bool { return t >= yearZero && t < yearOne }

// datedBy gives t the latest year that does not put it more than a day after the time of its file.
func (f *follower) datedBy(e *entry, t model.Timestamp) model.Timestamp {
	const day = 24 * time.Hour
	read, limit := t.Time().UTC(), time.Unix(0, e.Modified).UTC().Add(day)
	at := Dated(read, limit)
	if at.After(limit) {
		at = Dated(read, limit.Add(-day))
	}
	// A time without a date looks like the 1st of January. It is that day if other times had dates,
	// or if the first file is from about then.
	newYear := f.Latest >= yearOne || f.Latest == model.MinTimestamp && limit.Sub(at) < 3*day
	if read.YearDay() == 1 && !newYear {
		return t
	}
	return model.TimestampOf(at)
}

// Dated gives t, which was read without a year, the last year in which its day is not after lastDay.
// The 29th of February goes to a leap year.
func Dated(t, lastDay time.Time) time.Time {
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

// NoYear returns an error that asks for LastDay if t, an event time of f, is a date in the year 0. Package
// time leaves a date without a year there. The first day of that year has the times that have no date at all.
func (f File) NoYear(t model.Timestamp) error {
	if !InYearZero(t) || t.Time().UTC().YearDay() == 1 {
		return nil
	}
	year, month, day := f.LastDay().Date()
	return fmt.Errorf("the times of %s have no year: EventTime returns %v; set LastDay to the last day that they can be from; by the time of the file, that is time.Date(%d, %d, %d, 0, 0, 0, 0, time.UTC)", f.Path, t, year, month, day)
}

// LastDay returns the last day that the clocks of any zone showed when f was last written to. It is
// zero if that is not known.
func (f File) LastDay() time.Time {
	if f.Modified == 0 {
		return time.Time{}
	}
	return time.Unix(0, f.Modified).UTC().Add(14 * time.Hour)
}
