package objectstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// Uploads abandoned by killed processes are eventually removed. Uploads that may still be in progress are kept.
func TestAbandonedUploadsAreRemoved(t *testing.T) {
	dir := t.TempDir()
	old := time.Now().Add(-25 * time.Hour)
	for name, stays := range map[string]bool{"1.unfinished": false, "another's.unfinished": true, "object": true} {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, nil, 0o666); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, old, old); err != nil {
			t.Fatal(err)
		}
		defer func() {
			if _, err := os.Stat(path); (err == nil) != stays {
				t.Errorf("%s: %v; stays is %t", name, err, stays)
			}
		}()
	}
	recent := filepath.Join(dir, "2.unfinished")
	if err := os.WriteFile(recent, nil, 0o666); err != nil {
		t.Fatal(err)
	}
	if err := Folder(dir).Put(t.Context(), "new", strings.NewReader("content")); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(recent); err != nil {
		t.Error(err)
	}
}

// A mounted directory may not support hard links. Even then, only one concurrent attempt to create an ownership claim
// succeeds.
func TestObjectsAreCreatedOnceWithoutHardLinks(t *testing.T) {
	f := &dirBucket{path: t.TempDir(), link: func(from, to string) error {
		return &os.LinkError{Op: "link", Old: from, New: to, Err: syscall.EOPNOTSUPP}
	}}
	var all sync.WaitGroup
	var created atomic.Int32
	for i := range 8 {
		all.Go(func() {
			switch err := f.Create(t.Context(), "claims/1", fmt.Append(nil, i)); {
			case err == nil:
				created.Add(1)
			case !errors.Is(err, fs.ErrExist):
				t.Error(err)
			}
		})
	}
	all.Wait()
	if n := created.Load(); n != 1 {
		t.Errorf("it was created %d times", n)
	}
	if left, err := os.ReadDir(filepath.Join(f.path, "claims")); err != nil || len(left) != 1 {
		t.Errorf("there are %v: %v", left, err)
	}
}
