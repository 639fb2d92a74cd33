package sqltables_test

import (
	"cmp"
	"fmt"
	"os"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

// A constraint rejects a row near the end of a large snapshot. If MILLRACE_EARLIER_SQL is set, that program leaves the
// checkpoint. Release b1ae837f has then committed the first 100,000 rows.
func TestUncommittedRowsOfACheckpointAreCommittedOnce(t *testing.T) {
	thorough.SkipUnlessFull(t, "it loads a large table")
	d := newPostgres(t)
	d.exec("CREATE TABLE products (k int PRIMARY KEY, v text)", fmt.Sprintf("INSERT INTO products SELECT i, repeat('x', 80) FROM generate_series(1, %d) i", largeCommitRows),
		fmt.Sprintf("CREATE TABLE copied_products (k int PRIMARY KEY CONSTRAINT small CHECK (k < %d), v text, mark text)", largeCommitRows))
	script := copyScript("products", "k, v")
	flags := []string{"-state-dir", t.TempDir(), "-checkpoint-every=100ms", "-parallelism=1", "-restart=none"}
	s := setting{database: *d, timeout: 4 * *stepTimeout}
	isIncomplete := fmt.Sprint("SELECT count(*) || ' rows' FROM copied_products HAVING count(*) <> ", largeCommitRows)

	first := sqljob.StartProgram(t, cmp.Or(os.Getenv("MILLRACE_EARLIER_SQL"), os.Args[0]), script, flags...)
	s.awaitAnswers(first, script, isIncomplete)
	first.Fails("rejects the row")

	// A second write would undo this update.
	d.exec("ALTER TABLE copied_products DROP CONSTRAINT small", "UPDATE copied_products SET v = 'committed'")
	committed := d.text("SELECT count(*) FROM copied_products WHERE v = 'committed'")
	before := committed()
	t.Log(before, "rows were committed")
	second := sqljob.Start(t, script, flags...)
	if !s.awaitAnswers(second, script, isIncomplete) {
		t.Fatalf("the job ends:\n%s", second.Output())
	}
	second.Stop()
	sqljob.Equal(t, committed(), before)
}
