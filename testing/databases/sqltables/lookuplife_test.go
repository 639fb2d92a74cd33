package sqltables_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// A lookup sends the differences between its loads, which are right only if each task has the same base. These tests change
// the table while a job runs and while it is stopped, and compare the results with the database's own join.

var earlierProgram = flag.String("earlier-sql", "", "the SQL command of an earlier release, with the driver sqlite")

// A pricedShop looks up each sale in the table prices, and writes the results to each of its sinks.
type pricedShop struct {
	*database
	sinks           []string
	otherStatements string
	lookupOptions   string
	changes         int
}

func newPricedShop(t *testing.T) *pricedShop {
	d := newSQLite(t)
	d.exec("CREATE TABLE prices (item int, cents int)", "CREATE TABLE sales (n integer PRIMARY KEY, item int)",
		"CREATE TABLE priced (n int, cents int)", "CREATE TABLE doubled (n int, cents int)",
		"CREATE VIEW items AS WITH RECURSIVE n(item) AS (SELECT 1 UNION ALL SELECT item + 1 FROM n WHERE item < 30) SELECT item FROM n",
		"INSERT INTO prices SELECT item, item FROM items WHERE item <= 20")
	return &pricedShop{database: d, sinks: []string{"priced"}}
}

// sinkValues has the expression that each sink receives.
var sinkValues = map[string]string{"priced": "coalesce(p.cents, -1)", "doubled": "coalesce(2 * p.cents, -1)"}

func (s *pricedShop) script() string {
	script := s.table("prices", "item int, cents int", ", lookup_every = '50 ms'"+s.lookupOptions) +
		s.table("sales", "n int, item int", ", key = 'n', poll_column = 'n', poll_every = '50 ms', poll_delay = '0'")
	script += s.otherStatements
	for _, sink := range s.sinks {
		script += s.table(sink, "n int, cents int", "")
		script += fmt.Sprintf("INSERT INTO %s SELECT n, %s FROM sales s LEFT JOIN prices FOR SYSTEM_TIME AS OF now() p ON p.item = s.item;\n", sink, sinkValues[sink])
	}
	return script
}

// change deletes a price, changes one and adds one.
func (s *pricedShop) change() {
	s.changes++
	s.exec(fmt.Sprintf("DELETE FROM prices WHERE item = %d; UPDATE prices SET cents = cents + 100 WHERE item = %d; INSERT INTO prices VALUES (%d, 7)",
		s.changes, s.changes+5, s.changes+20))
}

// sell adds a sale of each item. It returns the condition that selects those sales.
func (s *pricedShop) sell() string {
	last := s.text("SELECT coalesce(max(n), 0) FROM sales")()
	s.exec("INSERT INTO sales (item) SELECT item FROM items")
	return "n > " + last
}

// wrongResults waits for the results of some sales, and returns the items whose results differ from the current prices.
func (s *pricedShop) wrongResults(job *sqljob.Job, sales string) (items string) {
	s.t.Helper()
	for _, sink := range s.sinks {
		job.Await("30", s.text(fmt.Sprintf("SELECT count(DISTINCT n) FROM %s WHERE %s", sink, sales)))
		items += s.text(fmt.Sprintf("SELECT s.item FROM sales s JOIN %s r USING (n) LEFT JOIN prices p ON p.item = s.item WHERE %s AND r.cents <> %s",
			sink, sales, sinkValues[sink]))()
	}
	return items
}

// awaitPrices sells until the running job has loaded the current prices.
func (s *pricedShop) awaitPrices(job *sqljob.Job) {
	s.t.Helper()
	job.Await("", func() string { return s.wrongResults(job, s.sell()) })
}

// live changes the prices before and after it starts a program. The backlog must meet the fresh table.
func (s *pricedShop) live(program string, flags ...string) *sqljob.Job {
	s.t.Helper()
	s.change()
	backlog := s.sell()
	job := sqljob.StartProgram(s.t, program, s.script(), flags...)
	if items := s.wrongResults(job, backlog); items != "" {
		s.t.Fatalf("with %v, the backlog has wrong prices for the items %s", flags, items)
	}
	s.change()
	s.awaitPrices(job)
	return job
}

func stateDirFlags(dir string, more ...string) []string {
	return append(more, "-state-dir", dir, "-checkpoint-every", "100ms")
}

func newFakeBroker(t testing.TB) *kfake.Cluster {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	sqljob.Must(t, err)
	t.Cleanup(cluster.Close)
	return cluster
}

func appFlags(cluster *kfake.Cluster, app string, more ...string) []string {
	return append(more, "-runner", "kafka", "-brokers", cluster.ListenAddrs()[0], "-app", app, "-key-groups", "4", "-transaction-every", "50ms", "-checkpoint-every", "100ms")
}

func TestALookupSurvivesRestartsOnTheDirectRunner(t *testing.T) {
	s := newPricedShop(t)
	dir := t.TempDir()
	s.live(os.Args[0], stateDirFlags(dir, "-parallelism", "1")...).Kill()
	s.live(os.Args[0], stateDirFlags(dir, "-parallelism", "3")...).Stop()

	// The table changes twice after this checkpoint.
	older := t.TempDir()
	sqljob.Must(t, os.CopyFS(older, os.DirFS(dir)))
	s.change()
	s.live(os.Args[0], stateDirFlags(t.TempDir(), "-restore", older, "-parallelism", "2")...).Stop()
}

