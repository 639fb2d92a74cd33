package streamsql_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

func insert(branches ...string) string {
	return "INSERT INTO out " + strings.Join(branches, " UNION ALL ")
}

const (
	countA = "SELECT 'a ' || count(*) FROM a"
	countB = "SELECT 'b ' || count(*) FROM b"
)

// newCountingJob returns a job with two rows in a, and one in b.
func newCountingJob(t *testing.T) *scriptJob {
	j := newScriptJob(t)
	j.add("a", Order{1, "x", 5, at(1)}, Order{2, "x", 25, at(2)})
	j.add("b", Order{1, "y", 7, at(1)})
	return j
}

func TestSwappedBranchesKeepTheirState(t *testing.T) {
	j := newCountingJob(t)
	j.want("a 2; b 1", insert(countA, countB))
	j.add("a", Order{3, "x", 1, at(3)})
	j.want("a 3; b 1", insert(countB, countA))
	j.add("b", Order{2, "y", 1, at(3)})
	j.want("a 3; b 2", insert(countA, countB))
}

func TestBranchesThatDifferInTheirFiltersKeepTheirState(t *testing.T) {
	const big, small = "SELECT 'big ' || count(*) FROM a WHERE cents >= 20", "SELECT 'small ' || count(*) FROM a WHERE cents < 20"
	j := newCountingJob(t)
	j.add("a", Order{3, "x", 1, at(3)})
	j.want("big 1; small 2", insert(big, small))
	j.add("a", Order{4, "x", 1, at(4)})
	j.want("big 1; small 3", insert(small, big))

	// The labels tell the branches apart when both filters change.
	edited := strings.ReplaceAll(insert(big, small), "20", "15")
	j.wantText(j.diff(edited).String(), "count(*) of a in INSERT INTO out", "partial: its filters have changed")
	j.add("a", Order{5, "x", 17, at(5)})
	j.want("big 2; small 3", edited)
}

func TestSwappedSidesOfAJoinKeepTheirState(t *testing.T) {
	const all = "(SELECT shop, count(*) AS n FROM a GROUP BY shop) x"
	const big = "(SELECT shop, count(*) AS n FROM a WHERE cents >= 20 GROUP BY shop) y"
	join := func(left, right string) string {
		return insert("SELECT x.n || ' ' || y.n FROM " + left + " JOIN " + right + " USING (shop)")
	}
	j := newCountingJob(t)
	j.add("a", Order{3, "x", 30, at(3)})
	j.want("3 2", join(all, big))
	j.add("a", Order{4, "x", 1, at(4)})
	j.want("4 2", join(big, all))
	j.add("a", Order{5, "x", 40, at(5)})
	j.want("5 3", join(all, big))
}

func TestANewBranchDoesNotTakeTheStateOfAnother(t *testing.T) {
	j := newCountingJob(t)
	j.want("a 2", insert(countA))
	j.add("a", Order{3, "x", 1, at(3)})
	j.want("a 3; b 1", insert(countB, countA))
}

func TestStateDoesNotMoveToAnotherTable(t *testing.T) {
	const keep = "; INSERT INTO other SELECT shop FROM a WHERE false"
	j := newCountingJob(t)
	j.want("a 2", insert(countA)+keep)
	j.refuses(insert(countB)+keep, "count(*) of a in INSERT INTO out", "-allow-dropped-state")
	j.checkpoints.AllowDropped = true
	j.want("b 1", insert(countB)+keep)
}

func TestAnAmbiguousEditIsRefused(t *testing.T) {
	branch := func(condition string) string { return "SELECT count(*)::text FROM a WHERE " + condition }
	j := newCountingJob(t)
	j.add("a", Order{3, "x", 1, at(3)})
	j.want("1; 2", insert(branch("cents > 20"), branch("cents < 20")))
	edited := insert(branch("cents < 21"), branch("cents > 21"))
	j.refuses(edited, "several parts of the edited statement could continue it", "one branch at a time")

	j.want("1; 2", insert(branch("cents < 21"), branch("cents > 20")))
	j.add("a", Order{4, "x", 1, at(4)})
	j.want("1; 3", edited)
}

