package direct_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// A counter is a resumable source of the numbers from 0 to n-1. If pause is set, it emits one number at a time and then
// is idle for that duration. It first waits for half a pause to avoid racing with checkpoints, which are due at whole
// seconds: timers due at the same instant fire in any order.
type counter struct {
	n     int
	pause time.Duration
	// onRead, if set, is called before each number is read.
	onRead func(ctx context.Context, next int) error
	// waits, if set, reports whether a number is not yet available. It requires pause to be set.
	waits func(next int) bool
}

func (c *counter) Bounded() bool { return true }

func (c *counter) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "all", Position: []byte("0")}}, nil
}

func (c *counter) Open(_ context.Context, s source.Split) (source.Reader[int], error) {
	r := &counterReader{counter: c}
	_, err := fmt.Sscan(string(s.Position), &r.next)
	return r, err
}

type counterReader struct {
	*counter
	next  int
	begun bool
}

func (r *counterReader) Read(ctx context.Context, limit int, emit func(*int, model.Timestamp)) (source.Status, error) {
	if r.pause > 0 {
		limit = 1
		if !r.begun {
			r.begun = true
			return source.Status{ResumeAfter: r.pause / 2}, nil
		}
	}
	for ; limit > 0 && r.next < r.n && (r.waits == nil || !r.waits(r.next)); limit-- {
		if r.onRead != nil {
			if err := r.onRead(ctx, r.next); err != nil {
				return source.Status{}, err
			}
		}
		v := r.next
		r.next++
		emit(&v, model.Timestamp(v))
	}
	if r.next >= r.n {
		return source.Status{Done: true}, nil
	}
	return source.Status{ResumeAfter: r.pause}, nil
}

func (r *counterReader) Position() source.Split {
	return source.Split{ID: "all", Position: fmt.Append(nil, r.next)}
}
func (*counterReader) Watermark() model.Timestamp { return model.MinTimestamp }
func (*counterReader) Progress() source.Progress  { return source.Progress{} }
func (*counterReader) Close() error               { return nil }

// A book is a sink that tracks each batch separately. Like an external system, it outlives jobs.
type book struct {
	// onCommit, if set, is called before each Commit.
	onCommit func() error
	// onCommitting, if set, is called before each Commit with its context.
	onCommitting func(context.Context) error
	// onAborting, if set, is called before each Abort with its context.
	onAborting func(context.Context) error
	// onWrite, if set, is called before each Write.
	onWrite func(ctx context.Context, v int)
	openErr error
	// onClose, if set, is called as each writer is closed.
	onClose func() error

	mu        sync.Mutex
	batches   int
	open      map[int]bool // prepared, and neither committed nor aborted
	committed map[int][]int
	aborted   map[int]bool
}

type batch struct {
	Number   int
	Elements []int
}

func (b *book) Open(context.Context, sink.Shard) (sink.Writer[int], error) {
	return &transactionalWriter{book: b}, b.openErr
}

func (b *book) decode(prepared []sink.Committable) (list []batch, err error) {
	for _, c := range prepared {
		var x batch
		if err := json.Unmarshal(c.Data, &x); err != nil {
			return nil, err
		}
		list = append(list, x)
	}
	return list, nil
}

func (b *book) Commit(ctx context.Context, prepared []sink.Committable) error {
	if b.onCommitting != nil {
		if err := b.onCommitting(ctx); err != nil {
			return err
		}
	}
	if b.onCommit != nil {
		if err := b.onCommit(); err != nil {
			return err
		}
	}
	list, err := b.decode(prepared)
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, x := range list {
		if b.aborted[x.Number] {
			return fmt.Errorf("batch %d is committed, and was aborted", x.Number)
		}
		delete(b.open, x.Number)
		if b.committed == nil {
			b.committed = map[int][]int{}
		}
		b.committed[x.Number] = x.Elements
	}
	return err
}

func (b *book) Abort(ctx context.Context, prepared []sink.Committable) error {
	if b.onAborting != nil {
		if err := b.onAborting(ctx); err != nil {
			return err
		}
	}
	list, err := b.decode(prepared)
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, x := range list {
		if _, ok := b.committed[x.Number]; ok {
			return fmt.Errorf("batch %d is aborted, and was committed", x.Number)
		}
		delete(b.open, x.Number)
		if b.aborted == nil {
			b.aborted = map[int]bool{}
		}
		b.aborted[x.Number] = true
	}
	return err
}

// want checks that each number below n, and no other, was committed exactly once, and that no prepared batch is left
// pending.
func (b *book) want(t *testing.T, n int) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	times := make([]int, n)
	for _, elements := range b.committed {
		for _, v := range elements {
			if v >= n {
				t.Fatalf("%d was committed, and there are only %d", v, n)
			}
			times[v]++
		}
	}
	for v, k := range times {
		if k != 1 {
			t.Fatalf("%d was committed %d times", v, k)
		}
	}
	if len(b.open) > 0 {
		t.Errorf("%d batches were prepared, and neither committed nor aborted", len(b.open))
	}
}

