package sqltables_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// workUntil runs a Kafka worker until it has the wanted result, and returns its log.
func workUntil(t *testing.T, script, want string, get func() string, flags ...string) string {
	t.Helper()
	worker := sqljob.Start(t, script, flags...)
	if slices.Contains(flags, "-runner=kafka") {
		worker.AwaitOutput("assigned key groups") // an upgrade may already have written the result
	}
	worker.Await(want, get)
	worker.Stop()
	return worker.Output()
}

// startUpgrade returns the second half of millrace upgrade.
func startUpgrade(t *testing.T, dir, old, edited string, flags []string) *sqljob.Job {
	t.Helper()
	sqljob.Run(t, old, slices.Concat(flags, []string{"-prepare-upgrade", dir})...)
	return sqljob.Start(t, edited, slices.Concat(flags, []string{"-complete-upgrade", dir})...)
}

func TestWorkersKeepTheirDatabaseAndSlot(t *testing.T) {
	staging, _, _ := newAccounts(t)
	staging.exec(addNotes, "UPDATE savings SET cents = 7")
	t.Setenv("STAGING", os.Getenv("DB"))
	d, tables, total := newAccounts(t)
	flags := append(kafkaFlags(t), "-allow-dropped-state")
	script := tables("") + insertSavings
	workUntil(t, script, "200", total, flags...)

	// Workers accept a new consumer of a new source without an upgrade.
	d.exec(addNotes, "UPDATE savings SET cents = 201")
	onStaging := strings.Replace(withNotes(tables("")), "'DB'", "'STAGING'", 2)
	refusal := "the checkpoint belongs to a table in " + d.name
	sqljob.Start(t, onStaging+"CREATE MATERIALIZED VIEW v AS SELECT * FROM savings", flags...).Fails(refusal)
	dir := t.TempDir()
	startUpgrade(t, dir, script, onStaging+insertSavings, flags).Fails(refusal)
	sqljob.Equal(t, total(), "200")

	upgrade := startUpgrade(t, dir, script, withNotes(script), flags)
	upgrade.Wait()
	sqljob.Lacks(t, upgrade.Output(), "pg_drop_replication_slot")
	workUntil(t, withNotes(script), "201", d.text("SELECT coalesce(max(cents), 0) FROM total"), flags...)
	sqljob.Equal(t, d.slots(), "millrace_savings")
}

func TestARemovedTableWithItsOwnSlotIsReleased(t *testing.T) {
	for _, way := range []string{"workers", "upgrade", "direct"} {
		t.Run(way, func(t *testing.T) {
			d, tables, total := newAccounts(t)
			flags := append(kafkaFlags(t), "-allow-dropped-state")
			if way == "direct" {
				flags = []string{"-state-dir", t.TempDir(), "-checkpoint-every=100ms", "-allow-dropped-state"}
			}
			edited := tables(", share_slot = false") + insertSavings
			d.exec("CREATE TABLE copy (cents int PRIMARY KEY)")
			old := edited + ";" + d.table("copy", "cents int PRIMARY KEY", "") + "INSERT INTO copy SELECT DISTINCT cents FROM checking"
			workUntil(t, old, "100", d.text("SELECT cents FROM copy"), flags...)

			log := ""
			if way == "upgrade" {
				upgrade := startUpgrade(t, t.TempDir(), old, edited, flags)
				upgrade.Wait()
				log = upgrade.Output()
			}
			d.exec("UPDATE savings SET cents = 201")
			log += workUntil(t, edited, "201", total, flags...)
			sqljob.Contains(t, log, "pg_drop_replication_slot('millrace_checking')")
			sqljob.Equal(t, d.text("SELECT tablename FROM pg_publication_tables")(), "savings")
		})
	}
}

func TestWorkersCommitAConflictingRowWithALaterChange(t *testing.T) {
	d := newPostgres(t)
	d.exec("CREATE TABLE items (id int PRIMARY KEY, email text)", "CREATE TABLE copy (id int PRIMARY KEY, email text UNIQUE)", "INSERT INTO items VALUES (1, 'a')")
	script := inferredTable("items", viaCDC) + inferredTable("copy", viaDatabase) + "INSERT INTO copy SELECT * FROM items"
	copied := d.text("SELECT id || email FROM copy ORDER BY id")
	flags := append(kafkaFlags(t), "-quarantine-after=1")
	worker := sqljob.Start(t, script, flags...)
	worker.Await("1a", copied)

	// The deletion reaches the sink after the insert, as it can from a slower key group.
	d.exec("INSERT INTO items VALUES (2, 'a')")
	worker.AwaitOutput("a row conflicts")
	worker.Stop()
	d.exec("DELETE FROM items WHERE id = 1")
	sqljob.Lacks(t, workUntil(t, script, "2a", copied, flags...), "quarantined")
}
