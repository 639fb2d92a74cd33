package sqltables_test

import (
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func skipWithoutModes(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no file modes")
	}
}

// wantPrivate fails if another user could read anything in dir. Empty files are locks and markers.
func wantPrivate(t *testing.T, dir string) {
	t.Helper()
	sqljob.Must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 && (info.IsDir() || info.Size() > 0) {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		return err
	}))
}

func TestOnlyItsOwnerCanReadTheStateOfAJob(t *testing.T) {
	skipWithoutModes(t)
	t.Parallel()
	state := filepath.Join(t.TempDir(), "state")
	job := sqljob.Serve(t, `CREATE TABLE t (n int) WITH (connector = 'http', listen = '127.0.0.1:0');
CREATE MATERIALIZED VIEW shares AS SELECT 1 AS id, sum(100 / n) AS total FROM t GROUP BY 1`, state, "-quarantine-after", "1")
	response, err := http.Post("http://"+job.Address("accepting events"), "application/json", strings.NewReader(`[{"n": 0}, {"n": 4}]`))
	sqljob.Must(t, err)
	sqljob.Must(t, response.Body.Close())
	job.AwaitOutput("an element is quarantined")
	job.Stop()
	wantPrivate(t, state)

	records, err := filepath.Glob(filepath.Join(state, "set-aside", "*.jsonl"))
	sqljob.Must(t, err)
	record, err := os.ReadFile(records[0])
	sqljob.Must(t, err)
	sqljob.Contains(t, string(record), `"text":`, "(0)")
}

func TestOnlyItsOwnerCanReadTheSavepointOfAnApplication(t *testing.T) {
	skipWithoutModes(t)
	t.Parallel()
	a := application{cluster: newCluster(t)}
	a.produce(`1|{"shop": "a", "cents": 100, "items": 2}`)
	a.runUntil(sharesQuery, "a,50\n")
	savepoint := filepath.Join(t.TempDir(), "state")
	a.succeeds(sharesQuery, "-save-to", savepoint)
	wantPrivate(t, savepoint)
}

func TestAnOverwrittenFileKeepsItsMode(t *testing.T) {
	skipWithoutModes(t)
	t.Parallel()
	path := filepath.Join(t.TempDir(), "salaries.csv")
	sqljob.Must(t, os.WriteFile(path, []byte("n\n1\n"), 0o600))
	sqljob.Run(t, fmt.Sprintf("COPY (SELECT 2 AS n) TO '%s' WITH (OVERWRITE)", path))
	sqljob.Equal(t, sqljob.Run(t, fmt.Sprintf("SELECT * FROM '%s'", path)), "n\n2\n")
	wantPrivate(t, path)
}
