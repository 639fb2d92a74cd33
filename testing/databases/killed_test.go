package databases_test

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/killtest"
	"github.com/millrace/millrace/transforms"
)

var kills = flag.Int("kills", 5, "how many processes are killed")

// inserts writes lines to a table that allows duplicates. The process that finishes the input copies the table to a
// file. If the directory contains a file named "url", the program uses the database server at that URL.
var inserts = killtest.Program{
	Name: "inserts",
	Prepare: func(folder string) error {
		n := 400_000
		if *kills >= 20 { // enlarge the input, so that some processes take several checkpoints even on a busy machine
			n = 1_500_000
		}
		var lines strings.Builder
		for i := range n {
			fmt.Fprintln(&lines, "line", i)
		}
		return os.WriteFile(filepath.Join(folder, "in"), []byte(lines.String()), 0o666)
	},
	Run:     insertLines,
	Outputs: []string{"table"},
}

func TestMain(m *testing.M) { os.Exit(killtest.Main(m, inserts, backfill)) }

func TestRowsOfKilledProcessesAreThereOnce(t *testing.T) {
	t.Run("SQLite", func(t *testing.T) { inserts.Test(t, thorough.Size(2, *kills)) })
	t.Run("PostgreSQL", func(t *testing.T) {
		onServer := inserts
		onServer.Prepare = func(folder string) error {
			return errors.Join(inserts.Prepare(folder), os.WriteFile(filepath.Join(folder, "url"), []byte(newSchema(t)), 0o600))
		}
		onServer.Test(t, thorough.Size(2, *kills))
	})
}

// openIn opens the database that belongs to a test directory.
func openIn(folder string) (*sql.DB, error) {
	url, err := os.ReadFile(filepath.Join(folder, "url"))
	if errors.Is(err, fs.ErrNotExist) {
		return openFile(filepath.Join(folder, "db"))
	}
	if err != nil {
		return nil, err
	}
	return sql.Open("pgx", string(url))
}

func insertLines(folder string) error {
	db, err := openIn(folder)
	if err != nil {
		return err
	}
	defer db.Close()
	if _, err := db.ExecContext(context.Background(), "CREATE TABLE IF NOT EXISTS lines (line VARCHAR(100))"); err != nil {
		return err
	}
	var p model.Pipeline
	lines := transforms.Filter(textio.Read(&p, filepath.Join(folder, "in"), textio.Options{}), func(line string) bool { return strings.HasSuffix(line, "7") })
	sqlio.Write(lines, db, "lines", insert, sqlio.WriteOptions{})
	_, err = direct.Runner{Parallelism: 2, SourceBatch: 64, Checkpoints: direct.Checkpoints{
		Dir: filepath.Join(folder, "state"), Every: 5 * time.Millisecond,
	}}.Run(context.Background(), &p)
	if err != nil {
		return err
	}
	table, err := texts(db, "SELECT line FROM lines")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(folder, "table"), []byte(strings.Join(table, "\n")+"\n"), 0o666)
}
