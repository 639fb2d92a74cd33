package sqltables_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

const sharesQuery = "SELECT shop, sum(cents / items) FROM t GROUP BY shop"

const rowFails = "a row fails, and no results are committed"

// withFailingRow returns a stopped application in which the row with the ID 2 fails. It has committed the total 50, and holds
// back the later rows, of which each key group has some.
func withFailingRow(t *testing.T) application {
	a := application{cluster: newCluster(t)}
	a.produce(`1|{"shop": "a", "cents": 100, "items": 2}`)
	job := a.start(sharesQuery, "-status", "127.0.0.1:0")
	job.Await("shop,total\na,50\n", a.totals)
	a.produce(`2|{"shop": "a", "cents": 8, "items": 0}`)
	job.AwaitOutput(rowFails)
	sqljob.Contains(t, job.Get("/metrics"), "millrace_failing_rows{")
	for id := 10; id < 20; id++ {
		a.produce(fmt.Sprintf(`%d|{"shop": "b", "cents": 1, "items": 1}`, id))
	}
	job.Stop()
	return a
}

func TestAFailingRowEndsAKafkaJobUntilItIsCorrected(t *testing.T) {
	thorough.SkipUnlessFull(t, "it waits until a failing row is final")
	t.Parallel()
	a := withFailingRow(t)
	a.start(sharesQuery, "-restart", "none").Fails("division by zero", "id=2", "correct the row in its source")
	a.start(sharesQuery, "-save-to", filepath.Join(t.TempDir(), "state")).Fails("division by zero", "would lack this row")
	sqljob.Equal(t, a.totals(), "shop,total\na,50\n")

	a.produce(`2|{"shop": "a", "cents": 8, "items": 1}`)
	a.runUntil(sharesQuery, "a,58\nb,10\n")
	a.succeeds(sharesQuery, "-save-to", filepath.Join(t.TempDir(), "state"))
}

func TestNoRecordOfAKafkaJobShowsASumThatLacksARow(t *testing.T) {
	t.Parallel()
	a := application{cluster: newCluster(t)}
	a.produce(`1|{"shop": "a", "cents": 100, "items": 1}`, `2|{"shop": "a", "cents": 100, "items": 2}`)
	job := a.start(sharesQuery)
	job.Await("shop,total\na,150\n", a.totals)
	a.produce(`1|{"shop": "a", "cents": 100, "items": 0}`)
	job.AwaitOutput(rowFails)
	a.produce(`1|{"shop": "a", "cents": 100, "items": 10}`)
	job.Await("shop,total\na,60\n", a.totals)
	job.Stop()

	history := a.table("o", "shop text, total bigint", ", to_end = true")
	sqljob.Contains(t, sqljob.Run(t, history+"SELECT total FROM o"), "150\n60\n")
}

func TestAnEditThatAcceptsAFailingRowReleasesTheResults(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts a process for each step of an upgrade")
	t.Parallel()
	a := withFailingRow(t)
	edited := strings.Replace(sharesQuery, "cents / items", "coalesce(cents / nullif(items, 0), cents)", 1)
	a.start(sharesQuery, "-prepare-upgrade", t.TempDir()).Fails("would lack this row", "-quarantine-after 1")
	sqljob.Equal(t, a.totals(), "shop,total\na,50\n")
	a.upgrade(sharesQuery, edited, "-quarantine-after", "1")
	a.runUntil(edited, "a,58\nb,10\n")
}

func TestAnUpgradeToTheSameProgramKeepsItsQuarantinedRows(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts a process for each step of an upgrade")
	t.Parallel()
	a := withFailingRow(t)
	a.upgrade(sharesQuery, sharesQuery, "-quarantine-after", "1")
	job := a.start(sharesQuery)
	a.produce(`2|{"shop": "a", "cents": 8, "items": 1}`)
	job.Await("shop,total\na,58\nb,10\n", a.totals)
	job.Stop()
}