func TestALookupSurvivesAnEditAndAnEmptyTable(t *testing.T) {
	for _, runner := range []string{"direct", "kafka"} {
		t.Run(runner, func(t *testing.T) {
			s := newPricedShop(t)
			flags := stateDirFlags(t.TempDir())
			if runner == "kafka" {
				flags = appFlags(newFakeBroker(t), "app")
			}
			s.exec("CREATE TABLE copied (n int)")
			s.otherStatements = s.table("copied", "n int", "") + "INSERT INTO copied SELECT n FROM sales;\n"
			s.sinks = nil
			s.sell()
			plain := sqljob.Start(t, s.script(), flags...)
			plain.Await("30", s.text("SELECT count(*) FROM copied"))
			plain.Stop()

			// The edit adds two lookups of one table.
			s.sinks = []string{"priced", "doubled"}
			job := s.live(os.Args[0], flags...)
			s.exec("DELETE FROM prices")
			s.awaitPrices(job)
			job.Stop()

			// The first load fails, and a later one is empty.
			s.exec("ALTER TABLE prices RENAME TO hidden")
			sqljob.Start(t, s.script(), append(flags, "-restart=none")...).Fails("prices")
			s.exec("ALTER TABLE hidden RENAME TO prices")
			backlog := s.sell()
			job = sqljob.Start(t, s.script(), flags...)
			sqljob.Equal(t, s.wrongResults(job, backlog), "")
			s.change()
			s.awaitPrices(job)
			job.Stop()
		})
	}
}

func TestALookupSurvivesAbortsAndMovesOnKafka(t *testing.T) {
	s := newPricedShop(t)
	cluster := newFakeBroker(t)
	flags := appFlags(cluster, "app")
	first := s.live(os.Args[0], flags...)

	// Transactions fail while the table changes, so the source's task has sent differences that are never committed.
	var failures atomic.Int32
	cluster.ControlKey(kmsg.EndTxn.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		if !r.(*kmsg.EndTxnRequest).Commit || failures.Load() == 0 {
			return nil, nil, false
		}
		failures.Add(-1)
		response := r.ResponseKind().(*kmsg.EndTxnResponse)
		response.ErrorCode = kerr.TransactionAbortable.Code
		return response, nil, true
	})
	failures.Store(2)
	s.change()
	first.Await("0", func() string { return fmt.Sprint(failures.Load()) })
	s.awaitPrices(first)

	second := sqljob.Start(t, s.script(), flags...)
	s.change()
	s.awaitPrices(second)
	first.Stop()
	s.change()
	s.awaitPrices(second)
	second.Stop()

	// The state moves to another application, and then to the direct runner.
	save := func(flags []string) string {
		dir := filepath.Join(t.TempDir(), "saved")
		sqljob.Run(t, s.script(), append(flags, "-save-to", dir)...)
		return dir
	}
	s.live(os.Args[0], appFlags(cluster, "other", "-restore", save(flags))...).Stop()
	s.live(os.Args[0], stateDirFlags(save(appFlags(cluster, "other")))...).Stop()
}

// The advice for a restore that would drop a lookup's state has two steps: restore with the old script, and upgrade.
func TestTheAdviceForARestoreOfAnEditedLookupWorks(t *testing.T) {
	s := newPricedShop(t)
	dir := t.TempDir()
	s.live(os.Args[0], stateDirFlags(dir)...).Stop()

	flags := slices.Clip(appFlags(newFakeBroker(t), "app"))
	edited := strings.Replace(s.script(), "coalesce(p.cents, -1)", "coalesce(p.cents + 0 * p.item, -1)", 1)
	sqljob.Start(t, edited, append(flags, "-restore", dir, "-allow-dropped-state")...).Fails("restore the checkpoint with the program that has written it")

	s.live(os.Args[0], append(flags, "-restore", dir)...).Stop()
	sqljob.Start(t, edited, append(flags, "-allow-dropped-state")...).Fails("rows of the stream may be in flight", "millrace upgrade")
	upgrade := t.TempDir()
	sqljob.Run(t, s.script(), append(flags, "-prepare-upgrade", upgrade)...)
	sqljob.Run(t, edited, append(flags, "-complete-upgrade", upgrade, "-allow-dropped-state")...)

	s.change()
	backlog := s.sell()
	job := sqljob.Start(t, edited, flags...)
	sqljob.Equal(t, s.wrongResults(job, backlog), "")
	job.Stop()
}

func TestALookupOfAnEarlierProgramResumes(t *testing.T) {
	if *earlierProgram == "" {
		t.Skip("enable with -earlier-sql")
	}
	for runner, flags := range map[string][]string{"direct": stateDirFlags(t.TempDir()), "kafka": appFlags(newFakeBroker(t), "app")} {
		t.Run(runner, func(t *testing.T) {
			s := newPricedShop(t)
			s.live(*earlierProgram, flags...).Stop()
			s.live(os.Args[0], flags...).Stop()
			s.live(os.Args[0], flags...).Stop()
		})
	}
}

// Release b1ae837f has written the sample, with the initial prices and one sale of each item. It must never be regenerated.
func TestAStoredLookupOfAnEarlierReleaseResumes(t *testing.T) {
	dir := t.TempDir()
	sqljob.Must(t, os.CopyFS(dir, os.DirFS("testdata/lookup-b1ae837f")))
	s := &pricedShop{database: connect(t, "sqlite", "file:"+filepath.Join(dir, "db")+"?_pragma=busy_timeout(30000)&_pragma=journal_mode(wal)&_txlock=immediate")}
	s.sinks = []string{"priced"}
	for range 2 { // the second start reads the state that the first has converted
		s.live(os.Args[0], stateDirFlags(filepath.Join(dir, "state"))...).Stop()
	}
	sqljob.Equal(t, s.text("SELECT count(*) FROM priced WHERE n <= 30")(), "30")
}
