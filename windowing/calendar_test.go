package windowing_test

import (
	"fmt"
	"testing"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// zones includes time zones whose clocks change at night, at midnight, by half an hour, and by a whole day.
var zones = []string{
	"UTC", "America/New_York", "Africa/Cairo", "America/Havana", "America/Sao_Paulo", "Asia/Beirut", "Asia/Kolkata",
	"Australia/Lord_Howe", "Pacific/Apia", "America/Scoresbysund", "Antarctica/Troll",
}

func load(t interface{ Fatal(...any) }, name string) *time.Location {
	zone, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return zone
}

// A day with an offset starts when local time first reaches or passes its start hour. It ends when the next day starts.
func TestDaysWithAnotherStartHourMatchLocalTime(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		zone := load(t, rapid.SampledFrom(append(zones, "America/St_Johns")).Draw(t, "zone"))
		at := time.Unix(rapid.Int64Range(0, 2_500_000_000).Draw(t, "at"), 0).In(zone)
		if change, _ := at.ZoneBounds(); change.Year() > 1950 && // earlier zone offsets were not always whole minutes
			rapid.Bool().Draw(t, "near a change") {
			at = change.Add(time.Duration(rapid.Int64Range(-50*3600, 50*3600).Draw(t, "by")) * time.Second)
		}
		offset := time.Duration(rapid.IntRange(-23*4, 23*4).Draw(t, "quarters")) * 15 * time.Minute
		begun := func(t time.Time) time.Time { // returns the latest day that has started by t, found by scanning local times
			var last time.Time
			for s := t.Add(-26 * time.Hour).Truncate(time.Minute); !s.After(t); s = s.Add(time.Minute) {
				y, m, d := s.Date()
				h, min, _ := s.Clock()
				shown := time.Date(y, m, d, h, min, 0, 0, time.UTC).Add(-offset).Truncate(24 * time.Hour)
				if shown.After(last) {
					last = shown
				}
			}
			return last
		}
		w := windowing.Days{Zone: zone, Offset: offset}.Slice(model.TimestampOf(at))
		day := begun(at)
		if !w.Contains(model.TimestampOf(at)) || !begun(w.Start.Time().In(zone)).Equal(day) || !begun((w.End - 1).Time().In(zone)).Equal(day) ||
			begun((w.Start - 1).Time().In(zone)).Equal(day) || begun(w.End.Time().In(zone)).Equal(day) {
			t.Errorf("offset %v: %v is in %v to %v", offset, at, w.Start.Time().In(zone), w.End.Time().In(zone))
		}
	})
}

// Clocks in New York skip the hour from 2:00 to 3:00 in March, and repeat the hour from 1:00 to 2:00 in November.
func TestCalendarsWithAnOffset(t *testing.T) {
	zone := load(t, "America/New_York")
	for _, c := range []struct {
		fn             model.SlicingWindowFn
		at, start, end string
	}{
		{windowing.Days{Zone: zone, Offset: 6 * time.Hour}, "2024-03-10T05:59:00-04:00", "2024-03-09T06:00:00-05:00", "2024-03-10T06:00:00-04:00"},
		{windowing.Days{Zone: zone, Offset: 6 * time.Hour}, "2024-11-03T06:00:00-05:00", "2024-11-03T06:00:00-05:00", "2024-11-04T06:00:00-05:00"},
		{windowing.Days{Zone: zone, Offset: 150 * time.Minute}, "2024-03-10T03:00:00-04:00", "2024-03-10T03:00:00-04:00", "2024-03-11T02:30:00-04:00"},
		{windowing.Days{Zone: zone, Offset: 90 * time.Minute}, "2024-11-03T01:10:00-05:00", "2024-11-03T01:30:00-04:00", "2024-11-04T01:30:00-05:00"},
		{windowing.Weeks{Zone: zone, Offset: -7 * time.Hour}, "2024-03-10T17:00:00-04:00", "2024-03-10T17:00:00-04:00", "2024-03-17T17:00:00-04:00"},
		{windowing.Months{Zone: zone, Offset: 6 * time.Hour}, "2024-03-01T05:00:00-05:00", "2024-02-01T06:00:00-05:00", "2024-03-01T06:00:00-05:00"},
	} {
		at, err := time.Parse(time.RFC3339, c.at)
		if err != nil {
			t.Fatal(err)
		}
		w := c.fn.Slice(model.TimestampOf(at))
		if start, end := w.Start.Time().In(zone).Format(time.RFC3339), w.End.Time().In(zone).Format(time.RFC3339); start != c.start || end != c.end {
			t.Errorf("%v: %s is in %s to %s, want %s to %s", c.fn, c.at, start, end, c.start, c.end)
		}
	}
}

