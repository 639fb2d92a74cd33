//go:build bench

package followtest

import (
	"context"
	"flag"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

var benchFileCount = flag.Int("files", 200_000, "the number of files that BenchmarkManyFiles reads; it also reads a tenth as many, for comparison")

// BenchmarkManyFiles compares the time per file in a large directory with that in a directory a tenth the size.
func BenchmarkManyFiles(b *testing.B) {
	folder := b.TempDir()
	createOneLineFiles(b, folder, *benchFileCount/10)
	few, _ := readMany(b, folder, *benchFileCount/10)
	createOneLineFiles(b, folder, *benchFileCount)
	for b.Loop() {
		each, manifest := readMany(b, folder, *benchFileCount)
		b.ReportMetric(each, "µs/file")
		b.ReportMetric(each/few, "ratio")
		b.ReportMetric(float64(manifest), "manifest-bytes")
	}
}

func readMany(b *testing.B, folder string, n int) (microsEach float64, manifest int64) {
	var p model.Pipeline
	transforms.ForEachElement(textio.Read(&p, filepath.Join(folder, "*/*"), textio.Options{}), func(context.Context, model.Element[string]) error { return nil })
	state, began := b.TempDir(), time.Now()
	_, err := direct.Runner{
		Parallelism: 2, Logger: slog.New(slog.DiscardHandler), Checkpoints: direct.Checkpoints{Dir: state, Every: 200 * time.Millisecond},
		ProgressEvery: 100 * time.Millisecond, Progress: func(runners.Report) { manifest = max(manifest, largestManifest(state)) },
	}.Run(b.Context(), &p)
	if err != nil {
		b.Fatal(err)
	}
	return float64(time.Since(began).Microseconds()) / float64(n), manifest
}
