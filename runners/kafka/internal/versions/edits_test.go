// These are the golden tests of upgrades: what each edit does on each runner. They run no job. They are in this directory
// because only the Kafka runner's packages can import its record of a version.

package versions_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// An edit is a pair of programs. The second always has another executable.
type edit struct {
	name          string
	before, after program
	allowPartial  []string
}

const (
	countA    = "SELECT count(*) FROM a"
	countB    = "SELECT count(*) FROM b"
	sumOfT    = "SELECT sum(cents) FROM t GROUP BY shop"
	inHours   = " FROM TUMBLE(a, at, INTERVAL '1' HOUR) GROUP BY window_start"
	temporal  = "; INSERT INTO other SELECT t.cents FROM a JOIN t FOR SYSTEM_TIME AS OF a.at ON t.id = a.id"
	joinsAsOf = countB + " UNION ALL SELECT t.cents FROM b JOIN t FOR SYSTEM_TIME AS OF b.at ON t.id = b.id"

	largeOrders = "(SELECT shop, count(*) AS n FROM a WHERE cents > 9 GROUP BY shop) x"
	allOrders   = "(SELECT shop, count(*) AS n FROM a GROUP BY shop) y"
)

// documentedEdits are the rows of the table in the manual.
var documentedEdits = []edit{
	{name: "stream: add an aggregation", before: stream(), after: stream(hourly, sum)},
	{name: "stream: change a function", before: stream(apply(double), hourly, sum), after: stream(apply(triple), hourly, sum)},
	{name: "stream: change the windows", before: stream(hourly, sum), after: stream(windows(time.Minute, time.Minute, model.Accumulating), sum)},
	{name: "stream: change the lateness", before: stream(hourly, sum), after: stream(windows(time.Hour, time.Hour, model.Accumulating), sum)},
	{name: "stream: swap unnamed aggregations",
		before: stream(hourly, branch(apply(double), sumAs()), apply(triple), sumAs()),
		after:  stream(hourly, branch(apply(triple), sumAs()), apply(double), sumAs())},
	{name: "table: add an aggregation", before: table(), after: table(sum)},
	{name: "table: add a sink", before: table(), after: table(write("orders", ""))},
	{name: "table: change a function", before: table(apply(double), sum), after: table(apply(triple), sum)},
	{name: "table: change a combiner", before: table(sum), after: table(count)},
	{name: "table: change a `Revision`", before: table(apply(double), sum), after: table(apply(double, model.Revision("2")), sum)},
	{name: "table: move a mirror", before: table(write("old", "id")), after: table(write("new", "id"))},
	{name: "table: change a mirror's key", before: table(write("orders", "id")), after: table(write("orders", "code"))},
	{name: "SQL on a stream: change a filter", before: insert(countA), after: insert(countA + " WHERE cents > 0")},
	{name: "SQL on a stream: change an aggregate of windows", before: insert("SELECT sum(cents)" + inHours), after: insert("SELECT max(cents)" + inHours)},
	{name: "SQL on a stream: swap the branches of a union", before: insert(countA + " UNION ALL " + countB), after: insert(countB + " UNION ALL " + countA)},
	{name: "SQL on a table: change a filter", before: insert(sumOfT), after: insert("SELECT sum(cents) FROM t WHERE id > 0 GROUP BY shop")},
	{name: "SQL on a table: add a statement", before: insert(sumOfT), after: insert(sumOfT + "; INSERT INTO other SELECT id FROM t")},
}

