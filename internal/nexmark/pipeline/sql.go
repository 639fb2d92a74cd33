package pipeline

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/transforms"
)

// sqlViews and sqlQueries are the benchmark in SQL. Where Flink SQL has the query, the text differs only in dialect.
const sqlViews = `
	CREATE VIEW person AS SELECT id, s1 AS name, s2 AS us_state, t FROM events WHERE kind = 0;
	CREATE VIEW auction AS SELECT id, ref AS seller, s1 AS item, time AS ms, t FROM events WHERE kind = 1;
	CREATE VIEW bid AS SELECT id AS auction, ref AS bidder, price, s1, s2 AS extra, time AS ms, t FROM events WHERE kind = 2;
	CREATE VIEW referred AS SELECT *, channel(price, s1), url(price, s1) FROM bid;
	CREATE VIEW valid AS SELECT a.id, a.seller, b.bidder, b.price, a.ms
		FROM auction a JOIN bid b ON a.id = b.auction AND b.t BETWEEN a.t AND a.t + INTERVAL '0.1' SECOND;
`

const sqlDay = "ms / 86400000 * 86400000"

func byRank(what string) string {
	return strings.ReplaceAll("count(X), count(X) FILTER (WHERE price < 10000), count(X) FILTER (WHERE price >= 10000 AND price < 1000000), count(X) FILTER (WHERE price >= 1000000)", "X", what)
}

// topRows selects from the first n rows of each partition. The row number is in the column place.
func topRows(n int, columns, from, partition, order string) string {
	return fmt.Sprintf("SELECT %s FROM (SELECT *, row_number() OVER (PARTITION BY %s ORDER BY %s) AS place FROM %s) WHERE place <= %d", columns, partition, order, from, n)
}

var (
	sqlTraffic = byRank("*") + ", " + byRank("DISTINCT bidder") + ", " + byRank("DISTINCT auction")
	sqlSales   = topRows(1, "id, seller, bidder, price, ms", "valid", "id", "price DESC, bidder")
)

