//go:build unix

package direct_test

import (
	"context"
	"math/rand/v2"
	"runtime/debug"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// BenchmarkOneLargeCell is BenchmarkOneLargeKey for state by key.
func BenchmarkOneLargeCell(b *testing.B) {
	const values, valueBytes = 1_000_000, 200
	type input = model.PCollection[model.KV[int64, []byte]]
	keep := func(in input, cell state.Cell, add func(s state.Scope, v []byte)) {
		transforms.DoKeyed(in, []state.Cell{cell}, func(_ context.Context, e *transforms.Keyed[int64, []byte], _ transforms.Output[int64]) error {
			add(e, e.Value)
			return nil
		})
	}
	for _, kind := range []struct {
		name  string
		build func(input)
	}{
		{"Bag", func(in input) {
			bag := state.NewBag[[]byte]("bag")
			keep(in, bag, bag.Add)
		}},
		{"Map", func(in input) {
			table := state.NewMap[int, []byte]("map")
			keep(in, table, func(s state.Scope, v []byte) { table.Put(s, table.Len(s), v) })
		}},
		{"session", func(in input) {
			transforms.GroupByKey(transforms.Window(in, model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Hour}}))
		}},
	} {
		b.Run(kind.name, func(b *testing.B) {
			for b.Loop() {
				var p model.Pipeline
				random := rand.NewChaCha8([32]byte{})
				kind.build(transforms.Map(transforms.Read(&p, source.Source[int64](draws{n: values, keys: 1})), func(k int64) model.KV[int64, []byte] {
					value := make([]byte, valueBytes)
					_, _ = random.Read(value)
					return model.KVOf(k, value)
				}))
				debug.FreeOSMemory()
				stop := watchMemory()
				report, err := direct.Runner{Logger: quietly, Checkpoints: direct.Checkpoints{Dir: b.TempDir(), Every: 20 * time.Millisecond}}.Run(context.Background(), &p)
				if err != nil {
					b.Fatal(err)
				}
				b.ReportMetric(float64(stop())/(values*valueBytes), "x_of_values")
				b.ReportMetric(float64(report.Checkpoints.Taken), "checkpoints")
				b.ReportMetric(report.Checkpoints.LongestPause.Seconds()*1e3, "ms-longest-pause")
			}
		})
	}
}
