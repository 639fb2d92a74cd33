package promises

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

// An ending specifies how the job that records a sample is terminated.
type ending int

const (
	bySignal      ending = iota // stopped gracefully by a signal
	bySavepoint                 // millrace stop -savepoint
	byLoss                      // killed, and only the uploaded checkpoints remain
	inCommit                    // crashed after a checkpoint, before its sinks committed
	inTransaction               // killed when it asked the broker to commit
	inDrain                     // killed after millrace stop -drain
	inStep                      // killed after a checkpoint taken during a long watermark advance
)

// A sample specifies how a saved state is recorded, and how a job resumes from it.
type sample struct {
	name     string
	pipeline string // the program's -case; defaults to name
	ending   ending
	flags    []string
	copied   bool // copy the state with "millrace copy" before resuming
}

var samples = []sample{
	{name: "windows"},
	{name: "sessions", copied: true},
	{name: "triggers"},
	{name: "retractions"},
	{name: "keyed"},
	{name: "joins"},
	{name: "tables"},
	{name: "sides"},
	{name: "services"},
	{name: "sequences"},
	{name: "sources"},
	{name: "paged", flags: []string{"-state-memory", "256KB"}},
	{name: "large", flags: []string{"-state-memory", "256KB"}},
	{name: "midway", ending: inStep, flags: []string{"-state-memory", "256KB"}},
	{name: "lists", flags: []string{"-state-memory", "256KB"}},
	{name: "sinks", ending: inCommit},
	{name: "sql", ending: inCommit},
	{name: "kafka", ending: inTransaction},
	{name: "draining", ending: inDrain},
	{name: "savepoint", pipeline: "keyed", ending: bySavepoint},
	{name: "shipped", pipeline: "joins", ending: byLoss},
}

func (s sample) hasBroker() bool { return s.ending == inTransaction || s.ending == inDrain }

// A want is the output of an uninterrupted job.
type want struct {
	Read   int            // elements
	Output map[string]int // occurrences of each line
}

// A build contains the paths of the test program and the millrace command, both built from the same version.
type build struct{ program, millrace string }

// buildOf builds both binaries against the library in the checkout directory. The build flags apply only to the test
// program.
func buildOf(t *testing.T, checkout string, flags ...string) build {
	t.Helper()
	bin := t.TempDir() + string(filepath.Separator)
	// Omitting debug information speeds up linking.
	common := []string{"build", "-ldflags=-s -w", "-o", bin}
	goIn(t, ".", append(append(common, flags...), "./program")...)
	goIn(t, filepath.Join(checkout, "cmd", "millrace"), common...)
	return build{bin + "program", bin + "millrace"}
}

func goIn(t *testing.T, dir string, args ...string) {
	t.Helper()
	cmd := exec.Command("go", args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go %v: %v\n%s", args, err, out)
	}
}

// A place is a directory in which the pipeline of a sample runs.
type place struct {
	*testing.T
	build
	sample
	dir    string
	broker *broker // or nil
}

func (p place) path(name string) string { return filepath.Join(p.dir, name) }

func (p place) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// State identifies its input and output by absolute paths. On Linux, this path names each process's working directory,
// so the paths are the same wherever a sample is unpacked, and the sample needs no changes.
const here = "/proc/self/cwd"

func (p place) command(binary string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(p.Context(), 2*time.Minute)
	p.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Dir, cmd.Stderr = p.dir, new(bytes.Buffer)
	if runtime.GOOS == "linux" {
		cmd.Env = append(os.Environ(), "PWD="+here)
	}
	return cmd
}

// run runs a binary to completion, and returns its standard output.
func (p place) run(binary string, args ...string) []byte {
	p.Helper()
	cmd := p.command(binary, args...)
	out, err := cmd.Output()
	if err != nil {
		p.Fatalf("%s %v: %v\n%s%s", filepath.Base(binary), args, err, out, cmd.Stderr)
	}
	return out
}

// args returns the program's arguments for this sample, followed by the given extra arguments.
func (p place) args(more ...string) []string {
	args := []string{"-case", p.name, "-progress", "0"}
	if p.pipeline != "" {
		args[1] = p.pipeline
	}
	if p.broker != nil {
		args = append(args, "-broker", p.broker.ListenAddrs()[0])
	}
	if runtime.GOOS != "linux" { // the absolute paths differ from the recorded ones
		args = append(args, "-allow-changed-io")
	}
	return append(args, more...)
}

func (p place) shippedURL() string { return "file://" + filepath.ToSlash(p.path("shipped")) }
