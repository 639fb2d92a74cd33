package csvio

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
)

// A timeDefaults supplies the zone and year that a layout may lack.
type timeDefaults struct {
	zone *time.Location // nil means UTC
	// yearReferenceDate supplies the year for dates that lack one: each date is placed in the twelve months ending on yearReferenceDate. If
	// yearReferenceDate is zero, such dates stay in year 0.
	yearReferenceDate time.Time
}

func (s *schema) hasLayoutWithoutYear() bool {
	return slices.ContainsFunc(s.fields, func(f field) bool { return f.codec.lacksYear })
}

// newYearChecker returns a function that returns an error if the event time of the current row of file f has no year.
// The second argument returns that event time.
func newYearChecker(f filesource.File, at func() model.Timestamp) func() error {
	checked := false // one check suffices, because one function produces all event times
	return func() error {
		if checked {
			return nil
		}
		t := stamping.TimestampOrNone(at())
		checked = t != model.NoTimestamp
		return f.CheckYear(t)
	}
}

// A zonePeriod is an interval with a constant UTC offset, at least a day away from any zone transition. from and to are
// local wall-clock seconds.
type zonePeriod struct{ from, to, offset int64 }

const secondsPerDay = 24 * 60 * 60

// interpretInZone interprets the wall-clock time of t, which is in UTC, in l.zone. An ambiguous time resolves to its first
// occurrence; a nonexistent time is an error. cell is used in the error message.
func (l *timeLayout) interpretInZone(cell []byte, t time.Time) (time.Time, error) {
	wallSeconds := t.Unix()
	if p := l.cachedZonePeriod.Load(); p != nil && p.from <= wallSeconds && wallSeconds < p.to { // fast path
		return time.Unix(wallSeconds-p.offset, int64(t.Nanosecond())).In(l.zone), nil
	}
	year, month, day := t.Date()
	at := time.Date(year, month, day, t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), l.zone)
	from, next := at.ZoneBounds()
	_, offset := at.Zone()
	switch diff := at.Unix() + int64(offset) - wallSeconds; {
	case diff == 0:
		l.cachedZonePeriod.Store(zonePeriodOf(from, next, int64(offset)))
		if from.IsZero() {
			return at, nil
		}
		_, before := from.Add(-1).Zone()
		if first := at.Add(time.Duration(offset-before) * time.Second); first.Before(from) { // clocks were set back
			return first, nil
		}
		return at, nil
	case diff > 0: // clocks were set forward at the start of this zone period; otherwise, at its end
		next = from
	}
	if y, m, d := next.Date(); !l.hasHour && y == year && m == month && d == day {
		return next, nil // a clock change skipped midnight, so the day begins at the transition
	}
	return time.Time{}, fmt.Errorf("%s does not exist in %v: clocks were set forward to %s", quoteCell(cell), l.zone, next.Format(time.RFC3339))
}

// zonePeriodOf returns the period between two zone transitions. A zero time means no transition.
func zonePeriodOf(from, to time.Time, offset int64) *zonePeriod {
	p := &zonePeriod{math.MinInt64, math.MaxInt64, offset}
	if !from.IsZero() {
		p.from = from.Unix() + offset + secondsPerDay
	}
	if !to.IsZero() {
		p.to = to.Unix() + offset - secondsPerDay
	}
	return p
}

// impliesUTC reports whether a layout without a zone offset contains a literal that denotes UTC, such as the Z in
// "20060102T150405Z".
func impliesUTC(all []layoutToken) bool {
	for _, e := range all {
		words := strings.FieldsFunc(e.text, func(r rune) bool { return r > 'z' || !isLetter(byte(r)) })
		if e.kind == "" && (slices.Contains(words, "Z") || slices.Contains(words, "UTC") || slices.Contains(words, "GMT")) {
			return true
		}
	}
	return false
}

// checkTimeDefaults returns an error if the Zone or LastDay of s is invalid or applies to no field.
func (s *schema) checkTimeDefaults() error {
	switch {
	case !s.yearReferenceDate.IsZero() && !s.hasLayoutWithoutYear():
		return errors.New("LastDay is set, but no field has a layout without a year; specify the layout in the field's tag, or unset LastDay")
	case s.zone == nil:
		return nil
	case s.zone.String() == "Local":
		return errors.New("Zone is time.Local, which varies between machines; load the zone by name with time.LoadLocation")
	case !slices.ContainsFunc(s.fields, func(f field) bool { return f.codec.lacksZone }):
		return fmt.Errorf("Zone is %v, but no field has a layout without a zone; specify the layout in the field's tag, or unset Zone", s.zone)
	}
	return nil
}
