package sqltables_test

import (
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

const (
	insertSavings = "INSERT INTO total SELECT 0, sum(cents) FROM savings"
	addNotes      = "ALTER TABLE checking ADD note text; ALTER TABLE savings ADD note text"
)

// withNotes declares another column for both tables of newAccounts.
func withNotes(script string) string {
	return strings.ReplaceAll(script, "cents int", "cents int, note text")
}

func TestTheSlotOutlastsTheColumnsOfAllTables(t *testing.T) {
	d, script, total := newAccounts(t)
	dir := t.TempDir()
	runUntil(t, script("")+insertSavings, dir, "200", total)
	runUntil(t, script("")+insertSums, dir, "300", total)

	d.exec(addNotes, "UPDATE checking SET cents = 101")
	runUntil(t, withNotes(script(""))+insertSums, dir, "301", total)
	sqljob.Equal(t, d.slots(), "millrace_savings")
}

func TestARemovedTableIsNoLongerPublished(t *testing.T) {
	d, script, total := newAccounts(t)
	dir := t.TempDir()
	runUntil(t, script("")+insertSums, dir, "300", total)

	// The job removes only what it has read.
	d.exec("CREATE TABLE other (id int PRIMARY KEY)", "ALTER PUBLICATION millrace_checking ADD TABLE other", "UPDATE savings SET cents = 201")
	runUntil(t, script("")+insertSavings, dir, "201", total, "-allow-dropped-state")
	sqljob.Equal(t, d.text("SELECT tablename FROM pg_publication_tables ORDER BY 1")(), "other savings")

	d.exec("UPDATE checking SET cents = 101")
	runUntil(t, script("")+insertSums, dir, "302", total)
}

func TestTablesWithOtherColumnsKeepTheirDatabase(t *testing.T) {
	for name, options := range map[string]string{"shared slot": "", "own slot": ", share_slot = false"} {
		t.Run(name, func(t *testing.T) {
			staging, _, _ := newAccounts(t)
			staging.exec(addNotes, "UPDATE savings SET cents = 7")
			t.Setenv("STAGING", os.Getenv("DB"))
			d, script, total := newAccounts(t)
			dir := t.TempDir()
			runUntil(t, script(options)+insertSavings, dir, "200", total)

			// Another server would not have the slot either.
			d.exec(`DO $$ BEGIN
				WHILE (SELECT active FROM pg_replication_slots WHERE slot_name = 'millrace_savings') LOOP PERFORM pg_sleep(0.01); END LOOP;
			END $$`, "SELECT pg_drop_replication_slot('millrace_savings')")
			onStaging := func(options string) string {
				return strings.Replace(withNotes(script(options)), "'DB'", "'STAGING'", 2) + insertSavings
			}
			sqljob.Serve(t, onStaging(options), dir, "-allow-dropped-state").Fails("the checkpoint belongs to a table in "+d.name, "Reread")
			sqljob.Equal(t, total(), "200")
			sqljob.Equal(t, staging.slots(), "")
			runUntil(t, onStaging(options+", reread = 'moved'"), dir, "7", total, "-allow-dropped-state")
		})
	}
}
