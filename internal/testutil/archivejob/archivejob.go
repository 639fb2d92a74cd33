// Package archivejob is a test pipeline for all runners. It reads named files, and writes their lines to marked partitions.
//
// Invariant: the lines of file n have event times in minutes n and n+1, so none is late if its name has minute n.
package archivejob

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

const layout = "2006-01-02T15-04"

// An Input is a set of files. Every other one is compressed.
type Input struct {
	Names    []string
	byMinute [][]string
}

// NewInput writes up to 9 files, which have the given numbers of lines.
func NewInput(t testing.TB, lines ...int) *Input {
	dir := t.TempDir()
	in := &Input{byMinute: make([][]string, len(lines)+1)}
	for n, count := range lines {
		var content []byte
		for i := range count {
			minute := n + i%2
			line := fmt.Sprintf("%d %d %07d", minute, n, i)
			in.byMinute[minute] = append(in.byMinute[minute], line)
			content = fmt.Appendln(content, line)
		}
		if n%2 == 1 {
			var packed bytes.Buffer
			z := gzip.NewWriter(&packed)
			z.Write(content)
			z.Close()
			content = packed.Bytes()
		}
		in.Names = append(in.Names, filepath.Join(dir, fmt.Sprint(n)))
		if err := os.WriteFile(in.Names[n], content, 0o666); err != nil {
			t.Fatal(err)
		}
	}
	return in
}

// Minute returns the start of minute n.
func Minute(n int) model.Timestamp { return model.Timestamp(0).Add(time.Duration(n) * time.Minute) }

// Read returns the lines of the named files.
func Read(names model.PCollection[string]) model.PCollection[string] {
	return transforms.Values(textio.ReadAll(names, textio.Options{EventTime: func(line string) model.Timestamp { return Minute(int(line[0] - '0')) }}))
}

// Write writes lines to a marked directory per minute, with a subdirectory per file.
func Write(lines model.PCollection[string], dir string, opts textio.WriteOptions, transformOpts ...model.Option) {
	by := folders.By[string]{{Time: layout, Marker: "_SUCCESS"}, {Key: func(line string) string { return line[2:3] }}}
	textio.WriteBy(lines, dir+"/lines", by, func(line string) string { return line }, opts, transformOpts...)
}

// CheckMarked verifies that each marked partition has exactly its lines, and returns the number of those partitions. It
// may be called while the job runs.
func (in *Input) CheckMarked(t testing.TB, dir string) (marked int) {
	for minute, want := range in.byMinute {
		partition := filepath.Join(dir, Minute(minute).Time().UTC().Format(layout))
		if _, err := os.Stat(partition + "/_SUCCESS"); err != nil {
			continue
		}
		marked++

		var got []string
		files, _ := filepath.Glob(partition + "/*/lines*")
		for _, name := range files {
			content, err := os.ReadFile(name)
			if err != nil {
				t.Error(err)
			}
			got = append(got, strings.Split(strings.TrimSuffix(string(content), "\n"), "\n")...)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("minute %d is marked with the wrong lines: it has %d, want %d", minute, len(got), len(want))
		}
	}
	return marked
}

// CheckComplete verifies the output of a finished job.
func (in *Input) CheckComplete(t testing.TB, dir string) {
	t.Helper()
	if got := in.CheckMarked(t, dir); got != len(in.byMinute) {
		t.Errorf("%d partitions are marked, want %d", got, len(in.byMinute))
	}
	if left, _ := filepath.Glob(dir + "/.*.ended-*"); left != nil {
		t.Errorf("receipts remain: %q", left)
	}
}
