//go:build bench

package upgrades

import (
	"flag"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

var tableRows = flag.Int64("rows", 1_000_000, "number of rows in the table of BenchmarkRebuild")

// cpuTime returns the CPU time that f takes in all goroutines.
func cpuTime(f func()) time.Duration {
	read := func() float64 {
		runtime.GC() // the runtime updates these metrics only when it collects
		s := []metrics.Sample{{Name: "/cpu/classes/total:cpu-seconds"}, {Name: "/cpu/classes/idle:cpu-seconds"}}
		metrics.Read(s)
		return s[0].Value.Float64() - s[1].Value.Float64()
	}
	before := read()
	f()
	return time.Duration((read() - before) * float64(time.Second))
}

// BenchmarkRebuild compares the CPU time of adding an aggregation to a table with that of loading the table. The state
// has 10 bytes of memory per row, a tenth of what the table needs.
func BenchmarkRebuild(b *testing.B) {
	for b.Loop() {
		w := newWorld(b)
		w.runner.Checkpoints.Memory = 10 * *tableRows
		for k := range *tableRows {
			w.add("orders", k, k%1000)
		}
		v2 := func(p *model.Pipeline) {
			byGroup := mapRows(w.table(p, "orders"), func(r row) row { return model.KVOf(r.Key%10_000, r.Value) })
			transforms.Changes(sum(byGroup, "sum"))
		}
		load := cpuTime(func() { w.mustRun(func(p *model.Pipeline) { w.table(p, "orders") }) })
		rebuild := cpuTime(func() { w.mustRun(v2) })
		start := time.Now()
		w.mustRun(v2)
		b.ReportMetric(time.Since(start).Seconds(), "s/restart")
		b.ReportMetric(load.Seconds(), "cpu-s/load")
		b.ReportMetric(float64(rebuild)/float64(load), "rebuild/load")
	}
}
