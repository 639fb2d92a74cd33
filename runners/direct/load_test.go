package direct_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A decodeHookValue is a value that calls decodeHook whenever it is decoded from saved state.
type decodeHookValue struct{ n int64 }

var decodeHook atomic.Pointer[func(n int64)]

func (w decodeHookValue) MarshalBinary() ([]byte, error) {
	return binary.BigEndian.AppendUint64(nil, uint64(w.n)), nil
}

func (w *decodeHookValue) UnmarshalBinary(b []byte) error {
	w.n = int64(binary.BigEndian.Uint64(b))
	if f := decodeHook.Load(); f != nil {
		(*f)(w.n)
	}
	return nil
}

const watchedKeys = 20_000

// groupWatched returns a pipeline that groups telltales in hourly windows, and calls the callback for every key that
// fires.
func groupWatched(src *untilStopped, each func(key int64, n int)) *model.Pipeline {
	var p model.Pipeline
	in := transforms.Window(transforms.Read(&p, source.Source[int64](src)), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}})
	kvs := transforms.Map(in, func(k int64) model.KV[int64, decodeHookValue] { return model.KVOf(k, decodeHookValue{k}) })
	transforms.ForEachElement(transforms.GroupByKey(kvs), func(_ context.Context, e model.Element[model.KV[int64, iter.Seq[decodeHookValue]]]) error {
		n := 0
		for w := range e.Value.Value {
			if w.n == e.Value.Key {
				n++
			}
		}
		each(e.Value.Key, n)
		return nil
	})
	return &p
}

// savedWatched returns a file system that contains a checkpoint of all telltales.
func savedWatched(t *testing.T) vfs.FS {
	fs := vfs.NewMem()
	src := &untilStopped{keys: watchedKeys, stop: make(chan struct{})}
	r := checkpointingRunner(fs)
	r.Stop = src.stop
	if _, err := r.Run(t.Context(), groupWatched(src, nil)); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	return fs
}

// setDecodeHook registers f to be called, with the running count, for each value decoded from saved state.
func setDecodeHook(t *testing.T, f func(times int64)) (times *atomic.Int64) {
	times = new(atomic.Int64)
	hook := func(int64) { f(times.Add(1)) }
	decodeHook.Store(&hook)
	t.Cleanup(func() { decodeHook.Store(nil) })
	return times
}

// wantResumesWithAllState checks that a job resumes from fs with all of its state, and runs to completion.
func wantResumesWithAllState(t *testing.T, fs vfs.FS, tasks int) {
	t.Helper()
	var fired, whole atomic.Int64
	r := checkpointingRunner(fs)
	r.Parallelism = tasks
	_, err := r.Run(t.Context(), groupWatched(&untilStopped{keys: watchedKeys}, func(_ int64, n int) {
		fired.Add(1)
		if n == 1 {
			whole.Add(1)
		}
	}))
	if err != nil || fired.Load() != watchedKeys || whole.Load() != watchedKeys {
		t.Errorf("%d of %d keys fired, %d with their value: %v", fired.Load(), watchedKeys, whole.Load(), err)
	}
}

func TestStateIsLoadedOnceByItsOwner(t *testing.T) {
	for _, tasks := range []int{1, 2, 5} {
		fs := savedWatched(t)
		times := setDecodeHook(t, func(int64) {})
		wantResumesWithAllState(t, fs, tasks)
		if n := times.Load(); n != watchedKeys {
			t.Errorf("%d tasks read %d values, want each of the %d once", tasks, n, watchedKeys)
		}
	}
}

