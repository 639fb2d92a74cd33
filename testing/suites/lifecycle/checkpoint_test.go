package lifecycle_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// fixture creates a directory with an input file for the pipelines that count words per second.
func fixture(t *testing.T, lines int) (folder string) {
	t.Helper()
	folder = t.TempDir()
	writeCrashInput(t, filepath.Join(folder, "in"), lines)
	return folder
}

func perSecond(p *model.Pipeline, folder string, each func(string) error) {
	perSecondUntil(p, folder, nil, each)
}

func perSecondUntil(p *model.Pipeline, folder string, stop <-chan struct{}, each func(string) error) {
	words := transforms.TryMap(crashInputUntil(p, folder, stop), func(_ context.Context, w string) (string, error) { return w, each(w) })
	put(folder, transforms.Count(transforms.Window(words, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}})))
}

func checkpointingOptions(folder string) millrace.Options {
	return millrace.Options{
		StateDir: filepath.Join(folder, "state"), CheckpointEvery: time.Millisecond, Parallelism: 2, SourceBatch: 16,
		Restart: restart.None{},
	}
}

func wantCommitted(t *testing.T, folder string) {
	t.Helper()
	input, err := os.ReadFile(filepath.Join(folder, "in"))
	if err != nil {
		t.Fatal(err)
	}
	undisturbed := t.TempDir()
	if err := os.WriteFile(filepath.Join(undisturbed, "in"), input, 0o666); err != nil {
		t.Fatal(err)
	}
	var p model.Pipeline
	perSecond(&p, undisturbed, func(string) error { return nil })
	if _, err := millrace.Run(t.Context(), &p, millrace.Options{}); err != nil {
		t.Fatal(err)
	}
	if got, want := committed(t, folder), committed(t, undisturbed); !slices.Equal(got, want) {
		t.Errorf("%d lines were committed, want %d: %s", len(got), len(want), firstDifference(got, want))
	}
}

func TestJobResumesAfterAStop(t *testing.T) {
	folder := fixture(t, 100_000)
	for stops := 0; ; stops++ {
		var read atomic.Int64
		stop := make(chan struct{})
		var p model.Pipeline
		perSecondUntil(&p, folder, stop, func(string) error {
			if read.Add(1) == 30_000 {
				close(stop)
			}
			return nil
		})
		o := checkpointingOptions(folder)
		o.Parallelism, o.Stop = 1+stops, stop
		_, err := millrace.Run(t.Context(), &p, o)
		if err == nil {
			if stops == 0 {
				t.Error("was never stopped")
			}
			break
		}
		if !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
	}
	wantCommitted(t, folder)
}

func TestJobResumesFromTheLastCheckpointAfterAFailure(t *testing.T) {
	folder := fixture(t, 60_000)
	broken := errors.New("broken")
	for at := int64(20_000); ; at += 1_000_000 {
		var read atomic.Int64
		var p model.Pipeline
		perSecond(&p, folder, func(string) error {
			if read.Add(1) == at {
				return broken
			}
			return nil
		})
		_, err := millrace.Run(t.Context(), &p, checkpointingOptions(folder))
		if err == nil {
			break
		}
		if !errors.Is(err, broken) {
			t.Fatal(err)
		}
	}
	wantCommitted(t, folder)
	if hidden, _ := filepath.Glob(filepath.Join(folder, ".out*")); len(hidden) > 0 {
		t.Errorf("left behind: %v", hidden)
	}
}

// A job fails occasionally and is restarted in the same process. It commits the same files as a job that never fails.
func TestJobThatIsStartedAgainIsExactlyOnce(t *testing.T) {
	folder := fixture(t, 60_000)
	broken := errors.New("broken")
	var read atomic.Int64
	var p model.Pipeline
	perSecond(&p, folder, func(string) error {
		if n := read.Add(1); n%30_000 == 0 && n < 200_000 {
			return broken
		}
		return nil
	})
	o := checkpointingOptions(folder)
	o.Restart = restart.FixedDelay{Attempts: 100, Delay: 1}
	report, err := millrace.Run(t.Context(), &p, o)
	if err != nil || report.Restart.Restarts == 0 || report.Restart.LastFailure == "" {
		t.Errorf("unexpected restart report %+v: %v", report.Restart, err)
	}
	wantCommitted(t, folder)
	if hidden, _ := filepath.Glob(filepath.Join(folder, ".out*")); len(hidden) > 0 {
		t.Errorf("left behind: %v", hidden)
	}
}

