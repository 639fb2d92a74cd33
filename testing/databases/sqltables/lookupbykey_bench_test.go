//go:build bench

package sqltables_test

import (
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// BenchmarkLookupsByKey joins a backlog of distinct keys, scattered over a large table, so that none is in the cache.
func BenchmarkLookupsByKey(b *testing.B) {
	const tableRows, backlogRows, budgetMB = 10_000_000, 1_000_000, 64
	d := newPostgres(b)
	d.exec(fmt.Sprintf("CREATE UNLOGGED TABLE prices AS SELECT i AS item, i %% 1000 AS cents FROM generate_series(1, %d) i", tableRows),
		"ALTER TABLE prices ADD PRIMARY KEY (item)",
		fmt.Sprintf("CREATE UNLOGGED TABLE sales AS SELECT n, 1 + n::bigint * 7919 %% %d AS item FROM generate_series(1, %d) n", tableRows, backlogRows),
		"ALTER TABLE sales ADD PRIMARY KEY (n)", "ANALYZE", "CREATE TABLE totals (id int PRIMARY KEY, sales bigint, cents bigint)")
	want := d.text("SELECT count(*) || ' ' || sum(cents) FROM sales JOIN prices USING (item)")()

	start := time.Now()
	job := sqljob.Serve(b, d.table("prices", "item int, cents int", byKey+fmt.Sprint(", lookup_cache_mb = ", budgetMB))+
		d.table("sales", "n int, item int", polledStream)+d.table("totals", "id int PRIMARY KEY, sales bigint, cents bigint", "")+
		"INSERT INTO totals SELECT 1, count(*), sum(cents) FROM sales JOIN prices FOR SYSTEM_TIME AS OF now() USING (item)", b.TempDir())

	metric := func(name string) float64 {
		match := regexp.MustCompile(`"name":"` + name + `","kind":"\w+","value":(\d+)`).FindStringSubmatch(job.Get("/report"))
		if match == nil {
			return 0
		}
		n, _ := strconv.ParseFloat(match[1], 64)
		return n
	}
	peakBytes := 0.0
	for !job.HasEnded() && d.text("SELECT sales FROM totals")() != fmt.Sprint(backlogRows) {
		peakBytes = max(peakBytes, metric("sql_lookup_cache_bytes"))
		time.Sleep(200 * time.Millisecond)
	}
	job.Await(want, d.text("SELECT sales || ' ' || cents FROM totals"))
	b.ReportMetric(backlogRows/time.Since(start).Seconds(), "rows/s")

	queries, uncached := metric("sql_lookup_queries"), metric("sql_lookup_queried_keys")
	_, residentMB := job.ResidentMegabytes()
	b.ReportMetric(queries, "queries")
	b.ReportMetric(100*queries/uncached, "queries/100-uncached-rows")
	b.ReportMetric(peakBytes/(budgetMB<<20), "peak-cache/budget")
	b.ReportMetric(residentMB, "peak-MB")
	if uncached != backlogRows || queries > uncached/100 || peakBytes > budgetMB<<20 {
		b.Errorf("%v queries for %v uncached rows, and a cache of %v bytes", queries, uncached, peakBytes)
	}
}
