package sqltables_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

// withEvents returns an application that also has the stream e.
func withEvents(t *testing.T) application {
	a := application{cluster: newCluster(t)}
	a.createTopic("events")
	events := a.table("e", "id int, shop text, cents int, at timestamptz, bucket AS cents / 10, WATERMARK FOR at AS at", "")
	a.views = strings.Replace(events, "'out'", "'events'", 1)
	return a
}

func (a application) produceEvent(id int, shop string, cents, minute int) {
	a.t.Helper()
	r := &kgo.Record{Topic: "events", Value: []byte(timedRow(id, shop, cents, minute))}
	sqljob.Must(a.t, a.client.ProduceSync(a.t.Context(), r).FirstErr())
}

func timedRow(id int, shop string, cents, minute int) string {
	return fmt.Sprintf(`{"id": %d, "shop": %q, "cents": %d, "at": "2026-01-01T00:%02d:00Z"}`, id, shop, cents, minute)
}

func TestAnUpgradeRebuildsAnAggregateWithoutKeys(t *testing.T) {
	thorough.SkipUnlessFull(t, "it starts a process for each step of an upgrade")
	t.Parallel()
	const sum = "SELECT 'all', sum(cents) FROM t"
	const largest = "SELECT shop, cents FROM t WHERE cents >= (SELECT max(cents) FROM t"
	for name, c := range map[string]struct{ before, rowsBefore, after, rowsAfter, rowsOfEmptyTable string }{
		"filter":    {sum, "all,300\n", sum + " WHERE cents > 150", "all,210\n", "all,\n"},
		"aggregate": {sum, "all,300\n", "SELECT 'all', max(cents) FROM t", "all,210\n", "all,\n"},
		"no edit":   {sum, "all,300\n", sum, "all,320\n", "all,\n"},
		"subquery":  {largest + ")", "b,200\n", largest + " WHERE id = 1)", "a,110\nb,210\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			a := application{cluster: newCluster(t)}
			a.produce(`1|{"shop": "a", "cents": 100}`, `2|{"shop": "b", "cents": 200}`)
			a.runUntil(c.before, c.rowsBefore)

			a.upgrade(c.before, c.after)
			a.produce(`1|{"shop": "a", "cents": 110}`, `2|{"shop": "b", "cents": 210}`)
			a.runUntil(c.after, c.rowsAfter)
			a.produce(`1|`, `2|`)
			a.runUntil(c.after, c.rowsOfEmptyTable)
		})
	}
}

// The sink has no record of the results of windows, so it cannot be corrected.
func TestAnUpgradeRefusesAnEditThatItCannotRebuild(t *testing.T) {
	thorough.SkipUnlessFull(t, "it starts a process for each step of an upgrade")
	t.Parallel()
	const windows = "SELECT 'w' || shop, sum(cents) FROM TUMBLE(e, at, INTERVAL '10' MINUTE) GROUP BY shop, window_start UNION ALL "
	for name, end := range map[string]string{"with keys": " GROUP BY shop", "without keys": ""} {
		t.Run(name, func(t *testing.T) {
			before := windows + "SELECT 'x', sum(cents) FROM t" + end
			after := windows + "SELECT 'x', sum(cents) FROM t WHERE cents > 50" + end
			a := withEvents(t)
			a.produceEvent(1, "x", 5, 1)
			a.produceEvent(2, "y", 25, 12)
			a.produce(`1|{"shop": "x", "cents": 100}`, `2|{"shop": "x", "cents": 5}`)
			a.runUntil(before, "wx,5\nx,105\n")

			// A savepoint has no digests, so only its SQL shows the edit.
			savepoint := filepath.Join(t.TempDir(), "savepoint")
			a.succeeds(before, "-save-to", savepoint)
			sqljob.Start(t, a.script(after), "-state-dir", t.TempDir(), "-restore", savepoint).Fails("cannot be rebuilt")

			dir := t.TempDir()
			sqljob.Lacks(t, a.succeeds(before, "-prepare-upgrade", dir), "a result may differ")
			refusal := a.start(after, "-complete-upgrade", dir).Fails("the savepoint of shops", "cannot be rebuilt", "a new -app").Output()
			sqljob.Lacks(t, refusal, "-rebuild")
			sqljob.Lacks(t, refusal, "-state-dir")

			a.succeeds(before, "-complete-upgrade", dir)
			a.produce(`2|`, `1|{"shop": "x", "cents": 101}`)
			a.runUntil(before, "wx,5\nx,101\n")
		})
	}
}

// The old program must record its digests although the stop is requested while it loads the open windows.
func TestAnUpgradeKeepsOpenWindowsBesideARebuiltResult(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts a process for each step of an upgrade")
	t.Parallel()
	const before = "SELECT shop, sum(cents) FROM t GROUP BY shop"
	const after = "SELECT shop, sum(cents) FROM t GROUP BY shop HAVING sum(cents) > 50"
	a := withEvents(t)
	a.views += strings.Replace(a.table("w", totalColumns, ""), "'out'", "'moved'", 1) +
		"INSERT INTO w SELECT shop, sum(cents) FROM TUMBLE(e, at, INTERVAL '10' MINUTE) GROUP BY shop, window_start;"
	windows := a.rowsOf("moved", totalColumns)
	a.produceEvent(1, "x", 5, 1)
	a.produceEvent(2, "y", 25, 12)
	a.produce(`1|{"shop": "x", "cents": 100}`, `2|{"shop": "y", "cents": 5}`)
	job := a.start(before)
	job.Await("x,5", windows)
	job.Await("shop,total\nx,100\ny,5\n", a.totals)
	job.Stop()

	a.upgrade(before, after)
	sqljob.Equal(t, a.totals(), "shop,total\nx,100\n")
	a.produceEvent(3, "y", 1, 13)
	a.produceEvent(4, "z", 1, 25)
	job = a.start(after)
	job.Await("x,5 y,26", windows)
	job.Stop()
}

