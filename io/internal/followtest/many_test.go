package followtest

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// createOneLineFiles creates n one-line files in folder.
func createOneLineFiles(t testing.TB, folder string, n int) {
	for i := range n {
		path := filepath.Join(folder, fmt.Sprintf("%03d/%06d.txt", i/1000, i))
		if i%1000 == 0 {
			os.MkdirAll(filepath.Dir(path), 0o777)
		}
		if err := errors.Join(os.WriteFile(path, fmt.Appendln(nil, "line", i), 0o666), os.Chtimes(path, noon, noon)); err != nil {
			t.Fatal(err)
		}
	}
}

// largestManifest returns the size of the largest manifest currently in a state directory.
func largestManifest(state string) (size int64) {
	paths, _ := filepath.Glob(filepath.Join(state, "checkpoints", "*", "manifest.json"))
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			size = max(size, info.Size())
		}
	}
	return size
}

func TestCheckpointsDoNotListManyFiles(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it reads thousands of files")
	const n = 3000
	for name, opts := range map[string]textio.Options{"plain": {}, "timed": {EventTime: func(string) model.Timestamp { return 1 }}} {
		t.Run(name, func(t *testing.T) {
			if opts.EventTime == nil && thorough.Quick() {
				t.Skip("the test with timestamped files covers the same code; enable with MILLRACE_THOROUGH=1")
			}
			w := newFollowFixture(t)
			createOneLineFiles(t, w.path("in"), n)
			for life := 1; ; life++ {
				var p model.Pipeline
				var read atomic.Int64
				stop := make(chan struct{})
				if life == 1 {
					close(stop)
					read.Store(n)
				}
				textio.Write(transforms.Filter(textio.Read(&p, w.path("in/*/*"), opts), func(string) bool {
					if read.Add(1) == 500 {
						close(stop)
					}
					return true
				}), w.path("out/lines"), textio.WriteOptions{})
				_, err := direct.Runner{Parallelism: 1 + life%3, Stop: stop, Logger: slog.New(slog.DiscardHandler), Checkpoints: direct.Checkpoints{Dir: w.path("state")}}.Run(t.Context(), &p)
				if !errors.Is(err, runners.ErrStopped) {
					w.must(err)
					break
				}
				if size := largestManifest(w.path("state")); size == 0 || size > 20*n {
					t.Fatalf("the manifest has %d bytes", size)
				}
				w.add(fmt.Sprintf("in/002/00290%d-later.txt", life), "came later\n")
				if w.committed()["line 0\n"] > 0 {
					os.Remove(w.path("in/000/000000.txt"))
				}
			}
			counts := w.committed()
			for i := range n {
				if line := fmt.Sprintln("line", i); counts[line] != 1 || len(counts) != n {
					t.Fatalf("%q was read %d times, among %d lines", line, counts[line], len(counts))
				}
			}
		})
	}
}

func TestFoldedSplits(t *testing.T) {
	w := newFollowFixture(t)
	createOneLineFiles(t, w.path("in"), 20)
	folding := func(folder string) (source.Folding, []source.Split) {
		src := textio.Source(w.path(folder+"/*/*"), textio.Options{})
		splits, err := src.Splits(w.ctx, 1)
		w.must(err)
		return readtest.MustAs[source.Folding](src), splits
	}
	f, splits := folding("in")
	folded := f.Fold(splits)
	if gapped := f.Fold(append(splits[:10:10], splits[11:]...)); len(folded) != 1 || len(gapped) != 2 {
		t.Errorf("Fold returned %d splits, and %d with one file omitted", len(folded), len(gapped))
	}
	folds := [][]source.Split{folded}
	if runtime.GOOS != "windows" { // the sample's checksum covers paths with forward slashes
		folds = append(folds, []source.Split{{Position: w.sample("folded-1.json", "/data")}})
	}

	w.move("in", "moved")
	f, splits = folding("moved")
	for _, folded := range folds {
		if got, err := f.Unfold(w.ctx, folded); err != nil || !reflect.DeepEqual(got, [][]source.Split{splits}) {
			t.Errorf("%s became %d lists: %v", folded[0].Position, len(got), err)
		}
	}
	w.truncate("moved/000/000007.txt")
	w.add("moved/000/000007.txt", "line 8\n")
	if _, err := f.Unfold(w.ctx, folded); !errors.Is(err, source.ErrChanged) {
		t.Errorf("after a change: %v", err)
	}
	w.remove("moved/000/000007.txt")
	if _, err := f.Unfold(w.ctx, folded); err == nil || !strings.Contains(err.Error(), "were 20 when splits were planned and there are 19 now") {
		t.Errorf("after a removal: %v", err)
	}
}
