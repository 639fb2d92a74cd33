package files_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// pipeToStdin replaces standard input with a pipe, and returns its writing end.
func pipeToStdin(t *testing.T) *os.File {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	original := os.Stdin
	os.Stdin = r
	t.Cleanup(func() { os.Stdin = original; w.Close(); r.Close() })
	return w
}

// A stdinJob is a running job whose results are sent to a channel.
type stdinJob struct {
	runners.Job
	t       *testing.T
	results chan string
}

func startStdinJob(t *testing.T, o local.Options, read func(*model.Pipeline) model.PCollection[string]) stdinJob {
	var p model.Pipeline
	j := stdinJob{t: t, results: make(chan string, 16)}
	transforms.ForEach(read(&p), func(s string) { j.results <- s })
	o.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
	var err error
	if j.Job, err = local.Start(t.Context(), &p, o); err != nil {
		t.Fatal(err)
	}
	return j
}

func (j stdinJob) wantNext(want string) {
	j.t.Helper()
	select {
	case got := <-j.results:
		if got != want {
			j.t.Fatalf("got %q, want %q", got, want)
		}
	case <-time.After(time.Minute):
		j.t.Fatalf("%q was not emitted", want)
	}
}

func (j stdinJob) wantEnd(wantErr string) {
	j.t.Helper()
	_, err := j.Wait()
	if (err == nil) != (wantErr == "") || !strings.Contains(fmt.Sprint(err), wantErr) || len(j.results) > 0 {
		j.t.Fatalf("the job returned %v with %d more results, want %q", err, len(j.results), wantErr)
	}
}

type stdinRow struct{ Name string }

func stdinRowName(r stdinRow) string { return r.Name }

func stdinText(p *model.Pipeline) model.PCollection[string] {
	return textio.Read(p, "-", textio.Options{})
}

func stdinCSV(p *model.Pipeline) model.PCollection[string] {
	return transforms.Map(csvio.Read(p, "-", csvio.Options[stdinRow]{}), stdinRowName)
}

func stdinJSON(p *model.Pipeline) model.PCollection[string] {
	return transforms.Map(jsonio.Read(p, "-", jsonio.Options[stdinRow]{}), stdinRowName)
}

// Each write completes one element, which must be emitted while the pipe is open. The last element has no line end.
func TestStdinIsEmittedAsItArrives(t *testing.T) {
	for name, c := range map[string]struct {
		read   func(*model.Pipeline) model.PCollection[string]
		writes [3]string
		want   [3]string
	}{
		"text":       {stdinText, [3]string{"\ufeffa\nb", "b\r\n", "c"}, [3]string{"a", "bb", "c"}},
		"CSV":        {stdinCSV, [3]string{"N,Name\n1,a\n2,\"b\n", "b\"\n", "3,c"}, [3]string{"a", "b\nb", "c"}},
		"JSON lines": {stdinJSON, [3]string{"{\"Name\":\"a\"}\n{\"Na", "me\":\"b\"}\n", `{"Name":"c"}`}, [3]string{"a", "b", "c"}},
		"JSON array": {stdinJSON, [3]string{"[\n{\"Name\":\"a\"},\n", "{\"Name\":\"b\"},\n", `{"Name":"c"}]`}, [3]string{"a", "b", "c"}},
	} {
		t.Run(name, func(t *testing.T) {
			w, job := pipeToStdin(t), startStdinJob(t, local.Options{}, c.read)
			for i, text := range c.writes {
				if fmt.Fprint(w, text); i == 2 {
					w.Close()
				}
				job.wantNext(c.want[i])
			}
			job.wantEnd("")
		})
	}
}

func TestStdinFiresWindowsBeforeItEnds(t *testing.T) {
	w := pipeToStdin(t)
	job := startStdinJob(t, local.Options{}, func(p *model.Pipeline) model.PCollection[string] {
		lines := textio.Read(p, "-", textio.Options{OutOfOrderness: time.Second, EventTime: func(line string) model.Timestamp {
			seconds, _ := strconv.Atoi(line)
			return model.TimestampOf(time.Unix(int64(seconds), 0))
		}})
		return stdinCounts(transforms.Window(lines, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}))
	})
	fmt.Fprint(w, "1\n2\n70\n")
	job.wantNext("2")
	w.Close()
	job.wantNext("1")
	job.wantEnd("")
}

func stdinCounts(lines model.PCollection[string]) model.PCollection[string] {
	return transforms.Map(transforms.CombineGlobally(lines, transforms.Counting), func(n int64) string { return fmt.Sprint(n) })
}

