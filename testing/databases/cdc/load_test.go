package cdc_test

import (
	"flag"
	"fmt"
	"io"
	"os/exec"
	"runtime/metrics"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

var (
	scale    = flag.Int("pgbench-scale", 0, "the size of the load test, in units of 100,000 rows")
	duration = flag.Duration("pgbench-time", time.Minute, "how long pgbench runs")
)

func memoryMB() uint64 {
	sample := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64() >> 20
}

// TestLoad prints the snapshot's throughput relative to COPY, and then the replication slot's size and the memory usage
// under pgbench load.
func TestLoad(t *testing.T) {
	if *scale == 0 {
		t.Skip("enable with: -pgbench-scale=100 (needs pgbench in the PATH)")
	}
	d := newDatabase(t)
	d.Table = "pgbench_accounts"
	if out, err := exec.Command("pgbench", "-i", "-q", "-s", fmt.Sprint(*scale), d.URL).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	d.exec("CHECKPOINT")
	conn, err := pgconn.Connect(ctx, d.URL)
	must(t, err)
	defer conn.Close(ctx)
	copying := time.Hour
	for range 2 { // the first run warms the cache
		began := time.Now()
		_, err = conn.CopyTo(ctx, io.Discard, "COPY pgbench_accounts TO STDOUT")
		must(t, err)
		copying = min(copying, time.Since(began))
	}

	type account struct {
		AID, BID, ABalance int32
		Filler             string
	}
	var p model.Pipeline
	var events atomic.Int64
	transforms.ForEach(pgio.Changes[account](&p, d.Options), func(pgio.Change[account]) { events.Add(1) })
	began, total := time.Now(), int64(*scale)*100_000
	failed, drain := start(t, &p, direct.Runner{Parallelism: 2, Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Every: time.Second}})
	var memory []uint64
	eventually(t, "the snapshot is read", func() bool {
		n := events.Load()
		if n >= total/4*int64(len(memory)+1) {
			memory = append(memory, memoryMB())
		}
		return n == total || len(failed) > 0
	})
	reading := time.Since(began)
	t.Logf("%d rows: COPY %v, snapshot %v, ratio %.2f; MB after each quarter: %v", total, copying, reading, copying.Seconds()/reading.Seconds(), memory)

	done := make(chan struct{})
	go func() {
		defer close(done)
		if out, err := exec.Command("pgbench", "-n", "-c", "4", "-T", fmt.Sprint(int(duration.Seconds())), d.URL).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	}()
	first := d.confirmed()
	for range 8 {
		time.Sleep(*duration / 8)
		t.Logf("WAL written %d MB, unconfirmed %d MB, retained %d MB; memory %d MB", (d.ofSlot("pg_current_wal_lsn() - '0/0'")-first)>>20,
			d.ofSlot("pg_current_wal_lsn() - confirmed_flush_lsn")>>20, d.ofSlot("pg_current_wal_lsn() - restart_lsn")>>20, memoryMB())
	}
	<-done
	must(t, drain())
	updates := d.int("SELECT count(*) FROM pgbench_history")
	t.Logf("%.0f transactions per second", float64(updates)/duration.Seconds())
	if got := events.Load() - total; got != updates {
		t.Errorf("read %d updates, want %d", got, updates)
	}
}
