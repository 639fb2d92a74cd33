package direct_test

import (
	"context"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"unsafe"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// User-defined readers and writers are small, and are modified for every element. Those of different tasks must be on
// separate cache lines, even if one worker opens them all.
func TestReadersAndWritersShareNoCacheLine(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // disable GC, because freed memory would be reused in arbitrary order
	readers, writers := &addressRecorder{}, &addressRecorder{}
	var p model.Pipeline
	transforms.Write(transforms.Read(&p, source.Source[int](addressRecordingSource{&numbers{n: 8, splits: 8}, readers})), sink.Sink[int](addressRecordingSink{&book{}, writers}))
	if _, err := (direct.Runner{Parallelism: 8, Logger: silentLogger}).Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}
	for kind, list := range map[string][]uintptr{"readers": readers.all, "writers": writers.all} {
		if len(list) < 8 {
			t.Errorf("only %d %s were opened", len(list), kind)
		}
		slices.Sort(list)
		for i := 1; i < len(list); i++ {
			if between := list[i] - list[i-1]; between < 64 {
				t.Errorf("two %s are %d bytes apart", kind, between)
			}
		}
	}
}

// addressRecorder records the addresses of objects.
type addressRecorder struct {
	mu  sync.Mutex
	all []uintptr
}

func (p *addressRecorder) add(at unsafe.Pointer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all = append(p.all, uintptr(at))
}

type addressRecordingSource struct {
	*numbers
	places *addressRecorder
}

func (s addressRecordingSource) Open(ctx context.Context, split source.Split) (source.Reader[int], error) {
	r, err := s.numbers.Open(ctx, split)
	counting := &countingReader{Reader: r}
	s.places.add(unsafe.Pointer(counting))
	return counting, err
}

// A countingReader is as small as a typical reader.
type countingReader struct {
	source.Reader[int]
	reads int
}

func (r *countingReader) Read(ctx context.Context, limit int, emit func(*int, model.Timestamp)) (source.Status, error) {
	r.reads++
	return r.Reader.Read(ctx, limit, emit)
}

type addressRecordingSink struct {
	*book
	places *addressRecorder
}

func (s addressRecordingSink) Open(ctx context.Context, shard sink.Shard) (sink.Writer[int], error) {
	w, err := s.book.Open(ctx, shard)
	if err == nil {
		s.places.add(unsafe.Pointer(w.(*transactionalWriter)))
	}
	return w, err
}
