package lifecycle_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// A copyJobConfig configures a pipeline that copies lines from an input pattern to an output path.
type copyJobConfig struct {
	in, out string
	read    textio.Options
	write   textio.WriteOptions
	allowed bool
}

// A gatedText wraps a gated text source and keeps its source.Described and source.Movable methods.
type gatedText struct {
	barrierGatedSource
	source.Described
	source.Movable
}

const copiedLines = 20_000

func (c copyJobConfig) options(folder string) millrace.Options {
	return millrace.Options{
		StateDir: filepath.Join(folder, "state"), CheckpointEvery: time.Hour, Parallelism: 2, SourceBatch: 16,
		Restart: restart.None{}, AllowChangedIO: c.allowed,
	}
}

// build returns the pipeline, and sets o.Stop so that the job stops when the number of lines read equals until.
func (c copyJobConfig) build(o *millrace.Options, until int64) *model.Pipeline {
	var p model.Pipeline
	var read atomic.Int64
	stop := make(chan struct{})
	o.Stop = stop
	text := textio.Source(c.in, c.read)
	in := transforms.Read(&p, source.WithEventTime(source.Source[string](gatedText{barrierGatedSource{text, stop}, text.(source.Described), text.(source.Movable)}),
		func(string) model.Timestamp { return 0 }, source.Monotonic()), model.Name("Read"))
	seen := transforms.Map(in, func(line string) string {
		if read.Add(1) == until {
			close(stop)
		}
		return line
	})
	textio.Write(seen, c.out, c.write, model.Name("Write"))
	return &p
}

func (c copyJobConfig) run(t *testing.T, folder string, until int64) error {
	t.Helper()
	o := c.options(folder)
	p := c.build(&o, until)
	_, err := millrace.Run(t.Context(), p, o)
	return err
}

// runPartialCopy creates a directory with input files in "a", and runs a job that copies some of their lines to "out" and
// then stops. It returns the directory and the job's configuration.
func runPartialCopy(t *testing.T) (string, copyJobConfig) {
	t.Helper()
	folder := t.TempDir()
	for i, name := range []string{"a/1.txt", "a/2.txt", "b/1.txt", "b/2.txt"} {
		var text strings.Builder
		for n := range copiedLines / 2 {
			fmt.Fprintln(&text, i%2*copiedLines/2+n)
		}
		path := filepath.Join(folder, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o777), os.WriteFile(path, []byte(text.String()), 0o666)); err != nil {
			t.Fatal(err)
		}
	}
	c := copyJobConfig{in: filepath.Join(folder, "a", "*.txt"), out: filepath.Join(folder, "out"), write: textio.WriteOptions{Shards: 1}}
	if err := c.run(t, folder, copiedLines/4); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	return folder, c
}

// wantCopied checks that each line occurs exactly once across the files that match the patterns.
func wantCopied(t *testing.T, patterns ...string) {
	t.Helper()
	times := make([]int, copiedLines)
	for _, pattern := range patterns {
		files, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			b, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			for line := range strings.FieldsSeq(string(b)) {
				n, err := strconv.Atoi(line)
				if err != nil || n >= copiedLines {
					t.Fatalf("%s has the line %q", f, line)
				}
				times[n]++
			}
		}
	}
	for n, k := range times {
		if k != 1 {
			t.Fatalf("line %d was written %d times", n, k)
		}
	}
}

