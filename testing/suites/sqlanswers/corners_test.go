package sqlanswers

import "testing"

func wantCells(t *testing.T, sql, want string) {
	t.Helper()
	if got := cellsOf(t, sql); got != want {
		t.Errorf("%s\n got %s\nwant %s", sql, got, want)
	}
}

func TestATableNameMayHaveASchema(t *testing.T) {
	const views = "CREATE VIEW shop.orders(id) AS VALUES (1); CREATE VIEW archive.orders(id) AS VALUES (2); CREATE VIEW items(id) AS VALUES (3);"
	wantCells(t, views+"SELECT orders.id, old.id FROM Shop.Orders, archive.orders old", "[[1 2]]")
	wantCells(t, views+`WITH orders AS (SELECT 9 AS id) SELECT id FROM "shop"."orders"`, "[[1]]")
	wantRejected(t, views+"SELECT id FROM orders", "does not exist")
	wantRejected(t, views+"SELECT id FROM public.items", "write items without the schema")
	wantRejected(t, "SELECT * FROM data/orders.csv", "put a path in single quotes")
}

func TestWithAcceptsMaterializationHints(t *testing.T) {
	wantCells(t, "WITH a AS MATERIALIZED (SELECT 1 AS x), b AS NOT MATERIALIZED (SELECT 2 AS y) SELECT x + y FROM a, b", "[[3]]")
}

func TestRepeatedItemsAreSeparateKeysOfGroupingSets(t *testing.T) {
	const items = "SELECT shop AS a, shop AS b FROM (VALUES ('north')) t(shop) "
	wantCells(t, items+"GROUP BY a, ROLLUP (b) ORDER BY b DESC LIMIT 1", "[[north NULL]]")
	wantCells(t, items+"GROUP BY a, ROLLUP (b) HAVING b IS NULL", "[[north NULL]]")
	wantCells(t, "SELECT 'all' AS label GROUP BY ROLLUP (label) HAVING label IS NULL", "[[NULL]]")
	wantCells(t, "SELECT count(*), count(a), count(b), count(a || b) FROM ("+items+"GROUP BY CUBE (2, 1)) s", "[[4 2 2 1]]")
	wantCells(t, "SELECT count(*), count(a), count(b) FROM ("+items+"GROUP BY ROLLUP (b)) s", "[[2 1 1]]")
}

func TestStringAggDoesNotJoinTheSpellingsOfBytes(t *testing.T) {
	const from = ` FROM (VALUES ('\x01'::bytea), ('\x02')) t(b)`
	wantRejected(t, "SELECT string_agg(b, '')"+from, "cast it to text")
	wantCells(t, "SELECT string_agg(b::text, ' ')"+from, `[[\x01 \x02]]`)
}

func TestALargeFloatIsFormattedWithoutAPoint(t *testing.T) {
	wantCells(t, "SELECT to_char(2500000::real, '9999999.99'), to_char(-2500000::real, '9999999.9S'), to_char(25::real, '99.9')",
		"[[ 2500000 2500000-  25.0]]")
}

func TestABraceInAnArrayElementNeedsQuotes(t *testing.T) {
	wantRejected(t, "SELECT '{a},b}'::text[]", "is not a valid text[]")
	wantCells(t, `SELECT ('{"a}",b}'::text[])[1]`, "[[a}]]")
}

func TestAMinusBeforeAnOffsetIsItsSign(t *testing.T) {
	wantCells(t, "SELECT extract(hour FROM to_timestamp('2024 09-05', 'YYYY HH24 TZH'))", "[[14]]")
}