// Q10 is missing because the file connector has no partition directories, and Q12 because SQL has no processing time.
var sqlQueries = map[nexmark.Query]string{
	nexmark.Q0: "SELECT auction, bidder, price, ms, extra FROM bid",
	nexmark.Q1: "SELECT auction, bidder, price * 908 / 1000, ms, extra FROM bid",
	nexmark.Q2: "SELECT auction, price FROM bid WHERE auction % 123 = 0",
	nexmark.Q3: "SELECT a.id, p.name, p.us_state FROM auction a JOIN person p ON a.seller = p.id WHERE a.id % 5 = 0 AND p.us_state IN ('OR', 'ID', 'CA')",
	nexmark.Q4: "SELECT id % 5, sum(best)::bigint / count(*) FROM (SELECT id, max(price) AS best FROM valid GROUP BY id) GROUP BY 1",
	nexmark.Q5: topRows(1, "bids, auction", `(SELECT auction, count(*) AS bids, window_start
		FROM HOP(bid, t, INTERVAL '2' SECOND, INTERVAL '10' SECOND) GROUP BY auction, window_start)`, "window_start", "bids DESC, auction"),
	nexmark.Q6: "SELECT seller, (sum(price) OVER w)::bigint / count(*) OVER w FROM (" + sqlSales + ") WINDOW w AS (PARTITION BY seller ORDER BY ms, id ROWS 9 PRECEDING)",
	nexmark.Q7: topRows(1, "auction, bidder, price", "TUMBLE(bid, t, INTERVAL '10' SECOND)", "window_start", "price DESC, auction, bidder"),
	nexmark.Q8: `SELECT p.id FROM TUMBLE(person, t, INTERVAL '10' SECOND) p JOIN TUMBLE(auction, t, INTERVAL '10' SECOND) a
		ON p.id = a.seller AND p.window_start = a.window_start`,
	nexmark.Q9:  sqlSales,
	nexmark.Q11: "SELECT bidder, count(*), min(ms), max(ms) + 10000 FROM SESSION(bid, t, INTERVAL '10' SECOND) GROUP BY bidder, window_start",
	nexmark.Q13: fmt.Sprintf("SELECT name, price FROM bid JOIN (SELECT n, 'thing ' || n AS name FROM generate_series(0, %d - 1) n) ON n = auction %% %[1]d", nexmark.Q13Names),
	nexmark.Q14: `SELECT auction, bidder, euros, ms, CASE WHEN h BETWEEN 8 AND 18 THEN 'day' WHEN h <= 6 OR h >= 20 THEN 'night' ELSE 'other' END,
		extra, length(extra) - length(replace(extra, 'c', ''))
		FROM (SELECT *, price * 908 / 1000 AS euros, ms / 3600000 % 24 AS h FROM bid) WHERE euros > 1000000 AND euros < 50000000`,
	nexmark.Q15: "SELECT " + sqlDay + ", " + sqlTraffic + " FROM bid GROUP BY 1",
	nexmark.Q16: "SELECT channel, max(ms) / 60000 * 60000, " + sqlDay + ", " + sqlTraffic + " FROM referred GROUP BY 1, 3",
	nexmark.Q17: "SELECT auction, " + sqlDay + ", " + byRank("*") + ", min(price), max(price), sum(price)::bigint / count(*), sum(price) FROM bid GROUP BY 1, 2",
	nexmark.Q18: topRows(1, "auction, bidder, price, ms", "bid", "bidder, auction", "ms DESC, price DESC"),
	nexmark.Q19: topRows(10, "auction, bidder, price, place", "bid", "auction", "price DESC, bidder"),
	nexmark.Q20: "SELECT b.auction, b.bidder, b.price, a.item FROM bid b JOIN auction a ON b.auction = a.id WHERE a.id % 5 = 0",
	nexmark.Q21: `SELECT * FROM (SELECT auction, bidder, price, channel,
		CASE lower(channel) WHEN 'apple' THEN '0' WHEN 'google' THEN '1' WHEN 'facebook' THEN '2' WHEN 'baidu' THEN '3'
		ELSE substring(url FROM '&channel_id=([^&]*)') END AS channel_id FROM referred) WHERE channel_id IS NOT NULL`,
	nexmark.Q22: "SELECT auction, bidder, price, channel, split_part(url, '/', 4), split_part(url, '/', 5), split_part(url, '/', 6) FROM referred",
}

// periodic lists the queries that update their tables every two seconds, as their Go forms do.
var periodic = []nexmark.Query{nexmark.Q4, nexmark.Q6, nexmark.Q9, nexmark.Q15, nexmark.Q16, nexmark.Q17, nexmark.Q18, nexmark.Q19}

// Streamed is [Generated] as a source that does not declare its end. Over a bounded source, SQL would compute only the
// final results, which is less work than the other forms do.
var Streamed Input = func(p *model.Pipeline, n int64) model.PCollection[nexmark.Event] {
	return transforms.Read(p, unbounded{Events(n)}, model.Name("Events"))
}

type unbounded struct{ source.Source[nexmark.Event] }

func (unbounded) Bounded() bool { return false }

func (u unbounded) Unwrap() any { return u.Source }

// SQLQueries returns the queries that run with [nexmark.Config.SQL].
func SQLQueries() (queries []nexmark.Query) {
	for _, q := range nexmark.AllQueries() {
		if sqlQueries[q] != "" {
			queries = append(queries, q)
		}
	}
	return queries
}

type timedEvent struct {
	nexmark.Event
	T model.Timestamp
}