func TestStdinOfAnySize(t *testing.T) {
	for _, c := range []struct {
		read        func(*model.Pipeline) model.PCollection[string]
		header, row string
	}{{stdinText, "", "some text\n"}, {stdinCSV, "Name\n", "some text\n"}, {stdinJSON, "", "{\"Name\":\"a\"}\n"}} {
		w := pipeToStdin(t)
		job := startStdinJob(t, local.Options{}, func(p *model.Pipeline) model.PCollection[string] { return stdinCounts(c.read(p)) })
		fmt.Fprint(w, c.header, strings.Repeat(c.row, 300_000))
		w.Close()
		job.wantNext("300000")
		job.wantEnd("")

		pipeToStdin(t).Close()
		startStdinJob(t, local.Options{}, c.read).wantEnd("")
	}
}

// The layout must not depend on how the pipe divides the input.
func TestStdinThatStartsWithABlankLine(t *testing.T) {
	for _, rest := range []string{`[{"Name":"a"}]`, "{\n\"Name\":\"a\"\n}\n"} {
		w, job := pipeToStdin(t), startStdinJob(t, local.Options{}, stdinJSON)
		fmt.Fprint(w, "\r\n")
		time.Sleep(200 * time.Millisecond) // a pipe does not report that it has been read
		fmt.Fprint(w, rest)
		w.Close()
		job.wantNext("a")
		job.wantEnd("")
	}
}

func TestInvalidStdin(t *testing.T) {
	for _, c := range []struct {
		read        func(*model.Pipeline) model.PCollection[string]
		input, want string
	}{
		{stdinText, "\x1f\x8b\x08\x00\x00\x00", "standard input is gzip data; decompress it"},
		{stdinCSV, "A;Name\n", "standard input: fields are separated by ';'"},
		{stdinJSON, "\n\n{\"Name\":1}\n", "standard input:3"},
		{func(p *model.Pipeline) model.PCollection[string] {
			return textio.Read(p, "-", textio.Options{EventTime: func(line string) model.Timestamp {
				at, _ := time.Parse("Jan 2", line)
				return model.TimestampOf(at)
			}})
		}, "Mar 1\n", "have no year"},
		{func(p *model.Pipeline) model.PCollection[string] {
			return transforms.Flatten(stdinText(p), stdinText(p))
		}, "", "by one source"},
	} {
		w := pipeToStdin(t)
		fmt.Fprint(w, c.input)
		w.Close()
		startStdinJob(t, local.Options{}, c.read).wantEnd(c.want)
	}
}

// TestStdinJobOfAnotherProcess is the subprocess of TestStdinDoesNotResumeInAnotherProcess.
func TestStdinJobOfAnotherProcess(t *testing.T) {
	dir := os.Getenv("STDIN_STATE_DIR")
	if dir == "" {
		t.Skip("runs only as a subprocess")
	}
	startStdinJob(t, local.Options{StateDir: dir}, stdinText).wantEnd("")
}

// A finished job has no split left, so it would otherwise ignore its new input and succeed.
func TestStdinDoesNotResumeInAnotherProcess(t *testing.T) {
	dir := t.TempDir()
	first := exec.Command(os.Args[0], "-test.run=^TestStdinJobOfAnotherProcess$")
	first.Env = append(os.Environ(), "STDIN_STATE_DIR="+dir)
	if out, err := first.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	w := pipeToStdin(t)
	fmt.Fprint(w, "a\n")
	w.Close()
	startStdinJob(t, local.Options{StateDir: dir, AllowChangedIO: true}, stdinText).wantEnd("start it with a new state directory")
	job := startStdinJob(t, local.Options{StateDir: t.TempDir()}, stdinText)
	job.wantNext("a")
	job.wantEnd("")
}

// The lines since the checkpoint are gone, so a restart would continue with a wrong state.
func TestStdinIsNotReadAgainAfterAFailure(t *testing.T) {
	w := pipeToStdin(t)
	o := local.Options{StateDir: t.TempDir(), Restart: restart.FixedDelay{Attempts: 3, Delay: time.Millisecond}}
	job := startStdinJob(t, o, func(p *model.Pipeline) model.PCollection[string] {
		return transforms.TryMap(stdinText(p), func(_ context.Context, line string) (string, error) {
			if line == "bad" {
				return "", errors.New("a bad line")
			}
			return line, nil
		})
	})
	fmt.Fprint(w, "a\n")
	job.wantNext("a")
	if _, err := job.Checkpoint(t.Context(), "idle"); err != nil { // a blocked read must not delay it
		t.Fatal(err)
	}
	fmt.Fprint(w, "bad\n")
	job.wantEnd("cannot restart or resume")
}
