package command

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/runners"
)

// A savepoint is copied to an object store and back. A job can be restored from either copy.
func TestASavepointGoesToAnObjectStore(t *testing.T) {
	folder, state := tempJobDirs(t)
	url := "file://" + filepath.ToSlash(t.TempDir()) + "/savepoints/half"
	j := start(t, folder, 1000, millrace.Options{StateDir: state})
	j.read(t, 1000)
	runMillrace(t, exitOK, "savepoint", "-state-dir", state, "-name", "half", "-to", url)
	runMillrace(t, exitOK, "stop", "-state-dir", state)
	if err := <-j.ended; !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	if list := runMillrace(t, exitOK, "checkpoints", "-state-dir", url); strings.Count(list, "\n") != 1 || !strings.HasPrefix(list, "000000000001-000000000001-half ") {
		t.Errorf("unexpected checkpoint list %q", list)
	}
	if got := runMillrace(t, exitFailed, "copy", state, url); !strings.Contains(got, "the prefix already has checkpoints") {
		t.Error(got)
	}
	elsewhere := filepath.Join(folder, "elsewhere")
	runMillrace(t, exitOK, "copy", url+"#half", elsewhere)
	for _, restore := range []string{url, url + "#half", elsewhere} {
		again, fresh := tempJobDirs(t)
		j := start(t, again, allWords, millrace.Options{StateDir: fresh, Restore: restore})
		if err := <-j.ended; err != nil {
			t.Fatalf("from %s: %v", restore, err)
		}
		if got, want := j.lines(t), expectedWordCounts(allWords); !slices.Equal(got, want) {
			t.Errorf("from %s: %v, want %v", restore, got, want)
		}
	}
	if got := runMillrace(t, exitFailed, "copy", url, elsewhere); !strings.Contains(got, "already contains checkpoint") {
		t.Error(got)
	}
	if err := os.RemoveAll(strings.TrimPrefix(url, "file://")); err != nil {
		t.Fatal(err)
	}
	if got := runMillrace(t, exitFailed, "checkpoints", "-state-dir", url); !strings.Contains(got, "the prefix is empty") {
		t.Error(got)
	}
}

func TestCopyDoesNotFallBackToAnEarlierCheckpoint(t *testing.T) {
	folder, state := tempJobDirs(t)
	j := start(t, folder, 1000, millrace.Options{StateDir: state})
	j.read(t, 1000)
	runMillrace(t, exitOK, "savepoint", "-state-dir", state, "-name", "half")
	runMillrace(t, exitOK, "stop", "-state-dir", state)
	if err := <-j.ended; !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	checkpoints, err := filepath.Glob(filepath.Join(state, "checkpoints", "0*"))
	if err != nil || len(checkpoints) < 2 {
		t.Fatalf("got the checkpoints %v, %v", checkpoints, err)
	}
	if err := os.RemoveAll(checkpoints[len(checkpoints)-1]); err != nil {
		t.Fatal(err)
	}

	earlier := checkpoints[len(checkpoints)-2]
	if got := runMillrace(t, exitFailed, "copy", state, filepath.Join(folder, "copy")); !strings.Contains(got, "name it: "+earlier) {
		t.Error(got)
	}
	runMillrace(t, exitOK, "copy", earlier, filepath.Join(folder, "copy"))
}
