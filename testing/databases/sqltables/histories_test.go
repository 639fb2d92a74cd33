package sqltables_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

var (
	directHistories = flag.Int("histories", -1, "random histories on the direct runner, starting at -seed; if negative, each test chooses a few")
	kafkaHistories  = flag.Int("kafka-histories", 2, "random histories on the Kafka runner")
	stepTimeout     = flag.Duration("step-timeout", 90*time.Second, "time in which the sinks of a history must be right after a step")
)

const (
	stepsPerHistory = 4
	// parallelHistories exceeds the number of cores, because a history also waits. More would cost CPU time, because each
	// replication slot decodes the WAL of all databases.
	parallelHistories = 6
	maxErrorsPerStep  = 8
)

// After each random step, the sinks equal PostgreSQL's answers, or the job has stopped with an error that names the cause.
// The test then follows the error's advice. To repeat the history direct-17, pass -seed 17 -run OfMigrations/direct-17.
func TestHistoriesOfMigrationsEditsAndKills(t *testing.T) {
	runHistories(t, 6, func(s setting) { (&history{setting: s}).run() })
}

// A setting has the empty database, the runner and the random choices of one history.
type setting struct {
	database
	*rand.Rand
	seed      uint64
	url       url.URL // of the database, for jobs
	urlFile   string
	isOnKafka bool
	steps     int
	timeout   time.Duration // of each step
}

// runHistories runs the histories that the flags select, each as a subtest. directCount is the default of -histories.
func runHistories(t *testing.T, directCount int, run func(setting)) {
	// The jobs have little work, and would spend most CPU time on idle threads and small collections.
	t.Setenv("GOMAXPROCS", "1")
	t.Setenv("GOGC", "400")

	directCount = thorough.Size(2, directCount)
	if *directHistories >= 0 {
		directCount = *directHistories
	}
	total := directCount + *kafkaHistories
	var taken atomic.Int64
	user := newQuickUser(t)
	var lanes []func()
	for range min(total, parallelHistories) {
		d := newPostgres(t)
		address, err := url.Parse(os.Getenv("DB"))
		sqljob.Must(t, err)
		address.User = user
		urlFile := writeURL(t, address.String())
		lanes = append(lanes, func() {
			for i := int(taken.Add(1)) - 1; i < total; i = int(taken.Add(1)) - 1 {
				h := setting{database: *d, url: *address, urlFile: urlFile, isOnKafka: i < *kafkaHistories, steps: stepsPerHistory, timeout: *stepTimeout}
				runner := "kafka"
				if !h.isOnKafka {
					runner = "direct"
					i -= *kafkaHistories
				}
				h.seed = *seed + uint64(i)
				h.Rand = rand.New(rand.NewPCG(h.seed, uint64(runner[0])))
				t.Run(fmt.Sprint(runner, "-", h.seed), func(t *testing.T) {
					h.t = t
					t.Cleanup(h.emptyDatabase)
					run(h)
				})
			}
		})
	}
	var running sync.WaitGroup
	for _, lane := range lanes {
		running.Go(lane)
	}
	running.Wait()
}

// writeURL returns a new file with the URL. Parallel histories cannot pass theirs in the environment.
func writeURL(t testing.TB, address string) string {
	path := filepath.Join(t.TempDir(), "url")
	sqljob.Must(t, os.WriteFile(path, []byte(address), 0o600))
	return path
}

// A history is the life of one job, in a database of its own.
type history struct {
	setting

	tables                   []*changingTable
	orders, shops            *changingTable
	queries                  map[string]string // by sink
	policy                   badRowPolicy
	columnCount, badRowCount int

	job *sqljob.Job // nil while it is stopped
	// stateFlags select the runner and the state. advisedFlags last until the step ends.
	stateFlags, advisedFlags []string
	// startedScript is that of the last start, and storedScript the last one that the runner has accepted.
	startedScript, storedScript string
	// isEdited is set if the runner may refuse the next start. Added columns, bad rows and kills do not set it.
	isEdited bool
}