func TestAnEditedGeneratedColumnIsNoticed(t *testing.T) {
	const sql = "INSERT INTO out SELECT bucket || ' ' || count(*) FROM a GROUP BY bucket"
	j := newCountingJob(t)
	j.want("0 1; 2 1", sql)
	j.tables = strings.Replace(scriptTables, "cents / 10", "cents / 100", 1)
	j.refuses(sql, "count(*) GROUP BY bucket of a in INSERT INTO out", "the generated column a.bucket has changed", "undo the edit", "a new -state-dir")
	edited := j.tables

	j.tables = scriptTables
	j.want("0 1; 2 1", sql)

	j.tables = edited
	j.checkpoints.Dir = t.TempDir()
	clear(j.rows)
	j.want("0 2", sql)
}

func TestAGeneratedColumnThatIsNotUsedCanBeEdited(t *testing.T) {
	j := newCountingJob(t)
	j.want("a 2", insert(countA))
	j.tables = strings.Replace(scriptTables, "cents / 10", "cents / 100", 1)
	j.add("a", Order{3, "x", 1, at(3)})
	j.want("a 3", insert(countA))
}

func TestAColumnThatBecomesGeneratedIsReported(t *testing.T) {
	const sql = "INSERT INTO out SELECT sum(cents)::text FROM a"
	const note = "the generated column a.cents was added to its input or removed from it"
	j := newCountingJob(t)
	j.want("30", sql)

	// The query is unchanged, but the sum now mixes two units.
	j.tables = strings.Replace(scriptTables, "cents bigint, at timestamptz, bucket AS cents / 10", "euros bigint, at timestamptz, cents AS euros * 100", 1)
	j.wantText(j.diff(sql).String(), "partial: "+note)
	j.add("a", Order{3, "x", 1, at(3)})
	j.want("130", sql)
	j.wantText(j.log.String(), note)

	// The reverse edit mixes them too.
	j.tables = scriptTables
	j.wantText(j.diff(sql).String(), "partial: "+note)
}

func TestAnEditedAggregateReportsItsOpenWindows(t *testing.T) {
	const sum = "INSERT INTO out SELECT coalesce(sum(cents)::text, 'NULL') FROM TUMBLE(a, at, INTERVAL '1' MINUTE) GROUP BY window_start"
	const note = "the new aggregates (max(cents)) are NULL in the open windows that already have rows; the open windows lose the former aggregates (sum(cents))"
	j := newCountingJob(t)
	j.want("", sum)
	edited := strings.Replace(sum, "sum", "max", 1)
	j.wantText(j.diff(edited).String(), note)
	j.add("a", Order{3, "x", 9, at(61)}, Order{4, "x", 1, at(121)})
	j.want("9; NULL", edited)
	j.wantText(j.log.String(), note)
	if plan := j.diff(edited).String(); strings.Contains(plan, "partial") {
		t.Errorf("the plan of the unchanged script is:\n%s", plan)
	}
}

func TestARenamedViewKeepsItsState(t *testing.T) {
	const sql = "CREATE MATERIALIZED VIEW first AS SELECT shop, count(*) AS n FROM a GROUP BY shop; INSERT INTO out SELECT shop || n FROM first"
	j := newCountingJob(t)
	j.want("x2", sql)
	renamed := strings.ReplaceAll(sql, "first", "second")
	if diff := j.diff(renamed); diff.Lost() != nil || strings.Contains(diff.String(), "partial") {
		t.Errorf("the plan is:\n%v", diff)
	}
	j.add("a", Order{3, "x", 1, at(3)})
	j.want("x3", renamed)
}

func TestAQueryKeepsItsStateForAnotherTargetTable(t *testing.T) {
	j := newCountingJob(t)
	j.want("a 2", insert(countA))
	clear(j.rows)
	j.add("a", Order{3, "x", 1, at(3)})
	j.want("other: a 3", "INSERT INTO other "+countA)
}

