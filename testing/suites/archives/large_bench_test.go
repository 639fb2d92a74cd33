//go:build bench

package archives

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// BenchmarkReadAllOfFiveGigabytes reports the memory that the Go runtime has obtained, and fails above a tenth of the file's size.
func BenchmarkReadAllOfFiveGigabytes(b *testing.B) {
	const lineBytes, linesPerBlock, blocks = 200, 5000, 5000
	path := filepath.Join(b.TempDir(), "lines")
	file, err := os.Create(path)
	block := strings.Repeat(strings.Repeat("x", lineBytes-1)+"\n", linesPerBlock)
	for i := 0; i < blocks && err == nil; i++ {
		_, err = file.WriteString(block)
	}
	if err := errors.Join(err, file.Close()); err != nil {
		b.Fatal(err)
	}

	for b.Loop() {
		var p model.Pipeline
		var count atomic.Int64
		lines := transforms.Values(textio.ReadAll(transforms.Create(&p, path), textio.Options{}))
		// The lines would accumulate in the shuffle if the reader ignored backpressure.
		transforms.Map(transforms.Reshuffle(lines), func(string) int64 { return count.Add(1) })
		runner := direct.Runner{Parallelism: 2, Checkpoints: direct.Checkpoints{Dir: b.TempDir()}, Logger: slog.New(slog.DiscardHandler)}
		if _, err := runner.Run(b.Context(), &p); err != nil || count.Load() != blocks*linesPerBlock {
			b.Fatalf("got %d lines, want %d; error %v", count.Load(), blocks*linesPerBlock, err)
		}
	}

	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	b.ReportMetric(float64(memory.Sys)/1e6, "MB")
	if memory.Sys > lineBytes*linesPerBlock*blocks/10 {
		b.Errorf("the process took %d bytes", memory.Sys)
	}
}
