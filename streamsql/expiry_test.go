package streamsql_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/state/inspect"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// expiryTables extends scriptTables. The view s omits the rows that only advance the watermark.
const expiryTables = `
CREATE TABLE keyed (line text PRIMARY KEY) WITH (connector = 'keyed');
CREATE VIEW s AS SELECT * FROM a WHERE id >= 0;
CREATE VIEW hourly AS SELECT shop, window_start AS w, sum(cents) AS n FROM TUMBLE(s, at, '1 hour') GROUP BY shop, window_start;
CREATE VIEW peaks AS SELECT shop, window_start AS w, max(cents) AS n FROM TUMBLE(s, at, '1 hour') WHERE cents > 4 GROUP BY shop, window_start;
CREATE VIEW daily AS SELECT window_start AS w, count(*) AS n FROM TUMBLE(s, at, 'day') GROUP BY window_start;
CREATE VIEW sliding AS SELECT shop, window_end AS w, count(*) AS n FROM HOP(s, at, '2 hours', '3 hours') GROUP BY shop, window_end;
CREATE VIEW visits AS SELECT shop, window_end AS w, count(*) AS n FROM SESSION(s, at, '40 min') GROUP BY shop, window_end;
`

const (
	early = " EMIT AFTER DELAY '1 ms'"
	late  = " ALLOW LATENESS '5 hours'"

	topOfWindows   = "SELECT concat(shop, w, n) FROM hourly QUALIFY row_number() OVER (PARTITION BY w ORDER BY n DESC, shop) = 1"
	unionOfWindows = "SELECT concat(shop, w, n) FROM hourly UNION ALL SELECT concat(w, n) FROM daily"
)

// keyedConnector has a sink that stores its rows by key, like that of a database.
func (j *scriptJob) keyedConnector(s *script.Session) {
	s.Connectors["keyed"] = &script.Connector{Name: "keyed", StoresByKey: true, Write: func(_ *script.Table, out script.Output) error {
		rows := out.Rows
		if out.Updating {
			rows = transforms.LatestRow(rows, model.Name("by key"))
		}
		j.collect(transforms.Map(rows, func(row plan.Pair) Line { return row.Value.Get(0).S }, model.Name("lines")))
		return nil
	}}
}

func newExpiryJob(t *testing.T, settings, query string) *scriptJob {
	j := newScriptJob(t)
	j.setQuery(settings, query)
	return j
}

func (j *scriptJob) setQuery(settings, query string) {
	j.tables = scriptTables + expiryTables + settings + "INSERT INTO keyed " + query
	j.program = func(p *model.Pipeline) { streamsql.Script(p, j.tables, j.connector, j.keyedConnector) }
}

func (j *scriptJob) mustRun() {
	j.Helper()
	if err := j.run(anyResult, ""); err != nil {
		j.Fatal(err)
	}
}

// storedKeys counts the keys of all transforms in the last checkpoint, once for each window.
func (j *scriptJob) storedKeys() (keys int) {
	j.Helper()
	c, err := inspect.Open(j.checkpoints.Dir)
	if err != nil {
		j.Fatal(err)
	}
	defer c.Close()
	for _, s := range c.States {
		err := s.Export(func(r *inspect.Record) error {
			if r.Key != nil {
				keys++
			}
			return nil
		})
		if err != nil {
			j.Fatal(err)
		}
	}
	return keys
}

const historyDays = 60

// history returns orders in the first four hours of each day, at two new shops per day. Times repeat, and are often exactly an
// hour apart. Unless isOrdered is set, many orders are late.
func history(isOrdered bool) (orders []Order) {
	const step, ordersPerDay = 30 * 60, 8
	random := rand.New(rand.NewPCG(1, 2))
	for d := range historyDays {
		steps := 0
		for range ordersPerDay {
			steps += random.IntN(2)
			if !isOrdered {
				steps = random.IntN(ordersPerDay)
			}
			orders = append(orders, Order{len(orders), fmt.Sprint(d, "-", random.IntN(2), " "), random.IntN(10), at(d*day + steps*step)})
		}
	}
	return orders
}

