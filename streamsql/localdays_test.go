package streamsql_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
)

// addHourlyRows adds a row to the stream a for each hour in [from, to).
func (j *scriptJob) addHourlyRows(from, to time.Time) {
	for t := from; t.Before(to); t = t.Add(time.Hour) {
		j.add("a", Order{1, "x", 1, model.TimestampOf(t)})
	}
}

// closeWindows adds a row whose own windows stay open.
func (j *scriptJob) closeWindows() {
	j.add("a", Order{2, "x", 1, model.TimestampOf(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))})
}

const windowLine = "INSERT INTO out SELECT concat_ws(' ', extract(epoch FROM window_start)::bigint, extract(epoch FROM window_end)::bigint, "

// localWindows is the reference for windowLine with a count: it tries each date as the start of a window.
func localWindows(rows []Order, zone *time.Location, size, slide, offset int) string {
	var lines []string
	for day := offset; day < 60*365; day += slide {
		start := time.Date(1970, 1, 1+day, 0, 0, 0, 0, zone)
		end := start.AddDate(0, 0, size)
		count := 0
		for _, row := range rows {
			if row.At >= model.TimestampOf(start) && row.At < model.TimestampOf(end) {
				count++
			}
		}
		if count > 0 {
			lines = append(lines, fmt.Sprint(start.Unix(), end.Unix(), count))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "; ")
}

func TestWindowsOfDaysAreLocal(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it runs many jobs")
	const hourly = "(SELECT window_start AS at, count(*) AS cents FROM TUMBLE(a, at, INTERVAL '1' HOUR) GROUP BY window_start)"
	const daily = "(SELECT window_start AS at, count(*) AS cents FROM TUMBLE(a, at, INTERVAL '1' DAY) GROUP BY window_start)"
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		windows             string
		size, slide, offset int
	}{
		{"TUMBLE(a, at, INTERVAL '1' DAY)", 1, 1, 0},
		{"TUMBLE(a, at, INTERVAL '7' DAY, INTERVAL '4' DAY)", 7, 7, 4},
		{"HOP(a, at, INTERVAL '1' DAY, INTERVAL '3' DAY)", 3, 1, 0},
		{"HOP(a, at, INTERVAL '2' DAY, INTERVAL '5' DAY)", 5, 2, 0},
		{"TUMBLE(" + hourly + ", at, INTERVAL '1' DAY)", 1, 1, 0},
		{"HOP(" + daily + ", at, INTERVAL '1' DAY, INTERVAL '3' DAY)", 3, 1, 0},
	} {
		// With a bound among its arguments, the aggregation does not assign the windows itself.
		for _, sum := range []string{"sum(cents)", "sum(cents) FILTER (WHERE window_end > window_start)"} {
			t.Run(tt.windows+" "+sum, func(t *testing.T) {
				j := newScriptJob(t)
				script := "SET timezone = 'Europe/Berlin'; SET allow_unbounded_state = false;" + windowLine + sum + ") FROM " + tt.windows + " GROUP BY window_start"

				// One day of each period has 23 or 25 hours.
				for _, first := range []time.Time{time.Date(2025, 3, 27, 0, 0, 0, 0, time.UTC), time.Date(2025, 10, 23, 0, 0, 0, 0, time.UTC)} {
					j.addHourlyRows(first, first.AddDate(0, 0, 6))
					if err := j.run(anyResult, script); err != nil {
						t.Fatal(err)
					}
				}
				want := localWindows(j.logs["a"], berlin, tt.size, tt.slide, tt.offset)
				j.closeWindows()
				j.want(want, script)
			})
		}
	}
}

func TestWindowsOfHoursAreNotLocal(t *testing.T) {
	first := time.Date(2025, 3, 30, 0, 0, 0, 0, time.UTC)
	for windows, offset := range map[string]time.Duration{"INTERVAL '24' HOUR": 0, "INTERVAL '1' DAY, INTERVAL '6' HOUR": 6 * time.Hour} {
		j := newScriptJob(t)
		start := first.Add(offset)
		end := start.Add(24 * time.Hour)
		j.addHourlyRows(start, end)
		j.closeWindows()
		j.want(fmt.Sprint(start.Unix(), end.Unix(), 24), "SET timezone = 'Europe/Berlin';"+windowLine+"count(*)) FROM TUMBLE(a, at, "+windows+") GROUP BY window_start")
	}
}

func TestLocalDaysNeedASizeOfWholeDays(t *testing.T) {
	script := func(slide string) string {
		return "SET timezone = 'Asia/Tokyo';" + windowLine + "count(*)) FROM HOP(a, at, INTERVAL '" + slide + "', INTERVAL '36 hours') GROUP BY window_start"
	}
	if _, err := planOnly(t, script("1 day")); err == nil || !strings.Contains(err.Error(), "write the slide in hours") {
		t.Errorf("the error is %v", err)
	}
	if _, err := planOnly(t, script("24 hours")); err != nil {
		t.Error(err)
	}
}

func TestAJobWithDaysInUTCIsRefusedUntilItKeepsThem(t *testing.T) {
	first := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, tt := range []struct {
		query string
		size  int
	}{
		{"TUMBLE(a, at, INTERVAL '1' DAY) WHERE id = 1 GROUP BY window_start", 1},
		{"TUMBLE(a, at, INTERVAL '1' DAY) WHERE id = 1 GROUP BY window_start ALLOW LATENESS INTERVAL '1' HOUR", 1},
		{"HOP(a, at, INTERVAL '1' DAY, INTERVAL '2' DAY) WHERE id = 1 GROUP BY window_start", 2},
	} {
		t.Run(tt.query, func(t *testing.T) {
			j := newScriptJob(t)
			insert := windowLine + "count(*)) FROM " + tt.query
			j.addHourlyRows(first, first.Add(10*time.Hour))
			const zone = "SET timezone = 'Europe/Berlin';"
			const inUTC = "SET day_windows = 'utc';"
			j.want("", zone+inUTC+insert)

			j.addHourlyRows(first.Add(10*time.Hour), first.Add(30*time.Hour))
			want := localWindows(j.logs["a"], time.UTC, tt.size, 1, 0)
			j.closeWindows()
			j.refuses(zone+insert, "SET day_windows = 'utc'")
			j.want(want, inUTC+zone+insert)
		})
	}
}

// The release defe77c6 has written the state, with the first ten hours of this log.
func TestDaysInUTCOfAnEarlierReleaseAreContinued(t *testing.T) {
	const script = "SET timezone = 'Europe/Berlin';" + windowLine +
		"count(*)) FROM TUMBLE(a, at, INTERVAL '1' DAY) WHERE id = 1 GROUP BY window_start ALLOW LATENESS INTERVAL '1' HOUR"
	j := newScriptJob(t)
	if err := os.CopyFS(j.checkpoints.Dir, os.DirFS("testdata/utcdays")); err != nil {
		t.Fatal(err)
	}
	first := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)
	j.addHourlyRows(first, first.Add(30*time.Hour))
	want := localWindows(j.logs["a"], time.UTC, 1, 1, 0)
	j.closeWindows()
	j.refuses(script, "SET day_windows = 'utc'")
	j.want(want, "SET day_windows = 'utc';"+script)
}
