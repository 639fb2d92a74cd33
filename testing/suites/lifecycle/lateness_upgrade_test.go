package lifecycle_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A latenessVersion runs one version of a pipeline. The until field is the number of words after which the job stops, or 0 to
// read the entire input.
type latenessVersion struct {
	lateness time.Duration
	until    int64
	trigger  model.Trigger // if set, overrides the strategy's trigger
}

// run runs the job and returns the number of dropped elements.
func (a latenessVersion) run(t *testing.T, folder string, strategy model.WindowingStrategy) (dropped int64) {
	t.Helper()
	strategy.Lateness = a.lateness
	if a.trigger != nil {
		strategy.Trigger, strategy.Panes = a.trigger, model.Accumulating
	}
	if a.lateness > 0 {
		strategy.Panes = model.Accumulating
	}
	var p model.Pipeline
	var read atomic.Int64
	stop := make(chan struct{})
	words := transforms.Map(crashInputUntil(&p, folder, stop), func(w string) string {
		if read.Add(1) == a.until {
			close(stop)
		}
		return w
	})
	keyed := transforms.Map(transforms.Window(words, strategy), func(w string) model.KV[string, int] { return model.KVOf(w, 1) })
	sums := transforms.CombinePerKey(keyed, transforms.Sum, model.Name("sum"))
	put(folder, transforms.Map(sums, func(kv model.KV[string, int]) string { return fmt.Sprintf("%s=%d", kv.Key, kv.Value) }))
	o := checkpointingOptions(folder)
	o.Parallelism, o.SourceBatch, o.Stop, o.CheckpointEvery = 1, 1, stop, time.Hour
	report, err := millrace.Run(t.Context(), &p, o)
	if a.until > 0 && !errors.Is(err, runners.ErrStopped) || a.until == 0 && err != nil {
		t.Fatal(err)
	}
	return report.ThisAttempt().Dropped()
}

func earlyAfter(n int64) model.Trigger {
	return triggers.AfterWatermark{Early: triggers.AfterCount{N: n}}
}

// Words arrive at seconds 5, 15, 25 and 41. Then the allowed lateness or the trigger changes, and more words arrive. A
// window that expired under the old allowed lateness stays expired, because its sum was discarded.
func TestAnotherLatenessOrTrigger(t *testing.T) {
	fixed := model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second}}
	early := fixed
	early.Trigger = triggers.AfterWatermark{Late: triggers.AfterCount{N: 1}}
	early.Panes = model.Accumulating
	for _, c := range []struct {
		name     string
		strategy model.WindowingStrategy
		runs     []latenessVersion
		late     string
		want     []string
		dropped  int64
	}{
		{
			name: "raised", strategy: fixed, runs: []latenessVersion{{20 * time.Second, 4, nil}, {time.Minute, 2, nil}, {time.Minute, 0, nil}},
			late: "6 a, 26 c, 7 a, 27 c",
			want: []string{"a=1", "b=1", "c=1", "c=2", "c=3", "d=1"}, dropped: 2,
		},
		{
			name: "raised, with a trigger", strategy: early, runs: []latenessVersion{{20 * time.Second, 4, nil}, {time.Minute, 2, nil}, {time.Minute, 0, nil}},
			late: "6 a, 26 c, 7 a, 27 c",
			want: []string{"a=1", "b=1", "c=1", "c=2", "c=3", "d=1"}, dropped: 2,
		},
		{
			name: "lowered", strategy: fixed, runs: []latenessVersion{{time.Minute, 4, nil}, {20 * time.Second, 2, nil}, {20 * time.Second, 0, nil}},
			late: "6 a, 26 c, 7 a, 27 c",
			want: []string{"a=1", "b=1", "c=1", "c=2", "c=3", "d=1"}, dropped: 2,
		},
		{
			name: "lowered, with a trigger", strategy: early, runs: []latenessVersion{{time.Minute, 4, nil}, {20 * time.Second, 2, nil}, {20 * time.Second, 0, nil}},
			late: "6 a, 26 c, 7 a, 27 c",
			want: []string{"a=1", "b=1", "c=1", "c=2", "c=3", "d=1"}, dropped: 2,
		},
		{
			name: "lowered and raised again", strategy: fixed, runs: []latenessVersion{{time.Minute, 4, nil}, {20 * time.Second, 1, nil}, {time.Minute, 0, nil}},
			late: "6 a, 55 e, 26 c, 27 c",
			want: []string{"a=1", "b=1", "c=1", "c=2", "c=3", "d=1", "e=1"}, dropped: 1,
		},
		{
			name: "lowered and raised again, with a trigger", strategy: early, runs: []latenessVersion{{time.Minute, 4, nil}, {20 * time.Second, 1, nil}, {time.Minute, 0, nil}},
			late: "6 a, 55 e, 26 c, 27 c",
			want: []string{"a=1", "b=1", "c=1", "c=2", "c=3", "d=1", "e=1"}, dropped: 1,
		},
		{
			name:     "lowered, with sessions that fire only at expiry", // the sessions of a and b expire when the second job starts
			strategy: model.WindowingStrategy{Windows: windowing.Sessions{Gap: 5 * time.Second}, Trigger: triggers.Never{}},
			runs:     []latenessVersion{{time.Minute, 4, nil}, {20 * time.Second, 2, nil}, {20 * time.Second, 0, nil}},
			late:     "6 a, 26 c, 7 a, 27 c",
			want:     []string{"a=1", "b=1", "c=3", "d=1"}, dropped: 2,
		},
		{
			name: "raised from zero", strategy: fixed, runs: []latenessVersion{{0, 4, nil}, {time.Minute, 0, nil}},
			late: "26 c, 42 d, 55 e, 43 d", // c's window has expired, but d's has not
			want: []string{"a=1", "b=1", "c=1", "d=2", "d=3", "e=1"}, dropped: 1,
		},
		{
			name: "lowered to zero", strategy: fixed, runs: []latenessVersion{{time.Minute, 4, nil}, {0, 0, nil}},
			late: "26 c, 42 d, 55 e, 43 d",
			want: []string{"a=1", "b=1", "c=1", "d=2", "e=1"}, dropped: 2,
		},
		{
			name: "another trigger", strategy: fixed, runs: []latenessVersion{{0, 5, earlyAfter(100)}, {0, 0, earlyAfter(2)}},
			late: "42 d, 43 d, 52 e", // the first two d's count as one, so the trigger fires after the third and the final pane is omitted
			want: []string{"a=1", "b=1", "c=1", "d=3", "e=1"},
		},
		{
			name: "another trigger, in sessions", strategy: model.WindowingStrategy{Windows: windowing.Sessions{Gap: 5 * time.Second}},
			runs: []latenessVersion{{0, 5, nil}, {0, 0, earlyAfter(2)}},
			late: "42 d, 43 d, 52 e",
			want: []string{"a=1", "b=1", "c=1", "d=3", "e=1"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			folder := t.TempDir()
			var in strings.Builder
			for _, at := range strings.Split("5 a, 15 b, 25 c, 41 d, "+c.late, ", ") {
				second, word, _ := strings.Cut(at, " ")
				fmt.Fprintf(&in, "%s000 %s\n", second, word)
			}
			if err := os.WriteFile(filepath.Join(folder, "in"), []byte(in.String()), 0o600); err != nil {
				t.Fatal(err)
			}
			var dropped int64
			for _, r := range c.runs {
				dropped += r.run(t, folder, c.strategy)
			}
			var got []string
			for _, line := range committed(t, folder) {
				got = append(got, line[strings.LastIndexByte(line, ' ')+1:])
			}
			if slices.Sort(got); !slices.Equal(got, c.want) || dropped != c.dropped {
				t.Errorf("the results are %v, and %d were dropped; want %v and %d", got, dropped, c.want, c.dropped)
			}
		})
	}
}