func TestANewTargetOfARunningStreamIsReported(t *testing.T) {
	const first = "INSERT INTO out SELECT id::text FROM a;"
	const note = "it is new, and does not receive the earlier rows of streams"
	j := newCountingJob(t)
	j.want("1; 2", first)

	// A stream that the job has not read before starts at its beginning, so nothing is missing.
	if plan := j.diff(first + "INSERT INTO other SELECT id::text FROM b").String(); strings.Contains(plan, "partial") {
		t.Errorf("the plan for a new stream is:\n%s", plan)
	}

	// The statement has no state of its own that the plan could mark.
	const second = first + "INSERT INTO other SELECT id::text FROM a"
	j.wantText(j.diff(second).String(), "table other", "partial: "+note)
	j.add("a", Order{3, "x", 1, at(3)})
	j.want("1; 2; 3; other: 3", second)
	j.wantText(j.log.String(), note)
}

func TestValuesThatAreJoinedWithATableCanBeEdited(t *testing.T) {
	sql := func(values, where string) string {
		return insert("SELECT region || ' ' || sum(cents) FROM t JOIN (VALUES " + values + ") v(shop, region) USING (shop) " + where + " GROUP BY region")
	}
	j := newScriptJob(t)
	j.add("t", Order{1, "x", 5, at(1)}, Order{2, "y", 20, at(2)})
	j.want("north 5", sql("('x', 'north')", ""))
	edited := sql("('x', 'south'), ('y', 'south')", "")
	j.wantText(j.diff(edited).String(), "rebuild state   JOIN of t in INSERT INTO out", "from table t")
	j.want("south 25", edited)
	j.add("t", Order{1, "x", 6, at(3)})
	j.want("south 26", edited)
	j.want("south 20", sql("('x', 'south'), ('y', 'south')", "WHERE cents > 10"))
	j.want("north 6", sql("('x', 'north')", ""))
}

func TestSharedValuesAreReadAgainForAllTheirJoins(t *testing.T) {
	const sql = "INSERT INTO out WITH v(shop) AS (VALUES ('x')) SELECT 'id ' || id FROM t JOIN v USING (shop) WHERE id > 0 UNION ALL SELECT 'cents ' || cents FROM t JOIN v USING (shop)"
	j := newScriptJob(t)
	j.add("t", Order{1, "x", 5, at(1)}, Order{2, "x", 20, at(2)})
	j.want("cents 20; cents 5; id 1; id 2", sql)
	j.want("cents 20; cents 5; id 2", strings.Replace(sql, "id > 0", "id > 1", 1))
}

func TestARefusedBoundedEditNamesTheStatement(t *testing.T) {
	const sql = "INSERT INTO out SELECT shop FROM t UNION ALL SELECT 'k'"
	j := newScriptJob(t)
	j.add("t", Order{1, "x", 5, at(1)})
	j.want("k; x", sql)
	edited := strings.Replace(sql, "'k'", "'l'", 1)
	j.refuses(edited, "table out", "has been read already", `-allow-partial "out"`)
	j.checkpoints.AllowPartial = "out"
	j.want("k; x", edited)
}

func TestEditedValuesThatAreJoinedWithAStreamNeedOneFlag(t *testing.T) {
	const sql = "INSERT INTO out SELECT id || r FROM a JOIN (VALUES ('x', 'n')) v(shop, r) USING (shop)"
	j := newScriptJob(t)
	j.add("a", Order{1, "x", 5, at(1)})
	j.want("1n", sql)

	edited := strings.Replace(sql, "'n'", "'s'", 1)
	j.refuses(edited, `-allow-partial "out"`)
	j.checkpoints.AllowPartial = "out"
	j.wantText(j.diff(edited).String(), "partial: ")
	if err := j.run(anyResult, edited); err != nil {
		t.Fatal(err)
	}
}

func TestARemovedBranchOfAStreamIsRefusedWithoutGoTypes(t *testing.T) {
	const sql = "INSERT INTO other SELECT shop FROM a WHERE false; INSERT INTO out SELECT shop FROM t"
	j := newScriptJob(t)
	j.add("t", Order{1, "x", 5, at(1)})
	j.add("a", Order{1, "x", 5, at(1)})
	j.want("a1; x", sql+" UNION ALL SELECT 'a' || id FROM a")
	j.refuses(sql, "table out", "the edited statement cannot correct")
}

