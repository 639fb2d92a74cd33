package csvio_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/internal/readtest"
)

func zone(t testing.TB, name string) *time.Location {
	t.Helper()
	z, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return z
}

// local is a row whose time has no zone.
type local struct {
	At time.Time `csv:"at,layout=2006-01-02 15:04:05"`
}

// In Berlin, clocks are set from 2:00 to 3:00 on March 29, 2026, and from 3:00 back to 2:00 on October 25.
func TestTimesWithoutAZoneInBerlin(t *testing.T) {
	const skipped = " does not exist in Europe/Berlin: clocks were set forward to 2026-03-29T03:00:00+02:00"
	path := filepath.Join(t.TempDir(), "f")
	for _, c := range []struct{ cell, want string }{
		{"2026-01-15 12:00:00", "2026-01-15T12:00:00+01:00"},
		{"2026-03-29 01:59:59", "2026-03-29T01:59:59+01:00"},
		{"2026-03-29 02:00:00", `"2026-03-29 02:00:00"` + skipped},
		{"2026-03-29 02:30:00", `"2026-03-29 02:30:00"` + skipped},
		{"2026-03-29 03:00:00", "2026-03-29T03:00:00+02:00"},
		{"2026-07-15 12:00:00", "2026-07-15T12:00:00+02:00"},
		{"2026-10-25 01:59:59", "2026-10-25T01:59:59+02:00"},
		{"2026-10-25 02:30:00", "2026-10-25T02:30:00+02:00"}, // this local time occurs again an hour later
		{"2026-10-25 03:00:00", "2026-10-25T03:00:00+01:00"},
	} {
		opts := csvio.Options[local]{Zone: zone(t, "Europe/Berlin")}
		o := readtest.ReadAll(t, csvio.UntypedOutcomeSource(write(t, path, "at\n"+c.cell+"\n"), opts), 1)[0]
		var got string
		if o.Bad != nil {
			got = o.Bad.Reason
		} else {
			got = o.Row.(local).At.Format(time.RFC3339)
		}
		if got != c.want {
			t.Errorf("%s\n got %s\nwant %s", c.cell, got, c.want)
		}
	}
}

// The test formats every quarter of an hour of several months as local time. An ambiguous time is parsed as its first
// occurrence, and a nonexistent one is rejected.
func TestAmbiguousLocalTimeIsTheFirstOccurrence(t *testing.T) {
	const quarter, layout = 15 * time.Minute, time.DateTime
	path := filepath.Join(t.TempDir(), "f")
	for _, c := range []struct {
		zone     string
		from     time.Time
		days     int
		skipped  int // quarters
		repeated int
	}{
		{"Europe/Berlin", time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 365, 4, 4},
		{"Europe/London", time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 365, 4, 4},
		{"America/New_York", time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 365, 4, 4},
		{"Australia/Lord_Howe", time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 365, 2, 2},
		{"Asia/Kolkata", time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 30, 0, 0},
		{"Pacific/Apia", time.Date(2011, 12, 1, 0, 0, 0, 0, time.UTC), 60, 96, 0}, // has no December 30
	} {
		z := zone(t, c.zone)
		first := map[string]time.Time{}
		repeated := 0
		for at := c.from; at.Before(c.from.AddDate(0, 0, c.days)); at = at.Add(quarter) {
			text := at.In(z).Format(layout)
			if _, again := first[text]; again {
				repeated++
			} else {
				first[text] = at
			}
		}
		var cells []string
		for shown := c.from.AddDate(0, 0, 1); shown.Before(c.from.AddDate(0, 0, c.days-1)); shown = shown.Add(quarter) {
			cells = append(cells, shown.Format(layout))
		}
		write(t, path, "at\n"+strings.Join(cells, "\n")+"\n")
		skipped := 0
		for i, o := range readtest.ReadAll(t, csvio.UntypedOutcomeSource(path, csvio.Options[local]{Zone: z}), 1) {
			want, shown := first[cells[i]]
			if !shown {
				skipped++
			}
			if shown != (o.Bad == nil) || shown && !o.Row.(local).At.Equal(want) {
				t.Errorf("%s: %s is read as %v %+v, want %v", c.zone, cells[i], o.Row, o.Bad, want)
			}
		}
		if skipped != c.skipped || repeated != c.repeated {
			t.Errorf("%s: clocks skip %d quarters and repeat %d, want %d and %d", c.zone, skipped, repeated, c.skipped, c.repeated)
		}
	}
}

