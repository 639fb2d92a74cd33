package lifecycle_test

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace"
	_ "github.com/millrace/millrace/internal/testutil/ballast" // reduces garbage collection
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

var kills = flag.Int("kills", 3, "maximum number of processes to kill per pipeline")

// The killed processes are child processes of this test binary. These environment variables pass the pipeline name, the
// directory and the crash point.
const (
	crashPipeline = "MILLRACE_CRASH_PIPELINE"
	crashFolder   = "MILLRACE_CRASH_FOLDER"
	crashAt       = "MILLRACE_CRASH_AT"
)

// killedAt is the point at which this process kills itself, or nil if it never does.
var killedAt *crashPoint

func TestMain(m *testing.M) {
	if name := os.Getenv(crashPipeline); name != "" {
		os.Exit(runToBeKilled(name, os.Getenv(crashFolder)))
	}
	os.Exit(m.Run())
}

func runToBeKilled(name, folder string) int {
	go func() { // ends when the test does, even if the test is killed
		io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	var err error
	if killedAt, err = parseCrashPoint(os.Getenv(crashAt)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	var p model.Pipeline
	crashingNamed(name)(&p, folder)
	o := millrace.Options{
		StateDir: filepath.Join(folder, "state"), CheckpointEvery: 5 * time.Millisecond,
		Parallelism: 1 + rand.IntN(4), SourceBatch: 64,
		Restart: restart.None{}, // the test starts the next process itself
	}
	pages := spillingPipelines[name] != nil
	if pages {
		// Modified state spills to disk only between checkpoints, so the interval must be long enough.
		o.StateMemory, o.CheckpointEvery = spillMemoryBudget, 200*time.Millisecond
		waitingForSpill.Store(true)
	}
	job, err := millrace.Start(context.Background(), &p, o)
	if err == nil {
		if pages {
			go watchForSpill(job)
		}
		_, err = job.Wait()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// crashPipelineBuilder builds a pipeline that reads folder/in and writes folder/out-*.
type crashPipelineBuilder func(p *model.Pipeline, folder string)

func crashingNamed(name string) crashPipelineBuilder {
	if build := spillingPipelines[name]; build != nil {
		return build
	}
	return crashPipelines[name]
}

var crashPipelines = map[string]crashPipelineBuilder{
	"fixed windows": func(p *model.Pipeline, folder string) {
		put(folder, transforms.Count(transforms.Window(crashInput(p, folder), model.WindowingStrategy{
			Windows: windowing.Fixed{Size: 10 * time.Second}, Lateness: time.Hour, Panes: model.Accumulating,
		})))
	},
	"sliding windows": func(p *model.Pipeline, folder string) {
		put(folder, transforms.Count(transforms.Window(crashInput(p, folder), model.WindowingStrategy{
			Windows: windowing.Sliding{Size: 30 * time.Second, Every: 10 * time.Second},
		})))
	},
	"histogram of session sizes": func(p *model.Pipeline, folder string) {
		sessions := transforms.Count(transforms.Window(crashInput(p, folder), model.WindowingStrategy{
			Windows: windowing.Sessions{Gap: 300 * time.Millisecond},
		}))
		put(folder, transforms.Count(transforms.Window(transforms.Values(sessions), model.WindowingStrategy{Windows: windowing.Global{}})))
	},
	"early panes, retracted": func(p *model.Pipeline, folder string) {
		put(folder, transforms.Count(transforms.Window(crashInput(p, folder), model.WindowingStrategy{
			Windows: windowing.Fixed{Size: 20 * time.Second}, Panes: model.Retracting, Lateness: time.Hour,
			Trigger: triggers.AfterWatermark{
				Early: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 50}},
				Late:  triggers.Repeatedly{Trigger: triggers.AfterCount{N: 1}},
			},
		})))
	},
	"join": func(p *model.Pipeline, folder string) {
		keyed := transforms.KeyBy(transforms.Window(crashInput(p, folder), model.WindowingStrategy{
			Windows: windowing.Fixed{Size: time.Second},
		}), func(s string) string { return s })
		put(folder, transforms.Join(keyed, transforms.Distinct(keyed), func(k, a, b string) model.KV[string, int64] {
			return model.KVOf(k, int64(len(a)+len(b)))
		}))
	},
	"state and timers": func(p *model.Pipeline, folder string) {
		keyed := transforms.KeyBy(transforms.Window(crashInput(p, folder), model.WindowingStrategy{
			Windows: windowing.Fixed{Size: 5 * time.Second},
		}), func(s string) string { return s })
		put(folder, transforms.ParDoKeyed(keyed, newTally()))
	},
}

// crashInput reads words with distinct, increasing timestamps.
func crashInput(p *model.Pipeline, folder string) model.PCollection[string] {
	return crashInputUntil(p, folder, nil)
}

// crashInputUntil reads words until stop is closed, and then stays idle without finishing, so the job ends only when it
// is stopped.
func crashInputUntil(p *model.Pipeline, folder string, stop <-chan struct{}) model.PCollection[string] {
	text := barrierGatedSource{textio.Source(filepath.Join(folder, "in"), textio.Options{}), stop}
	lines := source.WithEventTime(text, timeOfLine, source.Monotonic())
	return transforms.Map(transforms.Read(p, lines), func(line string) string {
		killedAt.read()
		_, word, _ := strings.Cut(line, " ")
		return word
	})
}

func timeOfLine(line string) model.Timestamp {
	ms, _, _ := strings.Cut(line, " ")
	n, err := strconv.ParseInt(ms, 10, 64)
	if err != nil {
		return model.MinTimestamp
	}
	return model.Timestamp(n * 1000)
}

func put[T any](folder string, c model.PCollection[T]) { putAs(folder, "out", c) }

func putAs[T any](folder, name string, c model.PCollection[T]) {
	lines := transforms.Do(c, func(_ context.Context, e model.Element[T], out transforms.Output[string]) error {
		mark := "+"
		if e.Pane.Retraction {
			mark = "-"
		}
		out.Emit(fmt.Sprintf("%s %v #%d %v", mark, e.Window, e.Pane.Index, e.Value))
		return nil
	})
	transforms.Write(lines, crashInjectingSink{textio.Sink(filepath.Join(folder, name), textio.WriteOptions{}), killedAt}, model.WithRetractions())
}

// tally is a DoFn that keeps a count in state, and emits it from a timer at the end of the window.
type tally struct {
	seen state.Value[int64]
	tell state.EventTimer
}

func newTally() *tally {
	return &tally{state.NewValue[int64]("seen"), state.NewEventTimer("tell")}
}

func (s *tally) Cells() []state.Cell { return []state.Cell{s.seen, s.tell} }

func (s *tally) Process(_ context.Context, e *transforms.Keyed[string, string], _ transforms.Output[model.KV[string, int64]]) error {
	s.seen.Set(e, s.seen.Get(e)+1)
	s.tell.Set(e, e.Window.MaxTimestamp())
	return nil
}

func (s *tally) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[model.KV[string, int64]]) error {
	out.Emit(model.KVOf(f.Key, s.seen.Get(f)))
	return nil
}

// Processes are killed at random points while reading and around sink commits, and are restarted until one finishes.
// Their committed output must equal that of an uninterrupted in-memory job.
func TestKilledProcessesAreExactlyOnce(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "kills processes at random")
	if testing.Short() {
		t.Skip("enable with: go test -run Killed . (it starts and kills processes, and is left out by -short)")
	}
	input := filepath.Join(t.TempDir(), "in")
	writeCrashInput(t, input, linesForKills())
	for _, name := range thorough.Sample(3, slices.Sorted(maps.Keys(crashPipelines))) {
		t.Run(name, func(t *testing.T) {
			folder := t.TempDir()
			if err := os.Symlink(input, filepath.Join(folder, "in")); err != nil {
				t.Fatal(err)
			}
			want := runUninterrupted(t, name, folder)
			killed, resumed := killUntilDone(t, name, folder)
			got := committed(t, folder)
			if !slices.Equal(got, want) {
				t.Errorf("after %d kills, the %d committed lines differ from the %d lines of an uninterrupted job:\n%s", killed, len(got), len(want), firstDifference(got, want))
			}
			if resumed < min(3, *kills/2) {
				t.Errorf("of %d killed processes, only %d had resumed from a checkpoint", killed, resumed)
			}
			t.Logf("%d kills, %d of them after resuming from a checkpoint", killed, resumed)
		})
	}
}

