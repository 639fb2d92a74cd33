package streamsql_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/testing/streamtest"
)

const day = 24 * 60 * 60 // seconds

// The order is placed at noon on day 10, and arrives on day 0. Each condition holds from the first time until just before the
// second.
func TestATimeFilterKeepsARowWhileItsConditionHolds(t *testing.T) {
	const noon = (10*day + day/2) * time.Second
	const oneDay = 24 * time.Hour
	for _, tt := range []struct {
		condition   string
		from, until time.Duration
	}{
		{"at > now() - INTERVAL '7' DAY", 0, noon + 7*oneDay},
		{"at >= now() - INTERVAL '7' DAY", 0, noon + 7*oneDay + time.Microsecond},
		{"now() < at + INTERVAL '1 hour' * cents", 0, noon + 3*time.Hour},
		{"now() - at < INTERVAL '1 hour'", 0, noon + time.Hour},
		{"at BETWEEN now() - INTERVAL '1 hour' AND now()", noon, noon + time.Hour + time.Microsecond},
		{"at::date = current_date", 10 * oneDay, 11 * oneDay},
		{"at::date > current_date - 2 AND at < now()", noon + time.Microsecond, 12 * oneDay},
		{"at >= date_trunc('month', now())", 0, 31 * oneDay},
		{"(at AT TIME ZONE 'Asia/Tokyo')::date = (now() AT TIME ZONE 'Asia/Tokyo')::date", 10*oneDay - 9*time.Hour, 11*oneDay - 9*time.Hour},
		{"extract(epoch FROM at) * 1000 > extract(epoch FROM now()) * 1000 - 5000", 0, noon + 5*time.Second},
	} {
		for elapsed, want := range map[time.Duration]bool{tt.from - time.Microsecond: false, tt.from: true, tt.until - time.Microsecond: true, tt.until: false} {
			if elapsed < 0 {
				continue
			}
			t.Run(fmt.Sprint(tt.condition, " at ", elapsed), func(t *testing.T) {
				var p model.Pipeline
				orders := streamtest.NewStream[Order](&p)
				add(orders, Order{1, "a", 3, streamtest.At(noon)})
				if elapsed > 0 {
					orders.Elapse(elapsed)
				}
				passes := streamsql.Query[Line](&p, "q", "SELECT count(*) = 1 FROM orders WHERE "+tt.condition, stream("orders", orders.End()))
				streamtest.Collect(t, passes).WantFinal(t, model.GlobalWindow, fmt.Sprint(want))
				streamtest.Run(t, &p)
			})
		}
	}
}

// The reference is the same condition with a literal in place of now().
func TestATimeFilterFollowsHoursThatRepeat(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it runs many jobs")
	const monthAgo = "now() - INTERVAL '1 month'"
	endOfFebruary := time.Date(1970, 2, 28, 12, 0, 0, 0, time.UTC)
	endOfSummer := time.Date(1970, 10, 25, 5, 30, 0, 0, time.UTC)
	for _, tt := range []struct {
		condition string
		at, first time.Time
		step      time.Duration
	}{
		{"at > " + monthAgo, endOfFebruary, endOfFebruary.AddDate(0, 1, -1), 6 * time.Hour},
		{"at BETWEEN " + monthAgo + " AND " + monthAgo + " + INTERVAL '7 hours'", endOfFebruary, endOfFebruary.AddDate(0, 1, -1), 6 * time.Hour},
		{"at >= now() - INTERVAL '5 hours' + INTERVAL '1 month'", endOfFebruary, endOfFebruary.AddDate(0, -1, -1), 7 * time.Hour},
		{"at AT TIME ZONE 'America/New_York' > now() AT TIME ZONE 'America/New_York'", endOfSummer, endOfSummer.Add(-time.Hour), 10 * time.Minute},
	} {
		for i := range 22 {
			now := tt.first.Add(time.Duration(i) * tt.step)
			t.Run(fmt.Sprint(tt.condition, " at ", now), func(t *testing.T) {
				var p model.Pipeline
				orders := streamtest.NewStream[Order](&p)
				add(orders, Order{1, "a", 3, model.TimestampOf(tt.at)})
				orders.Elapse(now.Sub(time.Unix(0, 0)))
				literal := strings.ReplaceAll(tt.condition, "now()", "timestamptz '"+now.Format(time.RFC3339)+"'")
				query := "SELECT coalesce((SELECT count(*) FROM orders WHERE " + tt.condition + "), -9) - count(*) FROM orders WHERE " + literal
				difference := streamsql.Query[Line](&p, "q", query, stream("orders", orders.End(), streamsql.PrimaryKey("id")))
				streamtest.Collect(t, difference).WantFinal(t, model.GlobalWindow, "0")
				streamtest.Run(t, &p)
			})
		}
	}
}

func TestRowsLeaveAJoinOfStreamsWhenTheirTimePasses(t *testing.T) {
	var p model.Pipeline
	orders := streamtest.NewStream[Order](&p)
	add(orders, Order{1, "a", 1, at(0)}, Order{1, "a", 1, at(0)})
	add(orders.Elapse(30*time.Second), Order{2, "a", 10, at(30)}, Order{3, "b", 100, at(30)})
	add(orders.Elapse(31*time.Second), Order{4, "a", 1000, at(1)}, Order{5, "a", 20, at(61)})
	pairs := streamsql.Query[Line](&p, "pairs", `
		WITH recent AS (SELECT * FROM orders WHERE at > now() - INTERVAL '1 minute')
		SELECT a.shop || ' ' || sum(b.cents) FROM recent a JOIN recent b USING (shop) GROUP BY a.shop`, stream("orders", orders.End()))
	streamtest.Collect(t, pairs).WantFinal(t, model.GlobalWindow, "a 60", "b 100")
	streamtest.Run(t, &p)
}