func TestFinishedPipelineIsNotRunAgain(t *testing.T) {
	folder := fixture(t, 1000)
	for range 2 {
		var p model.Pipeline
		perSecond(&p, folder, func(string) error { return nil })
		if _, err := millrace.Run(t.Context(), &p, checkpointingOptions(folder)); err != nil {
			t.Fatal(err)
		}
	}
	wantCommitted(t, folder)
}

func TestStateOfAnotherPipelineIsRejected(t *testing.T) {
	folder := fixture(t, 1000)
	var p model.Pipeline
	perSecond(&p, folder, func(string) error { return nil })
	if _, err := millrace.Run(t.Context(), &p, checkpointingOptions(folder)); err != nil {
		t.Fatal(err)
	}
	before := listing(t, filepath.Join(folder, "state"))
	var other model.Pipeline
	put(folder, transforms.Count(crashInput(&other, folder)))
	_, err := millrace.Run(t.Context(), &other, checkpointingOptions(folder))
	if err == nil || !strings.Contains(err.Error(), "state Count/CombinePerKey/pending: it was saved in windows fixed(1s), and they are now global") {
		t.Errorf("got %v", err)
	}
	if after := listing(t, filepath.Join(folder, "state")); !slices.Equal(before, after) {
		t.Errorf("the state directory changed from %v to %v", before, after)
	}
}

// State that was saved as one type cannot be read as another.
func TestStateOfAnotherTypeIsRejected(t *testing.T) {
	folder := fixture(t, 1000)
	build := func(p *model.Pipeline, mean bool) {
		lengths := transforms.Map(transforms.Window(crashInput(p, folder), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}}),
			func(w string) model.KV[string, float64] { return model.KVOf(w, float64(len(w))) })
		if mean {
			put(folder, transforms.CombinePerKey(lengths, transforms.Mean))
			return
		}
		put(folder, transforms.CombinePerKey(lengths, transforms.Sum))
	}
	stop := make(chan struct{})
	close(stop)
	var p, other model.Pipeline
	build(&p, false)
	o := checkpointingOptions(folder)
	o.Stop = stop
	if _, err := millrace.Run(t.Context(), &p, o); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	build(&other, true)
	_, err := millrace.Run(t.Context(), &other, checkpointingOptions(folder))
	if err == nil || !strings.Contains(err.Error(), "CombinePerKey/pending: the value was a float64 and is now a transforms.") || !strings.Contains(err.Error(), "checkpoint_test.go:") {
		t.Errorf("got %v", err)
	}
}

// A job that is stopped before it starts reads nothing, even if the input is tiny, so the result does not depend on a
// race.
func TestJobThatIsStoppedBeforehandReadsNothing(t *testing.T) {
	stop := make(chan struct{})
	close(stop)
	for range 20 {
		folder := fixture(t, 1)
		var p model.Pipeline
		put(folder, crashInput(&p, folder))
		o := checkpointingOptions(folder)
		o.Stop = stop
		if _, err := millrace.Run(t.Context(), &p, o); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		var again model.Pipeline
		put(folder, crashInput(&again, folder))
		if r, err := millrace.Run(t.Context(), &again, checkpointingOptions(folder)); err != nil || r.Sources[0].Elements != 1 {
			t.Fatalf("the next job read %v, want one line: %v", r.Sources, err)
		}
	}
}

func TestUnencodableStateIsRejectedAtStart(t *testing.T) {
	folder := fixture(t, 10)
	var p model.Pipeline
	words := crashInput(&p, folder)
	funcs := transforms.Map(words, func(w string) func() string { return func() string { return w } }) // functions cannot be encoded, but must be buffered until the side input is ready
	total := transforms.CombineGlobally(transforms.Create(&p, 1, 2), transforms.Sum)
	put(folder, transforms.MapWith(funcs, transforms.AsSingleton(total), func(f func() string, n int) string { return fmt.Sprint(f(), n) }))
	_, err := millrace.Run(t.Context(), &p, checkpointingOptions(folder))
	if err == nil || !strings.Contains(err.Error(), "the element, which may have to wait for the side input, cannot be encoded") {
		t.Errorf("got %v", err)
	}
}

