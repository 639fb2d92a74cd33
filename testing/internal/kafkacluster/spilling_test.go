//go:build unix

package kafkacluster

import (
	"context"
	"encoding/binary"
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

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

var budget = flag.Int("budget", 128, "the -state-memory of BenchmarkSpilling, in MB")

const largeProgram = "large"

// runLargeProgram is a program that stores a value for each key, and then performs the same number of updates on random keys.
func runLargeProgram(args []string) int {
	flags := flag.NewFlagSet(largeProgram, flag.ContinueOnError)
	keys := flags.Int64("keys", 0, "the number of keys")
	return millrace.Program{Flags: flags, Build: func(p *model.Pipeline) error {
		keyed := transforms.KeyBy(transforms.Read(p, source.Sequence{To: 2 * *keys}), func(n int64) uint64 {
			if n < *keys {
				return uint64(n)
			}
			return rand.NewPCG(uint64(n), 0).Uint64() % uint64(*keys)
		})
		kept := state.NewValue[[]byte]("kept")
		transforms.DoKeyed(keyed, []state.Cell{kept}, func(_ context.Context, e *transforms.Keyed[uint64, int64], _ transforms.Output[int]) error {
			value, random := kept.Get(e), rand.NewPCG(e.Key, 1)
			for len(value) < valueBytes {
				value = binary.BigEndian.AppendUint64(value, random.Uint64())
			}
			value[0]++
			kept.Set(e, value)
			return nil
		})
		return nil
	}}.Run(args, os.Stdout, os.Stderr)
}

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
