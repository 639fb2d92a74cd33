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
	"github.com/millrace/millrace/transforms"
)

func TestTheWatermarkClosesTheWindowsOfGroupingSets(t *testing.T) {
	var p model.Pipeline
	orders := streamtest.NewStream[Order](&p)
	add(orders, Order{1, "a", 10, at(50)}, Order{2, "a", 1, at(70)}, Order{3, "b", 20, at(5)})
	add(orders.Watermark(at(60)), Order{4, "a", 400, at(30)})
	totals := streamsql.Query[Line](&p, "totals", `
		SELECT coalesce(shop, 'all') || ' ' || sum(cents) FROM TUMBLE(orders, at, INTERVAL '1' MINUTE)
		GROUP BY window_start, ROLLUP (shop) EMIT ON WINDOW CLOSE`, stream("orders", orders.End()))
	streamtest.Collect(t, totals).Want(t, "a 10", "b 20", "all 30", "a 1", "all 1")
	streamtest.Run(t, &p)
}

func TestEachGroupingSetHasItsOwnSessions(t *testing.T) {
	var p model.Pipeline
	orders := transforms.Create(&p, Order{1, "a", 0, at(0)}, Order{2, "b", 0, at(8)}, Order{3, "a", 0, at(16)})
	const sql = "SELECT coalesce(shop, 'all') || count(*) FROM SESSION(orders, at, '10 s') GROUP BY window_start, ROLLUP (shop)"
	streamtest.Collect(t, streamsql.Query[Line](&p, "sessions", sql, stream("orders", orders))).Want(t, "a1", "a1", "b1", "all3")
	streamtest.Run(t, &p)
}

func TestEditedGroupingSetsOfATableAreRebuilt(t *testing.T) {
	const totals = "INSERT INTO out SELECT coalesce(shop, 'all') || ' ' || count(*) FROM t GROUP BY "
	j := newScriptJob(t)
	j.add("t", Order{1, "x", 5, at(1)}, Order{2, "y", 5, at(2)})
	j.want("all 2; x 1; y 1", totals+"ROLLUP (shop)")
	j.add("t", Order{3, "x", 5, at(3)})
	j.want("all 3; x 2; y 1", totals+"GROUPING SETS ((), shop)")
	j.want("x 2; y 1", totals+"shop")
	j.want("all 3; x 2; y 1", totals+"ROLLUP (shop)")
	j.add("t", Order{1, "x", -1, at(4)}, Order{2, "y", -1, at(4)}, Order{3, "x", -1, at(4)})
	j.want("all 0", totals+"ROLLUP (shop)")
}

func TestEditedGroupingSetsOfAStreamAreRefused(t *testing.T) {
	const totals = "INSERT INTO out SELECT coalesce(shop, 'all') || ' ' || count(*) FROM a GROUP BY "
	j := newCountingJob(t)
	j.want("all 2; x 2", totals+"ROLLUP (shop)")
	j.add("a", Order{3, "y", 1, at(3)})
	j.want("all 3; x 2; y 1", totals+"CUBE (shop)")
	j.refuses(totals + "GROUPING SETS ((), shop)")
}

func TestALongUnionAll(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it plans hundreds of branches")
	for _, count := range []int{200, 300} {
		// Neighbors that are both NULL take the type of the other branches.
		branches := []string{"SELECT 0 AS n", "SELECT NULL", "SELECT NULL", "SELECT NULL", "SELECT NULL"}
		for len(branches) < count {
			branches = append(branches, "SELECT 1.5")
		}
		var p model.Pipeline
		sql := "SELECT count(*) || ' ' || sum(n) FROM (" + strings.Join(branches, " UNION ALL ") + ")"
		streamtest.Collect(t, streamsql.Query[Line](&p, "union", sql)).Want(t, fmt.Sprint(count, " ", 1.5*float64(count-5)))
		streamtest.Run(t, &p)
	}
}

func TestNowIsTheTimeOfTheOption(t *testing.T) {
	var p model.Pipeline
	const sql = `SET timezone = 'Asia/Tokyo';
		CREATE VIEW v AS SELECT now() AS t;
		SELECT concat_ws(', ', t, current_timestamp, current_date, localtimestamp) FROM v`
	now := streamsql.Now(time.Date(2024, 2, 29, 20, 0, 0, 0, time.UTC))
	streamtest.Collect(t, streamsql.Query[Line](&p, "now", sql, now)).Want(t, "2024-03-01 05:00:00+09, 2024-03-01 05:00:00+09, 2024-03-01, 2024-03-01 05:00:00")
	streamtest.Collect(t, streamsql.Query[Line](&p, "column", "SELECT current_date FROM (SELECT 'own' AS current_date)")).Want(t, "own")
	streamtest.Run(t, &p)
}

func TestNowIsRefusedWhereItWouldStandStill(t *testing.T) {
	for sql, want := range map[string]string{
		"INSERT INTO out SELECT (now() - at)::text FROM a":                                                    "never ends",
		"CREATE VIEW v AS SELECT now() AS n; INSERT INTO out SELECT shop FROM t, v WHERE at > n":              "never ends",
		"CREATE MATERIALIZED VIEW v AS SELECT now() AS n; INSERT INTO out SELECT shop FROM a, v WHERE at > n": "never ends",
		"CREATE TABLE g (id bigint, at AS now()) WITH (connector = 'log')":                                    "not allowed in a generated column",
	} {
		var p model.Pipeline
		j := newScriptJob(t)
		j.unread = map[string]bool{}
		streamsql.Script(&p, scriptTables+sql, j.connector, streamsql.Now(time.Unix(1, 0)))
		if err := p.Err(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", sql, err, want)
		}
	}
}
