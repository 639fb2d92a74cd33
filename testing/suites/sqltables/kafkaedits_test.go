package sqltables_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

var (
	editCases = flag.Uint64("cases", 3, "the number of random scripts to edit on the Kafka runner")
	editSeed  = flag.Uint64("seed", 1, "the seed of the first random script")
)

// goTerms matches the options of Go programs, and the names of transforms and their state.
var goTerms = regexp.MustCompile(`model\.|kafka\.Runner|-state-dir|/insert|/write|/rows|/cells|/windows| [0-9a-f]{10}\b`)

func wantScriptTerms(t *testing.T, text string) {
	t.Helper()
	// Workers have no state directory, but a warning may suggest another runner.
	if term := goTerms.FindString(strings.ReplaceAll(text, "the direct runner with -state-dir", "")); term != "" {
		t.Errorf("the script has no %q:\n%s", term, text)
	}
}

func TestRefusalsUseTheTermsOfTheScript(t *testing.T) {
	t.Parallel()
	a := application{cluster: newCluster(t)}
	const sums = "SELECT shop, sum(cents) FROM t GROUP BY shop"
	const filtered = "SELECT shop, sum(cents) FROM t WHERE cents > 150 GROUP BY shop"
	a.produce(`1|{"shop": "a", "cents": 100}`)
	a.runUntil(sums, "a,100\n")

	for _, query := range []string{filtered, "SELECT upper(shop), max(cents) FROM t GROUP BY 1", "SELECT shop, cents FROM t"} {
		wantScriptTerms(t, a.start(query, "-plan-diff").Fails("INSERT INTO o", "millrace upgrade").Output())
		wantScriptTerms(t, a.start(query).Fails("INSERT INTO o", "millrace upgrade", `-allow-partial "o"`).Output())
	}

	job := a.start(filtered, "-allow-partial", "o")
	job.AwaitOutput("the pipeline has changed")
	job.Stop()
	sqljob.Contains(t, job.Output(), "GROUP BY shop of t in INSERT INTO o", "it is not rebuilt")
	startup, _, _ := strings.Cut(job.Output(), "msg=progress") // progress is reported by source name
	wantScriptTerms(t, startup)
}

func TestSwappedBranchesOverAStreamKeepTheirCounts(t *testing.T) {
	t.Parallel()
	a := application{cluster: newCluster(t), columns: "shop text, cents int"}

	// Only the filters tell the branches apart, so the SQL between the counts and the sink stays the same.
	const small = "SELECT shop, count(*) FROM t WHERE shop = 'a' GROUP BY shop"
	const large = "SELECT shop, count(*) FROM t WHERE shop = 'b' GROUP BY shop"
	const before, after = small + " UNION ALL " + large, large + " UNION ALL " + small
	a.produce(`{"shop": "a"}`, `{"shop": "a"}`, `{"shop": "b"}`)
	a.runUntil(before, "a,2\nb,1\n")

	wantScriptTerms(t, a.start(after).Fails("the state of another part", "millrace upgrade").Output())
	a.start(after, "-allow-partial", "o", "-allow-dropped-state").Fails("the state of another part")
	a.start(large, "-allow-partial", "o", "-allow-dropped-state").Fails("millrace upgrade")

	a.upgrade(before, after)
	a.produce(`{"shop": "a"}`, `{"shop": "b"}`)
	a.runUntil(after, "a,3\nb,2\n")

	// An edit of one branch applies to later rows.
	edited := strings.Replace(after, "shop = 'a'", "shop = 'a' AND shop <> ''", 1)
	plan := a.succeeds(edited, "-plan-diff")
	sqljob.Contains(t, plan, "partial: its filters have changed", "unverified: the program has changed")
	wantScriptTerms(t, plan)
}

func TestARenamedViewKeepsItsStateAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	a := application{cluster: newCluster(t), columns: "shop text, cents int"}
	withView := func(name string) application {
		a.views = "CREATE MATERIALIZED VIEW " + name + " AS SELECT shop, count(*) AS n FROM t GROUP BY shop;"
		return a
	}
	a.produce(`{"shop": "a"}`, `{"shop": "a"}`)
	withView("counts").runUntil("SELECT * FROM counts", "a,2\n")
	wantScriptTerms(t, withView("renamed").start("SELECT * FROM renamed").Fails("materialized view counts", "millrace upgrade").Output())

	dir := t.TempDir()
	withView("counts").succeeds("SELECT * FROM counts", "-prepare-upgrade", dir)
	withView("renamed").succeeds("SELECT * FROM renamed", "-complete-upgrade", dir)
	a.produce(`{"shop": "a"}`)
	withView("renamed").runUntil("SELECT * FROM renamed", "a,3\n")
}

func TestAnEditedTimeZoneIsRefused(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	start := func(zone string, flags ...string) *sqljob.Job {
		script := "SET timezone = '" + zone + "';" + c.table("t", "id int PRIMARY KEY, shop text, at timestamptz", "") + c.table("o", totalColumns, "") +
			"INSERT INTO o SELECT shop, count(*) FROM t WHERE extract(hour FROM at) < 12 GROUP BY shop"
		return sqljob.Start(t, script, append(flags, "-runner", "kafka", "-brokers", c.brokers, "-app", "shops", "-key-groups", "2")...)
	}
	job := start("UTC")
	job.AwaitOutput("assigned key groups")
	job.Stop()
	start("Asia/Tokyo", "-plan-diff").Fails("millrace upgrade")
}

