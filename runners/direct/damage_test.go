package direct_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// The test corrupts a state directory that contains two checkpoints. A job must then either resume from the directory,
// or fail with a single error and leave the checkpoints unchanged.
//
//	damage          each input line is a command applied to the directory
//	----
//	the error and the changed files; scratch directories are listed by name only
//
// The commands are
//
//	flip FILE [at=N]      flips a bit of byte N, or of the middle byte
//	cut FILE              truncates the file to half its size
//	remove FILE           removes a file or directory
//	replace FILE a b      replaces a with b
//	own                   locks the directory, as another process would
//	read-only             makes every write operation fail
//	allow                 allows repeated output
//	other pipeline        runs a different pipeline on the directory
//
// FILE is a path in the directory, in which N stands for the newest checkpoint, O for the older one, and TABLE for a
// state SSTable. Under N, TABLE is an SSTable that O does not share.
func TestCorruptStateDirectories(t *testing.T) {
	datadriven.RunTest(t, "testdata/damage", func(t *testing.T, d *datadriven.TestData) string {
		w := newCorruptibleStateDir(t)
		other, allow := false, false
		for line := range strings.Lines(d.Input) {
			words := strings.Fields(line)
			switch words[0] {
			case "flip", "cut", "remove", "replace":
				w.damage(t, words)
			case "own":
				lock, err := w.mem.Lock(path.Join(corruptibleDirPath, "LOCK"))
				if err != nil {
					t.Fatal(err)
				}
				defer lock.Close()
			case "read-only":
				w.disk.fail(syscall.EROFS)
			case "allow":
				allow = true
			case "other":
				other = true
			default:
				d.Fatalf(t, "no command %q", words[0])
			}
		}
		before := w.dump(t)
		log := newCapturingLogger()
		r := direct.Runner{Parallelism: 2, Logger: log.Logger, Checkpoints: direct.Checkpoints{Dir: corruptibleDirPath, AllowRepeatedOutput: allow}.On(w.disk)}
		// None of these failures causes a restart, whatever the restart strategy.
		r.Restart = restart.FixedDelay{Attempts: 3}
		_, err := r.Run(t.Context(), digitCountPipeline(&counter{n: 1000}, other))
		var out strings.Builder
		switch {
		case err == nil:
			from := "none"
			if m := going.FindStringSubmatch(log.lines.String()); m != nil {
				from = "checkpoint " + m[1]
			}
			fmt.Fprintf(&out, "restored from %s\n", from)
			for _, m := range told.FindAllStringSubmatch(log.lines.String(), -1) {
				fmt.Fprintf(&out, "%s\n", normalizeOutput(m[0]))
			}
			return out.String()
		case errors.As(err, new(*direct.RestartsError)) || log.count("the job failed") > 0:
			fmt.Fprintf(&out, "restarted: ")
		}
		fmt.Fprintf(&out, "%v\n", normalizeOutput(err.Error()))
		out.WriteString(changes(before, w.dump(t)))
		return out.String()
	})
}

var (
	going  = regexp.MustCompile(`restoring from a checkpoint.* checkpoint=(\d+)`)
	told   = regexp.MustCompile(`a checkpoint is corrupt or incomplete.*|sinks commit results a second time[^"]*`)
	number = regexp.MustCompile(`\d{6}\.sst`)
	bytes  = regexp.MustCompile(`\d+ bytes instead of \d+`)
	line   = regexp.MustCompile(`_test\.go:\d+`)
	pebble = regexp.MustCompile(`pebble: .*;`)
)

// normalizeOutput removes the parts of text that depend on how much input was read, or on Pebble internals.
func normalizeOutput(text string) string {
	text = number.ReplaceAllString(text, "NUMBER.sst")
	text = line.ReplaceAllString(text, "_test.go:LINE")
	text = pebble.ReplaceAllString(text, "[details];")
	return bytes.ReplaceAllString(text, "half the bytes")
}

const corruptibleDirPath = "/data/state"

// digitCountPipeline returns a pipeline that counts numbers by their last two digits. If other is set, the counting transform has
// a different name.
func digitCountPipeline(c *counter, other bool) *model.Pipeline {
	var p model.Pipeline
	by := "by the last digits"
	if other {
		by = "by the first digit"
	}
	keyed := transforms.KeyBy(transforms.Read(&p, source.Source[int](c), model.Name("Counter")), func(v int) int { return v % 100 })
	transforms.Write(transforms.Map(transforms.CombinePerKey(keyed, transforms.Counting, model.Name(by)), func(kv model.KV[int, int64]) int { return kv.Key }), &book{}, model.Name("Book"))
	return &p
}

// A corruptibleStateDir is a state directory with the checkpoints of a job that was stopped twice.
type corruptibleStateDir struct {
	mem         *vfs.MemFS
	disk        *failingFS
	checkpoints []string // their directories, older first
}

