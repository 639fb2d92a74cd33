package sqlanswers

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/spill"
)

// largeViews has several batches of rows, with NULLs, repeated keys, mixed scales, and numbers near the limits of a word.
const largeViews = `
CREATE VIEW big AS SELECT i, nullif(i * 7919 % 1500, 3) AS k, (i % 7)::int AS small, nullif('t' || i * 31 % 900, 't5') AS s,
	nullif((i * 37 % 1000 - 500) * 0.25, 0) AS price, CASE WHEN i % 3 = 0 THEN (i % 50) * 0.10 ELSE i % 5 END AS mixed,
	(i % 64 - 32)::float8 / 8 AS f, 9223372036854775807 - i AS huge, (i % 40) * INTERVAL '18 hours' AS span
	FROM generate_series(1, 5000) g (i);
CREATE VIEW few AS SELECT j, nullif(j * 13 % 400, 7) AS k, 't' || j AS s, j * 0.5 AS price FROM generate_series(1, 700) g (j);
`

// The operators on batches must have the answers of the stored plans, with any budget and any number of tasks.
func TestOperatorsOnBatchesEqualStoredPlans(t *testing.T) {
	for name, sql := range map[string]string{
		"few groups":      "SELECT small, count(*), count(s), sum(price), avg(mixed), sum(f), sum(huge), min(s), max(price), min(mixed), max(span) FROM big GROUP BY 1",
		"many groups":     "SELECT k, s, count(*), sum(price * (1 - mixed)), max(i), stddev(i) FROM big GROUP BY 1, 2",
		"spelled keys":    "SELECT mixed, span, f, count(*) FROM big GROUP BY 1, 2, 3",
		"no groups":       "SELECT count(*), sum(price), count(DISTINCT s) FROM big WHERE i < 0",
		"grouping sets":   "SELECT small, k % 3, sum(i), count(DISTINCT s) FROM big GROUP BY CUBE (1, 2)",
		"distinct":        "SELECT k % 11, count(*), count(DISTINCT s), sum(DISTINCT small), count(DISTINCT mixed), avg(DISTINCT small), min(s) FROM big GROUP BY 1",
		"only distinct":   "SELECT k, count(DISTINCT s) FROM big GROUP BY 1",
		"collections":     "SELECT k % 200, string_agg(s, ','), array_agg(small ORDER BY f), median(f), count(DISTINCT s) FROM big GROUP BY 1",
		"kernels":         "SELECT i, price * price - i, price + mixed, f * f - f, price < mixed, price >= small, s = 't7', f <= 0, huge - i, huge::numeric * price FROM (SELECT DISTINCT * FROM big)",
		"truncation":      "SELECT t, date_trunc('minute', t), date_trunc('DAYS', t::timestamptz), date_trunc('week', t), date_trunc('month', t), date_trunc('hour', t::date) FROM (SELECT DISTINCT TIMESTAMP '1969-12-31' + k * INTERVAL '97 seconds' AS t FROM big)",
		"time zones":      "SET TIME ZONE 'Asia/Kolkata'; SELECT t::timestamptz, date_trunc('hour', t::timestamptz)::timestamp, t::date::timestamptz FROM (SELECT DISTINCT TIMESTAMP '2024-01-01' + span AS t FROM big)",
		"guarded":         "SELECT i, CASE WHEN small = 0 THEN -1 WHEN s < 't3' THEN NULL ELSE 100 / small END, small <> 0 AND k / small > 9 OR price > 0, coalesce(k, 1 / (k - 4)) FROM (SELECT DISTINCT * FROM big) WHERE k <> 4 OR k IS NULL",
		"inner join":      "SELECT i, j FROM big JOIN few USING (k) WHERE big.price < few.price",
		"left join":       "SELECT i, j, few.s FROM big LEFT JOIN few ON big.k = few.k AND (i + j) % 3 = 0",
		"right join":      "SELECT i, j, big.s FROM big RIGHT JOIN few ON big.k = few.k AND (i + j) % 3 = 0",
		"full join":       "SELECT i, j FROM big FULL JOIN few ON big.s = few.s AND big.k = few.k",
		"numeric keys":    "SELECT i, j FROM big JOIN few ON big.mixed = few.price",
		"null keys":       "SELECT i, j FROM big JOIN few ON big.k IS NOT DISTINCT FROM few.k",
		"semi joins":      "SELECT j FROM few WHERE k IN (SELECT k FROM big) AND EXISTS (SELECT 1 FROM big WHERE big.s = few.s AND i > 7 * j)",
		"anti joins":      "SELECT i FROM big WHERE NOT EXISTS (SELECT 1 FROM few WHERE few.k = big.k) AND NOT EXISTS (SELECT 1 FROM few WHERE few.s = big.s AND j > small * 100)",
		"range join":      "SELECT a.j, b.j FROM few a LEFT JOIN few b ON b.k BETWEEN a.k AND a.k + 2",
		"keyed range":     "SELECT small, count(*), sum(j) FROM big JOIN few ON small = j % 7 AND few.price < big.price GROUP BY 1",
		"guarded range":   "SELECT a.j, b.j FROM few a LEFT JOIN few b ON a.k % 50 > 0 AND b.j BETWEEN 100 / (a.k % 50) AND 100 / (a.k % 50) + 1",
		"scalar subquery": "SELECT i FROM big WHERE price > (SELECT avg(price) FROM few) - 60",
		"top":             "SELECT i, s FROM big ORDER BY price DESC, s LIMIT 20",
		"top of a tie":    "SELECT i FROM big ORDER BY small LIMIT 900",
		"top per group":   "SELECT DISTINCT ON (small, f) small, f, i FROM big ORDER BY small, f, s DESC",
		"partitions":      "SELECT i, lag(s) OVER w, sum(price) OVER w, lead(i) OVER w FROM big WINDOW w AS (PARTITION BY k ORDER BY span)",
		"one partition":   "SELECT i, rank() OVER w, sum(i) OVER w, sum(i) OVER (w ROWS 3 PRECEDING), lag(i, 2) OVER w FROM big WINDOW w AS (ORDER BY mixed DESC, small)",
		"looking ahead":   "SELECT i, lead(s, 1500) OVER w, ntile(7) OVER w, cume_dist() OVER w, sum(i) OVER (w ROWS BETWEEN 900 PRECEDING AND 700 FOLLOWING), nth_value(i, 600) OVER w, sum(price) OVER () FROM big WINDOW w AS (ORDER BY mixed, i)",
		"many peers":      "SELECT i, rank() OVER w, sum(i) OVER w, lag(s, 600) OVER w, max(k) OVER (w ROWS 40 PRECEDING) FROM big WINDOW w AS (ORDER BY least(i, 2300))",
		"long partitions": "SELECT i, count(*) OVER w, lead(i) OVER w FROM big WINDOW w AS (PARTITION BY i % 2 = 0 AND i > 10, i < 20)",
		"percentiles":     "SELECT median(i), percentile_cont(0.37) WITHIN GROUP (ORDER BY price DESC), percentile_disc(1) WITHIN GROUP (ORDER BY s), percentile_disc(0) WITHIN GROUP (ORDER BY span), mode() WITHIN GROUP (ORDER BY k), median(DISTINCT k), count(*) FROM big",
		"large groups":    "SELECT i % 3, median(f), percentile_disc(0.6) WITHIN GROUP (ORDER BY mixed)::text, mode() WITHIN GROUP (ORDER BY mixed DESC)::text, median(i) FILTER (WHERE i % 3 = 1), count(DISTINCT s), any_value(s) FROM big GROUP BY 1",
		"one key":         "SELECT i, j FROM big FULL JOIN few ON least(small, 1) = least(j % 9, 1) AND i * 3 = j * j - small",
		"few keys":        "SELECT a.j, b.j FROM few a FULL JOIN (SELECT * FROM few WHERE j > 50) b ON a.j % 2 = b.j % 2 AND a.k + b.k = 700",
		"no key, semi":    "SELECT j FROM few a WHERE EXISTS (SELECT 1 FROM few b WHERE b.k > a.k + 300) AND NOT EXISTS (SELECT 1 FROM few b WHERE b.k + a.k = 777)",
		"no key, large":   "SELECT i FROM big WHERE NOT EXISTS (SELECT 1 FROM few WHERE j * 7 BETWEEN i AND i + 3)",
		"skipped groups":  "SET on_error = 'skip'; SELECT k, sum(100 / small), 10 / (count(*) - 3), count(DISTINCT 6 / (small - 1)) FROM big GROUP BY 1",
		"skipped joins":   "SET on_error = 'skip'; SELECT i, j, 5 / (j % 5) FROM (SELECT i, k / small AS k FROM big) b LEFT JOIN few USING (k) ORDER BY 7 / (i % 9), i, j",
		"skipped windows": "SET on_error = 'skip'; SELECT i, 9 / lag(small) OVER (PARTITION BY k ORDER BY 50 / (i % 11), i) FROM big",
		"union":           "SELECT k, count(*) FROM (SELECT k FROM big UNION ALL SELECT few.k FROM few JOIN big USING (s)) GROUP BY 1",
	} {
		t.Run(name, func(t *testing.T) {
			want, err := answerIn(script.New(), largeViews+sql, 1)
			if err != nil {
				t.Fatal(err)
			}
			for tasks, budget := range map[int]int64{1: 0, 2: 64 << 10, 3: tinyBudget} {
				s := script.New()
				s.Transient = true
				s.Memory = spill.NewMemory(budget)
				got, err := answerIn(s, largeViews+sql, tasks)
				if err != nil || got != want {
					t.Errorf("with a budget of %d bytes: error %v\ngot:\n%.500s\nwant:\n%.500s", budget, err, got, want)
				}
				if budget == 0 && s.Memory.Spilled() > 0 {
					t.Errorf("%d bytes were spilled with the default budget", s.Memory.Spilled())
				}
				if budget == tinyBudget && strings.HasPrefix(name, "skipped") && s.Memory.Spilled() == 0 {
					t.Error("nothing was spilled")
				}
				if err := s.Memory.Close(); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// A kernel leaves an overflow to the function of its operator, which has the error.
func TestOverflowsInBatchesAreErrors(t *testing.T) {
	for _, e := range []string{"huge + i + 1", "-huge - i - 2", "huge * 2", "small * 1000000000", "f * 1e308::float8"} {
		sql := largeViews + "SELECT " + e + " FROM (SELECT DISTINCT * FROM big)"
		s := script.New()
		s.Transient = true
		_, err := answerIn(s, sql, 1)
		if err == nil || !strings.Contains(err.Error(), "out of range") {
			t.Errorf("%s: got the error %v, want one about the range", e, err)
		}
	}
}

// As in PostgreSQL, only an infinite argument makes an aggregate infinite.
func TestFloatingPointAggregatesDoNotOverflow(t *testing.T) {
	const large = " FROM (VALUES (1e308::float8, 3e38::real), (1.5e308, 3e38)) v (f, r)"
	for _, isTransient := range []bool{false, true} {
		answer := func(sql string) (string, error) {
			s := script.New()
			s.Transient = isTransient
			return answerIn(s, sql, 2)
		}
		for _, e := range []string{"sum(f)", "avg(f)", "sum(-f)", "sum(DISTINCT f)", "sum(r)", "sum(f) OVER (ORDER BY f)", "var_pop(f)", "corr(f, f)"} {
			got, err := answer("SELECT " + e + large)
			if err == nil || !strings.Contains(err.Error(), "out of range") {
				t.Errorf("%s: got %s and the error %v, want an error about the range", e, got, err)
			}
		}
		for _, condition := range []string{
			"sum(f * 'Infinity'::float8) = 'Infinity'", "sum(f::numeric) > 2e308", "sum(r::float8) > 5e38", "var_pop(least(f, 1e300::float8)) = 0",
		} {
			got, err := answer("SELECT CASE WHEN " + condition + " THEN 'correct' END" + large)
			if err != nil || !strings.Contains(got, "correct") {
				t.Errorf("%s: got %s and the error %v", condition, got, err)
			}
		}
	}
}