func (h *history) run() {
	h.createWriteLog()
	h.createTables()
	h.stateFlags = h.newState()
	h.t.Logf("policy: %s\n%s", h.policy, h.script())
	h.changeRows()
	h.settle()

	for range h.steps {
		steps := []func(){h.migrate, h.migrate, h.migrate, h.migrateWhileStopped, h.migrateWhileStopped, h.edit, h.edit, h.kill, h.addBadRow}
		if h.badRowCount > 0 {
			steps = append(steps, h.correctBadRows)
		}
		pick(h.Rand, steps...)()
		h.changeRows()
		h.settle()
	}
}

func (h *setting) emptyDatabase() {
	h.exec(`DO $$ DECLARE name text; BEGIN
		WHILE EXISTS (SELECT FROM pg_replication_slots WHERE database = current_database() AND active) LOOP PERFORM pg_sleep(0.01); END LOOP;
		PERFORM pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = current_database();
		FOR name IN SELECT pubname FROM pg_publication LOOP EXECUTE 'DROP PUBLICATION ' || name; END LOOP;
	END $$`, "DROP SCHEMA public CASCADE; CREATE SCHEMA public")
}

// kafkaFlags returns the flags of a worker of a new application, on the broker in MILLRACE_KAFKA or on one in this process.
func kafkaFlags(t testing.TB) []string {
	brokers := os.Getenv("MILLRACE_KAFKA")
	if brokers == "" {
		cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
		sqljob.Must(t, err)
		t.Cleanup(cluster.Close)
		brokers = cluster.ListenAddrs()[0]
	}
	return []string{"-runner=kafka", fmt.Sprint("-app=shop", rand.Uint64()), "-key-groups=2", "-transaction-every=50ms", "-checkpoint-every=100ms", "-brokers", brokers}
}

// newState returns the flags that select the runner and an empty state.
func (h *setting) newState() []string {
	if h.isOnKafka {
		return kafkaFlags(h.t)
	}
	return []string{"-state-dir", h.t.TempDir(), "-checkpoint-every=200ms", "-parallelism=2"}
}

func (h *history) launch(script string, flags ...string) *sqljob.Job {
	if h.policy == quarantineRows {
		flags = append(flags, "-quarantine-after=1")
	}
	return sqljob.Start(h.t, script, slices.Concat(flags, h.stateFlags, h.advisedFlags, []string{"-restart=none", "-progress=0"})...)
}

// stop stops the job. If a migration has just failed it, the next start must report that again.
func (h *history) stop() {
	h.t.Log("stop; graceful:", h.job.TryStop())
	h.job = nil
}

// settle runs the job until its sinks are right.
func (h *history) settle() {
	for range maxErrorsPerStep {
		if h.job == nil {
			// Sinks that are already right would not show whether the runner accepts the script.
			if h.text(h.differenceQuery())() == "" {
				h.changeRows()
			}
			h.startedScript = h.script()
			h.job = h.launch(h.startedScript)
		}
		if h.awaitAnswers(h.job, h.startedScript, h.differenceQuery()) {
			h.checkNetWrites()
			h.storedScript = h.startedScript
			h.advisedFlags = nil
			h.isEdited = slices.ContainsFunc(h.tables, func(t *changingTable) bool { return t.migrated != nil })
			return
		}
		output := h.job.Output()
		h.job = nil
		if strings.Contains(output, "the pipeline has changed") {
			h.storedScript = h.startedScript
		}
		h.followAdvice(output)
	}
	h.t.Fatalf("the advice does not help:\n%s", h.script())
}

// awaitAnswers waits until a query for differences has no rows. It returns false if the job ends first.
func (h *setting) awaitAnswers(job *sqljob.Job, script, query string) bool {
	return h.awaitNoDifference(job, script, h.text(query))
}

// awaitNoDifference is like awaitAnswers for a function that describes the differences.
func (h *setting) awaitNoDifference(job *sqljob.Job, script string, difference func() string) bool {
	start := time.Now()
	for !job.HasEnded() {
		asked := time.Now()
		rows := difference()
		if rows == "" {
			return true
		}
		if time.Since(start) > h.timeout {
			h.t.Fatalf("%s\n%s\n%s", rows, script, job.Output())
		}

		// Comparing large tables must leave most of the CPU time to the job.
		time.Sleep(100*time.Millisecond + max(time.Since(start)/10, 3*time.Since(asked)))
	}
	return false
}

var logLines = regexp.MustCompile(`(?m)^time=.*\n`)

