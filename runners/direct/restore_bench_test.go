//go:build bench

package direct_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var restoreKeys = flag.Int64("restore-keys", 500_000, "the number of keys in BenchmarkRestore")

// BenchmarkRestore resumes from a checkpoint with many keys, for each kind of state. It reports the time until the
// source is first read, with one task and with two.
func BenchmarkRestore(b *testing.B) {
	for _, kind := range []struct {
		name  string
		build func(model.PCollection[int64])
	}{
		{"aligned", func(keys model.PCollection[int64]) {
			transforms.Count(transforms.Window(keys, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}}))
		}},
		{"sessions", func(keys model.PCollection[int64]) {
			transforms.Count(transforms.Window(keys, model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Hour}}))
		}},
	} {
		dir := b.TempDir()
		run := func(src *untilStopped, tasks int) {
			var p model.Pipeline
			kind.build(transforms.Read(&p, source.Source[int64](src)))
			r := direct.Runner{
				Logger: quietLogger, Parallelism: tasks, Stop: src.stop,
				Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Hour},
			}
			if _, err := r.Run(context.Background(), &p); !errors.Is(err, runners.ErrStopped) {
				b.Fatal(err)
			}
		}
		run(&untilStopped{keys: *restoreKeys, stop: make(chan struct{})}, 2)
		for _, tasks := range []int{1, 2} {
			b.Run(fmt.Sprintf("%s, tasks %d", kind.name, tasks), func(b *testing.B) {
				var took time.Duration
				for b.Loop() {
					src := &untilStopped{keys: *restoreKeys, stop: make(chan struct{})}
					begun := time.Now()
					run(src, tasks)
					took += src.opened.Sub(begun)
				}
				b.ReportMetric(took.Seconds()/float64(b.N), "s/restore")
				b.ReportMetric(float64(took.Nanoseconds())/float64(b.N)/float64(*restoreKeys), "ns/key")
			})
		}
	}
}
