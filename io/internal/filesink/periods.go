package filesink

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
)

// A marking describes the partitions that get a marker file. Each covers one period of event time.
type marking struct {
	name string
	// depth is the number of directory levels in the path of a partition.
	depth int
	// fields is the number of leading calendar fields that identify a period: 1 for a year, up to 6 for a second.
	fields int
	// lanes is the number of lanes that write each partition.
	lanes int
}

var markerNamePattern = regexp.MustCompile(`^_[\w.-]{1,63}$`)

// markingOf returns the zero value if no level has a marker.
func markingOf(levels []directoryLevel) (marking, error) {
	hasMarker := func(l directoryLevel) bool { return l.marker != "" }
	i := slices.IndexFunc(levels, hasMarker)
	if i < 0 {
		return marking{}, nil
	}
	m := marking{name: levels[i].marker, depth: i + 1, lanes: laneCount}
	if slices.ContainsFunc(levels[m.depth:], hasMarker) {
		return m, errors.New("several levels have a Marker; keep one")
	}
	if !markerNamePattern.MatchString(m.name) {
		return m, fmt.Errorf(`the Marker %q must be a file name that begins with "_", so that readers skip it, such as _SUCCESS`, m.name)
	}

	var layouts []string
	var previous directoryLevel
	for _, l := range levels[:m.depth] {
		if l.byKey {
			m.lanes = 1 // the keys already spread the work
			continue
		}
		isSameTime := (l.timeLayout == "") == (previous.timeLayout == "") && (l.zone == nil) == (previous.zone == nil) && l.zone.String() == previous.zone.String()
		if layouts != nil && !isSameTime {
			return m, errors.New("the levels up to the Marker show different times; use either Window or Time in all of them, with the same Zone")
		}
		layouts = append(layouts, l.windowLayout+l.timeLayout)
		previous = l
	}
	m.fields = calendarFieldsOf(strings.Join(layouts, "/"))
	if m.fields == 0 {
		return m, fmt.Errorf("a directory with a Marker must cover one period, but the layouts up to that level are %q; they must show the year and each smaller unit down to the period, as in 2006-01-02", layouts)
	}
	return m, nil
}

// calendarFields are a year, month, day, hour, minute and second.
type calendarFields [6]int

// leadingFields returns the start of the period that has the first n fields of t.
func leadingFields(t time.Time, n int) calendarFields {
	all := calendarFields{t.Year(), int(t.Month()), t.Day(), t.Hour(), t.Minute(), t.Second()}
	start := calendarFields{0, 1, 1}
	copy(start[:n], all[:])
	return start
}

func (f calendarFields) asUTC() time.Time {
	return time.Date(f[0], time.Month(f[1]), f[2], f[3], f[4], f[5], 0, time.UTC)
}

// calendarFieldsOf returns the number of leading fields that a layout shows, or 0 if its names recur.
func calendarFieldsOf(layout string) int {
	probe := time.Date(2031, 11, 28, 21, 58, 57, 0, time.UTC)
	shown, err := time.Parse(layout, probe.Format(layout))
	for n := 1; n <= len(calendarFields{}) && err == nil; n++ {
		if shown.Equal(leadingFields(probe, n).asUTC()) {
			return n
		}
	}
	return 0
}

// periodEnd returns the end of the period of a local time. If the clocks are set back and repeat the period, the result
// is its second end.
func (m marking) periodEnd(t time.Time) model.Timestamp {
	next := leadingFields(t, m.fields)
	next[m.fields-1]++
	wall := next.asUTC()
	offsetAt := func(at time.Time) time.Duration {
		_, seconds := at.In(t.Location()).Zone()
		return time.Duration(seconds) * time.Second
	}

	// The offset from UTC changes at most once within a day of the end. The smaller offset gives the later time.
	before := offsetAt(wall.AddDate(0, 0, -1))
	after := offsetAt(wall.AddDate(0, 0, 1))
	for _, offset := range []time.Duration{min(before, after), max(before, after)} {
		if end := wall.Add(-offset); offsetAt(end.Add(-1)) == offset {
			return model.TimestampOf(end)
		}
	}
	return model.TimestampOf(wall.Add(-before)) // the clocks skip the end
}

// expiryOfPeriod returns the watermark at which a period and all windows that overlap it have expired.
func expiryOfPeriod(end model.Timestamp, s model.WindowingStrategy) model.Timestamp {
	last := end
	if s.Windows != nil {
		for _, w := range s.Windows.AssignWindows(nil, end-1) {
			if w != model.GlobalWindow {
				last = max(last, w.End)
			}
		}
	}
	return min(last.Add(s.Lateness), model.GlobalWindow.MaxTimestamp())
}