func listing(t *testing.T, folder string) (names []string) {
	t.Helper()
	err := filepath.WalkDir(folder, func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		changed := info.ModTime()
		if d.Name() == "LOCK" { // reading the state updates this file's modification time
			changed = time.Time{}
		}
		names = append(names, fmt.Sprint(path, " ", info.Size(), " ", changed.UnixNano()))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// A processing-time timer becomes due while the job is stopped. It fires after the restart, even if no element arrives.
func TestAProcessingTimeTimerSurvivesARestart(t *testing.T) {
	folder := t.TempDir()
	run := func(source source.Source[string], until func(stop func()) *processingTimerDoFn) {
		stop := make(chan struct{})
		r := until(sync.OnceFunc(func() { close(stop) }))
		var p model.Pipeline
		keyed := transforms.KeyBy(transforms.Read(&p, source), func(s string) string { return s })
		transforms.ForEachElement(transforms.ParDoKeyed(keyed, r), func(context.Context, model.Element[string]) error {
			r.fired()
			return nil
		})
		o := millrace.Options{StateDir: filepath.Join(folder, "state"), CheckpointEvery: time.Hour, Stop: stop}
		if _, err := millrace.Run(t.Context(), &p, o); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
	}
	nothing := func() {}
	run(unboundedWordSource{"milk"}, func(stop func()) *processingTimerDoFn { return newProcessingTimerDoFn(stop, nothing) })
	fired := false
	run(unboundedWordSource{"milk"}, func(stop func()) *processingTimerDoFn {
		return newProcessingTimerDoFn(func() { t.Error("the input was read again after the restart") }, func() { fired = true; stop() })
	})
	if !fired {
		t.Error("the timer has not fired")
	}
}

// unboundedWordSource is an unbounded source that emits a few words and then stays idle.
type unboundedWordSource []string

func (unboundedWordSource) Bounded() bool { return false }

func (e unboundedWordSource) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "all"}}, nil
}

func (e unboundedWordSource) Open(_ context.Context, s source.Split) (source.Reader[string], error) {
	return &endlessReader{e, len(s.Position)}, nil
}

type endlessReader struct {
	words unboundedWordSource
	at    int
}

func (r *endlessReader) Read(_ context.Context, _ int, emit func(*string, model.Timestamp)) (source.Status, error) {
	for ; r.at < len(r.words); r.at++ {
		emit(&r.words[r.at], 0)
	}
	return source.Status{ResumeAfter: time.Hour}, nil
}

func (r *endlessReader) Position() source.Split {
	return source.Split{ID: "all", Position: make([]byte, r.at)}
}
func (*endlessReader) Watermark() model.Timestamp { return model.MinTimestamp }
func (*endlessReader) Progress() source.Progress  { return source.Progress{} }
func (*endlessReader) Close() error               { return nil }

// processingTimerDoFn is a DoFn that sets a short processing-time timer for each element.
type processingTimerDoFn struct {
	at         state.ProcessingTimer
	set, fired func()
}

func newProcessingTimerDoFn(set, fired func()) *processingTimerDoFn {
	return &processingTimerDoFn{state.NewProcessingTimer("at"), set, fired}
}

func (r *processingTimerDoFn) Cells() []state.Cell { return []state.Cell{r.at} }

func (r *processingTimerDoFn) Process(_ context.Context, e *transforms.Keyed[string, string], _ transforms.Output[string]) error {
	r.at.Set(e, state.Now(e).Add(50*time.Millisecond))
	r.set()
	return nil
}

func (r *processingTimerDoFn) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[string]) error {
	out.Emit(f.Key)
	return nil
}

func (r *processingTimerDoFn) OnWindowExpiration(context.Context, *transforms.Firing[string], transforms.Output[string]) error {
	return nil
}

// Consumers may move or delete committed files, because the job never needs them again.
func TestCommittedFilesMayBeRemoved(t *testing.T) {
	folder := fixture(t, 60_000)
	lines := map[string]int{}
	for ended := false; !ended; {
		var read atomic.Int64
		stop := make(chan struct{})
		var p model.Pipeline
		perSecondUntil(&p, folder, stop, func(string) error {
			if read.Add(1) == 20_000 {
				close(stop)
			}
			return nil
		})
		o := checkpointingOptions(folder)
		o.Stop = stop
		_, err := millrace.Run(t.Context(), &p, o)
		if err != nil && !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		ended = err == nil
		for _, line := range committed(t, folder) {
			lines[line]++
		}
		files, err := filepath.Glob(filepath.Join(folder, "out*"))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range files {
			if err := os.Remove(name); err != nil {
				t.Fatal(err)
			}
		}
	}
	for line, n := range lines {
		if n > 1 {
			t.Errorf("%s was written %d times", line, n)
		}
	}
	if len(lines) < 1000 {
		t.Errorf("only %d lines were written", len(lines))
	}
}
