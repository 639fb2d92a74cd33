//go:build unix

package filesink

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// An unmounted directory appears empty. Its prepared files must not be treated as already consumed, and must be
// committed once it is mounted again.
func TestDirectoryThatIsNotMounted(t *testing.T) {
	disk, dir := t.TempDir(), filepath.Join(t.TempDir(), "mounted")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.Mkdir(dir, 0o777))
	s := New(&Files{Name: "lines", Path: filepath.Join(dir, "out"), Options: Options{Shards: 1}}, func() Encoder[string] {
		return func(dst []byte, v *string) ([]byte, error) { return append(dst, *v...), nil }
	})
	w, err := s.Open(t.Context(), sink.Shard{Of: 1})
	must(err)
	line := "a line"
	must(w.Write(t.Context(), &line, &model.Meta{}))
	data, err := w.Prepare(t.Context())
	must(err)
	commit := func() error { return s.Commit(t.Context(), []sink.Committable{{Data: data}}) }

	must(os.Rename(dir, filepath.Join(disk, "away")))
	must(os.Mkdir(dir, 0o777))
	if err := commit(); !errors.As(err, new(filesElsewhereError)) || !strings.Contains(err.Error(), "is its disk mounted?") {
		t.Errorf("without its disk, Commit returned %v", err)
	}
	must(os.Remove(dir))
	must(os.Rename(filepath.Join(disk, "away"), dir))
	must(commit())
	must(os.Remove(filepath.Join(dir, "out")))
	var gone *sink.MissingOutputError
	if err := commit(); !errors.As(err, &gone) || gone.Lost {
		t.Errorf("after a consumer removed the file, Commit returned %v", err)
	}
}