func TestAKeyThatDoesNotCoverTheResultIsAWarning(t *testing.T) {
	const sink = "CREATE TABLE s (shop text PRIMARY KEY, n bigint) WITH (connector = 'log'); INSERT INTO s "
	const warning = "rows of the query that differ in (id) can have the same PRIMARY KEY (shop) of s"
	j := newCountingJob(t)
	for query, warns := range map[string]bool{
		"SELECT shop, sum(cents) FROM a GROUP BY shop, id":                                                            true,
		"SELECT shop, sum(cents) FROM a WHERE id = 1 GROUP BY shop, id":                                               false,
		"SELECT shop, sum(cents) FROM a WHERE id > 1 GROUP BY shop, id":                                               true,
		"SELECT shop, cents FROM t":                                                                                   true,
		"SELECT shop, sum(cents) FROM a GROUP BY shop":                                                                false,
		"SELECT shop || id, sum(cents) FROM a GROUP BY shop, id":                                                      false,
		"SELECT shop, cents FROM a":                                                                                   false,
		"SELECT x, n FROM (SELECT id::text AS x, cents AS n FROM t) u":                                                false,
		"SELECT window_end::text, count(*) FROM TUMBLE(a, at, INTERVAL '1' MINUTE) GROUP BY window_start, window_end": false,
	} {
		j.pipeline(insert(countA))
		text, err := streamsql.Explain(scriptTables+sink+query, j.connector)
		if err != nil || strings.Contains(text, "warning") != warns || strings.Contains(text, warning) != warns {
			t.Errorf("%s\ngot error %v and the plan:\n%s", query, err, text)
		}
	}

	const grouped = sink + "SELECT shop, sum(cents) FROM a GROUP BY shop, id"
	j.want("s: x; s: x", grouped)
	j.wantText(j.log.String(), warning)

	j = newCountingJob(t)
	j.want("s: x; s: x", "CREATE TABLE s (shop text, id bigint, PRIMARY KEY (shop, id)) WITH (connector = 'log'); INSERT INTO s SELECT shop, id FROM a GROUP BY shop, id")
	if strings.Contains(j.log.String(), "PRIMARY KEY") {
		t.Errorf("with the wider key, the log is:\n%s", &j.log)
	}
}

const asOfJoin = "INSERT INTO other SELECT a.id || ' ' || coalesce(t.shop, 'NULL') FROM a LEFT JOIN t FOR SYSTEM_TIME AS OF a.at ON t.id = a.id"

func TestANewTemporalJoinIsFilledFromTheStoredTable(t *testing.T) {
	const first = "INSERT INTO out SELECT shop FROM t WHERE id = 1 UNION ALL SELECT shop FROM a WHERE false;"
	for name, second := range map[string]string{
		"after the table":  first + asOfJoin,
		"before the table": asOfJoin + ";" + first,
		"with a rebuild":   strings.Replace(first, "id = 1", "id < 2", 1) + asOfJoin,
	} {
		t.Run(name, func(t *testing.T) {
			j := newScriptJob(t)
			j.add("t", Order{1, "old", 1, at(1)}, Order{1, "x", 1, at(2)}, Order{2, "y", 1, at(2)}, Order{3, "z", 1, at(2)}, Order{3, "", -1, at(3)})
			j.want("x", first)
			j.wantText(j.diff(second).String(), "rebuild state   LEFT JOIN FOR SYSTEM_TIME AS OF of a and t in INSERT INTO other", "filled from table t")

			j.add("a", Order{1, "", 0, at(10)}, Order{2, "", 0, at(10)}, Order{3, "", 0, at(10)}, Order{2, "", 0, at(30)}, Order{1, "", 0, at(50)})
			j.add("t", Order{2, "new", 1, at(20)}, Order{9, "", 1, at(100)})
			j.want("other: 1 x; other: 2 new; other: 2 y; other: 3 NULL; x", second)

			j.add("a", Order{9, "", 0, at(60)})
			j.want("other: 1 x; other: 1 x; other: 2 new; other: 2 y; other: 3 NULL; x", second)
		})
	}
}

