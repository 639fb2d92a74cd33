//go:build bench

package direct_test

import (
	"context"
	"errors"
	"flag"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var restartMB = flag.Int64("restart-mb", 500, "the state size in BenchmarkFirstResultAfterARestart, in MB")

// BenchmarkFirstResultAfterARestart stores incompressible 1 kB values, half in a windowed GroupByKey and half in a
// JoinWithin. After a restart, an element arrives on the other side of the join. The benchmark reports the time from
// startup to that element's join result.
func BenchmarkFirstResultAfterARestart(b *testing.B) {
	const valueBytes = 1 << 10
	dir, keys := b.TempDir(), *restartMB<<20/valueBytes/2
	run := func(asks bool) (first time.Duration, report runners.Report) {
		var p model.Pipeline
		stop := make(chan struct{})
		stopOnce, random, read := sync.OnceFunc(func() { close(stop) }), rand.NewChaCha8([32]byte{}), int64(0)
		values := transforms.Map(transforms.Read(&p, source.Source[int64](randomKeySource{n: keys + 1, keys: 1 << 60, waits: keys})), func(k int64) model.KV[int64, []byte] {
			if read++; read == keys {
				stopOnce()
			}
			value := make([]byte, valueBytes)
			_, _ = random.Read(value)
			return model.KVOf(k, value)
		})
		transforms.GroupByKey(transforms.Window(values, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}}))
		questions := randomKeySource{n: 3, keys: 1 << 60, waits: 1} // looks up the first keys that were stored
		if asks {
			questions.waits++
		}
		begun := time.Now()
		transforms.JoinWithin(values, readRandomKeys(&p, questions), transforms.Within{Before: time.Hour, After: time.Hour}, func(k int64, _ []byte, _ int64) int64 {
			if k == questions.keyOf(1) {
				first = time.Since(begun)
				stopOnce()
			}
			return k
		})
		report, err := direct.Runner{Logger: quietLogger, Stop: stop, Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Minute}}.Run(context.Background(), &p)
		if !errors.Is(err, runners.ErrStopped) {
			b.Fatal(err)
		}
		return first, report
	}
	_, filled := run(false)
	first, _ := run(true)
	b.ReportMetric(first.Seconds(), "s-to-the-first-result")
	b.ReportMetric(float64(filled.Checkpoints.Bytes)/(1<<20), "MB-of-state")
}
