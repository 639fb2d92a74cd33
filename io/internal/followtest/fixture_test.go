// Package followtest tests the following of files, in all formats. It is separate from package files because go mod tidy
// downloads the test dependencies of every package that a user imports.
package followtest

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

var noon = time.Date(2024, 1, 31, 12, 0, 0, 0, time.UTC)

// A followFixture is a test fixture with a directory, a fake clock, and a reader that monitors the directory.
type followFixture struct {
	*testing.T
	dir      string
	now      time.Time
	ctx      context.Context
	log      bytes.Buffer
	restarts bool // reopen the reader at its saved position before every read
	open     func(source.Split) (reader, func() (source.Status, error))
	reader   reader
	step     func() (source.Status, error)
	got      []string
	late     []string

	hasTruncated bool
	copyWarnings int // see Write
}

type reader interface {
	Position() source.Split
	Watermark() model.Timestamp
	Close() error
}

// withAndWithoutRestarts runs a scenario twice: once with a single reader, and once with reader restarts.
func withAndWithoutRestarts(t *testing.T, play func(w *followFixture)) {
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprint("restarts ", restarts), func(t *testing.T) {
			w := newFollowFixture(t)
			w.restarts = restarts
			play(w)
			w.warned()
			if len(w.late) > 0 {
				t.Errorf("late: %q", w.late)
			}
		})
	}
}

func newFollowFixture(t *testing.T) *followFixture {
	w := &followFixture{T: t, dir: t.TempDir(), now: noon}
	w.ctx = ctxlog.WithLogger(t.Context(), slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn})))
	return w
}

func (w *followFixture) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *followFixture) path(name string) string { return filepath.Join(w.dir, name) }

// sample returns a stored position from testdata, with dir replaced by w's directory.
func (w *followFixture) sample(name, dir string) []byte {
	b, err := os.ReadFile(filepath.Join("testdata", name))
	w.must(err)
	return bytes.ReplaceAll(b, []byte(dir+"/"), []byte(strings.ReplaceAll(w.dir+string(filepath.Separator), `\`, `\\`)))
}

// text starts a text source that monitors the files matching pattern.
func (w *followFixture) text(pattern string, opts textio.Options) {
	if opts.AllowNoFiles = true; opts.Follow == nil {
		opts.Follow = &files.Follow{}
	}
	follow(w, textio.Source(w.path(pattern), opts))
}

func follow[T any](w *followFixture, src source.Source[T]) {
	w.open = func(split source.Split) (reader, func() (source.Status, error)) {
		r, err := src.Open(w.ctx, split)
		w.must(err)
		return r, func() (source.Status, error) {
			readtest.MustAs[source.Clocked](r).AdvanceProcessingTime(model.TimestampOf(w.now))
			watermark := r.Watermark()
			return r.Read(w.ctx, 2, func(v *T, at model.Timestamp) {
				if w.got = append(w.got, fmt.Sprint(*v)); at < watermark && at > model.MinTimestamp {
					w.late = append(w.late, fmt.Sprint(*v))
				}
			})
		}
	}
	splits, err := src.Splits(w.ctx, 4)
	w.must(err)
	w.reader, w.step = w.open(splits[0])
	w.Cleanup(func() { w.reader.Close() })
}

func (w *followFixture) restart() {
	at := w.reader.Position()
	w.must(w.reader.Close())
	w.reader, w.step = w.open(at)
}

// after advances the clock by d, and reads all available elements.
func (w *followFixture) after(d time.Duration) {
	w.Helper()
	w.now = w.now.Add(d)
	for range 100_000 {
		status, err := w.step()
		w.must(err)
		if status.ResumeAfter > 0 {
			return
		}
	}
	w.Fatal("the reader never became idle")
}

// reads checks the lines that the next three scans return.
func (w *followFixture) reads(want ...string) {
	w.Helper()
	if w.restarts {
		w.restart()
	}
	for range 3 {
		w.after(time.Second)
	}
	w.has(want...)
}

// settles checks the lines that are read while the files stay unchanged for two minutes.
func (w *followFixture) settles(want ...string) {
	w.Helper()
	for range 4 {
		w.after(31 * time.Second)
	}
	w.has(want...)
}

func (w *followFixture) has(want ...string) {
	w.Helper()
	if !slices.Equal(w.got, want) {
		w.Fatalf("got %d: %.300q\nwant %d: %.300q\n%s", len(w.got), fmt.Sprint(w.got), len(want), fmt.Sprint(want), &w.log)
	}
	w.got = nil
}

// warned checks that the log contains exactly one warning, which includes every string in parts. If parts is empty, the
// log must be empty.
func (w *followFixture) warned(parts ...string) {
	w.Helper()
	log := w.log.String()
	if strings.Count(log, "\n") != min(len(parts), 1) || slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(log, p) }) {
		w.Fatalf("want a warning with %q; the log has:\n%s", parts, log)
	}
	w.log.Reset()
}

func (w *followFixture) add(name, text string) {
	w.Helper()
	w.must(appendTo(w.path(name), text))
	w.touch(name, w.now)
}

// save replaces the content of a file, in place.
func (w *followFixture) save(name, text string) {
	w.Helper()
	w.must(os.WriteFile(w.path(name), []byte(text), 0o666))
	w.touch(name, w.now)
}

func appendTo(path, text string) error {
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o666)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteString(text)
	return err
}

func (w *followFixture) touch(name string, at time.Time) { w.must(os.Chtimes(w.path(name), at, at)) }
func (w *followFixture) move(from, to string)            { w.must(os.Rename(w.path(from), w.path(to))) }
func (w *followFixture) remove(name string)              { w.must(os.Remove(w.path(name))) }

func (w *followFixture) truncate(name string) {
	w.hasTruncated = true
	w.must(os.Truncate(w.path(name), 0))
}

// Write receives a line of the log. After a truncation, it only counts the warning about that kind of rotation.
func (w *followFixture) Write(line []byte) (int, error) {
	if w.hasTruncated && bytes.Contains(line, []byte("rotated by copying and truncating")) {
		w.copyWarnings++
		return len(line), nil
	}
	return w.log.Write(line)
}

func (w *followFixture) content(name string) string {
	b, err := os.ReadFile(w.path(name))
	w.must(err)
	return string(b)
}

// gzipped compresses a+b and returns the gzip stream in two parts. The first part decompresses to exactly a.
func gzipped(a, b string) (first, rest string) {
	var buf bytes.Buffer
	z := gzip.NewWriter(&buf)
	z.Write([]byte(a))
	z.Flush()
	n := buf.Len()
	z.Write([]byte(b))
	z.Close()
	return buf.String()[:n], buf.String()[n:]
}

func gz(text string) string {
	first, rest := gzipped(text, "")
	return first + rest
}

// numbered returns n numbered lines, both as a slice and as file content.
func numbered(name string, n int) (lines []string, text string) {
	for i := range n {
		lines = append(lines, fmt.Sprint(name, " ", i))
	}
	return lines, strings.Join(lines, "\n") + "\n"
}