// changedIO lists changes to the input or output, each with the expected error text.
var changedIO = []struct {
	what   string
	change func(c *copyJobConfig, folder string)
	says   string
}{
	{"another pattern", func(c *copyJobConfig, d string) { c.in = d + "/b/*.txt" },
		"source Read: the checkpoint was taken with D/a/*.txt, but this job has D/b/*.txt"},
	{"pattern narrowed to one file", func(c *copyJobConfig, d string) { c.in = d + "/a/1.txt" },
		"source Read: the checkpoint was taken with D/a/*.txt, but this job has D/a/1.txt"},
	{"different input compression", func(c *copyJobConfig, _ string) { c.read.Compression = compression.Gzip },
		"source Read: the checkpoint was taken with D/a/*.txt, but this job has D/a/*.txt, gzip"},
	{"another path", func(c *copyJobConfig, d string) { c.out = d + "/other" },
		"sink Write: the checkpoint was taken with D/out, but this job has D/other"},
	{"another suffix", func(c *copyJobConfig, _ string) { c.write.Suffix = ".txt" },
		"sink Write: the checkpoint was taken with D/out, but this job has D/out.txt"},
	{"different shard count", func(c *copyJobConfig, _ string) { c.write.Shards = 3 },
		"sink Write: the checkpoint was taken with D/out, but this job has D/out-*-of-00003"},
	{"different output compression", func(c *copyJobConfig, _ string) { c.write.Compression = compression.Zstd },
		"sink Write: the checkpoint was taken with D/out, but this job has D/out, zstd"},
}

// A state directory is tied to one input and one output, both before and after the job finishes.
func TestChangedInputOrOutputIsRejected(t *testing.T) {
	folder, c := runPartialCopy(t)
	refuse := func(what, says string, other copyJobConfig) {
		t.Helper()
		before := listing(t, folder)
		err := other.run(t, folder, -1)
		if err == nil || !strings.Contains(err.Error(), strings.ReplaceAll(says, "D/", folder+"/")) || !strings.Contains(err.Error(), "use a new state directory") {
			t.Errorf("%s: got %v", what, err)
		}
		if after := listing(t, folder); !slices.Equal(before, after) {
			t.Errorf("%s: the directory listing changed from %v to %v", what, before, after)
		}
	}
	for _, x := range changedIO {
		other := c
		x.change(&other, folder)
		refuse(x.what, x.says, other)
	}
	if err := c.run(t, folder, -1); err != nil {
		t.Fatal(err)
	}
	wantCopied(t, folder+"/out*")
	for _, x := range changedIO {
		other := c
		x.change(&other, folder)
		refuse(x.what+", at the end", x.says, other)
		other.allowed = true // still rejected, because the job has finished
		refuse(x.what+", at the end, allowed", x.says, other)
	}
	if err := c.run(t, folder, -1); err != nil {
		t.Errorf("rerunning a finished job failed: %v", err)
	}
}

// The plan diff predicts whether the job will accept or reject each change.
func TestThePlanDiffShowsOtherInputAndOutput(t *testing.T) {
	folder, c := runPartialCopy(t)
	for _, verdict := range []runners.Verdict{runners.Refused, runners.Migrated} {
		for _, x := range changedIO {
			other := c
			x.change(&other, folder)
			other.allowed = verdict == runners.Migrated
			o := other.options(folder)
			diff, err := millrace.Diff(t.Context(), other.build(&o, -1), o)
			if err != nil {
				t.Fatal(err)
			}
			what, says, _ := strings.Cut(strings.ReplaceAll(x.says, "D/", folder+"/"), " ")
			_, says, _ = strings.Cut(says, ": ")
			i := slices.IndexFunc(diff.Changes, func(c runners.PlanChange) bool { return c.What == what })
			if got := diff.Changes[i]; got.Verdict != verdict || got.Details[0] != says {
				t.Errorf("%s: %v", x.what, got)
			}
			if (diff.Err(false) == nil) != other.allowed {
				t.Errorf("%s: %v", x.what, diff.Err(false))
			}
		}
	}
}

