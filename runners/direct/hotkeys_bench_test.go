//go:build bench

package direct_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// roundRobinSource is a source of the numbers below n, where number i has the timestamp i*step. The numbers are assigned to splits
// round-robin, so that all tasks read at about the same event time.
type roundRobinSource struct {
	n    int64
	step model.Timestamp
}

func (roundRobinSource) Bounded() bool { return true }

func (roundRobinSource) Concurrent() {}

func (t roundRobinSource) Splits(_ context.Context, hint int) (splits []source.Split, _ error) {
	for i := range hint {
		splits = append(splits, source.Split{ID: fmt.Sprint(i), Position: binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(i)), uint64(hint))})
	}
	return splits, nil
}

func (t roundRobinSource) Open(_ context.Context, s source.Split) (source.Reader[int64], error) {
	return &roundRobinReader{roundRobinSource: t, id: s.ID, at: int64(binary.BigEndian.Uint64(s.Position)), of: int64(binary.BigEndian.Uint64(s.Position[8:]))}, nil
}

type roundRobinReader struct {
	roundRobinSource
	id     string
	at, of int64
}

func (r *roundRobinReader) Read(_ context.Context, max int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	for ; max > 0 && r.at < r.n; max-- {
		emit(&r.at, model.Timestamp(r.at)*r.step)
		r.at += r.of
	}
	return source.Status{Done: r.at >= r.n}, nil
}

func (r *roundRobinReader) Position() source.Split {
	return source.Split{ID: r.id, Position: binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(r.at)), uint64(r.of))}
}

func (r *roundRobinReader) Watermark() model.Timestamp { return model.Timestamp(r.at) * r.step }

func (r *roundRobinReader) Progress() source.Progress { return source.Progress{} }

func (r *roundRobinReader) Close() error { return nil }

// hotKeyTransforms lists the transforms that BenchmarkHotKey measures. Input b contains each key once per window of input a.
var hotKeyTransforms = []struct {
	name  string
	n     int64 // the number of elements in input a
	build func(a, b numbered)
}{
	{"Count", 4_000_000, func(a, _ numbered) {
		discard(transforms.CombinePerKey(inTenths(a), transforms.Counting[int64]))
	}},
	{"GroupByKey", 4_000_000, func(a, _ numbered) {
		discard(transforms.Map(transforms.GroupByKey(inTenths(a)), func(kv model.KV[int64, iter.Seq[int64]]) (sum int64) {
			for v := range kv.Value {
				sum += v
			}
			return sum
		}))
	}},
	{"DoKeyed", 4_000_000, func(a, _ numbered) { discard(transforms.ParDoKeyed(a, newCountPerKeyFn())) }},
	{"Join", 4_000_000, func(a, b numbered) { discard(transforms.Join(inTenths(a), inTenths(b), sumOfBoth)) }},
	{"Join of SpreadHotKeys", 4_000_000, func(a, b numbered) {
		as, bs := transforms.SpreadHotKeys(inTenths(a), inTenths(b))
		discard(transforms.Join(as, bs, func(k transforms.KeyPart[int64], a, b int64) int64 { return sumOfBoth(k.Key, a, b) }))
	}},
	{"Join with work for each pair", 4_000_000, func(a, b numbered) { discard(transforms.Join(inTenths(a), inTenths(b), workOfBoth)) }},
	{"Join of SpreadHotKeys with work for each pair", 4_000_000, func(a, b numbered) {
		as, bs := transforms.SpreadHotKeys(inTenths(a), inTenths(b))
		discard(transforms.Join(as, bs, func(k transforms.KeyPart[int64], a, b int64) int64 { return workOfBoth(k.Key, a, b) }))
	}},
	{"JoinWithin", 200_000, func(a, b numbered) {
		discard(transforms.JoinWithin(a, b, transforms.Within{Before: 50 * time.Millisecond, After: 50*time.Millisecond - time.Microsecond}, sumOfBoth))
	}},
	{"JoinAsOf", 200_000, func(a, b numbered) {
		discard(transforms.JoinAsOf(a, b, func(k, a, b int64, _ bool) int64 { return k + a + b }))
	}},
}

