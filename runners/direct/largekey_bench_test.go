//go:build bench && unix

package direct_test

import (
	"context"
	"iter"
	"math/rand/v2"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

type keyedBytes = model.PCollection[model.KV[int64, []byte]]

const largeValues, largeValueBytes = 1_000_000, 200

// BenchmarkOneLargeKey stores 200 MB under one key. It reports a task's longest checkpoint pause. It also reports the
// process growth and the peak live heap, as multiples of the total size of the values. Go lets the heap grow to twice
// the live heap.
func BenchmarkOneLargeKey(b *testing.B) {
	group := func(w model.WindowFn) func(*testing.B, keyedBytes) {
		return func(b *testing.B, in keyedBytes) {
			groups := transforms.GroupByKey(transforms.Window(in, model.WindowingStrategy{Windows: w}))
			transforms.ForEach(groups, func(g model.KV[int64, iter.Seq[[]byte]]) {
				got := 0
				for range g.Value {
					got++
				}
				if got != largeValues {
					b.Errorf("the group has %d values", got)
				}
			})
		}
	}
	keep := func(in keyedBytes, cell state.Cell, add func(s state.Scope, v []byte)) {
		transforms.DoKeyed(in, []state.Cell{cell}, func(_ context.Context, e *transforms.Keyed[int64, []byte], _ transforms.Output[int64]) error {
			add(e, e.Value)
			return nil
		})
	}
	for _, kind := range []struct {
		name  string
		build func(*testing.B, keyedBytes)
	}{
		{"window", group(windowing.Fixed{Size: time.Hour})},
		{"session", group(windowing.Sessions{Gap: time.Hour})},
		{"JoinWithin", func(_ *testing.B, in keyedBytes) {
			other := readRandomKeys(in.Pipeline(), randomKeySource{n: 1, keys: 2, skew: 2, shift: 1})
			transforms.JoinWithin(in, other, transforms.Within{Before: time.Hour, After: time.Hour}, func(k int64, _ []byte, _ int64) int64 { return k })
		}},
		{"Bag", func(_ *testing.B, in keyedBytes) {
			bag := state.NewBag[[]byte]("bag")
			keep(in, bag, bag.Add)
		}},
		{"Map", func(_ *testing.B, in keyedBytes) {
			table := state.NewMap[int, []byte]("map")
			keep(in, table, func(s state.Scope, v []byte) { table.Put(s, table.Len(s), v) })
		}},
	} {
		for _, every := range []time.Duration{20 * time.Millisecond, 300 * time.Millisecond} {
			b.Run(kind.name+", every "+every.String(), func(b *testing.B) {
				for b.Loop() {
					keepLargeKey(b, every, kind.build)
				}
			})
		}
	}
}

func keepLargeKey(b *testing.B, every time.Duration, build func(*testing.B, keyedBytes)) {
	var p model.Pipeline
	random := rand.NewChaCha8([32]byte{})
	build(b, transforms.Map(transforms.Read(&p, source.Source[int64](randomKeySource{n: largeValues, keys: 1})), func(k int64) model.KV[int64, []byte] {
		value := make([]byte, largeValueBytes)
		_, _ = random.Read(value)
		return model.KVOf(k, value)
	}))
	debug.FreeOSMemory()
	grown, inUse := watchMemory(), watchGrowth(liveBytes)
	report, err := direct.Runner{Logger: quietLogger, Checkpoints: direct.Checkpoints{Dir: b.TempDir(), Every: every}}.Run(context.Background(), &p)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(grown())/(largeValues*largeValueBytes), "x_of_values")
	b.ReportMetric(float64(inUse())/(largeValues*largeValueBytes), "x_in_use")
	b.ReportMetric(float64(report.Checkpoints.Taken), "checkpoints")
	b.ReportMetric(report.Checkpoints.LongestPause.Seconds()*1e3, "ms-longest-pause")
}

// liveBytes returns the live heap size as of the last garbage collection.
func liveBytes() int64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}
