package distributed_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// endpoint returns the job service address of the portable runner, or skips the test if none is configured.
func endpoint(t *testing.T) string {
	t.Helper()
	at := os.Getenv("MILLRACE_TEST_ENGINE")
	if at == "" {
		t.Skip("enable with: MILLRACE_TEST_ENGINE=localhost:PORT, the job service of Prism or Flink; (cd testing/prism && go test .) does it")
	}
	return at
}

// A list collects elements from concurrent goroutines.
type list[T any] struct {
	mu  sync.Mutex
	all []T
}

func (l *list[T]) add(v T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, v)
}

// linesOf returns the sorted lines of the files that match pattern.
func linesOf(t *testing.T, pattern string) (lines []string) {
	t.Helper()
	names, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")...)
	}
	slices.Sort(lines)
	return lines
}

// Windows fire while a source reads a large backlog, long before the next checkpoint.
func TestWindowsDoNotWaitForCheckpoints(t *testing.T) {
	var p model.Pipeline
	var ends list[model.Timestamp]
	numbers := transforms.Read(&p, source.Sequence{Unbounded: true, Count: perSecond, Per: time.Second, Start: time.Now().Add(-100 * time.Hour)})
	digits := transforms.Map(numbers, func(n int64) model.KV[int64, int64] { return model.KVOf(n%10, n) })
	seconds := transforms.Window(digits, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}})
	transforms.ForEach(transforms.MapElement(transforms.CombinePerKey(seconds, transforms.Sum), func(e model.Element[model.KV[int64, int64]]) model.Timestamp {
		return e.Window.End
	}), func(end model.Timestamp) { ends.add(end) })
	at := endpoint(t)
	job, err := distributed.Runner{Endpoint: at, KeyGroups: 3, CheckpointEvery: 10 * time.Minute}.Start(t.Context(), &p)
	if err != nil {
		t.Fatal(err)
	}
	waitFor(t, job, "the results of ten seconds", func() bool {
		ends.mu.Lock()
		defer ends.mu.Unlock()
		return len(ends.all) >= 100
	})
	job.Stop()
	if _, err := job.Wait(); err != runners.ErrStopped {
		t.Errorf("the job ended with %v", err)
	}
}