func newCorruptibleStateDir(t *testing.T) *corruptibleStateDir {
	t.Helper()
	mem := vfs.NewMem()
	for range 2 {
		stop, reads := make(chan struct{}), 0
		c := &counter{n: math.MaxInt, onRead: func(context.Context, int) error {
			if reads++; reads == 1000 {
				close(stop)
			}
			return nil
		}}
		r := direct.Runner{Parallelism: 2, Logger: silentLogger, Stop: stop, SourceBatch: 64, Checkpoints: direct.Checkpoints{Dir: corruptibleDirPath, Every: time.Hour}.On(mem)}
		if _, err := r.Run(t.Context(), digitCountPipeline(c, false)); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
	}
	return &corruptibleStateDir{mem: mem, disk: &failingFS{FS: mem}}
}

// find resolves the placeholders in name and returns the path.
func (w *corruptibleStateDir) find(t *testing.T, name string) string {
	t.Helper()
	if w.checkpoints == nil {
		list, err := w.mem.List(path.Join(corruptibleDirPath, "checkpoints"))
		list = slices.DeleteFunc(list, func(n string) bool { return strings.HasPrefix(n, "last-") })
		if err != nil || len(list) != 2 {
			t.Fatalf("there are the checkpoints %v: %v", list, err)
		}
		slices.Sort(list)
		w.checkpoints = list
	}
	list := w.checkpoints
	switch words := strings.Split(name, "/"); words[0] {
	case "N":
		words[0] = path.Join("checkpoints", list[1])
		name = strings.Join(words, "/")
	case "O":
		words[0] = path.Join("checkpoints", list[0])
		name = strings.Join(words, "/")
	}
	if folder, ok := strings.CutSuffix(name, "/TABLE"); ok {
		files, err := w.mem.List(path.Join(corruptibleDirPath, folder))
		older, _ := w.mem.List(path.Join(corruptibleDirPath, "checkpoints", list[0]))
		i := slices.IndexFunc(files, func(f string) bool {
			return strings.HasSuffix(f, ".sst") && (folder == "checkpoints/"+list[0] || !slices.Contains(older, f))
		})
		if err != nil || i < 0 {
			t.Fatalf("no table among %v: %v", files, err)
		}
		name = path.Join(folder, files[i])
	}
	return path.Join(corruptibleDirPath, name)
}

func (w *corruptibleStateDir) damage(t *testing.T, words []string) {
	t.Helper()
	name := w.find(t, words[1])
	if words[0] == "remove" {
		if err := w.mem.RemoveAll(name); err != nil {
			t.Fatal(err)
		}
		return
	}
	// The corruption also affects any hard links to the file.
	b, err := w.mem.UnsafeGetFileDataBuffer(name)
	if err != nil {
		t.Fatal(err)
	}
	switch words[0] {
	case "flip":
		at := len(b) / 2
		if len(words) > 2 {
			if _, err := fmt.Sscanf(words[2], "at=%d", &at); err != nil {
				t.Fatal(err)
			}
		}
		b[at] ^= 4
	case "cut":
		write(t, w.mem, name, b[:len(b)/2])
	case "replace":
		write(t, w.mem, name, []byte(strings.Replace(string(b), words[2], words[3], 1)))
	}
}

func write(t *testing.T, fs vfs.FS, name string, b []byte) {
	t.Helper()
	f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = f.Write(slices.Clone(b))
	}
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// dump returns the contents of every file in the directory, by name.
func (w *corruptibleStateDir) dump(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	var walk func(string)
	walk = func(p string) {
		names, err := w.mem.List(p)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range names {
			at := path.Join(p, n)
			info, err := w.mem.Stat(at)
			if err != nil {
				t.Fatal(err)
			}
			if info.IsDir() {
				walk(at)
				continue
			}
			f, err := w.mem.Open(at)
			if err != nil {
				t.Fatal(err)
			}
			b, err := io.ReadAll(f)
			if err := errors.Join(err, f.Close()); err != nil {
				t.Fatal(err)
			}
			all[strings.TrimPrefix(at, corruptibleDirPath+"/")] = fmt.Sprintf("%x", sha256.Sum256(b))
		}
	}
	walk(corruptibleDirPath)
	return all
}

// changes lists the scratch directories and other files that differ between two dumps.
func changes(before, after map[string]string) string {
	changed := map[string]bool{}
	for _, m := range []map[string]string{before, after} {
		for name := range m {
			if before[name] != after[name] {
				if folder, _, in := strings.Cut(name, "/"); in && folder != "checkpoints" {
					name = folder + "/"
				}
				changed[name] = true
			}
		}
	}
	if len(changed) == 0 {
		return "nothing was written\n"
	}
	var names []string
	for name := range changed {
		names = append(names, name)
	}
	slices.Sort(names)
	return "written: " + strings.Join(names, ", ") + "\n"
}
