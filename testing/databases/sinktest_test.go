package databases_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/testing/sinktest"
)

// insert writes lines to the table "lines", which allows duplicates. It uses a single statement, because otherwise
// transactions on a server would be so slow that processes would rarely be killed just after a commit.
func insert(ctx context.Context, tx *sql.Tx, lines []string) error {
	values := make([]string, len(lines))
	args := make([]any, len(lines))
	for i, line := range lines {
		values[i], args[i] = fmt.Sprintf("($%d)", i+1), line
	}
	_, err := tx.ExecContext(ctx, "INSERT INTO lines (line) VALUES "+strings.Join(values, ", "), args...)
	return err
}

// Readers see each row exactly once, regardless of when a process crashes.
func TestATableHasEachRowOnce(t *testing.T) {
	everyDatabase(t, func(t *testing.T, db *sql.DB) {
		var lines []string
		for i := range 30 {
			lines = append(lines, fmt.Sprint("line ", i))
		}
		do(t, db, "CREATE TABLE lines (line VARCHAR(100))")
		sinktest.Check(t, lines, func(t testing.TB) sinktest.Place[string] {
			do(t, db, "DELETE FROM lines")
			return sinktest.Place[string]{
				Sink: func() sink.Sink[string] { return sqlio.Sink(db, "lines", insert, sqlio.WriteOptions{MaxRows: 4}) },
				Read: func() ([]string, error) { return texts(db, "SELECT line FROM lines") },
			}
		}, sinktest.Zombies())
	})
}