var otherEdits = []edit{
	{name: "unchanged table", before: table(sum, write("totals", "")), after: table(sum, write("totals", ""))},
	{name: "unchanged retracting windows", before: stream(retracting, sum, write("totals", "")), after: stream(retracting, sum, write("totals", ""))},
	{name: "remove a function after retracting windows",
		before: stream(retracting, sum, apply(double, transforms.KeepsKeys()), write("totals", "")),
		after:  stream(retracting, sum, write("totals", ""))},
	{name: "unchanged SQL", before: insert(countA), after: insert(countA)},
	{name: "unchanged SQL with a Go function", before: withFunction, after: withFunction},
	{name: "remove an aggregation", before: stream(hourly, sum), after: stream()},
	{name: "rename an aggregation", before: table(sum), after: table(sumAs(model.Name("revenue"), model.FormerName("total")))},
	{name: "add an unnamed aggregation", before: stream(hourly, sumAs()), after: stream(hourly, branch(sumAs()), sumAs())},
	{name: "move a sink", before: stream(write("old", "")), after: stream(write("new", ""))},
	{name: "exempt a changed combiner", before: table(sum), after: table(count), allowPartial: []string{"total"}},
	{name: "exempt an unknown transform", before: table(sum), after: table(sum), allowPartial: []string{"typo"}},
	{name: "exempt edited SQL", before: insert(sumOfT), after: insert("SELECT sum(cents) FROM t WHERE id > 0 GROUP BY shop"), allowPartial: []string{"out"}},
	{name: "swap the sides of a join of aggregations",
		before: insert("SELECT x.n - y.n FROM " + largeOrders + " JOIN " + allOrders + " USING (shop)"),
		after:  insert("SELECT x.n - y.n FROM " + allOrders + " JOIN " + largeOrders + " USING (shop)")},
	{name: "swap the sides of a join of tables",
		before: insert("SELECT cents FROM t JOIN u ON t.id = u.id"),
		after:  insert("SELECT cents FROM u JOIN t ON t.id = u.id")},
	{name: "select another column of the table in a temporal join",
		before: insert(countB + temporal),
		after:  insert(countB + strings.Replace(temporal, "t.cents", "length(t.shop)", 1))},
	{name: "select another column in a temporal join",
		before: insert(sumOfT + temporal),
		after:  insert(sumOfT + strings.Replace(temporal, "t.cents", "a.cents + t.cents", 1))},
	{name: "select another column in the only reader of a table's versions",
		before: insert(countB + temporal),
		after:  insert(countB + strings.Replace(temporal, "t.cents", "a.cents + t.cents", 1))},
	{name: "swap the sides of a join, and edit one",
		before: insert("SELECT x.n - y.n FROM " + largeOrders + " JOIN " + allOrders + " USING (shop)"),
		after:  insert("SELECT x.n - y.n FROM " + allOrders + " JOIN " + strings.Replace(largeOrders, "9", "8", 1) + " USING (shop)")},
	{name: "edit an aggregation beside rejected rows", before: collectsRejected("sum"), after: collectsRejected("max")},
	{name: "count another stream", before: insert(countA), after: insert(countB)},
	{name: "edit two similar branches",
		before: insert(countA + " WHERE id > 1 UNION ALL " + countA + " WHERE id < 1"),
		after:  insert(countA + " WHERE id > 2 UNION ALL " + countA + " WHERE id < 2")},
	{name: "add a target of a stream", before: insert(countA), after: insert(countA + "; INSERT INTO other SELECT id FROM a")},
	{name: "add a temporal join", before: insert(sumOfT), after: insert(sumOfT + temporal)},
	{name: "add a temporal join of unstored versions", before: insert(countB + temporal), after: insert(joinsAsOf + temporal)},
	{name: "exempt a temporal join of unstored versions",
		before: insert(countB + temporal), after: insert(joinsAsOf + temporal), allowPartial: []string{"out"}},
	{name: "exempt a moved mirror", before: table(write("old", "id")), after: table(write("new", "id")), allowPartial: []string{"out"}},
	{name: "exempt a mirror with another key", before: table(write("orders", "id")), after: table(write("orders", "code")), allowPartial: []string{"out"}},
	{name: "join a new table", before: insert("SELECT cents FROM t"), after: insert("SELECT cents FROM t JOIN u USING (id)")},
	{name: "edit VALUES that join a table", before: joinsValues("t", "1"), after: joinsValues("t", "2")},
	{name: "edit VALUES that join a stream", before: joinsValues("a", "1"), after: joinsValues("a", "2")},
	{name: "add a column to a captured table", before: keyed("capture", ""), after: keyed("capture", ", note text")},
	{name: "add a column to the table of a topic", before: keyed("topic", ""), after: keyed("topic", ", note text")},
	{name: "add a side input over an existing table", before: stream(looksUp(0)), after: stream(looksUp(1))},
	{name: "rename a ForEach of a table", before: table(forEach("log")), after: table(forEach("audit"))},
}

var withFunction = insert("SELECT sum(fee(cents)) FROM a", streamsql.Func("fee", func(cents int64) int64 { return cents }))

func collectsRejected(aggregate string) program {
	return sqlScript("CREATE TABLE rejected WITH (connector = 'rejected-rows'); SET on_error = 'skip';" +
		"INSERT INTO out SELECT 1 / " + aggregate + "(cents) FROM t GROUP BY shop; INSERT INTO other SELECT length(input) FROM rejected")
}