// The stored keys after a long history must agree with EXPLAIN, and the result must be that of a bounded run, which releases
// nothing early.
func TestStateIsBoundedAsExplainClaims(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it runs many jobs")
	over := func(call, frame string) string {
		return "SELECT concat(id, ' ', " + call + " OVER (PARTITION BY shop ORDER BY at " + frame + ")) FROM s"
	}
	deduplicated := func(columns, condition string) string {
		return "SELECT concat(" + columns + ") FROM s WINDOW w AS (PARTITION BY shop ORDER BY at) QUALIFY " + condition
	}
	const isFirst = "lag(at) OVER w IS NULL OR lag(at) OVER w < at - INTERVAL '30 min'"
	const byWatermark, perKey, unbounded = "bounded by the watermark", "one entry per key", "UNBOUNDED"
	const allowed = "SET allow_unbounded_state = true;"
	const latest = "SET plan_version = 4;"

	type testCase struct{ claim, settings, query string }
	cases := []testCase{
		{byWatermark, "", over("count(*)", "RANGE INTERVAL '1' HOUR PRECEDING")},
		{byWatermark, "", over("avg(cents / 7.0)", "RANGE BETWEEN '1 hour' PRECEDING AND '30 min' PRECEDING")},
		{byWatermark, "", over("first_value(at)", "RANGE '1 month' PRECEDING")},
		{byWatermark, "SET timezone = 'Europe/Berlin';", over("max(cents)", "RANGE '1 day' PRECEDING")},
		{byWatermark, "", over("sum(cents)", "RANGE CURRENT ROW")},
		{byWatermark, "", "SELECT concat(shop, at) FROM s QUALIFY row_number() OVER (PARTITION BY shop, at ORDER BY at) = 1"},
		{byWatermark, "", deduplicated("shop, at", isFirst)},
		{byWatermark, "", deduplicated("shop, at", "coalesce(lag(at) OVER w <= at - INTERVAL '30 min', true)")},
		{byWatermark, "", "SELECT concat(shop, at) FROM (SELECT *, lag(at) OVER (PARTITION BY shop ORDER BY at) p FROM s) WHERE p IS NULL OR p < at - INTERVAL '30 min'"},
		{byWatermark, "", "SELECT concat(x.id, ' ', y.id) FROM s x JOIN s y ON x.shop = y.shop AND x.at BETWEEN y.at AND y.at + INTERVAL '1 hour'"},
		{byWatermark, "", topOfWindows},
		{byWatermark, "", "SELECT concat(shop, w, n) FROM visits" + late},
		{byWatermark, latest, unionOfWindows + late},
		{byWatermark, latest, "SELECT concat(shop, w, n) FROM visits UNION ALL SELECT concat(w, n) FROM daily" + early + late},
		{byWatermark, latest + allowed, topOfWindows + early},
		{perKey, "", over("count(*)", "")},
		{perKey, "", over("rank()", "RANGE '1 hour' PRECEDING")},
		{perKey, "", over("count(*)", "ROWS 1 PRECEDING")},
		{perKey, "", deduplicated("shop, at, lag(at) OVER w", isFirst)},
		{perKey, "", deduplicated("shop, at", "lag(at) OVER w < at - INTERVAL '30 min'")},
		{perKey, "", deduplicated("shop, at", "("+isFirst+") AND lag(at) OVER w IS NOT NULL")},
		{perKey, "", "SELECT concat(shop, max(n)) FROM hourly GROUP BY shop"},
		{unbounded, "", unionOfWindows + late},
		{unbounded, latest, "SELECT concat(shop, w, n) FROM hourly UNION ALL SELECT concat(id) FROM s" + late},
		{unbounded, allowed, topOfWindows + late},
	}
	for _, query := range []string{
		topOfWindows,
		strings.Replace(topOfWindows, "hourly", "sliding", 1),
		strings.Replace(topOfWindows, "hourly", "visits", 1),
		"SELECT concat(shop, w, rank() OVER (PARTITION BY w ORDER BY n)) FROM hourly WHERE n % 3 > 0",
		"SELECT concat(w, min(n), count(DISTINCT n)) FROM (SELECT * FROM hourly UNION ALL SELECT * FROM peaks) GROUP BY w",
		"SELECT concat(window_start, sum(n)) FROM TUMBLE(hourly, w, '2 hours') WHERE n < 9 GROUP BY window_start",
		"SELECT concat(window_start, max(n)) FROM HOP(hourly, w, '1 hour', '3 hours') GROUP BY window_start",
		"SELECT concat(shop, w, h.n, p.n) FROM hourly h FULL JOIN peaks p USING (shop, w)",
		"SELECT concat(h.shop, h.w, p.shop) FROM hourly h LEFT JOIN peaks p ON h.w = p.w AND h.n / p.n = 1",
		"SELECT concat(shop, w) FROM hourly JOIN (SELECT w, max(n) AS n FROM hourly GROUP BY w) USING (w, n)",
		"SELECT concat(shop, w) FROM hourly h WHERE NOT EXISTS (SELECT 1 FROM peaks p WHERE p.w = h.w AND p.n > h.n)",
	} {
		for _, clause := range []string{early, late, early + late} {
			cases = append(cases, testCase{byWatermark, "", query + clause})
		}
	}

	for i, c := range cases {
		if i%thorough.Size(3, 1) != 0 {
			continue
		}
		t.Run(c.settings+c.query, func(t *testing.T) {
			orders := history(!strings.Contains(c.query, late))
			j := newExpiryJob(t, c.settings, c.query)
			half := len(orders)/2 + 3
			j.add("a", orders[:half]...)
			j.mustRun()
			j.add("a", orders[half:]...)
			j.add("a", Order{ID: -1, At: at(365 * day)})
			j.mustRun()

			reference := newExpiryJob(t, c.settings, c.query)
			reference.bounded = true
			reference.checkpoints.Dir = ""
			reference.add("a", orders...)
			reference.mustRun()
			if got, want := j.result(), reference.result(); got != want || want == "" {
				t.Errorf("got  %s\nwant %s", got, want)
			}

			text, err := streamsql.Explain(j.tables, j.connector, j.keyedConnector)
			claim := byWatermark
			for _, weaker := range []string{perKey, unbounded} {
				if strings.Contains(text, weaker) {
					claim = weaker
				}
			}

			// An operator and the sink may each have an entry for each shop.
			keys := j.storedKeys()
			holds := map[string]bool{byWatermark: keys == 0, perKey: keys > 0 && keys <= 4*historyDays, unbounded: keys > historyDays}
			if err != nil || claim != c.claim || !holds[claim] {
				t.Errorf("want state that is %s, got %d keys, error %v and the plan:\n%s", c.claim, keys, err, text)
			}
		})
	}
}