type transactionalWriter struct {
	*book
	elements []int
}

func (w *transactionalWriter) Write(ctx context.Context, v *int, _ *model.Meta) error {
	if w.onWrite != nil {
		w.onWrite(ctx, *v)
	}
	w.elements = append(w.elements, *v)
	return nil
}

func (w *transactionalWriter) Prepare(context.Context) ([]byte, error) {
	if len(w.elements) == 0 {
		return nil, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.batches++
	x := batch{w.batches, w.elements}
	w.elements = nil
	if w.open == nil {
		w.open = map[int]bool{}
	}
	w.open[x.Number] = true
	return json.Marshal(x)
}

func (w *transactionalWriter) Close() error {
	if w.onClose != nil {
		return w.onClose()
	}
	return nil
}

// copyPipeline returns a pipeline that copies c to b, applying the step function if it is not nil.
func copyPipeline(c *counter, step func(context.Context, int) (int, error), b *book) *model.Pipeline {
	var p model.Pipeline
	in := transforms.Read(&p, c, model.Name("Counter"))
	if step != nil {
		in = transforms.TryMap(in, step, model.Name("Step"))
	}
	transforms.Write(transforms.Reshuffle(in), b, model.Name("Book"))
	return &p
}

// checkpointingRunner returns a runner that writes a checkpoint to fs every second.
func checkpointingRunner(fs vfs.FS) direct.Runner {
	return direct.Runner{Parallelism: 2, Logger: silentLogger, Checkpoints: direct.Checkpoints{Dir: "/state", Every: time.Second}.On(fs)}
}

var silentLogger = slog.New(slog.DiscardHandler)

// A logged is a test logger that captures its output.
type logged struct {
	*slog.Logger
	mu    sync.Mutex
	lines strings.Builder
}

func newCapturingLogger() *logged {
	l := &logged{}
	l.Logger = slog.New(slog.NewTextHandler(l, nil))
	return l
}

func (l *logged) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.Write(b)
}

func (l *logged) text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.String()
}

func (l *logged) count(text string) int { return strings.Count(l.text(), text) }

// A failingFS fails all write operations while err is set.
type failingFS struct {
	vfs.FS
	mu    sync.Mutex
	err   error
	count int // the number of failed operations
	// syncErr is returned by the next sync of a directory whose path has the suffix in the unsynced field.
	unsynced string
	syncErr  error
}

func (f *failingFS) OpenDir(name string) (vfs.File, error) {
	file, err := f.FS.OpenDir(name)
	if err != nil || f.unsynced == "" || !strings.HasSuffix(name, f.unsynced) {
		return file, err
	}
	return unsyncedDir{file, f}, nil
}

type unsyncedDir struct {
	vfs.File
	fs *failingFS
}

func (d unsyncedDir) Sync() error {
	d.fs.mu.Lock()
	err := d.fs.syncErr
	d.fs.syncErr = nil
	d.fs.mu.Unlock()
	if err != nil {
		return err
	}
	return d.File.Sync()
}

func (f *failingFS) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

func (f *failingFS) check(op, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil || f.err == syscall.ENOSPC && op == "remove" { // removing a file needs no disk space
		return nil
	}
	f.count++
	return &os.PathError{Op: op, Path: name, Err: f.err}
}

func (f *failingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := f.check("create", name); err != nil {
		return nil, err
	}
	return f.FS.Create(name, c)
}

func (f *failingFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	if err := f.check("open", name); err != nil {
		return nil, err
	}
	return f.FS.OpenReadWrite(name, c, o...)
}

func (f *failingFS) MkdirAll(name string, perm os.FileMode) error {
	if err := f.check("mkdir", name); err != nil {
		return err
	}
	return f.FS.MkdirAll(name, perm)
}

func (f *failingFS) Link(from, to string) error {
	if err := f.check("link", to); err != nil {
		return err
	}
	return f.FS.Link(from, to)
}

func (f *failingFS) Rename(from, to string) error {
	if err := f.check("rename", to); err != nil {
		return err
	}
	return f.FS.Rename(from, to)
}

func (f *failingFS) Remove(name string) error {
	if err := f.check("remove", name); err != nil {
		return err
	}
	return f.FS.Remove(name)
}

func (f *failingFS) RemoveAll(name string) error {
	if err := f.check("remove", name); err != nil {
		return err
	}
	return f.FS.RemoveAll(name)
}

func (f *failingFS) Lock(name string) (io.Closer, error) {
	if err := f.check("lock", name); err != nil {
		return nil, err
	}
	return f.FS.Lock(name)
}
