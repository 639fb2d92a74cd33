package filesource

import (
	"bytes"
	"compress/gzip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/model"
)

// A racingDisk deletes a file just before it is opened.
type racingDisk struct {
	diskStore
	victim string
}

func (d racingDisk) open(path string) (Handle, error) {
	if path == d.victim {
		os.Remove(path)
	}
	return d.diskStore.open(path)
}

func TestTheOriginalOfAnArchiveIsDeletedDuringAScan(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	src := &Files{Pattern: dir + "/app*", Options: Options{Follow: &files.Follow{}}}
	splits, err := src.Splits(t.Context(), 1)
	must(err)
	f, err := src.newFollower(t.Context(), splits[0])
	must(err)
	f.store, f.now = racingDisk{victim: filepath.Join(dir, "app.log.1.tmp")}, model.TimestampOf(time.Now())
	must(os.WriteFile(dir+"/app.log", []byte("line\n"), 0o666))
	must(f.scanFiles(t.Context()))

	var archive bytes.Buffer
	z := gzip.NewWriter(&archive)
	z.Write([]byte("line\n"))
	must(z.Close())
	must(os.Rename(dir+"/app.log", dir+"/app.log.1.tmp"))
	must(os.WriteFile(dir+"/app.1.log.gz", archive.Bytes(), 0o666))
	must(f.scanFiles(t.Context()))
	must(f.scanFiles(t.Context()))
	if len(f.Files) != 1 || string(f.Files[0].Path) != filepath.Join(dir, "app.1.log.gz") {
		t.Errorf("the archive did not replace the log: %s", f.Position().Position)
	}
}
