package sqltables_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

// A largeLookup joins sales with 20,000 prices, which it loads each second.
type largeLookup struct {
	*database
	script string
	sales  int
}

func newLargeLookup(t *testing.T) *largeLookup {
	d := newSQLite(t)
	d.exec("CREATE TABLE prices (item int PRIMARY KEY, cents int)", "CREATE TABLE sales (n int PRIMARY KEY, item int)", "CREATE TABLE priced (n int, cents int)",
		"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 20000) INSERT INTO prices SELECT i, i FROM n")
	script := d.table("prices", "item int, cents int", ", lookup_every = '1 s'") +
		d.table("sales", "n int, item int", ", key = 'n', poll_column = 'n', poll_delay = '0'") + d.table("priced", "n int, cents int", "") +
		"INSERT INTO priced SELECT n, coalesce(cents, -1) FROM sales s LEFT JOIN prices FOR SYSTEM_TIME AS OF now() p ON p.item = s.item"
	return &largeLookup{database: d, script: script}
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
	job.Await("101", l.sell(100))
	job.Stop()

	l.exec("DELETE FROM prices WHERE item = 7", "UPDATE prices SET cents = 0 WHERE item = 8")
	deleted, changed := l.sell(7), l.sell(8)
	job = sqljob.Start(l.t, l.script, flags...)
	job.Await("-1", deleted)
	job.Await("0", changed)
	job.Stop()
}

// The test runs at the default settings and in real time, because the result is a rate.
func TestALookupWritesLittleToKafka(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it measures a rate")
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	sqljob.Must(t, err)
	t.Cleanup(cluster.Close)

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

	l := newLargeLookup(t)
	flags := []string{"-runner", "kafka", "-brokers", cluster.ListenAddrs()[0], "-app", "app", "-key-groups", "32"}
	l.run(flags, func() {
		before, began := storedBytes(), time.Now()
		l.changePrices(200, 20)
		rate := float64(storedBytes()-before) / time.Since(began).Seconds()
		t.Logf("%d bytes for the first load; then %.0f bytes per second", before, rate)

		// The rate is near 50 kB/s and depends on timing. Package keygroup has the exact test of the bytes per load.
		if rate > 100_000 {
			t.Error("want less than 100 kB/s")
		}
	})

	edited := strings.Replace(l.script, "coalesce(cents, -1)", "coalesce(cents + p.item, -1)", 1)
	sqljob.Start(t, edited, append(flags, "-allow-dropped-state")...).Fails("rows of the stream may be in flight", "millrace upgrade")
}

func TestALargeLookupOnTheDirectRunner(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it waits for several loads")
	l := newLargeLookup(t)
	l.run([]string{"-state-dir", t.TempDir(), "-checkpoint-every", "1s"}, func() { l.changePrices(200, 5) })
}