func runUninterrupted(t *testing.T, name, folder string) []string {
	t.Helper()
	elsewhere := t.TempDir()
	input, err := os.Readlink(filepath.Join(folder, "in"))
	if err == nil {
		err = os.Symlink(input, filepath.Join(elsewhere, "in"))
	}
	if err != nil {
		t.Fatal(err)
	}
	var p model.Pipeline
	crashingNamed(name)(&p, elsewhere)
	if _, err := millrace.Run(t.Context(), &p, millrace.Options{Parallelism: 1, SourceBatch: 64}); err != nil {
		t.Fatal(err)
	}
	return committed(t, elsewhere)
}

// killUntilDone returns how many processes it killed, and how many of these had resumed from a checkpoint.
func killUntilDone(t *testing.T, name, folder string) (killed, resumed int) {
	t.Helper()
	for {
		cmd := exec.Command(os.Args[0])
		point := ""
		if killed < *kills {
			point = drawCrashPoint(killed)
		}
		cmd.Env = append(os.Environ(), crashPipeline+"="+name, crashFolder+"="+folder, crashAt+"="+point)
		var out strings.Builder
		cmd.Stdout, cmd.Stderr = &out, &out
		stdin, err := cmd.StdinPipe() // open as long as the test runs
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		err = cmd.Wait()
		stdin.Close()
		if point != "" && err != nil && cmd.ProcessState.ExitCode() == -1 { // killed by a signal
			killed++
			if strings.Contains(out.String(), "restoring from a checkpoint") {
				resumed++
			}
			continue
		}
		if err != nil {
			t.Fatalf("after %d kills: %v\n%s", killed, err, out.String())
		}
		return killed, resumed
	}
}

// linesForKills returns an input size that lasts through all kills. Each process advances by about 10,000 lines. With
// few kills, a smaller input suffices even if each process advances three times as far.
func linesForKills() int { return min(200_000+16_000**kills, 3*gateElements*(*kills+1)) }

func writeCrashInput(t *testing.T, path string, n int) {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	w := bufio.NewWriter(f)
	rng := rand.New(rand.NewPCG(1, 2))
	at := 0
	for range n {
		at += rng.IntN(3)
		fmt.Fprintf(w, "%d w%d\n", at, rng.IntN(500))
	}
	if err := errors.Join(w.Flush(), f.Close()); err != nil {
		t.Fatal(err)
	}
}

// committed returns the sorted lines of the visible files.
func committed(t *testing.T, folder string) (lines []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(folder, "out*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, strings.FieldsFunc(string(b), func(r rune) bool { return r == '\n' })...)
	}
	slices.Sort(lines)
	return lines
}

func firstDifference(got, want []string) string {
	for i := range max(len(got), len(want)) {
		switch {
		case i >= len(got):
			return "missing: " + want[i]
		case i >= len(want):
			return "too many: " + got[i]
		case got[i] != want[i]:
			return fmt.Sprintf("line %d is %q, want %q", i, got[i], want[i])
		}
	}
	return "none"
}
