package lifecycle_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A WordCount is a row of the output table: the number of occurrences of a word in a window.
type WordCount struct {
	Window int64 `csv:"window"` // the window's start, in seconds
	Word   string
	Count  int64
}

// A changedCount is a row of the changelog files.
type changedCount struct {
	Change transforms.ChangeKind `csv:"change"`
	WordCount
}

// A job writes counts that are updated by late words. It is stopped halfway and restored with higher parallelism. The
// files yield the correct counts whether the changes are summed or applied one by one.
func TestChangelogFilesReproduceTheFinalTable(t *testing.T) {
	for _, shards := range []int{0, 1, 3} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			folder := t.TempDir()
			want := writeOutOfOrderInput(t, filepath.Join(folder, "in"), 20_000)
			if err := countWithChanges(t, folder, shards, 2, 9_000); !errors.Is(err, runners.ErrStopped) {
				t.Fatal(err)
			}
			if err := countWithChanges(t, folder, shards, 5, 0); err != nil {
				t.Fatal(err)
			}
			parts := changesByPart(t, folder)
			if len(parts) < 2 {
				t.Errorf("there are %d parts, so the job did not resume", len(parts))
			}
			wantSum(t, parts, want)
			wantApplied(t, parts, want)
		})
	}
}

// writeOutOfOrderInput writes words whose timestamps are up to 30 seconds out of order. It returns the expected counts.
func writeOutOfOrderInput(t *testing.T, path string, n int) map[WordCount]int {
	t.Helper()
	rng := rand.New(rand.NewPCG(3, 4))
	var text strings.Builder
	counts := map[WordCount]int64{}
	for i := range n {
		at, word := 30_000+i*10-rng.IntN(30_000), fmt.Sprint("w", rng.IntN(20))
		fmt.Fprintln(&text, at, word)
		counts[WordCount{Window: int64(at / 10_000 * 10), Word: word}]++
	}
	if err := os.WriteFile(path, []byte(text.String()), 0o666); err != nil {
		t.Fatal(err)
	}
	table := map[WordCount]int{}
	for row, n := range counts {
		row.Count = n
		table[row] = 1
	}
	return table
}

// countWithChanges counts the words in folder/in. The until argument is the number of words after which the job stops,
// or 0 to read all of them.
func countWithChanges(t *testing.T, folder string, shards, parallelism int, until int64) error {
	t.Helper()
	var p model.Pipeline
	var read atomic.Int64
	stop := make(chan struct{})
	text := barrierGatedSource{textio.Source(filepath.Join(folder, "in"), textio.Options{}), stop}
	lines := transforms.Read(&p, source.WithEventTime(text, timeOfLine, source.BoundedOutOfOrderness(time.Second)))
	words := transforms.Map(lines, func(line string) string {
		if read.Add(1) == until {
			close(stop)
		}
		_, word, _ := strings.Cut(line, " ")
		return word
	})
	counts := transforms.Count(transforms.Window(words, model.WindowingStrategy{
		Windows: windowing.Fixed{Size: 10 * time.Second}, Lateness: time.Hour, Panes: model.Retracting,
	}))
	rows := transforms.MapElement(counts, func(e model.Element[model.KV[string, int64]]) WordCount {
		return WordCount{e.Window.Start.Time().Unix(), e.Value.Key, e.Value.Value}
	})
	csvio.Write(rows, filepath.Join(folder, "out"), csvio.WriteOptions{Shards: shards, ChangeColumn: "change"})
	o := checkpointingOptions(folder)
	o.Parallelism, o.Stop = parallelism, stop
	_, err := millrace.Run(t.Context(), &p, o)
	return err
}

var partNumber = regexp.MustCompile(`-part-(\d+)$`)

// changesByPart returns the changes ordered by part number. The order of the files within a part is unspecified.
func changesByPart(t *testing.T, folder string) (parts [][]changedCount) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(folder, "out*"))
	if err != nil {
		t.Fatal(err)
	}
	byNumber := map[int][]changedCount{}
	for _, file := range files {
		number := 0
		if m := partNumber.FindStringSubmatch(file); m != nil {
			number, _ = strconv.Atoi(m[1])
		}
		byNumber[number] = append(byNumber[number], changesIn(t, file)...)
	}
	numbers := make([]int, 0, len(byNumber))
	for n := range byNumber {
		numbers = append(numbers, n)
	}
	slices.Sort(numbers)
	for _, n := range numbers {
		parts = append(parts, byNumber[n])
	}
	return parts
}

// changesIn returns the changes in a file, in order.
func changesIn(t *testing.T, file string) (changes []changedCount) {
	t.Helper()
	src := csvio.Source(file, csvio.Options[changedCount]{})
	splits, err := src.Splits(t.Context(), 1)
	if err != nil || len(splits) != 1 {
		t.Fatalf("%s has %d splits, %v", file, len(splits), err)
	}
	r, err := src.Open(t.Context(), splits[0])
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for {
		status, err := r.Read(t.Context(), 1000, func(c *changedCount, _ model.Timestamp) { changes = append(changes, *c) })
		if err != nil {
			t.Fatal(err)
		}
		if status.Done {
			return changes
		}
	}
}

// wantSum checks that each row's insertions minus its deletions equal want.
func wantSum(t *testing.T, parts [][]changedCount, want map[WordCount]int) {
	t.Helper()
	got, deleted := map[WordCount]int{}, 0
	for _, c := range slices.Concat(parts...) {
		if c.Change == transforms.Delete {
			deleted++
			got[c.WordCount]--
		} else {
			got[c.WordCount]++
		}
		if got[c.WordCount] == 0 {
			delete(got, c.WordCount)
		}
	}
	if deleted == 0 {
		t.Error("nothing was corrected")
	}
	if len(got) != len(want) {
		t.Errorf("the sum has %d rows, want %d", len(got), len(want))
	}
	for row, n := range want {
		if got[row] != n {
			t.Fatalf("%v occurs %d times, want %d", row, got[row], n)
		}
	}
}

// wantApplied applies the changes in order to a table keyed by window and word, and compares the table with want.
func wantApplied(t *testing.T, parts [][]changedCount, want map[WordCount]int) {
	t.Helper()
	table := map[WordCount]int64{} // keyed by the row with Count set to 0
	for _, c := range slices.Concat(parts...) {
		key := c.WordCount
		key.Count = 0
		switch was, there := table[key]; {
		case c.Change == transforms.Insert && !there:
			table[key] = c.Count
		case c.Change == transforms.Delete && there && was == c.Count:
			delete(table, key)
		default:
			t.Fatalf("unexpected %v of %v while the row's count is %d", c.Change, c.WordCount, was)
		}
	}
	for key, n := range table {
		key.Count = n
		if want[key] == 0 {
			t.Fatalf("the table has %v", key)
		}
	}
	if len(table) != len(want) {
		t.Errorf("the table has %d rows, want %d", len(table), len(want))
	}
}