// Saved state includes the name of its windows, so windows without an offset must keep the name they had before offsets
// were added.
func TestNamesOfCalendars(t *testing.T) {
	for want, fn := range map[string]model.WindowFn{
		"days(UTC)":                  windowing.Days{Zone: time.UTC},
		"weeks(UTC)":                 windowing.Weeks{Zone: time.UTC},
		"months(UTC)":                windowing.Months{Zone: time.UTC},
		"days(UTC, offset 6h0m0s)":   windowing.Days{Zone: time.UTC, Offset: 6 * time.Hour},
		"weeks(UTC, offset -7h0m0s)": windowing.Weeks{Zone: time.UTC, Offset: -7 * time.Hour},
		"months(UTC, offset 30m0s)":  windowing.Months{Zone: time.UTC, Offset: 30 * time.Minute},
	} {
		if got := fn.String(); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

// A day's window covers all instants with that local date. The same applies to weeks and months.
func TestCalendarWindowsMatchLocalTime(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		zone := load(t, rapid.SampledFrom(zones).Draw(t, "zone"))
		at := time.Unix(rapid.Int64Range(0, 2_500_000_000).Draw(t, "at"), 0).In(zone)
		if change, _ := at.ZoneBounds(); !change.IsZero() && rapid.Bool().Draw(t, "near a change") {
			at = change.Add(time.Duration(rapid.Int64Range(-50*3600, 50*3600).Draw(t, "by")) * time.Second)
		}
		for _, c := range []struct {
			fn   model.SlicingWindowFn
			name func(time.Time) string // returns the name of the window that contains the given time
		}{
			{windowing.Days{Zone: zone}, func(t time.Time) string { return t.Format(time.DateOnly) }},
			{windowing.Weeks{Zone: zone}, func(t time.Time) string { y, w := t.ISOWeek(); return fmt.Sprint(y, w) }},
			{windowing.Months{Zone: zone}, func(t time.Time) string { return t.Format("2006-01") }},
		} {
			w := c.fn.Slice(model.TimestampOf(at))
			name := func(t model.Timestamp) string { return c.name(t.Time().In(zone)) }
			if !w.Contains(model.TimestampOf(at)) {
				t.Errorf("%v: %v is not in its window, %v", c.fn, at, w)
			}
			if name(w.Start) != c.name(at) || name(w.End-1) != c.name(at) || name(w.Start-1) == c.name(at) || name(w.End) == c.name(at) {
				t.Errorf("%v: %v is in %v, which is %v to %v there", c.fn, at, w, w.Start.Time().In(zone), w.End.Time().In(zone))
			}
		}
	})
}

func TestDaysOnWhichClocksChange(t *testing.T) {
	newYork := load(t, "America/New_York")
	for date, hours := range map[string]time.Duration{"2013-03-09": 24, "2013-03-10": 23, "2013-11-03": 25} {
		noon, err := time.ParseInLocation("2006-01-02 15", date+" 12", newYork)
		if err != nil {
			t.Fatal(err)
		}
		if w := (windowing.Days{Zone: newYork}).Slice(model.TimestampOf(noon)); w.End.Sub(w.Start) != hours*time.Hour {
			t.Errorf("%s has %v, want %d hours", date, w.End.Sub(w.Start), hours)
		}
	}
}

func TestCalendarsHoldTheEndsOfTime(t *testing.T) {
	for _, fn := range []model.SlicingWindowFn{windowing.Days{Zone: time.UTC}, windowing.Days{Zone: time.UTC, Offset: -time.Hour}, windowing.Weeks{Zone: time.UTC}, windowing.Months{Zone: time.UTC}} {
		for _, at := range []model.Timestamp{model.MinTimestamp, model.MinTimestamp + 1, model.EndOfGlobalWindow, model.MaxTimestamp} {
			w := fn.Slice(at)
			if !w.Contains(min(at, model.MaxTimestamp-1)) || w.Start < model.MinTimestamp || w.End > model.MaxTimestamp {
				t.Errorf("%v: %d is in [%d, %d)", fn, at, w.Start, w.End)
			}
		}
	}
}

func TestCalendarsWithoutAZone(t *testing.T) {
	for _, c := range []struct {
		fn   model.WindowFn
		want string
	}{
		{windowing.Days{}, "Days.Zone is nil; set it to time.UTC, or to the result of time.LoadLocation"},
		{windowing.Weeks{Zone: time.Local}, "Weeks.Zone is time.Local, which may differ between machines; load the zone by name with time.LoadLocation"},
		{windowing.Months{Zone: time.UTC}, "<nil>"},
		{windowing.Days{Zone: time.UTC, Offset: 24 * time.Hour}, "Days.Offset is 24h0m0s; it must be between -24h0m0s and 24h0m0s, the length of a day"},
	} {
		if got := fmt.Sprint(c.fn.Validate()); got != c.want {
			t.Errorf("%v: %s", c.fn, got)
		}
	}
}
