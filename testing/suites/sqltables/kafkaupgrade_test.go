package sqltables_test

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

// An application runs queries over a keyed table of orders on the Kafka runner.
type application struct {
	*cluster
	// If set, these replace the application's name, the columns of the input, and the topic of the output.
	name, columns, topic string
	// views holds the statements before the INSERT.
	views string
	// keyGroups is 2 by default.
	keyGroups string
}

const orderColumns = "id int PRIMARY KEY, shop text, cents int, items int"
const totalColumns = "shop text PRIMARY KEY, total bigint"

func (a application) output(options string) string {
	return strings.Replace(a.table("o", totalColumns, options), "'out'", "'"+cmp.Or(a.topic, "out")+"'", 1)
}

func (a application) script(query string) string {
	return a.table("t", cmp.Or(a.columns, orderColumns), "") + a.output("") + a.views + "INSERT INTO o " + query
}

func (a application) start(query string, flags ...string) *sqljob.Job {
	worker := []string{"-runner", "kafka", "-brokers", a.brokers, "-app", cmp.Or(a.name, "shops"), "-key-groups", cmp.Or(a.keyGroups, "2"), "-transaction-every", "20ms"}
	return sqljob.Start(a.t, a.script(query), slices.Concat(worker, flags)...)
}

// succeeds runs the program to its end, and returns its output.
func (a application) succeeds(query string, flags ...string) string {
	a.t.Helper()
	job := a.start(query, flags...)
	if job.Wait() != 0 {
		a.t.Fatalf("the program has failed with %q:\n%s", flags, job.Output())
	}
	return job.Output()
}

// upgrade runs the programs as millrace upgrade does, and returns the log of the old one.
func (a application) upgrade(oldQuery, newQuery string, oldFlags ...string) string {
	a.t.Helper()
	dir := a.t.TempDir()
	log := a.succeeds(oldQuery, append(oldFlags, "-prepare-upgrade", dir)...)
	sqljob.Lacks(a.t, log, "the upgrade is complete")
	sqljob.Lacks(a.t, log, "a result may differ")
	a.start(oldQuery).Fails("is being upgraded", "millrace upgrade -dir "+dir)
	sqljob.Lacks(a.t, a.succeeds(newQuery, "-complete-upgrade", dir), "a result may differ")
	return log
}

func (a application) totals() string {
	return sqljob.Run(a.t, a.output(", to_end = true")+"SELECT * FROM o ORDER BY 1")
}

// runUntil runs a worker until the sink has the given rows.
func (a application) runUntil(query, rows string) {
	a.t.Helper()
	job := a.start(query, "-status", "127.0.0.1:0")

	// An upgrade has already written the rows, and a signal would kill a process that does not handle it yet.
	job.Address("status")
	job.Await("shop,total\n"+rows, a.totals)
	job.Stop()
}

func TestAnEditedQueryIsRefusedUntilTheApplicationIsUpgraded(t *testing.T) {
	t.Parallel()
	a := application{cluster: newCluster(t)}
	const before = "SELECT shop, sum(cents) FROM t GROUP BY shop"
	const after = "SELECT shop, sum(cents) FROM t WHERE cents > 150 GROUP BY shop"
	a.produce(`1|{"shop": "a", "cents": 100}`, `2|{"shop": "a", "cents": 200}`, `3|{"shop": "b", "cents": 50}`)
	a.runUntil(before, "a,300\nb,50\n")

	a.succeeds("SELECT x.shop, sum(x.cents) AS renamed FROM t x GROUP BY 1", "-plan-diff", "-strict")
	a.start(after, "-plan-diff").Fails("has been edited", "millrace upgrade")
	a.start(after).Fails("has been edited", "millrace upgrade")

	a.upgrade(before, after)
	sqljob.Equal(t, a.totals(), "shop,total\na,200\n")
	a.produce(`1|{"shop": "a", "cents": 110}`, `2|{"shop": "a", "cents": 210}`)
	a.runUntil(after, "a,210\n")
}

func TestAnApplicationThatIsStuckOnARowIsUpgraded(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts a process for each step of an upgrade")
	t.Parallel()
	a := application{cluster: newCluster(t)}
	const before = "SELECT shop, sum(cents / items) FROM t GROUP BY shop"
	const after = "SELECT shop, sum(cents / greatest(items, 1)) FROM t GROUP BY shop"
	a.produce(`1|{"shop": "a", "cents": 100, "items": 2}`)
	a.runUntil(before, "a,50\n")
	a.produce(`2|{"shop": "a", "cents": 7, "items": 0}`, `3|{"shop": "b", "cents": 9, "items": 0}`, `4|{"shop": "b", "cents": 40, "items": 2}`)
	job := a.start(before)
	job.AwaitOutput(rowFails)
	job.Stop()
	a.start(after).Fails("millrace upgrade")

	a.upgrade(before, after, "-quarantine-after", "1")
	a.runUntil(after, "a,57\nb,29\n")

	// The rows on which the old query has failed are retracted like any other.
	a.produce(`2|`, `3|{"shop": "b", "cents": 10, "items": 0}`)
	a.runUntil(after, "a,50\nb,30\n")
}

