//go:build bench && unix

package kafkacluster

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

var budget = flag.Int("budget", 128, "the -state-memory of BenchmarkSpilling, in MB")

// BenchmarkSpilling runs a job whose state is ten times its memory budget on both runners. It reports the Kafka
// runner's rate relative to the direct runner's, and the peak resident memory of each relative to the budget.
func BenchmarkSpilling(b *testing.B) {
	if os.Getenv("MILLRACE_KAFKA") == "" {
		b.Skip("enable with MILLRACE_KAFKA, as printed by go run ./testing/services/kafka up")
	}
	run := func(name string, args ...string) time.Duration {
		began := time.Now()
		p := start(b, filepath.Join(b.TempDir(), "log"), append([]string{largeProgram, "-keys", fmt.Sprint(*budget * 10 << 20 / valueBytes), "-state-memory", fmt.Sprint(*budget << 20)}, args...)...)
		<-p.ended
		p.mustEndWell(b)
		resident := float64(p.cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss)
		if runtime.GOOS != "darwin" {
			resident *= 1024
		}
		b.ReportMetric(resident/float64(*budget<<20), "x-budget-"+name)
		return time.Since(began)
	}
	for b.Loop() {
		app := fmt.Sprint("spilling-", rand.Uint32())
		createTopics(b, app)
		direct := run("direct", "-state-dir", b.TempDir())
		kafka := run("kafka", "-runner", "kafka", "-brokers", strings.Join(brokers(), ","), "-app", app, "-local-dir", b.TempDir())
		b.ReportMetric(direct.Seconds()/kafka.Seconds(), "x-direct-rate")
	}
}