func joinsValues(table, id string) program {
	return insert("SELECT cents FROM " + table + " JOIN (VALUES (" + id + ")) v(id) USING (id)")
}

func keyed(connector, columns string) program {
	return sqlScript("CREATE TABLE k (id bigint PRIMARY KEY" + columns + ") WITH (connector = '" + connector + "'); INSERT INTO out SELECT id FROM k")
}

func TestVerdicts(t *testing.T) {
	var b strings.Builder
	for _, e := range append(documentedEdits, otherEdits...) {
		fmt.Fprintf(&b, "# %s\n", e.name)
		for _, r := range allRunners {
			fmt.Fprintf(&b, "%s:\n%s", r.name, format(r.decide(t, e)))
		}
		b.WriteString("\n")
	}
	compareFile(t, "testdata/verdicts", b.String())
}

// The warning comes from the SQL planner, so it is the same on all runners.
func TestSwappedSidesOfAnInnerJoinKeepTheKeyOfTheResult(t *testing.T) {
	const statement = "CREATE TABLE s (id bigint PRIMARY KEY) WITH (connector = 'topic'); INSERT INTO s SELECT t.id FROM "
	for from, warns := range map[string]bool{
		"t JOIN u ON t.id = u.id":                         false,
		"u JOIN t ON t.id = u.id":                         false,
		"u JOIN t USING (id)":                             false,
		"u, t WHERE t.id = u.id":                          false,
		"u v JOIN u ON v.id = u.id JOIN t ON u.id = t.id": false,
		"u JOIN t ON t.cents = u.id":                      false,
		"u LEFT JOIN t ON t.id = u.id":                    true,
		"u JOIN t ON t.shop = u.shop":                     true,
		"u JOIN t ON t.id = u.id / 2":                     true,
		"t v JOIN t ON v.cents = t.id":                    true,
	} {
		text := must(streamsql.Explain(declarations+statement+from, connectors, streamsql.AllowUnboundedState()))
		if strings.Contains(text, "can have the same PRIMARY KEY") != warns {
			t.Errorf("FROM %s has the plan:\n%s", from, text)
		}
	}
}

func TestTableInTheManual(t *testing.T) {
	const path = "../../../../docs/operations/upgrades.md"
	const start = "| edit |"

	table := start
	for _, r := range allRunners {
		table += " " + r.name + " |"
	}
	table += "\n|" + strings.Repeat("---|", len(allRunners)+1)
	for _, e := range documentedEdits {
		table += "\n| " + e.name + " |"
		for _, r := range allRunners {
			table += " " + summarize(r.decide(t, e)) + " |"
		}
	}

	before, rest, _ := strings.Cut(string(must(os.ReadFile(path))), start)
	_, after, _ := strings.Cut(rest, "\n\n")
	compareFile(t, path, before+table+"\n\n"+after)
}

// summarize returns the most important effect in a diff.
func summarize(diff *runners.PlanDiff) string {
	switch {
	case diff.Err(false) != nil:
		return "refused"
	case slices.ContainsFunc(diff.Changes, func(c runners.PlanChange) bool { return c.Partial != "" }):
		return "partial"
	case slices.ContainsFunc(diff.Changes, func(c runners.PlanChange) bool { return c.Verdict == runners.Rebuilt || c.Corrected }):
		return "rebuilt"
	case slices.ContainsFunc(diff.Changes, func(c runners.PlanChange) bool { return c.Unverified != "" }):
		return "unverified"
	}
	return "continues"
}

// format lists the changes other than state that is simply kept.
func format(diff *runners.PlanDiff) string {
	var b strings.Builder
	for _, c := range diff.Changes {
		if c.Verdict == runners.Kept && !c.Corrected && c.Partial+c.Unverified == "" {
			continue
		}
		c.Site = ""
		fmt.Fprintf(&b, "    %v\n", c)
		if c.Derived {
			b.WriteString("        needs no permission\n")
		}
		if c.Remedy != "" {
			fmt.Fprintf(&b, "        remedy: %s\n", c.Remedy)
		}
	}
	if diff.FromStreams != nil {
		fmt.Fprintf(&b, "    from streams: %s\n", strings.Join(diff.FromStreams, ", "))
	}
	return sitePattern.ReplaceAllString(b.String(), "SITE")
}

var sitePattern = regexp.MustCompile(`[\w/]+_test\.go:\d+`)

func compareFile(t *testing.T, path, want string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got := must(os.ReadFile(path)); string(got) != want {
		t.Errorf("%s is out of date; run this test with -rewrite, and review the diff", path)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