// Clocks in São Paulo were set forward at midnight.
func TestADayWithoutAMidnightBeginsLater(t *testing.T) {
	type row struct {
		Day time.Time `csv:"day,layout=2006-01-02"`
	}
	path := write(t, filepath.Join(t.TempDir(), "f"), "day\n2018-11-03\n2018-11-04\n2018-11-05\n")
	z := zone(t, "America/Sao_Paulo")
	got := ""
	days := rowsOf(t, path, csvio.Options[row]{Zone: z})
	for _, r := range days {
		got += r.Day.Format(time.RFC3339) + " "
	}
	if want := "2018-11-03T00:00:00-03:00 2018-11-04T01:00:00-02:00 2018-11-05T00:00:00-02:00 "; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	content, err := output(t, path+"2", csvio.WriteOptions{Zone: z}, days...)
	if want := "day\n2018-11-03\n2018-11-04\n2018-11-05\n"; err != nil || content != want {
		t.Errorf("%q, %v", content, err)
	}
}

// The zone option applies only to times without a zone.
func TestTimesAreWrittenForAZone(t *testing.T) {
	type row struct {
		Local  time.Time  `csv:"local,layout=2006-01-02 15:04"`
		Maybe  *time.Time `csv:"maybe,layout=02.01.06 15:04"`
		UTC    time.Time  `csv:"utc,layout=20060102T1504Z"`
		GMT    time.Time  `csv:"gmt,layout=2006-01-02 15:04 GMT"`
		Offset time.Time  `csv:"offset,layout=2006-01-02 15:04 -07"`
		Plain  time.Time  `csv:"plain"`
		Count  time.Time  `csv:"count,layout=unix"`
	}
	berlin, path := zone(t, "Europe/Berlin"), filepath.Join(t.TempDir(), "f")
	var rows []row
	for _, at := range []time.Time{
		time.Date(2026, 3, 29, 0, 30, 0, 0, time.UTC), time.Date(2026, 3, 29, 1, 30, 0, 0, time.UTC), // the clocks skip an hour between these times
		time.Date(2026, 10, 25, 0, 30, 0, 0, time.UTC), time.Date(2026, 10, 25, 1, 30, 0, 0, time.UTC), // the clocks repeat an hour between these times
	} {
		rows = append(rows, row{at, &at, at, at, at, at, at})
	}
	content, err := output(t, path, csvio.WriteOptions{Zone: berlin}, rows...)
	const want = `local,maybe,utc,gmt,offset,plain,count
2026-03-29 01:30,29.03.26 01:30,20260329T0030Z,2026-03-29 00:30 GMT,2026-03-29 00:30 +00,2026-03-29T00:30:00Z,1774744200
2026-03-29 03:30,29.03.26 03:30,20260329T0130Z,2026-03-29 01:30 GMT,2026-03-29 01:30 +00,2026-03-29T01:30:00Z,1774747800
2026-10-25 02:30,25.10.26 02:30,20261025T0030Z,2026-10-25 00:30 GMT,2026-10-25 00:30 +00,2026-10-25T00:30:00Z,1792888200
2026-10-25 02:30,25.10.26 02:30,20261025T0130Z,2026-10-25 01:30 GMT,2026-10-25 01:30 +00,2026-10-25T01:30:00Z,1792891800
`
	if err != nil || content != want {
		t.Errorf("got %s%v\nwant %s", content, err, want)
	}
	for i, r := range rowsOf(t, path, csvio.Options[row]{Zone: berlin}) {
		at := rows[i].Local
		if i == 3 {
			at = at.Add(-time.Hour) // an ambiguous local time is read as its first occurrence
		}
		if !r.Local.Equal(at) || !r.Maybe.Equal(at) {
			t.Errorf("%v is read as %v and %v", at, r.Local, r.Maybe)
		}
		for _, exact := range []time.Time{r.UTC, r.GMT, r.Offset, r.Plain, r.Count} {
			if !exact.Equal(rows[i].Local) {
				t.Errorf("%v is read as %v", rows[i].Local, exact)
			}
		}
	}
}

func TestErrorsInZones(t *testing.T) {
	type row struct{ At time.Time }
	berlin := zone(t, "Europe/Berlin")
	const none = "csvio: Zone is Europe/Berlin, but no field has a layout without a zone; specify the layout in the field's tag, or unset Zone"
	const machine = "csvio: Zone is time.Local, which varies between machines; load the zone by name with time.LoadLocation"
	for _, c := range []struct{ got, want string }{
		{sourceErrorText(csvio.Options[row]{Zone: berlin}), none},
		{sinkErrorText[row](csvio.WriteOptions{Zone: berlin}), none},
		{sourceErrorText(csvio.Options[local]{Zone: time.Local}), machine},
		{sinkErrorText[local](csvio.WriteOptions{Zone: time.Local}), machine},
	} {
		if c.got != c.want {
			t.Errorf("\n got %s\nwant %s", c.got, c.want)
		}
	}
}
