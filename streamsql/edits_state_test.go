package streamsql_test

import (
	"strings"
	"testing"
)

func TestARebuildMayDivideByTheCountOfANewTable(t *testing.T) {
	j := newScriptJob(t)
	j.tables += "CREATE TABLE u (id bigint PRIMARY KEY, shop text, cents bigint, at timestamptz) WITH (connector = 'log');"
	j.add("t", Order{1, "x", 10, at(1)})
	j.add("u", Order{1, "x", 0, at(1)}, Order{2, "x", 0, at(1)})
	j.want("10", insert("SELECT max(cents)::text FROM t GROUP BY shop"))
	j.want("5", insert("SELECT (max(t.cents) / count(u.id))::text FROM t LEFT JOIN u USING (shop) GROUP BY shop"))
}

func TestAnEditedTemporalJoinKeepsItsVersions(t *testing.T) {
	j := newScriptJob(t)
	j.add("t", Order{1, "x", 1, at(1)}, Order{1, "y", 1, at(35)}, Order{9, "", 1, at(100)})
	j.add("a", Order{1, "first", 0, at(10)}, Order{1, "waits", 0, at(20)})
	j.want("other: 1 x", asOfJoin)

	edited := strings.Replace(asOfJoin, "a.id ||", "a.shop ||", 1)
	j.refuses(edited, "only the events that still wait", "-allow-dropped-state")
	j.checkpoints.AllowDropped = true
	j.add("a", Order{1, "p", 0, at(30)}, Order{1, "q", 0, at(40)})
	j.want("other: 1 x; other: p x", edited)

	j.checkpoints.AllowDropped = false
	j.add("a", Order{1, "r", 0, at(50)})
	j.want("other: 1 x; other: p x; other: q y", edited)
}

func TestRejectedRowsBlockOnlyTheEditsThatChangeThem(t *testing.T) {
	script := func(query string) string {
		return "CREATE TABLE rejected WITH (connector = 'rejected-rows'); SET on_error = 'skip';" +
			"CREATE MATERIALIZED VIEW v AS SELECT sum(10 / cents) FROM a;" + insert(query) + "; INSERT INTO other SELECT count(*)::text FROM rejected"
	}
	const byShop = "SELECT (100 / sum(cents)::int)::text FROM t GROUP BY shop"
	where := func(condition string) string {
		return script(strings.Replace(byShop, "GROUP", "WHERE "+condition+" GROUP", 1))
	}
	j := newScriptJob(t)
	j.add("a", Order{1, "", 0, at(1)})
	j.add("t", Order{1, "x", 5, at(1)}, Order{2, "x", 5, at(1)}, Order{3, "y", 0, at(1)})
	j.want("10; other: 2", script(byShop))
	j.want("20; other: 2", where("id > 1"))
	if err := j.run(anyResult, where("id < 3")); err == nil || !strings.Contains(err.Error(), `-allow-partial "other"`) {
		t.Fatalf("the error is %v", err)
	}

	j.add("t", Order{3, "y", 2, at(2)})
	j.want("20; 50; other: 1", where("id > 1"))
	j.want("2; other: 1", script("SELECT min(t.cents)::text FROM t JOIN t u USING (id)"))
	j.want("2; 5; 5; other: 1", script("SELECT cents::text FROM t"))
}

func countWhere(from, condition, alias string) string {
	return "(SELECT shop, count(*) AS n FROM " + from + " WHERE " + condition + " GROUP BY shop) " + alias
}

func joinSides(first string, others ...string) string {
	return insert("SELECT x.n || ' ' || y.n FROM " + first + " JOIN " + strings.Join(others, " USING (shop) JOIN ") + " USING (shop)")
}

func TestRotatedSidesOfAJoinKeepTheirState(t *testing.T) {
	x, y, z := countWhere("a", "cents > 0", "x"), countWhere("a", "cents > 10", "y"), countWhere("a", "cents > 26", "z")
	j := newCountingJob(t)
	j.add("a", Order{3, "x", 30, at(3)})
	j.want("3 2", joinSides(x, y, z)+" WHERE z.n = 1")
	j.add("a", Order{4, "x", 1, at(4)})
	j.want("4 2", joinSides(y, z, x)+" WHERE z.n = 1")
}

func TestSidesWhoseStateCannotFollowAreRefused(t *testing.T) {
	x, y := countWhere("a", "cents > 0", "x"), countWhere("a", "cents > 10", "y")
	swap := func(x, y string) [2]string { return [2]string{joinSides(x, y), joinSides(y, x)} }
	for name, versions := range map[string][2]string{
		"a new first side": {joinSides(x, y), joinSides(countWhere("a", "id > 0", "z"), x, y) + " WHERE z.n > 0"},
		"an edited filter": {joinSides(x, y), joinSides(countWhere("a", "cents > 11", "y"), x)},
		"generators":       swap(countWhere("a, generate_series(1, 1)", "id > 0", "x"), countWhere("a, generate_series(2, id)", "id > 0", "y")),
		"filters on keys":  swap(countWhere("a", "shop > 'a'", "x"), countWhere("a", "shop > 'b' AND cents > 10", "y")),
	} {
		t.Run(name, func(t *testing.T) {
			j := newCountingJob(t)
			j.want("2 1", versions[0])
			j.refuses(versions[1], "restore their order")
			j.want("2 1", versions[0])
		})
	}
}

func TestSwappedSidesThatReadJoinsKeepTheirResults(t *testing.T) {
	const joined = "(SELECT a.shop, a.cents FROM a JOIN b ON a.at >= b.at AND a.id / 9 = b.id / 9) s"
	x, y := countWhere(joined, "cents > 0", "x"), countWhere(joined, "cents > 10", "y")
	j := newCountingJob(t)
	j.want("2 1", joinSides(x, y))
	j.add("a", Order{3, "x", 1, at(3)})
	j.want("3 1", joinSides(y, x))
}
