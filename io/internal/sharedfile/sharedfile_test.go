package sharedfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOpenFilesCanBeRenamedAndRemoved(t *testing.T) {
	t.Chdir(t.TempDir())
	long := strings.Repeat(strings.Repeat("d", 100)+"/", 3)
	if err := os.MkdirAll(long, 0o777); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"relative", long + "long", filepath.Join(t.TempDir(), "absolute")} {
		w, err := CreateNew(path, os.O_WRONLY)
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		if _, err := CreateNew(path, os.O_WRONLY); !errors.Is(err, os.ErrExist) {
			t.Errorf("creating %s again: %v", path, err)
		}
		r, err := Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		if err := errors.Join(os.Rename(path, path+".1"), os.Remove(path+".1")); err != nil {
			t.Error(err)
		}
		if _, err := Open(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("opening %s after its removal: %v", path, err)
		}
		w.WriteString("text")
		if got, err := io.ReadAll(r); string(got) != "text" || r.Name() != path {
			t.Errorf("%s: read %q from %s, %v", path, got, r.Name(), err)
		}
	}
}
