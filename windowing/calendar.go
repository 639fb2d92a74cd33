package windowing

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/model"
)

// Days assigns calendar-day windows in a time zone, from midnight to midnight. Days with a daylight saving
// transition have 23 or 25 hours.
//
//	newYork, err := time.LoadLocation("America/New_York")
//	...
//	daily := transforms.Window(sales, model.WindowingStrategy{Windows: windowing.Days{Zone: newYork}})
//
// Offset shifts the start of the day in wall-clock time: 6 h starts it at 06:00, even on transition days, and -7 h
// at 17:00 of the previous day. If a transition skips that time, the day starts at the transition. If the time
// occurs twice, the day starts at the first occurrence.
//
// On a machine without a time zone database, such as a minimal container, import [time/tzdata]. All machines that
// run a pipeline need the same database version.
//
// State: as for [Fixed].
type Days struct {
	Zone   *time.Location
	Offset time.Duration
}

// Weeks assigns calendar-week windows in a time zone, like [Days]. A week starts on Monday at midnight plus Offset.
type Weeks struct {
	Zone   *time.Location
	Offset time.Duration
}

// Months assigns calendar-month windows in a time zone, like [Days]. A month starts on its first day at midnight
// plus Offset.
type Months struct {
	Zone   *time.Location
	Offset time.Duration
}

// AssignWindows implements [model.WindowFn].
func (d Days) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window {
	return append(dst, d.Slice(t))
}

// AssignWindows implements [model.WindowFn].
func (w Weeks) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window {
	return append(dst, w.Slice(t))
}

// AssignWindows implements [model.WindowFn].
func (m Months) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window {
	return append(dst, m.Slice(t))
}

// Slice returns the day that contains t, because days do not overlap. It implements [model.SlicingWindowFn].
func (d Days) Slice(t model.Timestamp) model.Window {
	return windowCacheFor(d.Zone, day, d.Offset).windowContaining(t)
}

// Slice returns the week that contains t, because weeks do not overlap. It implements [model.SlicingWindowFn].
func (w Weeks) Slice(t model.Timestamp) model.Window {
	return windowCacheFor(w.Zone, week, w.Offset).windowContaining(t)
}

// Slice returns the month that contains t, because months do not overlap. It implements [model.SlicingWindowFn].
func (m Months) Slice(t model.Timestamp) model.Window {
	return windowCacheFor(m.Zone, month, m.Offset).windowContaining(t)
}

// SliceWindows implements [model.SlicingWindowFn].
func (Days) SliceWindows(dst []model.Window, s model.Window) []model.Window { return append(dst, s) }

// SliceWindows implements [model.SlicingWindowFn].
func (Weeks) SliceWindows(dst []model.Window, s model.Window) []model.Window { return append(dst, s) }

// SliceWindows implements [model.SlicingWindowFn].
func (Months) SliceWindows(dst []model.Window, s model.Window) []model.Window { return append(dst, s) }

// WindowSlices implements [model.SlicingWindowFn].
func (Days) WindowSlices(dst []model.Window, w model.Window) []model.Window { return append(dst, w) }

// WindowSlices implements [model.SlicingWindowFn].
func (Weeks) WindowSlices(dst []model.Window, w model.Window) []model.Window { return append(dst, w) }

// WindowSlices implements [model.SlicingWindowFn].
func (Months) WindowSlices(dst []model.Window, w model.Window) []model.Window { return append(dst, w) }

// TimeZone returns the Zone field. File sinks use this time zone to format the directory names of the windows.
func (d Days) TimeZone() *time.Location { return d.Zone }

// TimeZone returns the Zone field. File sinks use this time zone to format the directory names of the windows.
func (w Weeks) TimeZone() *time.Location { return w.Zone }

// TimeZone returns the Zone field. File sinks use this time zone to format the directory names of the windows.
func (m Months) TimeZone() *time.Location { return m.Zone }

// Validate implements [model.WindowFn].
func (d Days) Validate() error { return validateCalendar("Days", d.Zone, d.Offset) }

// Validate implements [model.WindowFn].
func (w Weeks) Validate() error { return validateCalendar("Weeks", w.Zone, w.Offset) }

// Validate implements [model.WindowFn].
func (m Months) Validate() error { return validateCalendar("Months", m.Zone, m.Offset) }

func validateCalendar(windows string, z *time.Location, offset time.Duration) (err error) {
	switch {
	case z == nil:
		err = fmt.Errorf("%s.Zone is nil; set it to time.UTC, or to the result of time.LoadLocation", windows)
	case z.String() == "Local":
		err = errors.New(windows + ".Zone is time.Local, which may differ between machines; load the zone by name with time.LoadLocation")
	}
	return errors.Join(err, checkOffset(windows+".Offset", offset, "length of a day", 24*time.Hour))
}