func TestARestoreRefusesEditedSQL(t *testing.T) {
	thorough.SkipUnlessFull(t, "it starts many processes")
	t.Parallel()
	const before = "SELECT shop, sum(cents) FROM t GROUP BY shop"
	const after = "SELECT shop, sum(cents) FROM t WHERE cents > 150 GROUP BY shop"
	for name, save := range map[string]func(a application, dir string){
		"checkpoint": func(a application, dir string) {
			job := sqljob.Serve(a.t, a.script(before), dir)
			job.Await("shop,total\na,300\n", a.totals)
			job.Stop()
		},
		"savepoint": func(a application, dir string) {
			a.name = "former"
			a.runUntil(before, "a,300\n")
			a.succeeds(before, "-save-to", dir)
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := application{cluster: newCluster(t)}
			dir := filepath.Join(t.TempDir(), "state")
			a.produce(`1|{"shop": "a", "cents": 100}`, `2|{"shop": "a", "cents": 200}`)
			save(a, dir)

			wantScriptTerms(t, a.start(after, "-restore", dir).Fails("has been edited", "millrace upgrade").Output())
			sqljob.Lacks(t, a.succeeds("SELECT x.shop, sum(x.cents) FROM t x GROUP BY 1", "-restore", dir, "-plan-diff"), "does not compare functions")

			job := a.start(before, "-restore", dir)
			job.AwaitOutput("was restored from a checkpoint")
			a.produce(`1|{"shop": "a", "cents": 101}`)
			job.Await("shop,total\na,301\n", a.totals)
			job.Stop()
			a.upgrade(before, after)
			a.produce(`2|{"shop": "a", "cents": 210}`)
			a.runUntil(after, "a,210\n")
		})
	}
}

func TestAMovedTopicReceivesAllRows(t *testing.T) {
	t.Parallel()
	a := application{cluster: newCluster(t)}
	const query = "SELECT shop, sum(cents) FROM t GROUP BY shop"
	a.produce(`1|{"shop": "a", "cents": 100}`, `2|{"shop": "b", "cents": 200}`)
	a.runUntil(query, "a,100\nb,200\n")

	moved := a
	moved.topic = "moved"
	wantScriptTerms(t, moved.start(query).Fails("is now topic moved", "millrace upgrade", "-allow-changed-io").Output())
	sqljob.Contains(t, moved.succeeds(query, "-plan-diff", "-allow-changed-io"), "partial: its destination was topic out")

	dir := t.TempDir()
	a.succeeds(query, "-prepare-upgrade", dir)
	moved.succeeds(query, "-complete-upgrade", dir, "-allow-changed-io")
	moved.produce(`1|{"shop": "a", "cents": 110}`)
	moved.runUntil(query, "a,110\nb,200\n")
}

// A randomQuery holds an index into each list of queryClauses.
type randomQuery [5]int

// queryClauses lists the alternatives for the key, the aggregate, the input, the filter and the end of a query.
var queryClauses = [len(randomQuery{})][]string{
	{"t.shop", "upper(t.shop)", "'items ' || t.items"},
	{"sum(t.cents)", "sum(t.cents * t.items)", "count(*)", "max(t.cents)", "count(DISTINCT t.items)", "sum(t.cents) + 1", "sum(t.cents) AS renamed"},
	{"t", "t JOIN t other ON t.items = other.id", "t LEFT JOIN t other ON t.items = other.id AND other.cents > 100", "(SELECT * FROM t UNION ALL SELECT * FROM t WHERE items = 1) t"},
	{"true", "t.cents > 100", "t.cents > 200", "t.items <> 2"},
	{"", " HAVING count(*) > 1", " UNION ALL SELECT 'rows', count(*) FROM t"},
}

func (q randomQuery) String() string {
	var clauses []any
	for i, choice := range q {
		clauses = append(clauses, queryClauses[i][choice])
	}
	return fmt.Sprintf("SELECT %s, %s FROM %s WHERE %s GROUP BY 1%s", clauses...)
}

// edited returns q with up to n other clauses.
func (q randomQuery) edited(r *rand.Rand, n int) randomQuery {
	for range n {
		i := r.IntN(len(q))
		q[i] = r.IntN(len(queryClauses[i]))
	}
	return q
}

// Each edit is right, or is refused and then right after an upgrade. An unchanged script always starts.
func TestRandomEditsOnTheKafkaRunner(t *testing.T) {
	t.Parallel()
	for i := range thorough.Size(1, *editCases) {
		seed := *editSeed + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(seed, 0))
			a := application{cluster: newCluster(t)}
			query := randomQuery{}.edited(r, 5)
			a.changeRowsAndCompare(r, query.String())

			for range 3 {
				before := query.String()
				query = query.edited(r, 1+r.IntN(2))
				after := query.String()
				t.Log(after)

				a.succeeds(before, "-plan-diff", "-strict")
				if plan := a.start(after, "-plan-diff"); plan.Wait() != 0 {
					wantScriptTerms(t, a.start(after).Fails("millrace upgrade").Output())
					a.upgrade(before, after)
				}
				a.changeRowsAndCompare(r, after)
			}
		})
	}
}

// changeRowsAndCompare changes random rows, and runs a worker until the sink equals a run from scratch.
func (a application) changeRowsAndCompare(r *rand.Rand, query string) {
	a.t.Helper()
	for range 8 {
		row := fmt.Sprintf(`{"shop": "%c", "cents": %d, "items": %d}`, 'a'+r.IntN(3), r.IntN(300), 1+r.IntN(3))
		if r.IntN(5) == 0 {
			row = ""
		}
		a.produce(fmt.Sprint(1+r.IntN(8), "|", row))
	}
	want := sqljob.Run(a.t, a.table("t", orderColumns, ", to_end = true")+"SELECT * FROM ("+query+") result (shop, total) ORDER BY 1")

	// The sink may be right before the worker has started.
	job := a.start(query)
	job.AwaitOutput("assigned key groups")
	job.Await(want, a.totals)
	job.Stop()
}