// Paths are compared after they are resolved, so the working directory does not matter. An input with additional files
// still counts as the same input.
func TestSamePathsFromAnotherDirectory(t *testing.T) {
	folder, c := runPartialCopy(t)
	t.Chdir(folder)
	if err := os.WriteFile("a/3.txt", []byte("new\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	c.in, c.out = "a/../a/*.txt", "./out"
	if err := c.run(t, folder, copiedLines/4); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	c.in, c.out = folder+"/a/*.txt", folder+"/out"
	if err := c.run(t, folder, -1); err != nil {
		t.Fatal(err)
	}
	wantCopied(t, folder+"/out*")
}

// With AllowChangedIO, the job resumes reading moved files at their new location.
func TestMovedFilesResumeIfAllowed(t *testing.T) {
	folder, c := runPartialCopy(t)
	if err := errors.Join(os.Rename(folder+"/a", folder+"/c"), os.Mkdir(folder+"/d", 0o777)); err != nil {
		t.Fatal(err)
	}
	c.in, c.out = folder+"/c/*.txt", folder+"/d/out"
	if err := c.run(t, folder, -1); err == nil || strings.Count(err.Error(), "allow it (-allow-changed-io, or millrace.Options.AllowChangedIO)") != 2 {
		t.Fatalf("got %v", err)
	}
	c.allowed = true
	if err := c.run(t, folder, copiedLines/4); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	c.allowed = false // the new checkpoint records the new paths
	if err := c.run(t, folder, -1); err != nil {
		t.Fatal(err)
	}
	wantCopied(t, folder+"/out*", folder+"/d/out*")
}

// A job does not look for the old output's uncommitted files at the new output path, so it refuses to start instead of
// losing them.
func TestOutputThatIsNotCommittedIsNotLeftBehind(t *testing.T) {
	folder, c := runPartialCopy(t)
	// Simulate a process that crashed before it recorded its commit.
	if err := errors.Join(os.Remove(folder+"/state/COMMITTED"), os.Mkdir(folder+"/d", 0o777)); err != nil {
		t.Fatal(err)
	}
	old := c.out
	c.out, c.allowed = folder+"/d/out", true
	for range 2 {
		if err := c.run(t, folder, -1); err == nil || !strings.Contains(err.Error(), "it was prepared for "+old+", and may not be committed there: start once with that output") {
			t.Fatalf("got %v", err)
		}
	}
	c.out = old
	if err := c.run(t, folder, copiedLines/4); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	c.out = folder + "/d/out"
	if err := c.run(t, folder, -1); err != nil {
		t.Fatal(err)
	}
	wantCopied(t, folder+"/out*", folder+"/d/out*")
}

// Even with AllowChangedIO, a resumed job rejects files other than those it originally started reading.
func TestOtherFilesAreNotTreatedAsMoved(t *testing.T) {
	folder, c := runPartialCopy(t)
	c.in, c.allowed = folder+"/e/*.txt", true
	if err := c.run(t, folder, -1); err == nil || !strings.Contains(err.Error(), "has not been fully read, and") {
		t.Errorf("got %v", err)
	}
	if err := errors.Join(os.Mkdir(folder+"/e", 0o777), os.WriteFile(folder+"/e/1.txt", []byte("other\n"), 0o666), os.WriteFile(folder+"/e/2.txt", []byte("other\n"), 0o666)); err != nil {
		t.Fatal(err)
	}
	if err := c.run(t, folder, -1); err == nil || !strings.Contains(err.Error(), "has changed: it had ") {
		t.Errorf("got %v", err)
	}
}

// Some sources, such as sequences, cannot be moved. If such a source changes, the job does not resume, even with
// AllowChangedIO.
func TestSequencesAreNotTreatedAsMoved(t *testing.T) {
	o := millrace.Options{StateDir: filepath.Join(t.TempDir(), "state"), Restart: restart.None{}, AllowChangedIO: true}
	run := func(to int64) error {
		var p model.Pipeline
		transforms.ForEachElement(transforms.GenerateSequence(&p, source.Sequence{To: to}, model.Name("Numbers")), func(context.Context, model.Element[int64]) error { return nil })
		stop := make(chan struct{})
		close(stop)
		o.Stop = stop
		_, err := millrace.Run(t.Context(), &p, o)
		return err
	}
	if err := run(10); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	if err := run(20); err == nil || !strings.Contains(err.Error(), "source Numbers: the checkpoint was taken with 0 to 10, but this job has 0 to 20\n") {
		t.Errorf("got %v", err)
	}
}
