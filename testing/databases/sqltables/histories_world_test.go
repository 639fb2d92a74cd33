package sqltables_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// This file has the tables and the queries of a history; see histories_test.go.

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// A numberColumn is a column that migrations change. Its name is unique within a history.
type numberColumn struct {
	name             string
	precision, scale int
}

func (c numberColumn) typ() string    { return fmt.Sprintf("numeric(%d,%d)", c.precision, c.scale) }
func (c numberColumn) String() string { return c.name + " " + c.typ() }

// A tableShape has the changing columns of a table. The queries read or write only one of them.
type tableShape struct {
	columns []numberColumn
	used    string
}

func (s tableShape) declaration() (text string) {
	for _, c := range s.columns {
		text += ", " + c.String()
	}
	return text
}

func (s tableShape) has(name string) bool {
	return slices.ContainsFunc(s.columns, func(c numberColumn) bool { return c.name == name })
}

// A changingTable is a source or a sink.
type changingTable struct {
	name, fixedColumns, options string
	isSink, isInferred          bool
	// The script follows the server only if an error says so.
	server, script tableShape
	// migrated has the names of the columns that were dropped, renamed or widened since then, and those that replace them.
	migrated []string
}

func (t *changingTable) followServer() {
	t.script = tableShape{slices.Clone(t.server.columns), t.server.used}
	t.migrated = nil
}

const (
	polledByVersion = ", poll_column = 'version', poll_every = '100 ms', poll_delay = '0', assume_no_deletes = true"
	versionColumn   = ", version bigint DEFAULT nextval('versions')"
)

// tableJoins has the queries of the sink totals. {orders} stands for the used column of orders.
var tableJoins = []string{
	totalsOf("JOIN shops s ON s.id = o.shop"),
	totalsOf("LEFT JOIN shops s ON s.id = o.shop"),
	totalsOf("RIGHT JOIN shops s ON s.id = o.shop"),
	totalsOf("FULL JOIN shops s ON s.id = o.shop"),
	totalsOf("CROSS JOIN shops s"),
	"SELECT id, {orders} FROM orders o WHERE EXISTS (SELECT 1 FROM shops s WHERE s.id = o.shop AND {shops} > 3)",
	"SELECT id, {orders} FROM orders o WHERE NOT EXISTS (SELECT 1 FROM shops s WHERE s.id = o.shop AND {shops} > 3)",
	// It divides by zero until shops has loaded.
	"SELECT id, {orders} + 60 / (SELECT count({shops}) FROM shops) FROM orders",
}

func totalsOf(join string) string {
	return "SELECT coalesce(s.id, -1), sum(coalesce({orders}, 0) + coalesce({shops}, 0)) FROM orders o " + join + " GROUP BY 1"
}

const lookupJoin = "SELECT n, {rates} FROM sales JOIN rates FOR SYSTEM_TIME AS OF now() r ON r.id = item"

// streamJoins has the queries of the sink priced. The rates keep their values, so PostgreSQL can ignore the times.
var streamJoins = []string{
	lookupJoin,
	"SELECT n, {rates} FROM sales JOIN rates FOR SYSTEM_TIME AS OF sales.at r ON r.id = item",
	"SELECT n, {rates} FROM sales JOIN rates r ON r.id = item",
	"SELECT a.n, b.item FROM sales a JOIN sales b ON a.n = b.n AND b.at BETWEEN a.at AND a.at + INTERVAL '1' SECOND WHERE a.item > 0",
	"SELECT a.n, b.item FROM " + salesInWindows + " a JOIN " + salesInWindows + " b ON a.n = b.n AND a.window_start = b.window_start WHERE a.item > 0",
}

const salesInWindows = "TUMBLE(sales, at, INTERVAL '1 millisecond')"

var withoutTimes = strings.NewReplacer("FOR SYSTEM_TIME AS OF now()", "", "FOR SYSTEM_TIME AS OF sales.at", "",
	salesInWindows, "sales", "AND a.window_start = b.window_start", "")

// A badRowPolicy is one way to continue after a bad row.
type badRowPolicy string

const (
	failOnRows     badRowPolicy = "fail"
	skipFailing    badRowPolicy = "skip failing rows"
	skipInvalid    badRowPolicy = "skip invalid rows"
	quarantineRows badRowPolicy = "quarantine"
)

// createTables chooses the job, and creates its tables.
func (h *history) createTables() {
	h.policy = pick(h.Rand, failOnRows, skipFailing, skipInvalid, quarantineRows)
	h.queries = map[string]string{"totals": pick(h.Rand, tableJoins...), "shares": "SELECT id, {orders} + 12 / quantity FROM orders"}
	h.exec("CREATE SEQUENCE versions")

	connectors := []string{viaCDC, viaCDC, viaCDC + ", share_slot = false", viaDatabase + polledByVersion}
	h.orders = h.createSource("orders", "id int PRIMARY KEY, shop int, quantity int", pick(h.Rand, connectors...))
	h.shops = h.createSource("shops", "id int PRIMARY KEY", pick(h.Rand, connectors...))
	if h.policy == skipInvalid {
		h.orders.options += ", on_error = 'skip'"
	}
	h.createSink("totals", ", ownership = 'exclusive'")
	shares := h.createSink("shares", ", ownership = 'exclusive'")
	if h.policy == quarantineRows {
		h.exec(fmt.Sprintf("ALTER TABLE %s ADD CHECK (k < %d)", shares.name, firstRejectedID))
	}
	h.upsert(h.shops, 0, "")

	if h.IntN(2) == 0 {
		return
	}
	h.queries["priced"] = pick(h.Rand, streamJoins...)
	connector := viaCDC
	if h.queries["priced"] == lookupJoin {
		connector = viaDatabase
	}
	h.upsert(h.createSource("rates", "id int PRIMARY KEY", connector), 1, "")
	h.createSink("priced", "")
	h.exec("CREATE TABLE sales (n serial PRIMARY KEY, item int, at timestamptz DEFAULT clock_timestamp()" + versionColumn + ")")
}

