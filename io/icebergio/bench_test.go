package icebergio_test

import (
	"fmt"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/millrace/millrace/io/icebergio"
	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

type sale struct {
	ID, Store int64
	Product   string
	Price     float64
	At        time.Time
}

func writeSales(p process[sale], n int64, each func(i int64)) {
	products, m, row := []string{"tea", "salt", "flour", "olive oil", "rice"}, &model.Meta{}, new(sale)
	for i := range n {
		*row = sale{i, i % 1000, products[i*7%5], float64(i*31%9973) / 100, time.Unix(1_700_000_000+i/100, 0)}
		check(p.Write(ctx, row, m))
		each(i)
	}
	p.commit()
	check(p.Close())
}

// BenchmarkAppend reports the throughput as a multiple of parquetio's, with Snappy for both.
func BenchmarkAppend(b *testing.B) {
	const rows = 2_000_000
	for name, change := range map[string]func(*icebergio.WriteOptions){
		"plain":    modes["append"],
		"by-day":   func(o *icebergio.WriteOptions) { o.PartitionBy = []string{"day(At)"} },
		"interval": modes["interval"],
	} {
		b.Run(name, func(b *testing.B) {
			var spent [2]time.Duration
			for b.Loop() {
				o := newOptions(b)
				o.Properties = map[string]string{"write.parquet.compression-codec": "snappy"}
				change(&o)
				for i, s := range []sink.Sink[sale]{icebergio.Sink[sale](o), parquetio.Sink[sale](filepath.Join(b.TempDir(), "sales"), parquetio.WriteOptions{})} {
					runtime.GC() // so that neither sink collects the other's garbage
					began := time.Now()
					writeSales(openShard(s, 0, 1), rows, func(int64) {})
					spent[i] += time.Since(began)
				}
			}
			b.ReportMetric(rows*float64(b.N)/spent[0].Seconds(), "rows/s")
			b.ReportMetric(spent[1].Seconds()/spent[0].Seconds(), "x-parquetio")
		})
	}
}

func TestMemoryIsFlatWithAThousandPartitions(t *testing.T) {
	peak := func(rows int64) (mib float64) {
		o := newOptions(t)
		o.PartitionBy = []string{"Store"}
		o.Properties = map[string]string{"write.parquet.compression-codec": "uncompressed"}
		writeSales(start[sale](o), rows, func(i int64) {
			if i%50_000 == 0 {
				var stats runtime.MemStats
				runtime.GC()
				runtime.ReadMemStats(&stats)
				mib = max(mib, float64(stats.HeapAlloc)/(1<<20))
			}
		})
		summary := load(o).CurrentSnapshot().Summary.Properties
		if summary["added-data-files"] != "1000" || summary["added-records"] != fmt.Sprint(rows) {
			t.Errorf("got the snapshot %v, want %d rows in 1000 files", summary, rows)
		}
		return mib
	}
	small, large := peak(300_000), peak(3_000_000)
	t.Logf("live heap while writing: %.1f MiB, and %.1f MiB at ten times the input", small, large)
	if large > 1.5*small {
		t.Error("memory grows with the input")
	}
}

func TestSpilledRowsAndRolledFilesAreComplete(t *testing.T) {
	o := newOptions(t)
	o.PartitionBy = []string{"bucket(3, ID)"}
	o.Properties = map[string]string{"write.target-file-size-bytes": "1000000"}
	var rows []item
	for i := range int64(2000) {
		rows = append(rows, item{1000 + i, fmt.Sprintf("%010000d", i)})
	}
	start[item](o).commit(rows...)
	if got := items(o.Catalog); len(got) != len(rows) || fmt.Sprint(got) != fmt.Sprint(rows) {
		t.Errorf("the table's %d rows differ from the %d written", len(got), len(rows))
	}
	if n := len(dataFiles(o, "*")); n <= 3 {
		t.Errorf("%d files, want several per partition", n)
	}
}
