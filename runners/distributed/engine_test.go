package distributed_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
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

func run(t *testing.T, p *model.Pipeline) runners.Report {
	t.Helper()
	at := endpoint(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	rep, err := distributed.Runner{Endpoint: at, KeyGroups: 3}.Run(ctx, p)
	if err != nil {
		t.Fatal(err)
	}
	t.Log(rep)
	return rep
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

func TestWordsAreCounted(t *testing.T) {
	var p model.Pipeline
	var got list[string]
	words := transforms.FlatMap(transforms.Create(&p, "a b a", "c a b"), strings.FieldsSeq)
	transforms.ForEach(transforms.Count(words), func(kv model.KV[string, int64]) {
		got.add(strings.Repeat(kv.Key, int(kv.Value)))
	})
	run(t, &p)
	slices.Sort(got.all)
	if want := []string{"aaa", "bb", "c"}; !slices.Equal(got.all, want) {
		t.Errorf("got %q, want %q", got.all, want)
	}
}

func TestUserMetricsReachTheReport(t *testing.T) {
	var p model.Pipeline
	words, length := metric.NewCounter(&p, "words"), metric.NewHistogram(&p, "length", 1, 2)
	level := metric.NewGauge(&p, "level")
	transforms.ForEach(transforms.Count(transforms.Create(&p, "a", "bb", "cc", "dddd", "a")), func(kv model.KV[string, int64]) {
		words.Add(kv.Value)
		length.Observe(int64(len(kv.Key)))
		level.Set(-3)
	})
	r := run(t, &p)
	if h := r.Metric("length"); r.Metric("words").Value != 5 || r.Metric("level").Value != -3 || h.Value != 9 || !slices.Equal(h.Counts, []int64{1, 2, 1}) {
		t.Errorf("got the metrics %+v", r.Metrics)
	}
}

func TestWindowsFire(t *testing.T) {
	var p model.Pipeline
	var got list[int]
	numbers := transforms.WithTimestamps(transforms.Create(&p, 1, 2, 3, 61, 62, 121), func(i int) model.Timestamp {
		return model.TimestampOf(time.Unix(int64(i), 0))
	})
	byMinute := transforms.Window(transforms.Map(numbers, func(i int) model.KV[string, int] { return model.KVOf("all", i) }),
		model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
	transforms.ForEach(transforms.CombinePerKey(byMinute, transforms.Sum), func(kv model.KV[string, int]) { got.add(kv.Value) })
	run(t, &p)
	slices.Sort(got.all)
	if want := []int{6, 121, 123}; !slices.Equal(got.all, want) {
		t.Errorf("got %v, want %v", got.all, want)
	}
}

// The trigger would fire in an hour, but the input ends first.
func TestAJobDoesNotWaitForTriggersAfterItsEnd(t *testing.T) {
	var p model.Pipeline
	var got list[int]
	soon := model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: time.Hour}}, Panes: model.Accumulating}
	transforms.ForEach(transforms.CombineGlobally(transforms.Window(transforms.Create(&p, 1, 2, 3), soon), transforms.Sum), got.add)
	run(t, &p)
	if want := []int{6}; !slices.Equal(got.all, want) {
		t.Errorf("got %v, want %v", got.all, want)
	}
}

func TestFilesAreWrittenOnce(t *testing.T) {
	folder := t.TempDir()
	var p model.Pipeline
	words := transforms.FlatMap(transforms.Create(&p, "a b a", "c a b"), strings.FieldsSeq)
	lines := transforms.Map(transforms.Count(words), func(kv model.KV[string, int64]) string { return kv.String() })
	textio.Write(lines, folder+"/counts", textio.WriteOptions{})
	textio.Write(lines, folder+"/single", textio.WriteOptions{Shards: 1})
	if g := run(t, &p).Guarantees; len(g) != 2 || g[0].Level != runners.ExactlyOnce || g[1].Level != runners.ExactlyOnce {
		t.Errorf("unexpected report: %v", g)
	}
	want := []string{"a: 3", "b: 2", "c: 1"}
	if got := linesOf(t, folder+"/counts-*"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := linesOf(t, folder+"/single"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if hidden, _ := filepath.Glob(folder + "/.*"); len(hidden) > 0 {
		t.Errorf("these files are left: %q", hidden)
	}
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

// An unbounded source is read incrementally. Its elements wait for a bounded side input.
func TestUnboundedInputBesideATable(t *testing.T) {
	folder := t.TempDir()
	var p model.Pipeline
	names := transforms.Create(&p, model.KVOf(0, "even"), model.KVOf(1, "odd"))
	numbers := transforms.Read(&p, source.Sequence{Unbounded: true, Count: 100, Per: time.Second})
	named := transforms.DoWith(numbers, transforms.AsMap(names), func(_ context.Context, e model.Element[int64], names transforms.MapView[int, string], out transforms.Output[string]) error {
		name, ok := names.Get(int(e.Value % 2))
		if !ok {
			return fmt.Errorf("%d has no name", e.Value)
		}
		out.Emit(name)
		return nil
	})
	textio.Write(named, folder+"/names", textio.WriteOptions{})
	at := endpoint(t)
	job, err := distributed.Runner{Endpoint: at, KeyGroups: 3, CheckpointEvery: time.Second}.Start(t.Context(), &p)
	if err != nil {
		t.Fatal(err)
	}
	for len(linesOf(t, folder+"/names-*")) < 200 {
		select {
		case <-job.Done():
			_, err := job.Wait()
			t.Fatal("the job ended: ", err)
		case <-time.After(50 * time.Millisecond):
		}
	}
	job.Stop()
	if _, err := job.Wait(); err != runners.ErrStopped {
		t.Errorf("the job ended with %v", err)
	}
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
