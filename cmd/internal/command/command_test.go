package command

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// words is a source of numbered words. It pauses once it has emitted the number of words in the till field.
type words struct {
	n    int64
	till *atomic.Int64
}

func (words) Bounded() bool { return true }

func (words) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "words"}}, nil
}

func (w words) Open(_ context.Context, s source.Split) (source.Reader[string], error) {
	return &wordReader{words: w, at: int64(len(s.Position))}, nil
}

type wordReader struct {
	words
	at int64
}

func (r *wordReader) Read(_ context.Context, limit int, emit func(*string, model.Timestamp)) (source.Status, error) {
	for ; limit > 0 && r.at < r.till.Load(); limit-- {
		word := fmt.Sprint("w", r.at%10)
		emit(&word, model.Timestamp(r.at*1000))
		r.at++
	}
	switch {
	case r.at == r.n:
		return source.Status{Done: true}, nil
	case r.at < r.till.Load():
		return source.Status{}, nil
	}
	return source.Status{ResumeAfter: time.Millisecond}, nil
}

func (r *wordReader) Position() source.Split {
	return source.Split{ID: "words", Position: make([]byte, r.at)}
}
func (r *wordReader) Watermark() model.Timestamp { return model.Timestamp(r.at * 1000) }
func (*wordReader) Progress() source.Progress    { return source.Progress{} }
func (*wordReader) Close() error                 { return nil }

// A job counts words in hourly windows. It stands in for a separate process.
type job struct {
	folder, state string
	till          atomic.Int64
	seen          chan int64 // receives the number of words read whenever the source reaches the limit in the till field
	ended         chan error
}

const allWords = 2000

// start starts a job whose source pauses after the number of words given by till.
func start(t *testing.T, folder string, till int64, o millrace.Options) *job {
	t.Helper()
	j := &job{folder: folder, state: o.StateDir, seen: make(chan int64, allWords), ended: make(chan error, 1)}
	j.till.Store(till)
	var p model.Pipeline
	j.build(&p)
	o.Parallelism, o.CheckpointEvery, o.Restart = 2, time.Hour, nil
	o.AllowChangedIO = o.Restore != "" // each job writes to a different directory
	go func() {
		_, err := millrace.Run(context.Background(), &p, o)
		j.ended <- err
	}()
	return j
}

func (j *job) build(p *model.Pipeline) {
	in := transforms.Read(p, source.Source[string](words{allWords, &j.till}), model.Name("words"))
	watched := transforms.Map(in, func(w string) string { return w })
	var n atomic.Int64
	watched = transforms.Map(watched, func(w string) string {
		if n.Add(1); w == "w9" {
			j.seen <- n.Load()
		}
		return w
	})
	hours := transforms.Window(watched, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}})
	lines := transforms.Map(transforms.Count(hours, model.Name("count")), func(kv model.KV[string, int64]) string {
		return fmt.Sprint(kv.Key, " ", kv.Value)
	})
	textio.Write(lines, filepath.Join(j.folder, "out"), textio.WriteOptions{}, model.Name("out"))
}

// read waits until the job has read n words.
func (j *job) read(t *testing.T, n int64) {
	t.Helper()
	for {
		select {
		case got := <-j.seen:
			if got >= n {
				return
			}
		case err := <-j.ended:
			t.Fatalf("the job ended: %v", err)
		}
	}
}

func (j *job) lines(t *testing.T) (lines []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(j.folder, "out*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, strings.Fields(strings.ReplaceAll(string(b), " ", "="))...)
	}
	slices.Sort(lines)
	return lines
}

// expectedWordCounts returns the expected output lines for an input of n words.
func expectedWordCounts(n int) (lines []string) {
	for w := range 10 {
		lines = append(lines, fmt.Sprintf("w%d=%d", w, n/10))
	}
	return lines
}

// runMillrace runs the millrace command, checks its exit code, and returns its output.
func runMillrace(t *testing.T, code int, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	if got := Run(args, &out, &out); got != code {
		t.Errorf("millrace %v: exit code %d, want %d: %s", args, got, code, &out)
	}
	return out.String()
}

func tempJobDirs(t *testing.T) (folder, state string) {
	folder = t.TempDir()
	return folder, filepath.Join(folder, "state")
}

