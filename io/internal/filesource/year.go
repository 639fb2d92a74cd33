package filesource

import "time"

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

// LastDay returns the last day that the clocks of any zone showed when f was last written to. It is
// zero if that is not known.
func (f File) LastDay() time.Time {
	if f.Modified == 0 {
		return time.Time{}
	}
	return time.Unix(0, f.Modified).UTC().Add(14 * time.Hour)
}