// A side input provides a rate for each window. Then the allowed lateness is raised, and words arrive for windows whose
// side input has already expired. These words must be dropped rather than processed with an empty side input.
func TestLongerLatenessDoesNotReviveSideInputWindows(t *testing.T) {
	folder := t.TempDir()
	if err := os.WriteFile(filepath.Join(folder, "in"), []byte("5000 a\n15000 b\n25000 c\n6000 a\n26000 c\n7000 a\n27000 c\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var dropped int64
	for _, r := range []struct {
		lateness time.Duration
		until    int64
	}{{0, 3}, {time.Minute, 2}, {time.Minute, 0}} {
		var p model.Pipeline
		var read atomic.Int64
		stop := make(chan struct{})
		words := transforms.Map(crashInputUntil(&p, folder, stop), func(w string) string {
			if read.Add(1) == r.until {
				close(stop)
			}
			return w
		})
		seconds := transforms.WithTimestamps(transforms.Create(&p, 2, 12, 22), func(s int) model.Timestamp { return model.Timestamp(s * 1e6) })
		rates := transforms.AsIterable(transforms.Window(seconds, model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second}}))
		main := transforms.Window(words, model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second}, Lateness: r.lateness, Panes: model.Discarding})
		put(folder, transforms.MapWith(main, rates, func(w string, rates []int) string { return fmt.Sprintf("%s%d", w, rates) }))
		o := checkpointingOptions(folder)
		o.Parallelism, o.SourceBatch, o.Stop, o.CheckpointEvery = 1, 1, stop, time.Hour
		report, err := millrace.Run(t.Context(), &p, o)
		if r.until > 0 && !errors.Is(err, runners.ErrStopped) || r.until == 0 && err != nil {
			t.Fatal(err)
		}
		dropped += report.ThisAttempt().Dropped()
	}
	var got []string
	for _, line := range committed(t, folder) {
		got = append(got, line[strings.LastIndexByte(line, ' ')+1:])
	}
	want := []string{"a[2]", "b[12]", "c[22]", "c[22]", "c[22]"}
	if slices.Sort(got); !slices.Equal(got, want) || dropped != 2 {
		t.Errorf("the results are %v, and %d were dropped; want %v and 2", got, dropped, want)
	}
}
