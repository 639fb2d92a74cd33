package sqltables_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// A largeLookup joins sales with 20,000 prices, which it loads each second.
type largeLookup struct {
	*database
	b      *testing.B
	script string
	sales  int
}

func newLargeLookup(b *testing.B) *largeLookup {
	d := newSQLite(b)
	d.exec("CREATE TABLE prices (item int PRIMARY KEY, cents int)", "CREATE TABLE sales (n int PRIMARY KEY, item int)", "CREATE TABLE priced (n int, cents int)",
		"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 20000) INSERT INTO prices SELECT i, i FROM n")
	script := d.table("prices", "item int, cents int", ", lookup_every = '1 s'") +
		d.table("sales", "n int, item int", ", key = 'n', poll_column = 'n', poll_delay = '0'") + d.table("priced", "n int, cents int", "") +
		"INSERT INTO priced SELECT n, coalesce(cents, -1) FROM sales s LEFT JOIN prices FOR SYSTEM_TIME AS OF now() p ON p.item = s.item"
	return &largeLookup{database: d, b: b, script: script}
}

// sell adds a sale, and returns the function that reads its result.
func (l *largeLookup) sell(item int) func() string {
	l.sales++
	l.exec(fmt.Sprintf("INSERT INTO sales VALUES (%d, %d)", l.sales, item))
	return l.text(fmt.Sprint("SELECT cents FROM priced WHERE n = ", l.sales))
}

// changePrices changes one row each second.
func (l *largeLookup) changePrices(first, rows int) {
	for i := range rows {
		l.exec(fmt.Sprint("UPDATE prices SET cents = cents + 1 WHERE item = ", first+i))
		time.Sleep(time.Second)
	}
}

// run calls measure while the job runs, and then checks that the backlog of a restart meets the fresh table.
func (l *largeLookup) run(flags []string, measure func()) {
	job := sqljob.Start(l.t, l.script, flags...)
	job.Await("7", l.sell(7))
	l.changePrices(100, 5)
	measure()
	steady, peak := job.ResidentMegabytes()
	l.b.ReportMetric(peak, "peak-MB")
	l.b.ReportMetric(steady, "steady-MB")
	job.Await("101", l.sell(100))
	job.Stop()

	l.exec("DELETE FROM prices WHERE item = 7", "UPDATE prices SET cents = 0 WHERE item = 8")
	deleted, changed := l.sell(7), l.sell(8)
	job = sqljob.Start(l.t, l.script, flags...)
	job.Await("-1", deleted)
	job.Await("0", changed)
	l.changePrices(300, 3)
	_, peak = job.ResidentMegabytes()
	l.b.ReportMetric(peak, "restart-peak-MB")
	job.Stop()
}

// The benchmarks run in real time, because their results are a rate and the memory of a process.
// Package keygroup has the exact test of the bytes per load.
func BenchmarkALargeLookupOnKafka(b *testing.B) {
	cluster := newFakeBroker(b)

	// Without deletions, the size of a topic is the number of bytes written.
	cluster.ControlKey(kmsg.DeleteRecords.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return r.ResponseKind(), nil, true
	})
	storedBytes := func() (n int64) {
		for _, topic := range []string{"app-blocks", "app-state"} {
			for _, p := range cluster.PartitionInfos(topic) {
				n += p.NumBytes
			}
		}
		return n
	}

	l := newLargeLookup(b)
	flags := []string{"-runner", "kafka", "-brokers", cluster.ListenAddrs()[0], "-app", "app", "-key-groups", "32", "-checkpoint-every", "1s"}
	l.run(flags, func() {
		before, began := storedBytes(), time.Now()
		l.changePrices(200, 10)
		b.ReportMetric(float64(before)/1e6, "first-load-MB")
		b.ReportMetric(float64(storedBytes()-before)/1e3/time.Since(began).Seconds(), "written-kB/s")
	})
}

func BenchmarkALargeLookupOnTheDirectRunner(b *testing.B) {
	l := newLargeLookup(b)
	l.run([]string{"-state-dir", b.TempDir(), "-checkpoint-every", "1s"}, func() { l.changePrices(200, 5) })
}
