//go:build bench && unix

package parquetio_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

func cpu(b *testing.B, work func()) time.Duration {
	var before, after syscall.Rusage
	runtime.GC()
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &before))
	work()
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &after))
	return time.Duration(after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano())
}

// BenchmarkRead filters the large sales from a file, alternating between a pipeline and a loop over the library's
// GenericReader. It reports the ratio of their rows per CPU-second.
func BenchmarkRead(b *testing.B) {
	const rows, large = 1_000_000, 9990
	sales, path := make([]Sale, rows), filepath.Join(b.TempDir(), "sales")
	for i := range sales {
		sales[i] = Sale{hour(0).Add(time.Duration(i) * time.Second), fmt.Sprint("shop ", i%200), int64(i * 7919 % 10_000), float64(i%97) / 8}
	}
	write(b, parquetio.Sink[Sale](path, parquetio.WriteOptions{Shards: 1, RowGroupBytes: 4 << 20}), sales)
	path += ".parquet"
	var ours, plain time.Duration
	for b.Loop() {
		var got []Sale
		var want int
		ours += cpu(b, func() {
			var p model.Pipeline
			var err error
			all := parquetio.Read(&p, path, parquetio.Options[Sale]{TimeColumn: "sold_at"})
			got, err = direct.Collect(b.Context(), transforms.Filter(all, func(s Sale) bool { return s.Cents >= large }))
			must(b, err)
		})
		plain += cpu(b, func() { want = countInALoop(b, path, large) })
		if len(got) != want || want == 0 {
			b.Fatalf("the pipeline found %d sales, and the loop %d", len(got), want)
		}
	}
	b.ReportMetric(float64(b.N)*rows/ours.Seconds()/1e6, "Mrows/cpu-s")
	b.ReportMetric(plain.Seconds()/ours.Seconds(), "x-plain-loop")
}

func countInALoop(b *testing.B, path string, large int64) (count int) {
	type sale struct {
		SoldAt time.Time `parquet:"sold_at,timestamp(microsecond)"`
		Shop   string    `parquet:"shop"`
		Cents  int64     `parquet:"amount,decimal(2:18)"`
		Weight float64   `parquet:"weight"`
	}
	f, err := os.Open(path)
	must(b, err)
	defer f.Close()
	r, batch := parquet.NewGenericReader[sale](f), make([]sale, 1024)
	defer r.Close()
	for {
		n, err := r.Read(batch)
		for i := range batch[:n] {
			if batch[i].Cents >= large {
				count++
			}
		}
		if err == io.EOF {
			return count
		} else if err != nil {
			b.Fatal(err)
		}
	}
}