// addSQLQuery adds q in SQL. Its columns are hashed as by the Go form, by functions that the query calls.
func addSQLQuery(q nexmark.Query, events model.PCollection[nexmark.Event], t *totals) error {
	if sqlQueries[q] == "" {
		return fmt.Errorf("no SQL for query %q", q)
	}
	timed := transforms.FilterMap(events, func(e *nexmark.Event, out *timedEvent) bool {
		out.Event, out.T = *e, model.Timestamp(e.Time*1000)
		return true
	})
	opts := []streamsql.Option{
		streamsql.From("events", timed, streamsql.EventTime("t")), streamsql.AllowUnboundedState(),
		streamsql.Func2("channel", func(price int64, s1 string) string {
			c, _ := nexmark.Referrer(&nexmark.Event{Price: price, S1: s1})
			return c
		}),
		streamsql.Func2("url", func(price int64, s1 string) string {
			_, u := nexmark.Referrer(&nexmark.Event{Price: price, S1: s1})
			return u
		}),
		streamsql.Func2("hash_i", func(row, n int64) int64 { return int64(nexmark.Row(row).Int(n)) }),
		streamsql.Func2("hash_t", func(row int64, s string) int64 { return int64(nexmark.Row(row).Text(s)) }),
	}
	names, hash := "", "0"
	for i, kind := range sqlColumns[q] {
		names, hash = fmt.Sprint(names, ", c", i), fmt.Sprintf("hash_%c(%s, c%d%s)", kind, hash, i, map[rune]string{'i': "::bigint"}[kind])
	}
	query := sqlQueries[q]
	if slices.Contains(periodic, q) && events.Collection().Unbounded {
		query += " EMIT AFTER DELAY INTERVAL '2' SECOND"
	}
	selecting := func(columns string) string {
		return fmt.Sprintf("%s SELECT %s FROM (%s) q(%s)", sqlViews, columns, query, names[2:])
	}
	type summands struct{ A, B int64 }
	sum := func(columns string, add func(*nexmark.Result, *summands)) {
		transforms.Write(streamsql.Query[summands](events.Pipeline(), string(q), selecting(columns), opts...), totalling[summands]{t, add})
	}
	switch q {
	case nexmark.Q1:
		sum("c2 AS a, 0 AS b", func(r *nexmark.Result, s *summands) { r.Count, r.SumPrice = r.Count+1, r.SumPrice+s.A })
	case nexmark.Q5:
		sum("c0 AS a, c1 AS b", func(r *nexmark.Result, s *summands) {
			r.Count, r.SumCount, r.SumAuction = r.Count+1, r.SumCount+s.A, r.SumAuction+s.B
		})
	case nexmark.Q8:
		sum("c0 AS a, 0 AS b", func(r *nexmark.Result, s *summands) { r.Count, r.SumID = r.Count+1, r.SumID+s.A })
	default:
		rows := streamsql.Query[int64](events.Pipeline(), string(q), selecting(hash), opts...)
		addRowsToTotals(t, rows, func(hash int64, _ model.Window) rowChecksum { return checksumOfRow(nexmark.Row(hash)) })
	}
	return nil
}

// sqlColumns has a letter for each column of a result: i for an integer, and t for text.
var sqlColumns = map[nexmark.Query]string{
	nexmark.Q0: "iiiit", nexmark.Q1: "iiiit", nexmark.Q2: "ii", nexmark.Q3: "itt", nexmark.Q4: "ii", nexmark.Q5: "ii", nexmark.Q6: "ii", nexmark.Q7: "iii", nexmark.Q8: "i",
	nexmark.Q9: "iiiii", nexmark.Q11: "iiii", nexmark.Q13: "ti", nexmark.Q14: "iiiitti", nexmark.Q15: "iiiiiiiiiiiii", nexmark.Q16: "tiiiiiiiiiiiiii", nexmark.Q17: "iiiiiiiiii",
	nexmark.Q18: "iiii", nexmark.Q19: "iiii", nexmark.Q20: "iiit", nexmark.Q21: "iiitt", nexmark.Q22: "iiitttt",
}
