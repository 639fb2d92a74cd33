package durable

import (
	"errors"
	"io/fs"
	"path/filepath"
	"testing"
)

func TestOnlyAnExistingDirectoryCanBeSynced(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	if err := SyncDir(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("syncing a missing directory: %v", err)
	}
	if err := errors.Join(MkdirAll(dir), MkdirAll(dir), SyncDir(dir)); err != nil {
		t.Error(err)
	}
}

type unsyncable struct{ closed bool }

func (*unsyncable) Sync() error    { return fs.ErrInvalid }
func (f *unsyncable) Close() error { f.closed = true; return nil }

func TestAFailedSyncIsReportedAndClosesTheFile(t *testing.T) {
	var f unsyncable
	if err := Sync(&f, nil); !errors.Is(err, fs.ErrInvalid) || !f.closed {
		t.Errorf("error %v, closed %v", err, f.closed)
	}
}