// A job that is stopped or cancelled while restoring its state ends immediately, and leaves the state directory
// unchanged.
func TestJobIsStoppedWhileItsStateIsRead(t *testing.T) {
	errOff := errors.New("called off")
	for _, c := range []struct {
		name string
		want error
	}{{"stopped", runners.ErrStopped}, {"called off", errOff}} {
		t.Run(c.name, func(t *testing.T) {
			fs := savedWatched(t)
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			r, stop := checkpointingRunner(fs), make(chan struct{})
			r.Stop = stop
			times := setDecodeHook(t, func(times int64) {
				switch {
				case times != 10:
				case c.want == errOff:
					cancel(errOff)
				default:
					close(stop)
				}
			})
			src := &untilStopped{keys: watchedKeys}
			report, err := r.Run(ctx, groupWatched(src, func(int64, int) { t.Error("something fired") }))
			if !errors.Is(err, c.want) || !src.opened.IsZero() {
				t.Errorf("it ended with %v, and the source was opened at %v", err, src.opened)
			}
			if n := times.Load(); n > watchedKeys/2 {
				t.Errorf("%d of %d values were read", n, watchedKeys)
			}
			if report.Checkpoints.Taken > 0 {
				t.Errorf("%d checkpoints were taken", report.Checkpoints.Taken)
			}
			decodeHook.Store(nil)
			wantResumesWithAllState(t, fs, 2)
		})
	}
}

// A panic while state is read is an error that names the transform.
func TestAPanicWhileStateIsReadIsAnError(t *testing.T) {
	fs := savedWatched(t)
	setDecodeHook(t, func(times int64) {
		if times == 10 {
			panic("no such thing")
		}
	})
	_, err := checkpointingRunner(fs).Run(t.Context(), groupWatched(&untilStopped{keys: watchedKeys}, nil))
	if err == nil || !strings.Contains(err.Error(), "GroupByKey: reading checkpoint") || !strings.Contains(err.Error(), "panicked: no such thing") {
		t.Errorf("it ended with %v", err)
	}
	decodeHook.Store(nil)
	wantResumesWithAllState(t, fs, 2)
}

// One of two tasks had a higher watermark, because an idle channel had become active only for the other task. A single
// task restores the state of both. Once all its outputs are open, it fires the windows that had ended under the higher
// watermark.
func TestOneTaskRestoresTwoWithDifferentWatermarks(t *testing.T) {
	fs := savedWatched(t)
	store, err := checkpoint.Open(fs, "/state", checkpoint.Options{KeyGroups: backend.DefaultKeyGroups})
	if err != nil {
		t.Fatal(err)
	}
	store.EnableCompactions()
	m := *store.Recovered()
	m.ID++
	m.Stages[1].Tasks = []model.Timestamp{model.MinTimestamp, model.Timestamp(3 * time.Hour / time.Microsecond)}
	if err := errors.Join(store.Commit(&m), store.Close()); err != nil {
		t.Fatal(err)
	}
	wantResumesWithAllState(t, fs, 1)
}

// untilStopped is a source of a given number of keys. After the last key, it either ends or stops the job.
type untilStopped struct {
	keys   int64
	stop   chan struct{} // if nil, the source ends instead of stopping the job
	opened time.Time
}

func (*untilStopped) Bounded() bool { return true }
func (*untilStopped) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "all"}}, nil
}

func (s *untilStopped) Open(_ context.Context, split source.Split) (source.Reader[int64], error) {
	r := &untilStoppedReader{untilStopped: s}
	s.opened = time.Now()
	_, _ = fmt.Sscan(string(split.Position), &r.at)
	return r, nil
}

type untilStoppedReader struct {
	*untilStopped
	at, key int64
}

func (r *untilStoppedReader) Read(_ context.Context, most int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	for end := min(r.at+int64(most), r.keys); r.at < end; r.at++ {
		r.key = r.at * 1_000_003
		emit(&r.key, 0)
	}
	if r.at < r.keys {
		return source.Status{}, nil
	}
	if r.stop == nil {
		return source.Status{Done: true}, nil
	}
	select {
	case <-r.stop:
	default:
		close(r.stop)
	}
	return source.Status{ResumeAfter: time.Millisecond}, nil
}

func (r *untilStoppedReader) Position() source.Split {
	return source.Split{ID: "all", Position: fmt.Append(nil, r.at)}
}
func (r *untilStoppedReader) Watermark() model.Timestamp { return model.MinTimestamp }
func (r *untilStoppedReader) Progress() source.Progress  { return source.Progress{} }
func (r *untilStoppedReader) Close() error               { return nil }
