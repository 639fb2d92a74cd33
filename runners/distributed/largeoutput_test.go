package distributed

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// Parts must survive the retries of single bundles, and open writers a run without failures.
func TestOverflowingOutputIsCommittedOnce(t *testing.T) {
	for i, s := range stories {
		if s.endless {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			s.overflow = overflowToParts
			s.check(t, uint64(i))
			s.overflow = overflowToWriter
			s.steady = true
			s.check(t, uint64(i))
		})
	}
}

func TestLargeOutputIsWrittenBeforeTheInputEnds(t *testing.T) {
	const size = 200
	for _, mode := range []overflowMode{overflowToWriter, overflowToParts} {
		dir := t.TempDir()
		var read atomic.Int64
		var p model.Pipeline
		textio.Write(transforms.Map(numbers(&p, rowFeed(0, size, time.Second, false)), func(kv model.KV[string, int]) string {
			read.Add(1)
			return kv.Key
		}), dir+"/rows", textio.WriteOptions{Shards: 1})

		job := story{steady: true, overflow: mode}
		saved, err := job.byLuck(t, &p, restoreSeed, func() bool {
			files, _ := os.ReadDir(dir)
			return len(files) > 0
		})
		if committed, _ := filepath.Glob(dir + "/rows*"); err != nil || read.Load() == size || committed != nil {
			t.Fatalf("%s: the first file appeared after %d rows; committed %q; %v", mode, read.Load(), committed, err)
		}

		restored := job
		restored.savepoint = saved
		_, err = restored.byLuck(t, &p, restoreSeed, nil)
		if mode == overflowToWriter {
			wantError(t, err, "run the job again without -restore")
			_, err = job.byLuck(t, &p, restoreSeed, nil)
		}
		files, lines := readDirectory(t, dir)
		if err != nil || len(lines) != size || len(slices.Compact(lines)) != size || (files == 1) != (mode == overflowToWriter) {
			t.Errorf("%s: got %d rows in %d files, and %v", mode, len(lines), files, err)
		}
	}
}

// readDirectory returns the number of files, and their sorted lines.
func readDirectory(t *testing.T, dir string) (files int, lines []string) {
	names, _ := filepath.Glob(dir + "/*")
	for _, name := range names {
		content, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		lines = slices.AppendSeq(lines, strings.Lines(string(content)))
	}
	slices.Sort(lines)
	return len(names), lines
}
