//go:build bench

package textio_test

import (
	"fmt"
	"os"
	"runtime/debug"
	"testing"
	"time"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/textio"
)

// BenchmarkALongLine reads a file with a single 200 MB line. It reports the growth of resident memory and the bytes
// allocated, as multiples of the line's size.
func BenchmarkALongLine(b *testing.B) {
	for _, format := range []compression.Format{compression.None, compression.Gzip} {
		b.Run(format.String(), func(b *testing.B) {
			src := textio.Source(oneLine(b, format, hugeLine), textio.Options{MaxLineBytes: 1 << 30})
			grown, allocated := 0, 0
			for b.Loop() {
				b.StopTimer()
				debug.FreeOSMemory()
				growth := watchMemory()
				b.StartTimer()
				allocated = allocatedBy(func() {
					if got := readtest.ReadAll(b, src, 1); len(got) != 1 || len(got[0]) != hugeLine {
						b.Errorf("read %d lines, want one complete line", len(got))
					}
				})
				grown = max(grown, growth())
			}
			b.ReportMetric(float64(grown)/hugeLine, "x_of_line")
			b.ReportMetric(float64(allocated)/hugeLine, "x_allocated")
		})
	}
}

// watchMemory measures the peak growth of resident memory until stop is called.
func watchMemory() (stop func() int) {
	before, done, most := residentBytes(), make(chan struct{}), make(chan int)
	go func() {
		for peak := before; ; {
			select {
			case <-done:
				most <- max(peak, residentBytes()) - before
				return
			case <-time.After(5 * time.Millisecond):
				peak = max(peak, residentBytes())
			}
		}
	}()
	return func() int {
		close(done)
		return <-most
	}
}

// residentBytes returns the resident size of the process, or 0 without /proc.
func residentBytes() int {
	var size, pages int
	statm, _ := os.ReadFile("/proc/self/statm")
	_, _ = fmt.Sscan(string(statm), &size, &pages)
	return pages * os.Getpagesize()
}
