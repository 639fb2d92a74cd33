package distributed_test

import (
	"bufio"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/transforms"
)

const largeRowBytes = 1000

// writeLargeOutput writes the given number of rows to one shard, and checks that the files have each row once. It returns
// the number of files.
func writeLargeOutput(t *testing.T, r distributed.Runner, rows int64, onRow func()) int {
	dir := t.TempDir()
	padding := strings.Repeat("x", largeRowBytes-11)
	var p model.Pipeline
	textio.Write(transforms.Map(transforms.Read(&p, source.Sequence{To: rows}), func(n int64) string {
		onRow()
		return fmt.Sprintf("%010d%s", n, padding)
	}), dir+"/rows", textio.WriteOptions{Shards: 1})
	if _, err := r.Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}

	files, err := os.ReadDir(dir) // with any temporary files, whose rows would be duplicates
	if err != nil {
		t.Fatal(err)
	}
	seen := make([]bool, rows)
	for _, file := range files {
		f, err := os.Open(filepath.Join(dir, file.Name()))
		if err != nil {
			t.Fatal(err)
		}
		for lines := bufio.NewScanner(bufio.NewReaderSize(f, 1<<20)); lines.Scan(); {
			n, err := strconv.Atoi(string(lines.Bytes()[:10]))
			if err != nil || seen[n] {
				t.Fatalf("%s has the invalid or repeated row %.20s", file.Name(), lines.Text())
			}
			seen[n] = true
		}
		f.Close()
	}
	if n := slices.Index(seen, false); n >= 0 {
		t.Errorf("row %d is missing", n)
	}
	return len(files)
}

// The cluster's task managers have a heap of 1 GB. MILLRACE_TEST_OUTPUT_MB sets the size of the output.
func TestClusterWritesMoreThanItsHeap(t *testing.T) {
	c := requireFlinkCluster(t)
	megabytes, err := strconv.ParseInt(cmp.Or(os.Getenv("MILLRACE_TEST_OUTPUT_MB"), "5000"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	r, _ := loggedRunner(t)
	r.Flink = c.rest
	r.KeyGroups = 0
	if files := writeLargeOutput(t, r, megabytes*1e6/largeRowBytes, func() {}); files != 1 {
		t.Errorf("the output has %d files, want 1", files)
	}
}

func TestClusterWritesLargeOutputOnceAfterAFailure(t *testing.T) {
	requireFlinkCluster(t)
	for _, interval := range []int{-1, 500} {
		r, _ := loggedRunner(t)
		r.KeyGroups = 16
		r = r.WithOption("number_of_execution_retries", 1).WithOption("execution_retry_delay", 100).WithOption("checkpointing_interval", interval)
		var calls atomic.Int64
		writeLargeOutput(t, r, 200_000, func() {
			if calls.Add(1) == 190_000 {
				panic("injected failure")
			}
		})
	}
}
