package savepoint_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/savepoint"
	"github.com/millrace/millrace/transforms"
)

var quiet = slog.New(slog.DiscardHandler)

// numbers is a source of the numbers below end, and is also its own reader. Each number is its own timestamp. If paused
// is not nil, the source closes that channel after the last number instead of finishing.
type numbers struct {
	next, end int
	paused    chan struct{}
	once      sync.Once
}

func (*numbers) Bounded() bool                { return true }
func (*numbers) Concurrent()                  {}
func (*numbers) Progress() source.Progress    { return source.Progress{} }
func (*numbers) Close() error                 { return nil }
func (n *numbers) Watermark() model.Timestamp { return model.Timestamp(n.next) }

func (n *numbers) Position() source.Split {
	return source.Split{ID: "all", Position: binary.BigEndian.AppendUint32(nil, uint32(n.next))}
}

func (n *numbers) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{n.Position()}, nil
}

func (n *numbers) Open(_ context.Context, s source.Split) (source.Reader[int], error) {
	n.next = int(binary.BigEndian.Uint32(s.Position))
	return n, nil
}

func (n *numbers) Read(_ context.Context, limit int, emit func(*int, model.Timestamp)) (source.Status, error) {
	if n.next == n.end && n.paused != nil {
		n.once.Do(func() { close(n.paused) })
		return source.Status{ResumeAfter: time.Hour}, nil
	}
	for ; limit > 0 && n.next < n.end; limit-- {
		emit(new(n.next), model.Timestamp(n.next))
		n.next++
	}
	return source.Status{Done: n.next == n.end && n.paused == nil}, nil
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// runAndSave runs a job until it has read the numbers below end, and returns its savepoint.
func runAndSave(t *testing.T, c direct.Checkpoints, end int, build func(model.PCollection[int])) *savepoint.Savepoint {
	t.Helper()
	var p model.Pipeline
	src := &numbers{end: end, paused: make(chan struct{})}
	build(transforms.Read(&p, source.Source[int](src), model.Name("numbers")))
	c.Dir = filepath.Join(t.TempDir(), "state")
	job := direct.Runner{Parallelism: 2, Logger: quiet, Checkpoints: c}.Start(t.Context(), &p)
	select {
	case <-src.paused:
	case <-job.Done():
	}
	path, err := job.StopWithSavepoint(t.Context(), fmt.Sprint("at-", end), false)
	job.Stop() // in case StopWithSavepoint failed
	if _, ended := job.Wait(); err != nil || !errors.Is(ended, runners.ErrStopped) {
		t.Fatal(err, ended)
	}
	return open(t, path)
}

func open(t *testing.T, path string) *savepoint.Savepoint {
	t.Helper()
	s, err := savepoint.Open(path)
	check(t, err)
	t.Cleanup(func() { check(t, s.Close()) })
	return s
}

// finish restores a job and runs it to the end of its input.
func finish(t *testing.T, restore string, end int, build func(model.PCollection[int])) {
	t.Helper()
	var p model.Pipeline
	build(transforms.Read(&p, source.Source[int](&numbers{end: end}), model.Name("numbers")))
	_, err := direct.Runner{Parallelism: 3, Logger: quiet, Checkpoints: direct.Checkpoints{Dir: filepath.Join(t.TempDir(), "state"), Restore: restore}}.Run(t.Context(), &p)
	check(t, err)
}

// run runs a bounded pipeline. The small batches make readers resume within a key group.
func run(t *testing.T, build func(*model.Pipeline)) error {
	var p model.Pipeline
	build(&p)
	_, err := direct.Runner{Parallelism: 2, SourceBatch: 7, Logger: quiet}.Run(t.Context(), &p)
	return err
}

// collect stores the elements of c in a map.
func collect[K comparable, V any](c model.PCollection[model.KV[K, V]], into map[K]V) {
	var mu sync.Mutex
	transforms.ForEach(c, func(kv model.KV[K, V]) {
		mu.Lock()
		defer mu.Unlock()
		into[kv.Key] = kv.Value
	})
}
