package quarantine

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
)

// testdata/rejected is a state directory with a hidden file of rejected rows. A repeated commit of every later version must
// omit those rows, so never write the file again.
func TestStoredRejectedRowsAreOmitted(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join("testdata", "rejected"))); err != nil {
		t.Fatal(err)
	}
	store, err := checkpoint.Open(vfs.Default, dir, checkpoint.Options{KeyGroups: backend.DefaultKeyGroups, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	rejected := &RejectedRows{Directory: Directory{FS: vfs.Default, Path: filepath.Join(dir, "set-aside"), Owner: store.ID()}}

	if err := rejected.Load(); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]bool{"batch-0": false, "batch-1": true, "batch-2": true} {
		if rejected.Holds(id) != want {
			t.Errorf("Holds(%q) is %v", id, !want)
		}
	}
	groups := rejected.files[0].byEffect
	if len(groups) != 2 || groups[0].example.Effect != string(rejection.Stale) || string(groups[0].example.Element) != `{"shop":"long","n":4}` {
		t.Errorf("the rows by effect are %+v", groups)
	}
}