func TestFailingRowsThatAreRetractedDoNotEndAKafkaJob(t *testing.T) {
	t.Parallel()
	const rows = 300 // more than the key groups record by name
	for name, query := range map[string]string{
		"selection": sharesQuery,
		"semi join": "SELECT shop, count(*) FROM t WHERE EXISTS (SELECT 1 FROM t u WHERE u.id = t.id AND t.cents / u.items = 1) GROUP BY shop",
	} {
		t.Run(name, func(t *testing.T) {
			a := application{cluster: newCluster(t)}
			produceAll := func(items int) {
				for id := range rows {
					a.produce(fmt.Sprintf(`%d|{"shop": "a", "cents": 1, "items": %d}`, id, items))
				}
			}
			produceAll(0)
			a.produce(`-1|{"shop": "b", "cents": 1, "items": 1}`)
			job := a.start(query)
			job.AwaitOutput(rowFails)
			job.Stop()
			produceAll(1)
			a.runUntil(query, fmt.Sprintf("a,%d\nb,1\n", rows))
			a.succeeds(query, "-save-to", filepath.Join(t.TempDir(), "state"))
		})
	}
}

func TestAFailingRowAtTheEndOfAKafkaJobIsAnError(t *testing.T) {
	t.Parallel()
	a := application{cluster: newCluster(t)}
	a.produce(`1|{"shop": "a", "cents": 8, "items": 0}`)
	script := strings.Replace(a.script(sharesQuery), "'in'", "'in', to_end = true", 1)
	for range 2 {
		sqljob.Start(t, script, "-runner", "kafka", "-brokers", a.brokers, "-app", "shops", "-key-groups", "2", "-restart", "none").Fails("division by zero", "id=1", "the input has ended")
	}
}

func TestFailingRowsMoveWithTheirKeyGroups(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many processes")
	t.Parallel()
	const rows = 20 // enough for each key group to have one
	a := application{cluster: newCluster(t)}
	produceAll := func(items int) {
		for id := range rows {
			a.produce(fmt.Sprintf(`%d|{"shop": "a", "cents": 1, "items": %d}`, id, items))
		}
	}
	produceAll(0)
	first := a.start(sharesQuery)
	first.AwaitOutput(rowFails)
	second := a.start(sharesQuery)
	second.AwaitOutput(rowFails)

	produceAll(1)
	second.Await(fmt.Sprintf("shop,total\na,%d\n", rows), a.totals)
	first.AwaitOutput("the failing rows were retracted")
	second.AwaitOutput("the failing rows were retracted")

	// The first worker must not return to the rows that it had before the rebalance.
	second.Stop()
	a.produce(`0|{"shop": "a", "cents": 2, "items": 1}`)
	first.Await(fmt.Sprintf("shop,total\na,%d\n", rows+1), a.totals)
	first.Stop()
	a.succeeds(sharesQuery, "-save-to", filepath.Join(t.TempDir(), "state"))
}

func TestWorkersQuarantineOnlyTheRowsThatKeepFailing(t *testing.T) {
	thorough.SkipUnlessFull(t, "it waits until a failing row is final")
	t.Parallel()
	a := application{cluster: newCluster(t)}
	a.produce(`1|{"shop": "a", "cents": 100, "items": 0}`, `2|{"shop": "a", "cents": 8, "items": 0}`)
	job := a.start(sharesQuery, "-quarantine-after", "1")
	job.AwaitOutput(rowFails)
	a.produce(`1|{"shop": "a", "cents": 100, "items": 2}`)
	job.AwaitOutput("an element is quarantined")
	job.Await("shop,total\na,50\n", a.totals)
	job.Stop()
	sqljob.Lacks(t, job.Output(), "rejoins")
	records := strings.Replace(a.table("t", "error text", ", to_end = true"), "'in'", "'shops-set-aside'", 1)
	sqljob.Equal(t, sqljob.Run(t, records+"SELECT error LIKE '%id=2%' AS stayed FROM t"), "stayed\ntrue\n")

	// Both the application and its savepoint withhold the row's retraction.
	dir := filepath.Join(t.TempDir(), "state")
	a.succeeds(sharesQuery, "-save-to", dir)
	a.produce(`2|{"shop": "a", "cents": 8, "items": 1}`)
	a.runUntil(sharesQuery, "a,58\n")
	a.produce(`3|{"shop": "a", "cents": 1, "items": 1}`)
	sqljob.Serve(t, a.script(sharesQuery), dir).Await("shop,total\na,59\n", a.totals)
}