func TestRestoreFromAnotherJobsSavepoint(t *testing.T) {
	folder, state := tempJobDirs(t)
	j := start(t, folder, 1000, millrace.Options{StateDir: state})
	j.read(t, 1000)
	half := strings.TrimSpace(runMillrace(t, exitOK, "savepoint", "-state-dir", state, "-name", "half"))
	if want := filepath.Join(state, "checkpoints", "000000000001-half"); half != want {
		t.Fatalf("the savepoint is %s, want %s", half, want)
	}
	if got := runMillrace(t, exitFailed, "savepoint", "-state-dir", state, "-name", "half"); got != "the savepoint \"half\" already exists as checkpoint 1; choose another name\n" {
		t.Error(got)
	}
	if got := runMillrace(t, exitFailed, "savepoint", "-state-dir", state, "-name", "../x"); !strings.Contains(got, "must have only letters") {
		t.Error(got)
	}
	for range 3 { // unnamed checkpoints replace each other, but not the named savepoint
		runMillrace(t, exitOK, "savepoint", "-state-dir", state)
	}
	j.till.Store(1500)
	j.read(t, 1500)
	if got := runMillrace(t, exitOK, "report", "-state-dir", state); !strings.Contains(got, `"state": "running"`) || !strings.Contains(got, `"watermark": "`) {
		t.Errorf("the report is\n%s", got)
	}
	runMillrace(t, exitOK, "stop", "-state-dir", state, "-savepoint", "v2")
	if err := <-j.ended; !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	list := runMillrace(t, exitOK, "checkpoints", "-state-dir", state)
	for i, want := range []string{"000000000005-v2 ", "000000000004 ", "000000000003 ", "000000000001-half "} {
		if lines := strings.Split(list, "\n"); len(lines) != 5 || !strings.HasPrefix(lines[i], want) {
			t.Errorf("line %d of\n%sdoes not match %s", i, list, want)
		}
	}
	if got := runMillrace(t, exitFailed, "savepoint", "-state-dir", state); !strings.Contains(got, "no running process responds on this state directory") {
		t.Error(got)
	}

	elsewhere := filepath.Join(folder, "elsewhere")
	runMillrace(t, exitOK, "copy", half, elsewhere)
	for _, restore := range []string{half, elsewhere, elsewhere + "/"} {
		again, fresh := tempJobDirs(t)
		j := start(t, again, allWords, millrace.Options{StateDir: fresh, Restore: restore})
		if err := <-j.ended; err != nil {
			t.Fatal(err)
		}
		if got, want := j.lines(t), expectedWordCounts(allWords); !slices.Equal(got, want) {
			t.Errorf("restored from %s: got %v, want %v", restore, got, want)
		}
	}

	// Without Restore, the job resumes from the last checkpoint in its state directory.
	o := millrace.Options{StateDir: state, Restore: half}
	if err := <-start(t, folder, allWords, o).ended; err == nil || !strings.Contains(err.Error(), "already contains checkpoint 5") {
		t.Errorf("the state was replaced: %v", err)
	}
	o.Restore = ""
	j = start(t, folder, allWords, o)
	if err := <-j.ended; err != nil {
		t.Fatal(err)
	}
	if got, want := j.lines(t), expectedWordCounts(allWords); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A drain completes all work that was waiting for the final watermark and finishes the job, so a restart does nothing.
func TestDrainedJobDoesNotResume(t *testing.T) {
	folder, state := tempJobDirs(t)
	j := start(t, folder, 1000, millrace.Options{StateDir: state})
	j.read(t, 1000)
	runMillrace(t, exitOK, "stop", "-state-dir", state, "-savepoint", "last", "-drain")
	if err := <-j.ended; err != nil {
		t.Fatal(err)
	}
	if got, want := j.lines(t), expectedWordCounts(1000); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if list := runMillrace(t, exitOK, "checkpoints", "-state-dir", state); !strings.HasPrefix(list, "000000000001-last ") || !strings.Contains(list, "job finished") {
		t.Error(list)
	}
	if err := <-start(t, folder, allWords, millrace.Options{StateDir: state}).ended; err != nil {
		t.Fatal(err)
	}
	if got, want := j.lines(t), expectedWordCounts(1000); !slices.Equal(got, want) {
		t.Errorf("the drained job ran again: %v", got)
	}
}

func TestFailedRestoreChangesNothing(t *testing.T) {
	folder, state := tempJobDirs(t)
	for restore, want := range map[string]string{
		filepath.Join(folder, "nothing"): "no checkpoint found; specify a checkpoint's directory",
		folder:                           "not a state directory: it contains other files, such as x",
	} {
		if err := os.WriteFile(filepath.Join(folder, "x"), nil, 0o644); err != nil {
			t.Fatal(err)
		}
		err := <-start(t, folder, allWords, millrace.Options{StateDir: state, Restore: restore}).ended
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", restore, err)
		}
		if _, err := os.Stat(state); !os.IsNotExist(err) {
			t.Errorf("%s: the state directory was created: %v", restore, err)
		}
	}
}

func TestVersionPrintsTheVersionsOfMillraceAndGo(t *testing.T) {
	if got, want := runMillrace(t, 0, "version"), "millrace (devel) "+runtime.Version()+"\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestInvalidCommandLines(t *testing.T) {
	for _, c := range []struct{ args, want string }{
		{"", "and manages jobs"},
		{"sing", `unknown command "sing"`},
		{"stop", "millrace stop needs -state-dir"},
		{"stop -state-dir x y", `millrace stop: unexpected argument "y"`},
		{"copy x", "millrace copy needs the checkpoint"},
		{"plan", "millrace plan diff needs the program"},
	} {
		if got := runMillrace(t, exitUsage, strings.Fields(c.args)...); !strings.Contains(got, c.want) {
			t.Errorf("millrace %s: %s", c.args, got)
		}
	}
}
