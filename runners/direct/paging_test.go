package direct_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	_ "github.com/millrace/millrace/internal/testutil/ballast" // reduces GC frequency
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// randomKeySource is a source of n random keys from a range, a microsecond apart. The distribution is uniform or, if skew is
// greater than 1, Zipfian with that exponent. The source resumes exactly where it stopped.
type randomKeySource struct {
	n, keys int64
	skew    float64
	shift   int64           // changes which keys are the most frequent
	waits   int64           // if positive, only this many elements are available so far
	closed  <-chan struct{} // the source emits nothing after this channel is closed
}

func (randomKeySource) Bounded() bool { return true }
func (randomKeySource) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "all"}}, nil
}

func (d randomKeySource) Open(_ context.Context, s source.Split) (source.Reader[int64], error) {
	r := &randomKeyReader{randomKeySource: d}
	if s.Position != nil {
		r.at = int64(binary.BigEndian.Uint64(s.Position))
	}
	return r, nil
}

type randomKeyReader struct {
	randomKeySource
	at, key int64
}

// keyOf returns the i'th key.
func (d randomKeySource) keyOf(i int64) int64 {
	x := uint64(i+d.shift) * 0x9E3779B97F4A7C15
	x = (x ^ x>>30) * 0xBF58476D1CE4E5B9
	x = (x ^ x>>27) * 0x94D049BB133111EB
	u := float64((x^x>>31)>>11) / (1 << 53)
	if d.skew <= 1 {
		return int64(u * float64(d.keys))
	}
	a := 1 - d.skew // inverse transform sampling
	k := math.Pow(1+u*(math.Pow(float64(d.keys), a)-1), 1/a)
	return (int64(k-1)*7919 + d.shift) % d.keys // scatter the frequent keys across the range
}

func (r *randomKeyReader) Read(_ context.Context, max int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	end := min(r.at+int64(max), r.n)
	if r.waits > 0 {
		if end = min(end, r.waits); r.at >= end {
			return source.Status{ResumeAfter: time.Millisecond}, nil
		}
	}
	select {
	case <-r.closed:
		return source.Status{ResumeAfter: time.Millisecond}, nil
	default:
	}
	for ; r.at < end; r.at++ {
		r.key = r.keyOf(r.at)
		emit(&r.key, model.Timestamp(r.at))
	}
	return source.Status{Done: r.at == r.n}, nil
}
func (r *randomKeyReader) Position() source.Split {
	return source.Split{ID: "all", Position: binary.BigEndian.AppendUint64(nil, uint64(r.at))}
}
func (r *randomKeyReader) Watermark() model.Timestamp { return model.Timestamp(r.at) }
func (r *randomKeyReader) Progress() source.Progress  { return source.Progress{} }
func (r *randomKeyReader) Close() error               { return nil }

// countPerKeyFn counts the elements of each key, and emits the counts at the end.
type countPerKeyFn struct{ count state.Value[int64] }

func newCountPerKeyFn() countPerKeyFn { return countPerKeyFn{state.NewValue[int64]("count")} }

func (d countPerKeyFn) Cells() []state.Cell { return []state.Cell{d.count} }

func (d countPerKeyFn) Process(_ context.Context, e *transforms.Keyed[int64, int64], _ transforms.Output[model.KV[int64, int64]]) error {
	d.count.Set(e, d.count.Get(e)+1)
	return nil
}

func (d countPerKeyFn) OnWindowExpiration(_ context.Context, f *transforms.Firing[int64], out transforms.Output[model.KV[int64, int64]]) error {
	out.Emit(model.KVOf(f.Key, d.count.Get(f)))
	return nil
}

// An eventTimerCountFn emits the count of a key at a fixed delay after the key's first element, and then clears the key's state.
type eventTimerCountFn struct {
	count state.Value[int64]
	timer state.EventTimer
	after time.Duration
}

func newEventTimerCountFn(after time.Duration) eventTimerCountFn {
	return eventTimerCountFn{state.NewValue[int64]("count"), state.NewEventTimer("timer"), after}
}

func (d eventTimerCountFn) Cells() []state.Cell { return []state.Cell{d.count, d.timer} }

func (d eventTimerCountFn) Process(_ context.Context, e *transforms.Keyed[int64, int64], _ transforms.Output[model.KV[int64, int64]]) error {
	n := d.count.Get(e)
	if n == 0 {
		d.timer.Set(e, e.Timestamp.Add(d.after))
	}
	d.count.Set(e, n+1)
	return nil
}

func (d eventTimerCountFn) OnTimer(_ context.Context, f *transforms.Firing[int64], out transforms.Output[model.KV[int64, int64]]) error {
	out.Emit(model.KVOf(f.Key, d.count.Get(f)))
	d.count.Clear(f)
	return nil
}

func readRandomKeys(p *model.Pipeline, d randomKeySource) model.PCollection[model.KV[int64, int64]] {
	return transforms.KeyBy(transforms.Read(p, source.Source[int64](d)), func(k int64) int64 { return k })
}