func (h *history) createSource(name, columns, connector string) *changingTable {
	if strings.HasPrefix(connector, viaCDC) { // all databases of a server share the names of slots
		connector += fmt.Sprintf(", slot = '%s_%s'", h.name, name)
	}
	return h.create(&changingTable{name: name, fixedColumns: columns, options: connector}, versionColumn)
}

func (h *history) createSink(name, options string) *changingTable {
	t := h.create(&changingTable{name: name, fixedColumns: "k int PRIMARY KEY", options: viaDatabase + options, isSink: true}, "")
	h.watch(name)
	return t
}

func (h *history) create(t *changingTable, undeclared string) *changingTable {
	t.isInferred = h.IntN(2) == 0
	t.server.columns = []numberColumn{h.newColumn(t), h.newColumn(t)}
	t.server.used = pick(h.Rand, t.server.columns...).name
	t.followServer()
	h.exec(fmt.Sprintf("CREATE TABLE %s (%s%s%s)", t.name, t.fixedColumns, t.server.declaration(), undeclared))
	h.tables = append(h.tables, t)
	return t
}

func (h *history) newColumn(t *changingTable) numberColumn {
	h.columnCount++
	name := fmt.Sprintf("%s_%02d", t.name, h.columnCount)
	if t.isSink { // wide enough for every widening of the sources
		return numberColumn{name, 22, 12}
	}
	return numberColumn{name, 8, 2}
}

// upsert writes a row whose numbers need all their decimal places.
func (h *history) upsert(t *changingTable, id int, assignments string) {
	for _, c := range t.server.columns {
		assignments += fmt.Sprintf(", %s = %d.%0*d", c.name, h.IntN(8), c.scale, 1+h.IntN(9))
	}
	h.exec(fmt.Sprintf("INSERT INTO %s (id) VALUES (%d) ON CONFLICT DO NOTHING; UPDATE %[1]s SET version = DEFAULT%[3]s WHERE id = %[2]d", t.name, id, assignments))
}

func (h *history) script() string {
	text := "SET allow_unbounded_state = true;\n"
	if h.policy == skipFailing {
		text += "SET on_error = 'skip';\n"
	}
	declare := func(table, options string) {
		text += fmt.Sprintf("CREATE TABLE %s WITH (%s, url = file('%s'));\n", table, options, h.urlFile)
	}
	if h.queries["priced"] != "" {
		declare("sales (n int, item int, at timestamptz, WATERMARK FOR at AS at)", viaDatabase+polledByVersion)
	}
	for _, t := range h.tables {
		if t.isInferred {
			declare(t.name, t.options)
		} else {
			declare(fmt.Sprintf("%s (%s%s)", t.name, t.fixedColumns, t.script.declaration()), t.options)
		}
		if t.isSink {
			text += fmt.Sprintf("INSERT INTO %s (k, %s) %s;\n", t.name, t.script.used, h.queries[t.name])
		}
	}
	for _, t := range h.tables {
		text = strings.ReplaceAll(text, "{"+t.name+"}", t.script.used)
	}
	return text
}

// The IDs of bad orders show their faults.
const (
	firstFailingID  = 100
	firstInvalidID  = 200
	firstRejectedID = 300
)

// differenceQuery returns a query for the rows in which the sinks differ from PostgreSQL's answers.
func (h *history) differenceQuery() string {
	var parts []string
	for _, t := range h.tables {
		if !t.isSink {
			continue
		}
		answer := withoutTimes.Replace(h.queries[t.name])
		if t.name == "shares" {
			answer += fmt.Sprint(" WHERE quantity <> 0 AND id < ", firstRejectedID)
		}
		parts = append(parts, fmt.Sprintf(`SELECT format('%s[%%s] is %%L, want %%L;', k, {%[1]s}, v) FROM %[1]s got FULL JOIN (%s) want (k, v) USING (k)
			WHERE (got.k, {%[1]s}) IS DISTINCT FROM (want.k, v)`, t.name, answer))
	}
	if h.policy == failOnRows {
		parts = append(parts, "SELECT 'the job must fail;' FROM orders WHERE quantity = 0")
	}
	text := "WITH orders AS (SELECT * FROM orders WHERE {orders} <> 'NaN') " + strings.Join(parts, " UNION ALL ")
	for _, t := range h.tables {
		text = strings.ReplaceAll(text, "{"+t.name+"}", t.server.used)
	}
	return text
}
