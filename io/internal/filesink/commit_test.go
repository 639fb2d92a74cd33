package filesink

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/internal/stored"
	"github.com/millrace/millrace/model/sink"
)

// Output prepared by an older program is committed, although it does not record its directory.
func TestACommittableOfVersion1(t *testing.T) {
	dir := t.TempDir()
	const temporary = "/.out.0123456789abcdef.tmp"
	if err := os.WriteFile(dir+temporary, []byte("a line\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	s := &Files{Name: "lines", Path: dir + "/out", Options: Options{Shards: 1}}
	old := `{"v":1,"files":[{"temporary":".out.0123456789abcdef.tmp","final":"out","size":7,"crc32c":0}]}`
	if err := s.Commit(t.Context(), []sink.Committable{{Data: []byte(old)}}); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(dir + "/out"); err != nil || string(b) != "a line\n" {
		t.Errorf("the file has %q: %v", b, err)
	}
}

// After the sink's file names change, files prepared under the old names are not committed, but the other files are.
func TestFilesOfOtherNames(t *testing.T) {
	dir := t.TempDir()
	prepared := func(final string) sink.Committable {
		temporary := temporaryName(final, "")
		if err := os.WriteFile(dir+"/"+temporary, []byte("a line\n"), 0o666); err != nil {
			t.Fatal(err)
		}
		c := committable{Files: []preparedFile{{Temporary: stored.Path(temporary), Final: stored.Path(final), Size: 7}}}
		return sink.Committable{Data: c.encode()}
	}
	s := &Files{Name: "lines", Path: dir + "/out", Options: Options{Shards: 1, Suffix: ".log"}}
	before := prepared("out.txt")
	wantElsewhere(t, s.Commit(t.Context(), []sink.Committable{before, prepared("out.log")}), "was prepared, but does not match this sink's file names")
	if _, err := os.Stat(dir + "/out.log"); err != nil {
		t.Error("the sink's own file was not committed:", err)
	}
	if _, err := os.Stat(dir + "/out.txt"); err == nil {
		t.Error("the other file is committed")
	}
}

// A sink whose directory is missing reports that specific error.
func TestMissingDirectory(t *testing.T) {
	s := &Files{Name: "lines", Path: t.TempDir() + "/none/out", Options: Options{Shards: 1}}
	c := committable{Files: []preparedFile{{Temporary: ".out.0123456789abcdef.tmp", Final: "out", Size: 7}}}
	wantElsewhere(t, s.Commit(t.Context(), []sink.Committable{{Data: c.encode()}}), "is its disk mounted?")
	c.Files[0].Final = "of another sink"
	wantElsewhere(t, s.Commit(t.Context(), []sink.Committable{{Data: c.encode()}}), "does not match this sink's file names")
}

func wantElsewhere(t *testing.T, err error, text string) {
	t.Helper()
	var gone *sink.MissingOutputError
	if !errors.As(err, new(filesElsewhereError)) || !errors.As(err, &gone) || !gone.Lost || len(gone.Things) != 1 || !strings.Contains(err.Error(), text) {
		t.Errorf("Commit returned %v, want %s", err, text)
	}
}
