package filesource

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
)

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
	if at := t.Time().UTC(); t == model.NoTimestamp || at.Year() != 0 || at.YearDay() == 1 {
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
