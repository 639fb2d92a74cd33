package csvio

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
)

// A calendar has what a layout may lack.
type calendar struct {
	zone *time.Location // nil is UTC
	// lastDay ends the twelve months in which dates without a year are. If it is zero, they stay in the year 0.
	lastDay time.Time
}

// yearless reports whether a field has dates without a year.
func (s *schema) yearless() bool {
	return slices.ContainsFunc(s.fields, func(f field) bool { return f.codec.yearless })
}

// yearCheck returns a function that refuses the current row of f if its event time, which at returns, is a date without a year.
func yearCheck(f filesource.File, at func() model.Timestamp) func() error {
	checked := false // one time is enough, since the same function makes all
	return func() error {
		if checked {
			return nil
		}
		t := orNone(at())
		checked = t != model.NoTimestamp
		return f.NoYear(t)
	}
}

// A period is a time during which the clocks of a zone are not changed, and not on the days before and after. From and
// to are what the clocks show, in seconds. They are ahead of UTC by offset.
type period struct{ from, to, offset int64 }

const aDay = 24 * 60 * 60

// local returns the instant at which clocks in l.zone show what clocks in UTC show at t. If there are two, it is the
// first. The error is for a time that clocks in l.zone never show. Cell is what was read.
func (l *timeLayout) local(cell []byte, t time.Time) (time.Time, error) {
	shown := t.Unix()
	if p := l.steady.Load(); p != nil && p.from <= shown && shown < p.to { // the rest takes several times as long
		return time.Unix(shown-p.offset, int64(t.Nanosecond())).In(l.zone), nil
	}
	year, month, day := t.Date()
	at := time.Date(year, month, day, t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), l.zone)
	from, next := at.ZoneBounds()
	_, offset := at.Zone()
	switch ahead := at.Unix() + int64(offset) - shown; {
	case ahead == 0:
		l.steady.Store(periodOf(from, next, int64(offset)))
		if from.IsZero() {
			return at, nil
		}
		_, before := from.Add(-1).Zone()
		if first := at.Add(time.Duration(offset-before) * time.Second); first.Before(from) { // clocks were set back
			return first, nil
		}
		return at, nil
	case ahead > 0: // clocks were set forward at from, and otherwise at next
		next = from
	}
	if y, m, d := next.Date(); !l.clock && y == year && m == month && d == day {
		return next, nil // the day has no midnight, and begins later
	}
	return time.Time{}, fmt.Errorf("%s is no time in %v: clocks were set forward, to %s", quoteCell(cell), l.zone, next.Format(time.RFC3339))
}

// periodOf returns the period between two changes of the clocks. A zero time is no change.
func periodOf(from, to time.Time, offset int64) *period {
	p := &period{math.MinInt64, math.MaxInt64, offset}
	if !from.IsZero() {
		p.from = from.Unix() + offset + aDay
	}
	if !to.IsZero() {
		p.to = to.Unix() + offset - aDay
	}
	return p
}

// saysUTC reports whether a layout without the offset of a zone has a word that says UTC, such as the Z of
// "20060102T150405Z".
func saysUTC(all []element) bool {
	for _, e := range all {
		words := strings.FieldsFunc(e.text, func(r rune) bool { return r > 'z' || !isLetter(byte(r)) })
		if e.kind == "" && (slices.Contains(words, "Z") || slices.Contains(words, "UTC") || slices.Contains(words, "GMT")) {
			return true
		}
	}
	return false
}

// placeable returns an error if the calendar of s cannot be used, or has no use.
func (s *schema) placeable() error {
	switch {
	case !s.lastDay.IsZero() && !s.yearless():
		return errors.New("LastDay is set, and no field has dates without a year, which it is for; name their layout in the tag of the field, or leave LastDay out")
	case s.zone == nil:
		return nil
	case s.zone.String() == "Local":
		return errors.New("Zone is time.Local, which another machine may have set otherwise; load the zone by its name with time.LoadLocation")
	case !slices.ContainsFunc(s.fields, func(f field) bool { return f.codec.zoneless }):
		return fmt.Errorf("Zone is %v, and no field has times without a zone, which it is for; name their layout in the tag of the field, or leave Zone out", s.zone)
	}
	return nil
}
