package csvio_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

func TestASuspendedFileAndItsRemovalAreDiagnostics(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "a.csv")
	if err := os.WriteFile(path, []byte("N\n1\nmany\n3\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	type row struct{ N int }
	defer func(disk vfs.FS) { vfs.Default = disk }(vfs.Default)
	vfs.Default = vfs.NewMem()

	synctest.Test(t, func(t *testing.T) {
		checkpoints := direct.Checkpoints{Dir: filepath.Join(dir, "state"), Every: time.Minute}
		start := func() runners.Job {
			var p model.Pipeline
			rows := csvio.Read(&p, filepath.Join(dir, "*.csv"), csvio.Options[row]{Follow: &files.Follow{Every: 10 * time.Second}})
			transforms.ForEach(rows, func(row) {})
			return direct.Runner{Parallelism: 1, Checkpoints: checkpoints, Logger: slog.New(slog.DiscardHandler)}.Start(t.Context(), &p)
		}
		job := start()
		stop := func() {
			job.Stop()
			if _, err := job.Wait(); err != runners.ErrStopped {
				t.Error(err)
			}
		}
		defer stop()
		expect := func(after time.Duration, what, why string) {
			t.Helper()
			time.Sleep(after)
			var found []runners.Diagnostic
			for _, f := range job.Report().Findings {
				if f.Kind == runners.DataWarning {
					found = append(found, f)
				}
			}
			if len(found) != 1 || found[0].What != what || !strings.Contains(found[0].Why, why) {
				t.Errorf("got %+v, want only %q with %q", found, what, why)
			}
		}

		// The warning outlasts the ten minutes of a single report.
		expect(15*time.Minute, "Rows are held back: file-suspended", "many")

		if err := os.Remove(path); err != nil {
			t.Error(err)
		}
		expect(15*time.Minute, "Rows are lost: file-removed", "a.csv")

		stop()
		job = start()
		expect(time.Minute, "Rows are lost: file-removed", "An earlier process")
	})
}