// sums adds up the values of each key.
func sums(c model.PCollection[model.KV[int64, int64]]) map[int64]int64 {
	var mu sync.Mutex
	sum := map[int64]int64{}
	transforms.ForEachElement(c, func(_ context.Context, e model.Element[model.KV[int64, int64]]) error {
		mu.Lock()
		defer mu.Unlock()
		sum[e.Value.Key] += e.Value.Value
		return nil
	})
	return sum
}

func (d randomKeySource) want() map[int64]int64 {
	want := map[int64]int64{}
	for i := range d.n {
		want[d.keyOf(i)]++
	}
	return want
}

// scaledTestSize scales a test size. It returns n with -full, n/2 by default, and n/4 in a quick test. Under the race detector,
// which enables Pebble's invariant checks, it returns n/16.
func scaledTestSize(n int64) int64 {
	switch {
	case raceDetector:
		return n / 16
	case thorough.Quick():
		return n / 4
	case !*full:
		return n / 2
	}
	return n
}

// minSpilledKeys returns the minimum number of keys that must be spilled and reloaded for a test to be meaningful.
func minSpilledKeys() int64 { return min(1000, scaledTestSize(1600)) }

// smallMemoryBudget is a memory budget that fits only a few hundred of a test's few thousand keys, even when they are compressed.
var smallMemoryBudget = int64(1 << 15)

func TestStateLargerThanItsMemory(t *testing.T) {
	d := randomKeySource{n: scaledTestSize(20_000), keys: 4000}
	sessions := model.WindowingStrategy{Windows: windowing.Sessions{Gap: 10 * time.Millisecond}}
	for name, build := range map[string]func(model.PCollection[model.KV[int64, int64]]) model.PCollection[model.KV[int64, int64]]{
		"a count emitted at window expiration": func(c model.PCollection[model.KV[int64, int64]]) model.PCollection[model.KV[int64, int64]] {
			return transforms.ParDoKeyed(c, newCountPerKeyFn())
		},
		"timers": func(c model.PCollection[model.KV[int64, int64]]) model.PCollection[model.KV[int64, int64]] {
			return transforms.ParDoKeyed(c, newEventTimerCountFn(20*time.Millisecond))
		},
		"sessions": func(c model.PCollection[model.KV[int64, int64]]) model.PCollection[model.KV[int64, int64]] {
			return transforms.CombinePerKey(transforms.Window(transforms.Map(c, func(kv model.KV[int64, int64]) model.KV[int64, int64] {
				return model.KVOf(kv.Key, int64(1))
			}), sessions), transforms.Sum[int64])
		},
	} {
		t.Run(name, func(t *testing.T) {
			var p model.Pipeline
			got := sums(build(readRandomKeys(&p, d)))
			report, err := (direct.Runner{Parallelism: 2, Logger: quietLogger, Checkpoints: direct.Checkpoints{
				Dir: "state", Every: 20 * time.Millisecond, Memory: smallMemoryBudget,
			}.On(vfs.NewMem())}).Run(t.Context(), &p)
			if err != nil {
				t.Fatal(err)
			}
			if !maps.Equal(got, d.want()) {
				t.Errorf("%d keys were emitted, want %d", len(got), len(d.want()))
			}
			if paged := report.Checkpoints.Paging; min(paged.Evicted, paged.Loaded) < minSpilledKeys() {
				t.Errorf("too little state was spilled: %+v", paged)
			}
		})
	}
}

var quietLogger = slog.New(slog.DiscardHandler)

// TestStateIsPagedInAfterARestart repeatedly stops a job and resumes it with a different parallelism and memory budget.
// It checks that no count is lost.
func TestStateIsPagedInAfterARestart(t *testing.T) {
	d := randomKeySource{n: scaledTestSize(40_000), keys: 4000}
	fs := vfs.NewMem()
	told := map[int64]int64{} // the final count of each key, which may be emitted more than once
	r := rand.New(rand.NewPCG(1, 1))
	for stops := 0; ; stops++ {
		var p model.Pipeline
		stop := make(chan struct{})
		read, at := int64(0), scaledTestSize(5_000+r.Int64N(5_000))
		d := d
		d.closed = stop // keeps the job from reaching the end of the input after the stop request
		in := transforms.Map(transforms.Read(&p, source.Source[int64](d)), func(k int64) int64 {
			if read++; read == at {
				close(stop)
			}
			return k
		})
		got := sums(transforms.ParDoKeyed(transforms.KeyBy(in, func(k int64) int64 { return k }), newCountPerKeyFn()))
		_, err := (direct.Runner{Parallelism: 1 + stops%3, Logger: quietLogger, SourceBatch: 256, Stop: stop, Checkpoints: direct.Checkpoints{
			Dir: "state", Every: time.Duration(1+r.IntN(30)) * time.Millisecond, Memory: smallMemoryBudget + int64(stops%2)<<30,
		}.On(fs)}).Run(t.Context(), &p)
		maps.Copy(told, got)
		if err == nil {
			if stops < 2 {
				t.Errorf("was stopped %d times", stops)
			}
			if !maps.Equal(told, d.want()) {
				t.Errorf("%d keys were emitted, want %d", len(told), len(d.want()))
			}
			return
		}
		if !errors.Is(err, runners.ErrStopped) {
			t.Fatal(fmt.Errorf("after %d stops: %w", stops, err))
		}
	}
}
