//go:build bench

package tables

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/util/splitmix"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/sketches"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

var changeCount = flag.Int64("changes", 500_000, "number of changes in each benchmark's changelog")

// changelog returns a table of about size rows. Of its changes, 80 % insert or update a row, and 20 % delete one.
func changelog(p *model.Pipeline, size, changes int64) rows {
	return transforms.UpsertTable(transforms.Map(transforms.GenerateSequence(p, source.Sequence{To: changes}), func(i int64) upsert {
		a := splitmix.Hash(uint64(i))
		b := splitmix.Hash(a)
		change := upsert{Key: int64(a >> 8 % uint64(size*5/4))}
		if b%5 != 0 {
			change.Value = new(int64(b >> 24 % 1_000_000))
		}
		return change
	}), 0)
}

func discard[T any](c model.PCollection[T]) {
	transforms.ForEachElement(c, func(context.Context, model.Element[T]) error { return nil }, model.WithRetractions())
}

// cpuSeconds runs a pipeline with one task per stage, and returns its CPU time.
func cpuSeconds(b *testing.B, build func(*model.Pipeline)) float64 {
	read := func() float64 {
		runtime.GC() // the runtime updates these metrics only when it collects
		s := []metrics.Sample{{Name: "/cpu/classes/total:cpu-seconds"}, {Name: "/cpu/classes/idle:cpu-seconds"}}
		metrics.Read(s)
		return s[0].Value.Float64() - s[1].Value.Float64()
	}
	var p model.Pipeline
	build(&p)
	before := read()
	if _, err := (direct.Runner{Parallelism: 1, Logger: slog.New(slog.DiscardHandler)}).Run(b.Context(), &p); err != nil {
		b.Fatal(err)
	}
	return read() - before
}

// BenchmarkGrowth compares the CPU time of a change at 10,000 rows per key with that at 1,000. The table has 20,000 rows in
// both runs.
func BenchmarkGrowth(b *testing.B) {
	const size = 20_000
	onePerKey := func(c rows) rows { return transforms.CombinePerKey(c, transforms.Counting) }
	for _, c := range []struct {
		name  string
		build func(table rows, keys int64)
	}{
		{"Sum", func(t rows, keys int64) { discard(transforms.CombinePerKey(keyedBy(t, keys), transforms.Sum)) }},
		{"Max", func(t rows, keys int64) { discard(transforms.CombinePerKey(keyedBy(t, keys), transforms.Max)) }},
		{"Top", func(t rows, keys int64) {
			discard(transforms.CombinePerKey(keyedBy(t, keys), transforms.Top(10, cmp.Compare[int64])))
		}},
		{"CountDistinct", func(t rows, keys int64) { discard(transforms.CombinePerKey(keyedBy(t, keys), sketches.CountDistinct)) }},
		{"Table", func(t rows, keys int64) { discard(transforms.Table(keyedBy(t, keys))) }},
		{"LatestRow", func(t rows, keys int64) { discard(transforms.LatestRow(keyedBy(t, keys))) }},
		{"Join", func(t rows, keys int64) {
			discard(transforms.Join(keyedBy(t, keys), fixedRows(t.Pipeline(), keys), paired))
		}},
		{"Reduce", func(t rows, keys int64) {
			discard(transforms.Reduce(keyedBy(t, keys), func(a, b int64) int64 { return a ^ b }))
		}},
		{"SessionMax", func(t rows, keys int64) { discard(sessionMaxima(keyedBy(t, keys), time.Second)) }},
		{"JoinByForeignKey", func(t rows, keys int64) { discard(byValue(keyedBy(t, keys), fixedRows(t.Pipeline(), keys))) }},
		{"SemiJoin", func(t rows, keys int64) { discard(transforms.SemiJoin(onePerKey(keyedBy(t, keys)), keyedBy(t, keys))) }},
	} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				perChange := func(rowsPerKey int64) float64 {
					seconds := cpuSeconds(b, func(p *model.Pipeline) { c.build(changelog(p, size, *changeCount), size/rowsPerKey) })
					b.ReportMetric(seconds/float64(*changeCount)*1e6, fmt.Sprintf("µs/change-at-%d", rowsPerKey))
					return seconds
				}
				b.ReportMetric(perChange(10_000)/perChange(1000), "growth")
			}
		})
	}
}

// fixedRows returns a table with one row for each key.
func fixedRows(p *model.Pipeline, keys int64) rows {
	return transforms.Table(transforms.Map(transforms.GenerateSequence(p, source.Sequence{To: keys}), func(k int64) row { return model.KVOf(k, k) }))
}

// BenchmarkSlidingGrowth compares the CPU time of an element in a day that slides by the minute with that in a day that
// slides by ten minutes. Each of ten keys has two elements per slide.
func BenchmarkSlidingGrowth(b *testing.B) {
	for _, c := range []struct {
		name    string
		trigger model.Trigger
		build   func(rows)
	}{
		{"Sum", nil, func(c rows) { discard(transforms.CombinePerKey(c, transforms.Sum)) }},
		{"EarlySum", triggers.AfterWatermark{Early: triggers.AfterProcessingTime{Delay: 10 * time.Second}}, func(c rows) { discard(transforms.CombinePerKey(c, transforms.Sum)) }},
		{"Max", nil, func(c rows) { discard(transforms.CombinePerKey(c, transforms.Max)) }},
		{"Top", nil, func(c rows) { discard(transforms.CombinePerKey(c, transforms.Top(10, cmp.Compare[int64]))) }},
	} {
		b.Run(c.name, func(b *testing.B) {
			run := func(every time.Duration) float64 {
				return cpuSeconds(b, func(p *model.Pipeline) {
					values := transforms.Map(transforms.GenerateSequence(p, source.Sequence{To: *changeCount}), func(i int64) row { return model.KVOf(i, i) })
					timed := transforms.WithTimestamps(values, func(r row) model.Timestamp { return model.Timestamp(r.Key * every.Microseconds() / 20) })
					keyed := transforms.Map(timed, func(r row) row { return model.KVOf(r.Key%10, int64(splitmix.Hash(uint64(r.Key))>>40)) })
					c.build(transforms.Window(keyed, model.WindowingStrategy{Windows: windowing.Sliding{Size: 24 * time.Hour, Every: every}, Trigger: c.trigger, Panes: model.Accumulating}))
				})
			}
			for b.Loop() {
				long := run(time.Minute)
				b.ReportMetric(long/float64(*changeCount)*1e6, "µs/element")
				b.ReportMetric(long/run(10*time.Minute), "growth")
			}
		})
	}
}