func TestAnApplicationWithThreeKeyGroupsIsMovedBeforeItsUpgrade(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts a process for each step of an upgrade")
	t.Parallel()
	a := application{cluster: newCluster(t), keyGroups: "3"}
	const before = "SELECT shop, sum(cents) FROM t GROUP BY shop"
	const after = "SELECT shop, sum(cents) FROM t WHERE cents > 150 GROUP BY shop"
	a.produce(`1|{"shop": "a", "cents": 100}`, `2|{"shop": "a", "cents": 200}`)
	a.runUntil(before, "a,300\n")
	a.start(before, "-prepare-upgrade", t.TempDir()).Fails("move it to a new application with -save-to and -restore")

	savepoint := t.TempDir() + "/saved"
	a.succeeds(before, "-save-to", savepoint)
	a.name = "moved"
	a.keyGroups = "2"
	a.produce(`3|{"shop": "a", "cents": 400}`)
	job := a.start(before, "-restore", savepoint)
	job.Await("shop,total\na,700\n", a.totals)
	job.Stop()

	a.upgrade(before, after)
	sqljob.Equal(t, a.totals(), "shop,total\na,600\n")
}

func TestAnUpgradeIsAbandoned(t *testing.T) {
	t.Parallel()
	a, dir := application{cluster: newCluster(t)}, t.TempDir()
	const before = "SELECT shop, sum(cents) FROM t GROUP BY shop"
	a.produce(`1|{"shop": "a", "cents": 100, "items": 0}`)
	a.runUntil(before, "a,100\n")
	a.succeeds(before, "-prepare-upgrade", dir)
	a.start("SELECT shop, sum(cents / items) FROM t GROUP BY shop", "-complete-upgrade", dir).Fails("division by zero", "to return to the old program")

	a.succeeds(before, "-complete-upgrade", dir)
	a.produce(`1|{"shop": "a", "cents": 110}`)
	a.runUntil(before, "a,110\n")
}

func TestEditsOfAQueryOverATableAreRefused(t *testing.T) {
	thorough.SkipUnlessFull(t, "it starts many processes")
	t.Parallel()
	const sums = "SELECT shop, sum(cents) FROM t GROUP BY shop"
	const joined = "SELECT l.shop, sum(r.cents) FROM t l JOIN t r ON l.id = r.id"
	const repeated = " generate_series(1, items) g ON true GROUP BY shop"
	for name, c := range map[string]struct{ before, after string }{
		"argument":         {sums, "SELECT shop, sum(2 * cents) FROM t GROUP BY shop"},
		"aggregate":        {sums, "SELECT shop, max(cents) FROM t GROUP BY shop"},
		"key":              {sums, "SELECT upper(shop), sum(cents) FROM t GROUP BY 1"},
		"having":           {sums, sums + " HAVING sum(cents) > 100"},
		"result":           {sums, "SELECT shop, sum(cents) + 1 FROM t GROUP BY shop"},
		"projection":       {"SELECT shop, cents FROM t", "SELECT shop, items FROM t"},
		"join condition":   {joined + " GROUP BY 1", joined + " AND l.cents < r.items GROUP BY 1"},
		"filter of a side": {joined + " GROUP BY 1", joined + " WHERE r.cents > 5 GROUP BY 1"},
		"repeated branch":  {"SELECT shop, cents FROM t", "SELECT shop, cents FROM t UNION ALL SELECT shop, cents FROM t"},
		"outer unnest":     {"SELECT shop, count(*) FROM t JOIN" + repeated, "SELECT shop, count(*) FROM t LEFT JOIN" + repeated},
	} {
		t.Run(name, func(t *testing.T) {
			a := application{cluster: newCluster(t)}
			job := a.start(c.before)
			job.AwaitOutput("assigned key groups")
			job.Stop()
			a.succeeds(c.before, "-plan-diff", "-strict")
			a.start(c.after, "-plan-diff").Fails("millrace upgrade")
		})
	}
}

func TestAnEditedGeneratedColumnIsRefused(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	start := func(net string, flags ...string) *sqljob.Job {
		script := c.table("t", "id int PRIMARY KEY, shop text, cents int, net AS "+net, "") + c.table("o", totalColumns, "") +
			"INSERT INTO o SELECT shop, sum(net) FROM t GROUP BY shop"
		return sqljob.Start(t, script, append(flags, "-runner", "kafka", "-brokers", c.brokers, "-app", "shops", "-key-groups", "2")...)
	}
	job := start("cents - 1")
	job.AwaitOutput("assigned key groups")
	job.Stop()
	start("cents - 2", "-allow-dropped-state").Fails("millrace upgrade")
}