// workOfBoth takes about three microseconds.
func workOfBoth(k, a, b int64) int64 {
	sum := uint64(k + a + b)
	for range 1000 {
		sum = sum*0x9E3779B97F4A7C15 + 1
		sum ^= sum >> 31
	}
	return int64(sum)
}

func discard[T any](c model.PCollection[T]) { transforms.ForEach(c, func(T) {}) }

// BenchmarkHotKey runs each transform on uniformly distributed keys, and on an input of the same size in which half of
// the elements share one key. It reports the ratio of the skewed throughput to the uniform throughput.
func BenchmarkHotKey(b *testing.B) {
	const keys = 10_000
	even := func(i int64) int64 { return int64(uint64(i) * 0x9E3779B97F4A7C15 >> 32 % keys) }
	hot := func(i int64) int64 {
		if k := even(i); k%2 == 1 {
			return k
		}
		return 0
	}
	for _, transform := range hotKeyTransforms {
		b.Run(transform.name, func(b *testing.B) {
			run := func(key func(int64) int64) time.Duration {
				var p model.Pipeline
				transform.build(
					transforms.KeyBy(transforms.Read(&p, source.Source[int64](roundRobinSource{transform.n, 1})), key),
					transforms.KeyBy(transforms.Read(&p, source.Source[int64](roundRobinSource{transform.n / 10, 10})), func(i int64) int64 { return i % keys }))
				begun := time.Now()
				if _, err := (direct.Runner{Parallelism: 2, Logger: quietLogger}).Run(context.Background(), &p); err != nil {
					b.Fatal(err)
				}
				return time.Since(begun)
			}
			var evenly, skewed time.Duration
			for b.Loop() {
				evenly += run(even)
				skewed += run(hot)
			}
			b.ReportMetric(float64(b.N)*float64(transform.n)/evenly.Seconds()/1e6, "M/s_evenly")
			b.ReportMetric(float64(evenly)/float64(skewed), "x_with_a_hot_key")
		})
	}
}

// sumOfElements is an integer sum that is not pre-aggregated under a trigger.
type sumOfElements struct {
	model.Combiner[int64, int64, int64]
}

func (sumOfElements) MergesCheaply() bool { return false }

// BenchmarkEarlyPanes sums in windows with a pane every second. It reports the ratio of the throughput with
// pre-aggregation to that without.
func BenchmarkEarlyPanes(b *testing.B) {
	strategy := model.WindowingStrategy{
		Windows: windowing.Fixed{Size: 10 * time.Second},
		Trigger: triggers.AfterWatermark{Early: triggers.AfterProcessingTime{Delay: time.Second}},
		Panes:   model.Accumulating,
	}
	for _, keys := range []uint64{1, 100, 100_000} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			run := func(newCombiner func() model.Combiner[int64, int64, int64]) time.Duration {
				var p model.Pipeline
				numbers := transforms.Read(&p, source.Source[int64](roundRobinSource{20_000_000, 1}))
				keyed := transforms.KeyBy(numbers, func(i int64) int64 { return int64(uint64(i) * 0x9E3779B97F4A7C15 >> 32 % keys) })
				discard(transforms.CombinePerKey(transforms.Window(keyed, strategy), newCombiner))
				begun := time.Now()
				if _, err := (direct.Runner{Parallelism: 2, Logger: quietLogger}).Run(context.Background(), &p); err != nil {
					b.Fatal(err)
				}
				return time.Since(begun)
			}
			var with, without time.Duration
			for b.Loop() {
				with += run(transforms.Sum[int64])
				without += run(func() model.Combiner[int64, int64, int64] { return sumOfElements{transforms.Sum[int64]()} })
			}
			b.ReportMetric(float64(without)/float64(with), "ratio")
		})
	}
}
