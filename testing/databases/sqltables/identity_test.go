package sqltables_test

import (
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

// This file checks that an edit of queries keeps a captured table. If MILLRACE_EARLIER_SQL names a program with the flags of
// millrace sql, such as this test binary of an earlier release, that program runs the first script of each scenario.

const (
	sumCents       = "INSERT INTO totals SELECT shop, sum(cents) FROM t GROUP BY shop"
	sumCentsAndTax = "INSERT INTO totals SELECT shop, sum(cents + tax) FROM t GROUP BY shop"
	sumTax         = "; INSERT INTO taxes SELECT shop, sum(tax) FROM t GROUP BY shop"
	priceEvents    = "; INSERT INTO priced SELECT e.n, cents FROM events e LEFT JOIN t FOR SYSTEM_TIME AS OF e.at ON id = item WHERE item > 0"
	orNone         = " UNION ALL SELECT 'none', 0"
	emitsLater     = " EMIT AFTER DELAY INTERVAL '1' SECOND"
	wideningLog    = "to add columns to its stored rows"
)

// An editedJob runs successive scripts on one state. A trigger logs the writes to its sink totals.
type editedJob struct {
	*database
	tables                      string
	flags                       []string
	sums, taxes, priced, writes func() string
}

func newEditedJob(t *testing.T, table, options string) *editedJob {
	d := newPostgres(t)

	// The unused column tax precedes cents, so the order of a widened row is not that of the table.
	d.exec(`CREATE TABLE t (tax int, id int PRIMARY KEY, shop text, cents int, note text DEFAULT '');
		INSERT INTO t VALUES (1, 1, 'a', 10), (2, 2, 'a', 20), (4, 3, 'b', 40);
		CREATE TABLE events (n serial PRIMARY KEY, item int, at timestamptz DEFAULT clock_timestamp());
		CREATE TABLE totals (k text PRIMARY KEY, v bigint);
		CREATE TABLE taxes (k text PRIMARY KEY, v bigint);
		CREATE TABLE priced (k int PRIMARY KEY, v bigint);
		CREATE TABLE writes (k text, v text);
		CREATE FUNCTION log_write() RETURNS trigger LANGUAGE plpgsql AS
			$$ BEGIN INSERT INTO writes VALUES (OLD.k, coalesce(NEW.v::text, TG_OP)); RETURN NULL; END $$;
		CREATE TRIGGER log AFTER UPDATE OR DELETE ON totals FOR EACH ROW EXECUTE FUNCTION log_write()`)
	rows := func(table string) func() string {
		return d.text("SELECT concat(k, ':', v) FROM " + table + " ORDER BY k, v")
	}
	return &editedJob{
		database: d, sums: rows("totals"), taxes: rows("taxes"), priced: rows("priced"), writes: rows("writes"),
		flags: []string{"-state-dir", t.TempDir(), "-checkpoint-every=100ms"},
		tables: inferredTable(table, viaCDC+options) + d.table("events", "n int, item int, at timestamptz, WATERMARK FOR at AS at", polledByN) +
			inferredTable("totals", viaDatabase) + inferredTable("taxes", viaDatabase) + inferredTable("priced", viaDatabase),
	}
}

func onEachKindOfSlot(t *testing.T, scenario func(*testing.T, *editedJob)) {
	for name, options := range map[string]string{"shared slot": "", "own slot": ", share_slot = false"} {
		t.Run(name, func(t *testing.T) { scenario(t, newEditedJob(t, "t", options)) })
	}
}

// create runs the first script until totals has the wanted rows.
func (j *editedJob) create(statements, want string) {
	j.t.Helper()
	program, script := os.Args[0], j.tables+statements
	if earlier := os.Getenv("MILLRACE_EARLIER_SQL"); earlier != "" { // it does not know the option that the upgrade adds
		program, script = earlier, strings.ReplaceAll(script, ", assume_no_deletes = true", "")
	}
	job := sqljob.StartProgram(j.t, program, script, j.flags...)
	job.Await(want, j.sums)
	job.Stop()
	j.exec("TRUNCATE writes")
}

func (j *editedJob) start(statements string, flags ...string) *sqljob.Job {
	return sqljob.Start(j.t, j.tables+statements, append(flags, j.flags...)...)
}

// runUntil returns the log.
func (j *editedJob) runUntil(statements, want string, get func() string, flags ...string) string {
	j.t.Helper()
	job := j.start(statements, flags...)
	job.Await(want, get)
	job.Stop()
	return job.Output()
}

// sellThen adds an event for the first row, and runs a statement. A second event advances the watermark.
func (j *editedJob) sellThen(statement string) {
	j.exec("INSERT INTO events (item) VALUES (1)", statement, "INSERT INTO events (item) VALUES (0)")
}

func TestWideningLeavesAnUneditedQueryAlone(t *testing.T) {
	for name, c := range map[string]struct{ query, before, after string }{
		"delay": {sumCents + emitsLater, "a:30 b:40", "a:30 b:41"},
		"union": {sumCents + orNone, "a:30 b:40 none:0", "a:30 b:41 none:0"},
		"copy":  {"INSERT INTO totals SELECT shop, cents FROM t WHERE id > 1", "a:20 b:40", "a:20 b:41"},
	} {
		t.Run(name, func(t *testing.T) {
			onEachKindOfSlot(t, func(t *testing.T, j *editedJob) {
				j.create(c.query, c.before)
				sqljob.Contains(t, j.runUntil(c.query+sumTax, "a:3 b:4", j.taxes), wideningLog)

				j.exec("UPDATE t SET cents = 41 WHERE id = 3")
				sqljob.Lacks(t, j.runUntil(c.query+sumTax, c.after, j.sums, "-forbid-rebuild"), wideningLog)
				sqljob.Equal(t, j.writes(), "b:41")
			})
		})
	}
}

func TestWideningSendsAnEditedQueryOnlyItsDifferences(t *testing.T) {
	for name, clause := range map[string]string{"plain": "", "delay": emitsLater} {
		t.Run(name, func(t *testing.T) {
			onEachKindOfSlot(t, func(t *testing.T, j *editedJob) {
				j.create(sumCents+clause, "a:30 b:40")
				j.exec("DELETE FROM t WHERE id = 2", "UPDATE t SET tax = 0 WHERE id = 3")
				j.runUntil(sumCentsAndTax+clause, "a:11 b:40", j.sums)
				sqljob.Lacks(t, j.writes(), "DELETE")
			})
		})
	}
}

func TestWideningSurvivesKillsAndFurtherEdits(t *testing.T) {
	thorough.SkipUnlessFull(t, "it needs a large table")
	onEachKindOfSlot(t, func(t *testing.T, j *editedJob) {
		j.exec("INSERT INTO t SELECT 1, i, 'c', 1 FROM generate_series(11, 50010) i")
		j.create(sumCents, "a:30 b:40 c:50000")

		// The lock keeps the reread from finishing.
		j.whileLocked(func() {
			job := j.start(sumCents + sumTax)
			job.AwaitOutput(wideningLog)
			job.Kill()
		})
		job := j.start(sumCents + sumTax)
		job.Await("1", j.text("SELECT count(*) FROM taxes WHERE k = 'c'"))
		job.Kill()
		sqljob.Equal(t, j.writes(), "")

		j.runUntil(sumCentsAndTax+sumTax, "a:33 b:44 c:100000", j.sums)
		sqljob.Equal(t, j.writes(), "a:33 b:44 c:100000")
		sqljob.Equal(t, j.taxes(), "a:3 b:4 c:50000")
	})
}

func (j *editedJob) whileLocked(run func()) {
	tx, err := j.Begin()
	sqljob.Must(j.t, err)
	defer tx.Rollback()
	_, err = tx.Exec("LOCK t")
	sqljob.Must(j.t, err)
	run()
}

func TestWideningKeepsAnUnusedColumnCurrent(t *testing.T) {
	j := newEditedJob(t, "t", "")
	j.create(sumCents, "a:30 b:40")
	j.runUntil(sumCentsAndTax, "a:33 b:44", j.sums)
	j.exec("UPDATE t SET tax = 5, cents = 50 WHERE id = 3")
	log := j.runUntil(sumCents, "a:30 b:50", j.sums)
	log += j.runUntil(sumCentsAndTax, "a:33 b:55", j.sums)
	sqljob.Lacks(t, log, "again")
	sqljob.Lacks(t, j.writes(), "DELETE")
}

func TestWideningFollowsMigrations(t *testing.T) {
	onEachKindOfSlot(t, func(t *testing.T, j *editedJob) {
		const unedited = sumCents + orNone
		const sumFee = "; INSERT INTO taxes SELECT shop, sum(fee) FROM t GROUP BY shop"
		j.create(unedited+sumTax, "a:30 b:40 none:0")
		j.exec("UPDATE t SET tax = 9", "ALTER TABLE t DROP tax, ADD fee int DEFAULT 7")
		j.runUntil(unedited+sumFee, "a:14 b:7", j.taxes)
		j.exec("UPDATE t SET fee = 1")
		sqljob.Lacks(t, j.runUntil(unedited+sumFee, "a:2 b:1", j.taxes, "-forbid-rebuild"), wideningLog)
		sqljob.Equal(t, j.writes(), "")
	})
}

func TestWideningKeepsTheVersionsOfATemporalJoin(t *testing.T) {
	onEachKindOfSlot(t, func(t *testing.T, j *editedJob) {
		j.exec("UPDATE t SET note = " + largeNote + " WHERE id = 1")
		j.create(sumCents, "a:30 b:40")
		j.sellThen("UPDATE t SET cents = 11 WHERE id = 1")
		j.runUntil(sumCents+priceEvents, "1:10", j.priced)

		// These updates omit the note, which the stored row lacks too.
		j.sellThen("UPDATE t SET cents = 12 WHERE id = 1")
		j.sellThen("UPDATE t SET cents = 13 WHERE id = 1")
		job := j.start(sumCents + priceEvents + "; INSERT INTO taxes SELECT shop, sum(length(note)) FROM t GROUP BY shop")
		job.Await("a:32000 b:0", j.taxes)
		job.Await("1:10 3:11 5:12", j.priced)
	})
}

func TestWideningGivesNoEventALaterValue(t *testing.T) {
	const taxEvents = "; INSERT INTO priced SELECT e.n, tax FROM events e LEFT JOIN t FOR SYSTEM_TIME AS OF e.at ON id = item AND tax > 0 WHERE item > 0"
	j := newEditedJob(t, "t", "")
	j.create(sumCents, "a:30 b:40")
	j.sellThen("UPDATE t SET tax = 5 WHERE id = 1")
	j.sellThen("UPDATE t SET tax = 6 WHERE id = 1")
	j.start(sumCents+taxEvents).Fails("has not stored (tax)", "a materialized view", `-allow-partial "priced"`)
	sqljob.Contains(t, j.runUntil(sumCents+taxEvents, "1: 3:5", j.priced, "-allow-partial=priced"), "may find no row")
}

func TestATemporalJoinCanUseAColumnThatAViewHasAdded(t *testing.T) {
	const view = "; CREATE MATERIALIZED VIEW tax_total AS SELECT sum(tax) FROM t"
	j := newEditedJob(t, "t", "")
	j.create(sumCents, "a:30 b:40")
	j.sellThen("SELECT")
	j.runUntil(sumCents+priceEvents, "1:10", j.priced)

	// An edit of an existing join needs the past values too.
	taxEvents := strings.Replace(priceEvents, "cents", "tax", 1)
	j.start(sumCents+taxEvents, "-allow-dropped-state").Fails("has not stored (tax)")

	j.runUntil(sumCents+priceEvents+view+sumTax, "a:3 b:4", j.taxes)
	j.sellThen("UPDATE t SET tax = 5 WHERE id = 1")
	j.runUntil(sumCents+taxEvents+view+sumTax, "1:10 3:1", j.priced, "-allow-dropped-state")
}

func TestAddingATemporalJoinKeepsTheTable(t *testing.T) {
	for name, table := range map[string]string{"inferred": "t", "declared": "t (id int PRIMARY KEY, shop text, cents int)"} {
		t.Run(name, func(t *testing.T) {
			j := newEditedJob(t, table, "")
			j.create(sumCents, "a:30 b:40")
			j.sellThen("UPDATE t SET cents = 11 WHERE id = 1")
			j.sellThen("DELETE FROM t WHERE id = 1")
			j.runUntil(sumCents+priceEvents, "1:10 3:11", j.priced)

			j.sellThen("INSERT INTO t VALUES (0, 1, 'a', 12)")
			j.sellThen("TRUNCATE t")
			j.sellThen("SELECT")
			j.runUntil(sumCents+priceEvents, "1:10 3:11 5: 7:12 9:", j.priced, "-forbid-rebuild")
		})
	}
}

func TestRemovingATemporalJoinKeepsTheTable(t *testing.T) {
	const unedited = sumCents + orNone
	j := newEditedJob(t, "t", "")
	j.create(unedited+priceEvents, "a:30 b:40 none:0")
	j.exec("UPDATE t SET cents = 41 WHERE id = 3")
	j.runUntil(unedited, "a:30 b:41 none:0", j.sums, "-allow-dropped-state")
	sqljob.Equal(t, j.writes(), "b:41")
}

func TestAddingAJoinWithAStreamKeepsTheTable(t *testing.T) {
	const unedited = sumCents + orNone
	j := newEditedJob(t, "t", "")
	j.create(unedited, "a:30 b:40 none:0")
	j.sellThen("UPDATE t SET tax = 5 WHERE id = 1")
	j.runUntil(unedited+"; SET allow_unbounded_state = true; INSERT INTO priced SELECT n, tax FROM events JOIN t ON id = item", "1:5", j.priced)
	sqljob.Equal(t, j.writes(), "")
}

func TestWideningOnKafkaNeedsAnUpgrade(t *testing.T) {
	j := newEditedJob(t, "t", "")
	j.flags = kafkaFlags(t)
	script := sumCents + emitsLater
	add := func(statement string) {
		t.Helper()
		dir := t.TempDir()
		j.start(script + statement).Fails("millrace upgrade")
		sqljob.Run(t, j.tables+script, append([]string{"-prepare-upgrade", dir}, j.flags...)...)
		script += statement
		sqljob.Run(t, j.tables+script, append([]string{"-complete-upgrade", dir}, j.flags...)...)
	}
	j.create(script, "a:30 b:40")

	// The application of an earlier release gets its description from a start without an edit.
	unchanged := j.start(script)
	unchanged.AwaitOutput("assigned key groups")
	unchanged.Stop()

	add(sumTax)
	j.runUntil(script, "a:3 b:4", j.taxes)
	sqljob.Equal(t, j.writes(), "")

	j.sellThen("UPDATE t SET cents = 11 WHERE id = 1")
	j.sellThen("UPDATE t SET cents = 12 WHERE id = 1")
	add(priceEvents)
	j.runUntil(script, "1:10 3:11", j.priced)
	sqljob.Lacks(t, j.writes(), "DELETE")
}

func TestAWiderIntegerKeepsTheTable(t *testing.T) {
	onEachKindOfSlot(t, func(t *testing.T, j *editedJob) {
		const script = sumCents + orNone + sumTax
		j.create(script, "a:30 b:40 none:0")
		j.exec("ALTER TABLE t ALTER tax TYPE bigint USING tax * 10", "UPDATE t SET cents = 41, tax = 5000000000 WHERE id = 3")
		j.runUntil(script, "a:30 b:5000000000", j.taxes)

		j.exec("ALTER TABLE t ALTER id TYPE bigint", "INSERT INTO t VALUES (1, 5000000000, 'c', 1)")
		j.runUntil(script, "a:30 b:5000000000 c:1", j.taxes)
		sqljob.Equal(t, j.writes(), "b:41")

		j.exec("DELETE FROM t")
		j.runUntil(script, "none:0", j.sums, "-forbid-rebuild")
	})
}

func TestAWiderIntegerStaysCurrentWhileUnused(t *testing.T) {
	j := newEditedJob(t, "t", "")
	j.create(sumCentsAndTax, "a:33 b:44")
	j.exec("ALTER TABLE t ALTER tax TYPE bigint", "UPDATE t SET cents = 41, tax = 5000000000 WHERE id = 3")
	j.runUntil(sumCents, "a:30 b:41", j.sums)
	j.runUntil(sumCentsAndTax, "a:33 b:5000000041", j.sums)
}

func TestAWiderIntegerContinuesAFailedJob(t *testing.T) {
	onEachKindOfSlot(t, func(t *testing.T, j *editedJob) {
		job := j.start(sumCents, "-restart=none")
		job.Await("a:30 b:40", j.sums)
		j.exec("ALTER TABLE t ALTER cents TYPE bigint", "UPDATE t SET cents = 5000000000 WHERE id = 3")
		job.Fails("cents")
		j.runUntil(sumCents, "a:30 b:5000000000", j.sums)

		j.exec("UPDATE t SET cents = 5 WHERE id = 3", "ALTER TABLE t ALTER cents TYPE int")
		j.runUntil(sumCents, "a:30 b:5", j.sums)
	})
}

const (
	replaceTable = "ALTER TABLE t ALTER tax TYPE numeric; UPDATE t SET cents = 41 WHERE id = 3"
	noExemption  = `start without -allow-partial "totals"`
)

func TestAReplacedTableNeedsARebuild(t *testing.T) {
	j := newEditedJob(t, "t", "")
	j.create(sumCents+sumTax, "a:30 b:40")
	j.exec(replaceTable)
	j.start(sumCents+sumTax, "-allow-partial=totals").Fails("table t replaces", noExemption)
	j.runUntil(sumCents+sumTax, "a:30 b:41", j.sums)
}

func TestAReplacedTableIsRefusedIfNoRebuildIsPossible(t *testing.T) {
	const script = sumCents + orNone + sumTax
	for name, remedy := range map[string]func(*editedJob) *sqljob.Job{
		"new state": func(j *editedJob) *sqljob.Job {
			j.exec("TRUNCATE totals, taxes")
			return sqljob.Serve(j.t, j.tables+script, j.t.TempDir())
		},
		"new name": func(j *editedJob) *sqljob.Job {
			j.tables += inferredTable("totals2", viaDatabase+", table = 'totals'")
			renamed := strings.Replace(script, "totals", "totals2", 1)

			// The new sink cannot be compared with the rows of the former one.
			j.start(renamed, "-allow-dropped-state").Fails("empty it")
			j.exec("TRUNCATE totals")
			return j.start(renamed, "-allow-dropped-state")
		},
	} {
		t.Run(name, func(t *testing.T) {
			j := newEditedJob(t, "t", "")
			j.create(script, "a:30 b:40 none:0")
			j.exec(replaceTable)
			sqljob.Lacks(t, j.start(script).Fails("a new -state-dir").Output(), "-allow-partial")
			j.start(script, "-allow-partial=totals").Fails(noExemption)

			job := remedy(j)
			job.Await("a:30 b:41 none:0", j.sums)
			j.exec("DELETE FROM t")
			job.Await("none:0", j.sums)
		})
	}
}

func TestAReplacedTableOnKafkaNeedsAnUpgrade(t *testing.T) {
	const script = sumCents + sumTax
	j := newEditedJob(t, "t", "")
	j.flags = kafkaFlags(t)
	upgrade := func() {
		dir := t.TempDir()
		sqljob.Run(t, j.tables+script, append([]string{"-prepare-upgrade", dir}, j.flags...)...)
		sqljob.Run(t, j.tables+script, append([]string{"-complete-upgrade", dir}, j.flags...)...)
	}
	j.create(script, "a:30 b:40")
	j.exec("ALTER TABLE t ALTER tax TYPE bigint")
	upgrade()
	j.exec("UPDATE t SET tax = 5000000000 WHERE id = 3")
	j.runUntil(script, "a:3 b:5000000000", j.taxes)

	j.exec(replaceTable)
	sqljob.Lacks(t, j.start(script).Fails("millrace upgrade").Output(), `-allow-partial "totals"`)
	j.start(script, "-allow-partial=totals,taxes", "-allow-dropped-state").Fails(noExemption)
	upgrade()
	j.exec("DELETE FROM t WHERE id = 1")
	j.runUntil(script, "a:20 b:41", j.sums)
}
