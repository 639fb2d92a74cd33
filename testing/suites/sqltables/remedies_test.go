package sqltables_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

// Each of these tests causes an error or a warning, follows its remedy, and checks the sink.

func (c *cluster) produceTo(topic, key, value string) {
	record := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}
	sqljob.Must(c.t, c.client.ProduceSync(c.t.Context(), record).FirstErr())
}

func TestATableWithAnotherTopicIsRestoredOrRenamed(t *testing.T) {
	t.Parallel()
	for _, runner := range []string{"direct", "kafka"} {
		t.Run(runner, func(t *testing.T) {
			a := application{cluster: newCluster(t)}
			flags := []string{"-runner", "kafka", "-brokers", a.brokers, "-app", "shops", "-key-groups", "2", "-transaction-every", "20ms"}
			if runner == "direct" {
				flags = []string{"-state-dir", t.TempDir(), "-checkpoint-every", "20ms"}
			}
			start := func(table, topic string, more ...string) *sqljob.Job {
				input := strings.NewReplacer("TABLE t", "TABLE "+table, "'in'", "'"+topic+"'").Replace(a.table("t", "shop text, cents int", ""))
				return sqljob.Start(t, input+a.output("")+"INSERT INTO o SELECT shop, cents FROM "+table, append(more, flags...)...)
			}
			a.produceTo("in", "", `{"shop": "a", "cents": 1}`)
			job := start("t", "in")
			job.Await("shop,total\na,1\n", a.totals)
			job.Stop()
			start("t", "moved").Fails("restore the former options of the table", "rename it in the script and start once with -allow-dropped-state")

			a.produceTo("in", "", `{"shop": "b", "cents": 2}`)
			job = start("t", "in")
			job.Await("shop,total\na,1\nb,2\n", a.totals)
			job.Stop()

			a.produceTo("moved", "", `{"shop": "c", "cents": 3}`)
			job = start("renamed", "moved", "-allow-dropped-state")
			job.Await("shop,total\na,1\nb,2\nc,3\n", a.totals)
			job.Stop()
		})
	}
}

func TestWorkersContinueWithTheCopyOfATopic(t *testing.T) {
	t.Parallel()
	a := application{cluster: newCluster(t)}
	const query = "SELECT shop, sum(cents) FROM t GROUP BY shop"
	a.produce(`1|{"shop": "a", "cents": 100}`, `2|{"shop": "b", "cents": 200}`)
	a.runUntil(query, "a,100\nb,200\n")
	moved := a
	moved.topic = "moved"
	moved.start(query).Fails("if you have copied the rows, start the workers with -allow-changed-io")

	a.produceTo("moved", "a", `{"shop": "a", "total": 100}`)
	a.produceTo("moved", "b", `{"shop": "b", "total": 200}`)
	a.produce(`3|{"shop": "a", "cents": 10}`)
	job := moved.start(query, "-allow-changed-io")
	job.Await("shop,total\na,110\nb,200\n", moved.totals)
	job.Stop()
}

func TestAnEditThatAnUpgradeCannotRebuildRunsAsANewApplication(t *testing.T) {
	t.Parallel()
	const before = "SELECT 'x', sum(cents) FROM (SELECT cents FROM e UNION ALL SELECT cents FROM t WHERE cents > 0) u"
	after := strings.Replace(before, "cents > 0", "cents > 50", 1)
	a := withEvents(t)
	a.produceEvent(1, "x", 1, 1)
	a.produce(`1|{"shop": "x", "cents": 100}`, `2|{"shop": "x", "cents": 5}`)
	a.runUntil(before, "x,106\n")
	dir := t.TempDir()
	a.succeeds(before, "-prepare-upgrade", dir)
	a.start(after, "-complete-upgrade", dir).Fails("read all input again, with a new -app and empty target tables")

	a.createTopic("empty")
	a.name = "successor"
	a.topic = "empty"
	a.runUntil(after, "x,101\n")
}

func TestAnUpgradeThatWasNotPreparedIsRunWithBothPrograms(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts a process for each step of an upgrade")
	t.Parallel()
	a := application{cluster: newCluster(t)}
	const before = "SELECT shop, sum(cents) FROM t GROUP BY shop"
	const after = "SELECT shop, sum(2 * cents) FROM t GROUP BY shop"
	a.produce(`1|{"shop": "a", "cents": 100}`)
	a.runUntil(before, "a,100\n")
	dir := t.TempDir()
	a.start(after, "-complete-upgrade", dir).Fails("run millrace upgrade with both programs")

	a.succeeds(before, "-prepare-upgrade", dir)
	a.succeeds(after, "-complete-upgrade", dir)
	a.produce(`2|{"shop": "a", "cents": 1}`)
	a.runUntil(after, "a,202\n")
}

func TestAnExemptedStatementIsRebuiltOnRequest(t *testing.T) {
	t.Parallel()
	a := application{cluster: newCluster(t)}
	const before = "SELECT shop, cents FROM t"
	const after = "SELECT shop, 2 * cents FROM t"
	dir := t.TempDir()
	runUntil := func(query, rows string, flags ...string) string {
		job := sqljob.Serve(t, a.script(query), dir, flags...)
		job.Await("shop,total\n"+rows, a.totals)
		job.Stop()
		return job.Output()
	}
	a.produce(`1|{"shop": "a", "cents": 1}`)
	runUntil(before, "a,1\n")
	a.produce(`2|{"shop": "b", "cents": 2}`)
	runUntil(after, "a,1\nb,4\n", "-allow-partial", "o")

	sqljob.Lacks(t, runUntil(after, "a,2\nb,4\n", "-rebuild", "o"), "a result may differ")
}
