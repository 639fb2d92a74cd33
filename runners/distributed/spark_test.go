package distributed_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/transforms"
)

// requireSpark returns a runner for the Spark of testing/services/spark, and Spark's directory.
func requireSpark(t *testing.T) (distributed.Runner, string) {
	t.Helper()
	at, dir := os.Getenv("MILLRACE_TEST_SPARK"), os.Getenv("MILLRACE_TEST_SPARK_DIR")
	if at == "" || dir == "" {
		t.Skip("enable with the variables that this prints: go run ./testing/services/spark up; .ci/soak spark does it")
	}
	return distributed.Runner{Endpoint: at, KeyGroups: 4}, dir
}

func TestSparkListensOnlyOnLoopback(t *testing.T) {
	r, dir := requireSpark(t)
	checkListensOnlyOnLoopback(t, r, dir)
}

// copyWithFault copies numbers from a source that pauses. It calls fault while the last one is written, when other key
// groups have prepared their files. If the job succeeds, the directory must have each number once and no temporary file.
func copyWithFault(t *testing.T, r distributed.Runner, fault func()) error {
	const count = 100
	out := t.TempDir()
	oneFolder := folders.By[int64]{{Time: "2006"}}
	var written atomic.Int64
	var p model.Pipeline
	numbers := transforms.Read[int64](&p, &slowNumbers{count: count, pause: time.Millisecond, isBounded: true})
	textio.WriteBy(transforms.Reshuffle(numbers), out+"/numbers", oneFolder, func(n int64) string {
		if written.Add(1) == count {
			fault()
		}
		return fmt.Sprint(n)
	}, textio.WriteOptions{})

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if _, err := r.Run(ctx, &p); err != nil {
		if got := linesOf(t, out+"/*/numbers-*"); len(got) > 0 {
			t.Errorf("the failed job has committed %q", got)
		}
		return err
	}
	if got := linesOf(t, out+"/*/*"); len(got) != count || len(slices.Compact(got)) != count {
		t.Errorf("got %q, want %d distinct numbers", got, count)
	}
	if written.Load() <= count {
		t.Error("Spark has repeated no task")
	}
	return nil
}

func TestSparkRetriesAFailedWriter(t *testing.T) {
	r, _ := requireSpark(t)
	if err := copyWithFault(t, r, func() { panic("injected failure") }); err != nil {
		t.Error(err)
	}
}

func TestSparkLosesItsShuffleFiles(t *testing.T) {
	r, dir := requireSpark(t)
	err := copyWithFault(t, r, func() {
		files, _ := filepath.Glob(dir + "/tmp/blockmgr-*/*/shuffle_*.data")
		if len(files) == 0 {
			t.Error("Spark has no shuffle files")
		}
		for _, file := range files {
			if err := os.Remove(file); err != nil {
				t.Error(err)
			}
		}
		panic("injected failure")
	})

	// The outcome depends on whether a task of the first attempt has survived.
	t.Logf("the job ended with %v", err)
	if err != nil && !strings.Contains(err.Error(), "has recomputed lost shuffle data") {
		t.Fail()
	}
}