func TestATopOfWindowsFollowsEarlyAndLateResults(t *testing.T) {
	var p model.Pipeline
	orders := streamtest.NewStream[Order](&p)
	add(orders, Order{1, "a", 10, at(1)})
	add(orders.Elapse(6*time.Second).Elapse(6*time.Second), Order{2, "b", 20, at(2)})
	add(orders.Watermark(at(119)), Order{3, "a", 400, at(3)})
	add(orders.Watermark(at(120)), Order{4, "b", 5000, at(4)})
	const sql = perMinute + " QUALIFY row_number() OVER (PARTITION BY window_start ORDER BY sum(cents) DESC) = 1 EMIT AFTER DELAY '5 s' ALLOW LATENESS '1 min'"
	best := streamsql.Query[Line](&p, "q", sql, stream("orders", orders.End()))
	type change = transforms.Change[Line]
	streamtest.Collect(t, transforms.Changes(best)).Want(t, change{Kind: transforms.Insert, New: "a 10"},
		change{Kind: transforms.Update, Old: "a 10", New: "b 20"}, change{Kind: transforms.Update, Old: "b 20", New: "a 410"})
	streamtest.Run(t, &p)
}

// An open window has results that the edited query could not retract.
func TestEditsAboveEarlyAndLateResultsAreRefusedOrReported(t *testing.T) {
	const inner = "SELECT concat(shop, n) FROM (SELECT * FROM hourly" + late + ") WHERE n > 0 QUALIFY row_number() OVER (PARTITION BY w ORDER BY n DESC) = 1"
	for _, edit := range [][3]string{
		{topOfWindows + late, "= 1", "<= 2"},
		{topOfWindows + late, "(shop,", "(upper(shop),"},
		{inner, "= 1", "<= 2"},
		{inner, "n > 0", "n > 15"},
		{inner, "(shop,", "(upper(shop),"},
	} {
		j := newExpiryJob(t, "", edit[0])
		j.add("a", Order{1, "x", 10, at(1)}, Order{-1, "", 0, at(7200)})
		j.mustRun()
		j.setQuery("", strings.Replace(edit[0], edit[1], edit[2], 1))
		err := j.run(anyResult, "")
		if !strings.Contains(fmt.Sprint(err), "-allow-dropped-state") && !strings.Contains(j.log.String(), "partial=") {
			t.Errorf("%q: got error %v\n%s", edit, err, &j.log)
		}
	}
}