func TestAnUpdateOfATableMovesTheEndOfItsRow(t *testing.T) {
	var p model.Pipeline
	orders := streamtest.NewStream[Order](&p)
	add(orders, Order{1, "renewed", 0, at(0)}, Order{2, "expires", 0, at(0)}, Order{3, "returns", 0, at(0)})
	add(orders.Elapse(30*time.Second), Order{1, "renewed", 0, at(30)})
	add(orders.Elapse(31*time.Second), Order{3, "returns", 0, at(61)})
	shops := streamsql.Query[Line](&p, "shops", "SELECT shop FROM orders WHERE at > now() - INTERVAL '1 minute'", stream("orders", orders.End(), streamsql.PrimaryKey("id")))
	streamtest.Collect(t, shops).WantFinal(t, model.GlobalWindow, "renewed", "returns")
	streamtest.Run(t, &p)
}

func TestConditionsOnTheCurrentTimeThatCannotBeFollowed(t *testing.T) {
	for condition, want := range map[string]string{
		"at > now() OR cents > 0":                       "combine such comparisons only with AND",
		"at <> now()":                                   "must be compared with <, <=, =, >= or >",
		"extract(hour FROM now()) = cents":              "apply only +, -, date_trunc",
		"now()::text > shop":                            "apply only +, -, date_trunc",
		"at < now()":                                    "would grow forever",
		"id IN (SELECT id FROM shops WHERE at > now())": "supported only in a condition on the rows of a stream",
	} {
		var p model.Pipeline
		streamsql.Query[Line](&p, "q", "SELECT shop FROM orders WHERE "+condition, inputs(&p)...)
		if err := p.Err(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", condition, err, want)
		}
	}
}

// Summer time began in Berlin on 2026-03-29, so that day had 23 hours.
func TestCalendarWindowsFollowTheTimeZone(t *testing.T) {
	utc := func(month time.Month, day, hour int) model.Timestamp {
		return model.TimestampOf(time.Date(2026, month, day, hour, 0, 0, 0, time.UTC))
	}
	const bounds = "SELECT concat_ws(' ', to_char(window_start, 'MM-DD HH24'), to_char(window_end, 'MM-DD HH24'), sum(cents)) FROM "
	days := []Line{"03-28 00 03-29 00 1", "03-29 00 03-30 00 6", "03-30 00 03-31 00 8", "04-01 00 04-02 00 16"}
	months := []Line{"03-01 00 04-01 00 15", "04-01 00 05-01 00 16"}
	for from, want := range map[string][]Line{
		"TUMBLE(orders, at, 'day')":                 days,
		"(SELECT * FROM TUMBLE(orders, at, 'day'))": days,
		"TUMBLE(orders, at, 'week')":                {"03-23 00 03-30 00 7", "03-30 00 04-06 00 24"},
		"TUMBLE(orders, at, 'month')":               months,
		"TUMBLE(orders, at, INTERVAL '1' MONTH)":    months,
		"TUMBLE((SELECT window_start AS d, sum(cents) AS cents FROM TUMBLE(orders, at, 'day') GROUP BY 1), d, 'month')": months,
	} {
		t.Run(from, func(t *testing.T) {
			var p model.Pipeline
			orders := streamtest.NewStream[Order](&p)
			for i, at := range []model.Timestamp{utc(3, 28, 22), utc(3, 28, 23), utc(3, 29, 21), utc(3, 29, 22), utc(3, 31, 22)} {
				add(orders, Order{i, "a", 1 << i, at})
			}
			totals := streamsql.Query[Line](&p, "totals", "SET timezone = 'Europe/Berlin';"+bounds+from+" GROUP BY window_start, window_end EMIT ON WINDOW CLOSE", stream("orders", orders.End()))
			streamtest.Collect(t, totals).Want(t, want...)
			streamtest.Run(t, &p)
		})
	}
}

// The orders are from 1970, so only the longer interval includes them.
func TestAnEditedTimeFilter(t *testing.T) {
	script := func(table, years string) string {
		return insert("SELECT count(*)::text FROM " + table + " WHERE at > now() - INTERVAL '" + years + " years'")
	}
	t.Run("over a table is rebuilt", func(t *testing.T) {
		j := newScriptJob(t)
		j.add("t", Order{1, "x", 5, at(1)}, Order{2, "x", 25, at(2)})
		j.want("2", script("t", "150"))
		j.want("0", script("t", "10"))
		j.add("t", Order{3, "x", 5, at(3)})
		j.want("0", script("t", "10"))
		j.want("3", script("t", "150"))
	})
	t.Run("over a stream applies to new rows", func(t *testing.T) {
		j := newCountingJob(t)
		j.want("2", script("a", "150"))
		j.add("a", Order{3, "x", 5, at(3)})
		j.want("3", script("a", "150"))
		j.wantText(j.diff(script("a", "10")).String(), "partial: its filters have changed")
		j.add("a", Order{4, "x", 5, at(4)})
		j.want("3", script("a", "10"))

		// The filter stores its rows, so the results that follow it are rebuilt.
		j.want("3 rows", strings.Replace(script("a", "10"), "count(*)::text", "sum(1) || ' rows'", 1))
	})
}