// followAdvice does what the error of a job says. The test fails unless that error has a cause in the history.
func (h *history) followAdvice(output string) {
	message := logLines.ReplaceAllString(output, "")
	says := func(text string) bool { return strings.Contains(message, text) }
	h.t.Logf("the job ends: %.1500s", message)

	named := slices.IndexFunc(h.tables, func(t *changingTable) bool { return slices.ContainsFunc(t.migrated, says) })
	switch {
	case says("division by zero") && says("quantity=0") && h.policy == failOnRows:
		h.correctBadRows()
	case h.isEdited && pendingRow.MatchString(message):
		h.writePendingRows(pendingRow.FindStringSubmatch(message))
	case h.isEdited && says("millrace upgrade") && !says("upgrading shop"):
		h.upgrade()
	case h.isEdited && h.losesSales(message):
		h.startAgain()
	case h.isEdited && says("columns that the job has not stored") && !slices.Contains(h.advisedFlags, "-allow-partial=priced"):
		h.advisedFlags = append(h.advisedFlags, "-allow-partial=priced")
	case h.isEdited && says("-allow-dropped-state") && !slices.Contains(h.advisedFlags, "-allow-dropped-state"):
		h.advisedFlags = append(h.advisedFlags, "-allow-dropped-state")
	case named >= 0:
		h.tables[named].followServer()
	default:
		h.t.Fatalf("the error has no cause in the history:\n%s\n%s", h.script(), output)
	}
}

var pendingRow = regexp.MustCompile(`a pending row has column (\w+), which table (\w+) no longer writes, and would have NULL in column (\w+)`)

// writePendingRows undoes a rename in a sink until the job has written its rows.
func (h *history) writePendingRows(match []string) {
	former, name, current := match[1], match[2], match[3]
	sink := h.tables[slices.IndexFunc(h.tables, func(t *changingTable) bool { return t.name == name })]
	rename := func(from, to string) {
		h.logAndExec(fmt.Sprintf("ALTER TABLE %s RENAME %s TO %s", name, from, to))
		i := slices.IndexFunc(sink.server.columns, func(c numberColumn) bool { return c.name == from })
		sink.server.columns[i].name = to
		sink.server.used = to
		sink.followServer()
		h.isEdited = true
	}
	rename(current, former)
	h.settle()
	h.stop()
	rename(former, current)
}

// losesSales reports whether an error refuses to drop the rows that a join has stored of the stream.
func (h *history) losesSales(message string) bool {
	return strings.Contains(message, "INSERT INTO priced") && strings.Contains(message, "empty target tables") && h.queries["priced"] != lookupJoin
}

func (h *history) startAgain() {
	h.logAndExec(unwatched + "TRUNCATE totals, shares, priced")
	h.stateFlags = h.newState()
}

// upgrade runs both halves of millrace upgrade.
func (h *history) upgrade() {
	dir := h.t.TempDir()
	state := h.stateFlags
	for range maxErrorsPerStep {
		half := h.prepareUpgrade(dir)
		if half.Wait() == 0 {
			half = h.launch(h.script(), "-complete-upgrade", dir)
		}
		if half.Wait() == 0 {
			h.storedScript = h.script()
			return
		}
		h.followAdvice(half.Output())
		if !slices.Equal(state, h.stateFlags) {
			return
		}
	}
	h.t.Fatal("the advice of the upgrade does not help")
}

var missingSinkColumn = regexp.MustCompile(`the name "((totals|shares|priced)_\d+)" matches 0`)

// prepareUpgrade runs the old program, and gives its sinks the columns that it asks for until it has ended.
func (h *history) prepareUpgrade(dir string) *sqljob.Job {
	half := h.launch(h.storedScript, "-prepare-upgrade", dir)
	half.Wait()
	match := missingSinkColumn.FindStringSubmatch(half.Output())
	if match == nil {
		return half
	}
	sink := h.tables[slices.IndexFunc(h.tables, func(t *changingTable) bool { return t.name == match[2] })]
	h.logAndExec(fmt.Sprintf("ALTER TABLE %s ADD %s numeric", sink.name, match[1]))
	half = h.prepareUpgrade(dir)
	h.logAndExec(unwatched + fmt.Sprintf("UPDATE %s SET %s = coalesce(%s, %[2]s); ALTER TABLE %[1]s DROP %[3]s", sink.name, sink.server.used, match[1]))
	return half
}
