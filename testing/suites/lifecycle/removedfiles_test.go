package lifecycle_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

const fiveSinks = "five sinks"

func init() {
	crashPipelines[fiveSinks] = func(p *model.Pipeline, folder string) {
		words := crashInput(p, folder)
		sessions := transforms.Count(transforms.Window(words, model.WindowingStrategy{
			Windows: windowing.Sessions{Gap: 300 * time.Millisecond},
		}))
		putAs(folder, "out-sessions", sessions)
		putAs(folder, "out-lengths", transforms.Count(transforms.Window(transforms.Values(sessions), model.WindowingStrategy{
			Windows: windowing.Fixed{Size: 10 * time.Second},
		})))
		fixed := transforms.Window(words, model.WindowingStrategy{Windows: windowing.Fixed{Size: 5 * time.Second}})
		putAs(folder, "out-tallies", transforms.ParDoKeyed(transforms.KeyBy(fixed, func(s string) string { return s }), newTally()))
		putAs(folder, "out-letters", transforms.Count(transforms.Map(fixed, func(s string) int64 { return int64(len(s)) })))
		putAs(folder, "out-words", transforms.Filter(words, func(s string) bool { return s[len(s)-1] == '7' }))
	}
}

// Processes are killed while a concurrent consumer moves their committed files to another directory. The moved and
// remaining files together must match the output of an uninterrupted job. No file name may be reused, and no hidden
// file may remain.
func TestKilledWhileFilesAreRemoved(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "kills processes at random")
	if testing.Short() {
		t.Skip("enable with: go test -run Killed . (it starts and kills processes, and is left out by -short)")
	}
	input, folder := filepath.Join(t.TempDir(), "in"), t.TempDir()
	writeCrashInput(t, input, linesForKills())
	if err := os.Symlink(input, filepath.Join(folder, "in")); err != nil {
		t.Fatal(err)
	}
	want := runUninterrupted(t, fiveSinks, folder)
	archive := t.TempDir()
	stop := moveCommittedFiles(t, folder, archive)
	killed, resumed := killUntilDone(t, fiveSinks, folder)
	stop()
	if got := committed(t, archive); !slices.Equal(got, want) {
		t.Errorf("after %d kills, the %d committed lines differ from the %d lines of an uninterrupted job:\n%s", killed, len(got), len(want), firstDifference(got, want))
	}
	if hidden, err := filepath.Glob(filepath.Join(folder, ".*.tmp")); err != nil || len(hidden) > 0 {
		t.Errorf("%d hidden files are left, such as %v, %v", len(hidden), hidden[:min(3, len(hidden))], err)
	}
	if resumed < min(3, *kills/2) {
		t.Errorf("of %d killed processes, only %d had resumed from a checkpoint", killed, resumed)
	}
	files, err := os.ReadDir(archive)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d kills, %d of them after resuming from a checkpoint; %d files were moved", killed, resumed, len(files))
}

// moveCommittedFiles moves committed files from folder to archive until stop is called. Calling stop also moves any remaining
// files.
func moveCommittedFiles(t *testing.T, folder, archive string) (stop func()) {
	take := func() {
		names, err := filepath.Glob(filepath.Join(folder, "out*"))
		if err != nil {
			t.Error(err)
		}
		for _, name := range names {
			err := os.Link(name, filepath.Join(archive, filepath.Base(name)))
			if errors.Is(err, fs.ErrExist) {
				t.Errorf("%s reappeared after it was moved", filepath.Base(name))
			}
			if err := errors.Join(err, os.Remove(name)); err != nil {
				t.Error(err)
			}
		}
	}
	done := make(chan struct{})
	var working sync.WaitGroup
	working.Go(func() {
		for {
			take()
			select {
			case <-done:
				take()
				return
			case <-time.After(time.Millisecond):
			}
		}
	})
	return func() {
		close(done)
		working.Wait()
	}
}