func TestAnotherPlanVersionStillCorrectsOpenWindows(t *testing.T) {
	const query = "SELECT concat('sum ', n) FROM hourly UNION ALL SELECT concat('max ', n) FROM peaks" + late
	j := newExpiryJob(t, "", query)
	j.add("a", Order{1, "x", 10, at(1)}, Order{-1, "", 0, at(7200)})
	j.want("max 10; sum 10", "")

	j.setQuery("SET plan_version = 4;", query)
	j.add("a", Order{2, "x", 20, at(2)})
	j.want("max 20; sum 30", "")

	// The stored rows become a table again, so the upgrade repeats them. A sink of upserts would not count them twice.
	clear(j.rows)
	j.setQuery("", query)
	j.add("a", Order{3, "x", 30, at(3)})
	j.want("max 30; sum 60", "")
}

func TestAnotherPlanForATopOfWindowsIsRefused(t *testing.T) {
	const allowed = "SET allow_unbounded_state = true;"
	for _, settings := range [][2]string{{"", allowed}, {allowed, allowed + "SET plan_version = 4;"}} {
		j := newExpiryJob(t, settings[0], topOfWindows+late)
		j.add("a", Order{1, "x", 10, at(1)}, Order{-1, "", 0, at(7200)})
		j.mustRun()
		j.setQuery(settings[1], topOfWindows+late)
		if err := j.run(anyResult, ""); !strings.Contains(fmt.Sprint(err), "-allow-dropped-state") {
			t.Errorf("%q: got error %v", settings, err)
		}
	}
}

// testdata/expiry has checkpoints of these queries. That of "frames" has no timers. Every later version must continue from
// them, so never write them again.
func TestStoredStateThatExpiresOpens(t *testing.T) {
	const frames = "SELECT sum(cents) OVER (PARTITION BY shop ORDER BY at RANGE '1 hour' PRECEDING) FROM orders"
	const top = perMinute + " QUALIFY row_number() OVER (PARTITION BY window_start ORDER BY sum(cents) DESC) = 1 ALLOW LATENESS '1 hour'"
	for sample, c := range map[string]struct{ sql, emitted, want string }{
		"frames": {frames, "10", "10; 30; 70"},
		"timers": {frames, "10", "10; 30; 70"},
		"top":    {"SET plan_version = 4;" + top, "a 10", "a 60; b 15"},
	} {
		j := newJob(t)
		j.orders = []Order{{1, "a", 10, at(1)}, {2, "a", 20, at(61)}}
		j.rows = map[Line]int{c.emitted: 1}
		if err := os.CopyFS(j.checkpoints.Dir, os.DirFS("testdata/expiry/"+sample)); err != nil {
			t.Fatal(err)
		}
		j.want(t, c.want, c.sql, Order{3, "b", 15, at(2)}, Order{4, "a", 40, at(62)}, Order{5, "a", 0, at(day)})
	}
}
