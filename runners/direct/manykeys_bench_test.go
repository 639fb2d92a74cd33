//go:build bench && unix

package direct_test

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

var manyKeys = flag.Int64("many-keys", 1_000_000, "the number of keys in BenchmarkManyKeys, with two records per key")

// manyKeysTransforms lists transforms that use keyed state and timers.
var manyKeysTransforms = []struct {
	name  string
	build func(a, b numbered)
}{
	{"LeftJoinWithin", func(a, b numbered) {
		within := transforms.Within{Before: 10 * time.Minute, After: 10 * time.Minute}
		discard(transforms.LeftJoinWithin(a, b, within, func(k, a, b int64, _ bool) int64 { return k + a + b }))
	}},
	{"JoinAsOf", func(a, b numbered) {
		discard(transforms.JoinAsOf(a, b, func(k, a, b int64, _ bool) int64 { return k + a + b }))
	}},
	{"DoKeyed", func(a, b numbered) {
		discard(transforms.ParDoKeyed(transforms.Flatten(a, b), newEventTimerCountFn(20*time.Minute)))
	}},
}

// BenchmarkManyKeys runs transforms with state and timers over an hour of event time, in which most keys have only a
// few records. It reports the throughput.
func BenchmarkManyKeys(b *testing.B) {
	for _, transform := range manyKeysTransforms {
		for _, durable := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s, state directory %t", transform.name, durable), func(b *testing.B) {
				var cpu time.Duration
				for b.Loop() {
					r := direct.Runner{Logger: quietLogger, Parallelism: 2}
					if durable {
						r.Checkpoints = direct.Checkpoints{Dir: b.TempDir(), Every: 2 * time.Second, Memory: 64 << 30}
					}
					var p model.Pipeline
					transform.build(hourOfKeys(&p, 0), hourOfKeys(&p, 1))
					liveHeap() // collect the garbage of earlier iterations
					used := cpuTime()
					if _, err := r.Run(context.Background(), &p); err != nil {
						b.Fatal(err)
					}
					cpu += cpuTime() - used
				}
				b.ReportMetric(float64(int64(b.N)*2**manyKeys)/cpu.Seconds()/1e6, "M/CPU-s")
			})
		}
	}
}

// hourOfKeys returns a collection that spans an hour of event time, with one record per key on average.
func hourOfKeys(p *model.Pipeline, salt int64) numbered {
	keys := randomKeySource{keys: *manyKeys}
	numbers := roundRobinSource{*manyKeys, model.Timestamp(time.Hour.Microseconds() / *manyKeys)}
	return transforms.KeyBy(transforms.Read(p, source.Source[int64](numbers)), func(i int64) int64 { return keys.keyOf(2*i + salt) })
}