// formatCalendarWindowFn formats a calendar WindowFn. The text is stored in checkpoints and must not change.
func formatCalendarWindowFn(windows string, z *time.Location, offset time.Duration) string {
	if offset != 0 {
		return fmt.Sprintf("%s(%v, offset %v)", windows, z, offset)
	}
	return fmt.Sprintf("%s(%v)", windows, z)
}

func (d Days) String() string   { return formatCalendarWindowFn("days", d.Zone, d.Offset) }
func (w Weeks) String() string  { return formatCalendarWindowFn("weeks", w.Zone, w.Offset) }
func (m Months) String() string { return formatCalendarWindowFn("months", m.Zone, m.Offset) }

type calendarUnit uint8

const (
	day calendarUnit = iota
	week
	month
)

// A calendarWindowCache caches recently computed windows, because computing one would dominate the per-element cost.
type calendarWindowCache struct {
	zone   *time.Location
	unit   calendarUnit
	offset time.Duration
	// recentWindows is a direct-mapped cache of windows, indexed by the hour of the timestamp.
	recentWindows [256]atomic.Pointer[model.Window]
	// next is the cache for the same zone and unit with a different offset.
	next atomic.Pointer[calendarWindowCache]
}

// cachesByZone holds the few window caches in use, by unit and zone. lastUsedCaches holds each unit's most recently
// used cache.
var (
	cachesByZone   [3]sync.Map // from *time.Location to *calendarWindowCache
	lastUsedCaches [3]atomic.Pointer[calendarWindowCache]
)

func windowCacheFor(zone *time.Location, u calendarUnit, offset time.Duration) *calendarWindowCache {
	if c := lastUsedCaches[u].Load(); c != nil && c.zone == zone && c.offset == offset {
		return c
	}
	found, ok := cachesByZone[u].Load(zone)
	if !ok {
		found, _ = cachesByZone[u].LoadOrStore(zone, &calendarWindowCache{zone: zone, unit: u, offset: offset})
	}
	c := found.(*calendarWindowCache)
	for c.offset != offset {
		if c.next.Load() == nil {
			c.next.CompareAndSwap(nil, &calendarWindowCache{zone: zone, unit: u, offset: offset})
		}
		c = c.next.Load()
	}
	lastUsedCaches[u].Store(c)
	return c
}

// windowContaining returns the window that contains t.
func (c *calendarWindowCache) windowContaining(t model.Timestamp) model.Window {
	t = clampTimestamp(t)
	slot := &c.recentWindows[uint64(t)/3_600_000_000%256]
	if w := slot.Load(); w != nil && w.Contains(t) {
		return *w
	}
	w := c.computeWindow(t)
	slot.Store(&w)
	return w
}

func (c *calendarWindowCache) computeWindow(t model.Timestamp) model.Window {
	y, m, d := t.Time().In(c.zone).Date()
	switch c.unit {
	case week:
		d -= (int(t.Time().In(c.zone).Weekday()) + 6) % 7 // go back to Monday
	case month:
		d = 1
	}
	// The window that begins on this date may not contain t, so move backward or forward until one does.
	w := c.windowStartingOn(y, m, d)
	for t < w.Start {
		y, m, d = c.addWindowsToDate(y, m, d, -1)
		w = c.windowStartingOn(y, m, d)
	}
	for t >= w.End {
		y, m, d = c.addWindowsToDate(y, m, d, 1)
		w = c.windowStartingOn(y, m, d)
	}
	return w
}

// windowStartingOn returns the window that begins on a date.
func (c *calendarWindowCache) windowStartingOn(y int, m time.Month, d int) model.Window {
	return model.Window{Start: model.TimestampOf(c.startInstant(y, m, d)), End: model.TimestampOf(c.startInstant(c.addWindowsToDate(y, m, d, 1)))}
}

// addWindowsToDate moves a date by n windows.
func (c *calendarWindowCache) addWindowsToDate(y int, m time.Month, d, n int) (int, time.Month, int) {
	switch c.unit {
	case week:
		return y, m, d + 7*n
	case month:
		return y, m + time.Month(n), d
	}
	return y, m, d + n
}

// startInstant returns the first instant at which the local time is at or after midnight plus c.offset on the
// given date. That local time
// may occur twice or be skipped.
func (c *calendarWindowCache) startInstant(y int, m time.Month, d int) time.Time {
	wallTime := time.Date(y, m, d, 0, 0, 0, 0, time.UTC).Add(c.offset) // the local time, expressed in UTC
	for t := wallTime.Add(-48 * time.Hour).In(c.zone); ; {             // start early enough for every zone
		from, to := t.ZoneBounds()
		if !to.IsZero() && !to.After(t) { // on the last day of a leap year, ZoneBounds can return an end that is not after t
			to = t.Add(24 * time.Hour)
		}
		_, zoneOffset := t.Zone()
		at := wallTime.Add(-time.Duration(zoneOffset) * time.Second)
		if !from.IsZero() && at.Before(from) {
			at = from
		}
		if to.IsZero() || at.Before(to) {
			return at
		}
		t = to
	}
}