func TestANewTemporalJoinIsRefusedUntilAnUpgradeFillsIt(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts a process for each step of an upgrade")
	t.Parallel()
	const before = "SELECT 'e' || id, 0 FROM e"
	const after = "SELECT 'e' || e.id, coalesce(t.cents, -1) FROM e LEFT JOIN t FOR SYSTEM_TIME AS OF e.at ON e.id = t.id"
	a := withEvents(t)
	a.columns = "id int PRIMARY KEY, shop text, cents int, at timestamptz, WATERMARK FOR at AS at"
	a.views += strings.Replace(a.table("copy", totalColumns, ""), "'out'", "'moved'", 1) + "INSERT INTO copy SELECT shop, cents FROM t;"
	a.produce("1|" + timedRow(1, "x", 7, 1))
	a.produceEvent(9, "x", 5, 1)
	job := a.start(before)
	job.Await("x,7", a.rowsOf("moved", totalColumns))
	job.Await("shop,total\ne9,0\n", a.totals)
	job.Stop()

	wantScriptTerms(t, a.start(after, "-plan-diff").Fails("would find no version", "millrace upgrade").Output())
	sqljob.Contains(t, a.succeeds(after, "-plan-diff", "-allow-partial", "o"), "partial: it is new, and would find no version")

	a.upgrade(before, after)
	a.produceEvent(1, "x", 5, 10)
	a.produceEvent(8, "x", 5, 50)
	a.produce("8|" + timedRow(8, "y", 1, 40))
	a.runUntil(after, "e1,7\ne9,0\n")
}

func TestEditedValuesThatAreJoinedWithATableNeedAnUpgrade(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts a process for each step of an upgrade")
	t.Parallel()
	const before = "SELECT r, sum(cents) FROM t JOIN (VALUES ('x', 'north')) v(shop, r) USING (shop) GROUP BY r"
	after := strings.Replace(before, "north", "south", 1)
	a := application{cluster: newCluster(t)}
	a.produce(`1|{"shop": "x", "cents": 100}`)
	a.runUntil(before, "north,100\n")

	refusal := a.start(after, "-plan-diff").Fails("workers do not rebuild state", "millrace upgrade").Output()
	sqljob.Lacks(t, refusal, "give new names")

	a.upgrade(before, after)
	a.produce(`2|{"shop": "x", "cents": 1}`)
	a.runUntil(after, "south,101\n")
}

func TestStatelessBranchesOverATableCanBeSwapped(t *testing.T) {
	t.Parallel()
	const ids, amounts = "SELECT 'i' || id, id FROM t", "SELECT 'c' || id, cents FROM t"
	a := application{cluster: newCluster(t)}
	a.produce(`1|{"cents": 100}`)
	a.runUntil(ids+" UNION ALL "+amounts, "c1,100\ni1,1\n")
	a.produce(`1|{"cents": 101}`)
	a.runUntil(amounts+" UNION ALL "+ids, "c1,101\ni1,1\n")

	a.start("SELECT 'c' || id, id FROM t UNION ALL SELECT 'i' || id, cents FROM t", "-plan-diff").Fails("millrace upgrade")
}

func TestWorkersRefuseOrNameEditsOverAStream(t *testing.T) {
	t.Parallel()
	const windows = " FROM TUMBLE(e, at, INTERVAL '10' MINUTE) "
	const large = "SELECT 'large', count(*)" + windows + "WHERE cents > 20 GROUP BY window_start"
	const small = "SELECT 'small', count(*)" + windows + "WHERE cents < 20 GROUP BY window_start"
	const sums = "SELECT shop, sum(cents)" + windows + "GROUP BY shop, window_start"
	for name, c := range map[string]struct {
		// The edit replaces from with to in the script.
		query, from, to string
		isRefused       bool
		want            string
	}{
		"swapped windows":  {large + " UNION ALL " + small, large + " UNION ALL " + small, small + " UNION ALL " + large, true, "the state of another part"},
		"generated column": {"SELECT bucket::text, count(*) FROM e GROUP BY bucket", "cents / 10", "cents / 100", true, "the generated column e.bucket has changed"},
		"other stream":     {"SELECT 'n', count(*) FROM e", "FROM e", "FROM t", true, "has read other tables"},
		"filter":           {"SELECT shop, sum(cents) FROM e GROUP BY shop", "e GROUP", "e WHERE cents > 20 GROUP", false, "partial: its filters have changed"},
		"aggregate":        {sums, "sum(", "max(", false, "partial: the new aggregates (max(cents)) are NULL"},
	} {
		t.Run(name, func(t *testing.T) {
			a := withEvents(t)
			a.columns = "id int, shop text, cents int"
			job := a.start(c.query)
			job.AwaitOutput("assigned key groups")
			job.Stop()

			a.views = strings.Replace(a.views, c.from, c.to, 1)
			plan := a.start(strings.Replace(c.query, c.from, c.to, 1), "-plan-diff")
			if isRefused := plan.Wait() != 0; isRefused != c.isRefused {
				t.Errorf("refused = %t, want %t:\n%s", isRefused, c.isRefused, plan.Output())
			}
			sqljob.Contains(t, plan.Output(), c.want)
			wantScriptTerms(t, plan.Output())
		})
	}
}