func TestATemporalJoinThatCannotBeFilledIsRefused(t *testing.T) {
	const first = "INSERT INTO out SELECT a.shop FROM a JOIN t FOR SYSTEM_TIME AS OF a.at ON t.id = a.id WHERE t.cents < 0;"
	j := newScriptJob(t)
	j.add("t", Order{1, "x", 1, at(1)}, Order{9, "", 1, at(100)})
	j.want("", first)
	j.refuses(first+asOfJoin, "would find no version of a key until the key changes", "the same table under a new name", `-allow-partial "other"`)

	j.tables += "CREATE TABLE u (id bigint PRIMARY KEY, shop text, cents bigint, at timestamptz, WATERMARK FOR at AS at) WITH (connector = 'log');"
	j.add("u", j.logs["t"]...)
	j.add("a", Order{1, "", 0, at(10)}, Order{1, "", 0, at(50)})
	j.want("other: 1 x", first+strings.Replace(asOfJoin, "t FOR SYSTEM_TIME AS OF a.at", "u FOR SYSTEM_TIME AS OF a.at t", 1))
}

func TestAnExemptTemporalJoinFindsOnlyLaterVersions(t *testing.T) {
	const first = "INSERT INTO out SELECT a.shop FROM a JOIN t FOR SYSTEM_TIME AS OF a.at ON t.id = a.id WHERE t.cents < 0;"
	j := newScriptJob(t)
	j.add("t", Order{1, "x", 1, at(1)})
	j.want("", first)

	j.checkpoints.AllowPartial = "other"
	j.wantText(j.diff(first+asOfJoin).String(), "partial: it is new, and would find no version")
	j.add("t", Order{2, "y", 1, at(5)}, Order{9, "", 1, at(100)})
	j.add("a", Order{1, "", 0, at(10)}, Order{2, "", 0, at(10)}, Order{1, "", 0, at(50)})
	j.want("other: 1 NULL; other: 2 y", first+asOfJoin)

	j.checkpoints.AllowPartial = ""
	j.add("a", Order{2, "", 0, at(60)})
	j.want("other: 1 NULL; other: 1 NULL; other: 2 y", first+asOfJoin)
}

func TestANewTemporalJoinIsFilledFromATableWithoutDeletions(t *testing.T) {
	const join = "SELECT concat(o.id, p.shop) FROM (SELECT id - 1 AS id, at FROM events) o JOIN orders FOR SYSTEM_TIME AS OF o.at p USING (id)"
	j := newScriptJob(t)
	query := func(sql string) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			j.collect(streamsql.Query[Line](p, "q", sql, stream("orders", j.read(p, "t"), streamsql.PrimaryKey("id")), stream("events", j.read(p, "a"))))
		}
	}
	j.add("t", Order{1, "x", 1, at(1)}, Order{9, "y", 1, at(100)})
	j.program = query("SELECT shop FROM orders UNION ALL SELECT shop FROM events WHERE id < 0")
	j.want("x; y", "")

	j.add("a", Order{2, "", 0, at(10)}, Order{2, "", 0, at(50)})
	j.program = query("SELECT shop FROM orders UNION ALL " + join)
	j.want("1x; x; y", "")
}

func TestANewJoinAsOfIsFilledFromTheTableOfItsVersions(t *testing.T) {
	j := newScriptJob(t)
	program := func(withJoin bool) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			shopByID := func(o Order) model.KV[int, Line] { return model.KVOf(o.ID, o.Shop) }
			versions, events := transforms.Map(j.read(p, "t"), shopByID), transforms.Map(j.read(p, "a"), shopByID)
			transforms.Table(versions, model.Name("shops"))
			if withJoin {
				j.collect(transforms.JoinAsOf(events, versions, func(_ int, event, shop Line, _ bool) Line { return event + " at " + shop }, model.Name("join")))
			}
		}
	}
	j.add("t", Order{1, "x", 1, at(1)}, Order{9, "y", 1, at(100)})
	j.program = program(false)
	j.want("", "")

	j.add("a", Order{1, "sale", 0, at(10)}, Order{1, "", 0, at(50)})
	j.program = program(true)
	j.want("sale at x", "")
}
