package icebergio_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/millrace/millrace/io/icebergio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/testing/sinktest"
)

var modes = map[string]func(*icebergio.WriteOptions){
	"append":   func(*icebergio.WriteOptions) {},
	"mirror":   func(o *icebergio.WriteOptions) { o.Key = []string{"ID"} },
	"interval": func(o *icebergio.WriteOptions) { o.CommitInterval = time.Nanosecond },
}

func partitioned(t testing.TB, mode string) icebergio.WriteOptions {
	o := newOptions(t)
	o.PartitionBy = []string{"Shelf"}
	modes[mode](&o)
	return o
}

func dataFiles(o icebergio.WriteOptions, pattern string) []string {
	return must(filepath.Glob(filepath.Join(strings.TrimPrefix(load(o).Location(), "file://"), "data", pattern)))
}

func TestSinkContract(t *testing.T) {
	var rows []item
	for i := range int64(30) {
		rows = append(rows, item{i, fmt.Sprint("shelf ", i%3)})
	}
	for mode := range modes {
		t.Run(mode, func(t *testing.T) {
			sinktest.Check(t, rows, func(t testing.TB) sinktest.Place[item] {
				o := partitioned(t, mode)
				return sinktest.Place[item]{
					Sink: func() sink.Sink[item] { return icebergio.Sink[item](o) },
					Read: func() ([]item, error) { return items(o.Catalog), nil },
				}
			}, sinktest.Zombies(), sinktest.Places(20))
		})
	}
}

func TestFaultsOfARESTCatalog(t *testing.T) {
	for mode := range modes {
		t.Run(mode, func(t *testing.T) {
			direct := partitioned(t, mode)
			var faults []func(apply func() int) int
			o := direct
			o.Catalog = overREST(t, direct.Catalog, func(apply func() int) int {
				if len(faults) == 0 {
					return apply()
				}
				fault := faults[0]
				faults = faults[1:]
				return fault(apply)
			})
			p := start[item](o)
			p.commit(item{1, "a"})

			// The response is lost.
			faults = append(faults, func(apply func() int) int { apply(); return http.StatusGatewayTimeout })
			p.commit(item{2, "a"})

			// The request times out, and takes effect just before its retry.
			var delayed func() int
			faults = append(faults,
				func(apply func() int) int { delayed = apply; return http.StatusGatewayTimeout },
				func(apply func() int) int { delayed(); return apply() })
			p.commit(item{3, "b"})

			// Another job commits first.
			faults = append(faults, func(apply func() int) int { start[item](direct).commit(item{4, "b"}); return apply() })
			p.commit(item{5, "c"})

			wantItems(t, o, item{1, "a"}, item{2, "a"}, item{3, "b"}, item{4, "b"}, item{5, "c"})
			if n := len(load(o).Metadata().Snapshots()); n != 5 || len(faults) > 0 {
				t.Errorf("%d snapshots, want 5; %d unused faults", n, len(faults))
			}
		})
	}
}

func TestCommitIsRepeatedAfterCompactionAndExpiration(t *testing.T) {
	for mode := range modes {
		t.Run(mode, func(t *testing.T) {
			o := partitioned(t, mode)
			p := start[item](o)
			prepared := p.prepare(item{1, "a"})
			check(p.Commit(ctx, prepared))
			p.commit(item{2, "a"})
			tasks := must(load(o).Scan().PlanFiles(ctx))
			must(load(o).RewriteDataFiles(ctx, []table.CompactionTaskGroup{{Tasks: tasks}}, table.RewriteDataFilesOptions{PartialProgress: true}))
			time.Sleep(2 * time.Millisecond) // the library compares snapshot times with the clock
			alter(o, func(tx *table.Transaction) error {
				return tx.ExpireSnapshots(table.WithRetainLast(1), table.WithOlderThan(0))
			})
			if s := load(o).Metadata().Snapshots(); len(s) != 1 || s[0].Summary.Operation != table.OpReplace {
				t.Fatalf("the snapshots are %v, want only the compaction", s)
			}
			check(icebergio.Sink[item](o).Commit(ctx, prepared))
			wantItems(t, o, item{1, "a"}, item{2, "a"})
		})
	}
}

func TestMirrorUpdatesMovesAndDeletesRows(t *testing.T) {
	o := partitioned(t, "mirror")
	p := start[item](o)
	p.commit(item{1, "a"}, item{2, "a"}, item{3, "a"}, item{1, "b"})
	p.retract(item{2, "a"})
	first := p.prepare(item{3, "c"}, item{4, "a"})
	p.retract(item{4, "a"})
	check(p.Commit(ctx, append(first, p.prepare(item{3, "d"})...)))
	wantItems(t, o, item{1, "b"}, item{3, "d"})
	p.retract(item{1, "b"})
	p.commit()
	wantItems(t, o, item{3, "d"})
	if left := dataFiles(o, "*.staged"); len(left) > 0 {
		t.Errorf("segments remain: %v", left)
	}
}

func TestMirrorSplitsALargeCommit(t *testing.T) {
	o := newOptions(t)
	o.Key = []string{"ID"}
	p, large := start[item](o), item{1, strings.Repeat("x", 1<<20)}
	p.commit(slices.Concat([]item{{2, "old"}, {3, "kept"}}, slices.Repeat([]item{large}, 70), []item{{1, "a"}, {2, "new"}})...)
	wantItems(t, o, item{1, "a"}, item{2, "new"}, item{3, "kept"})
	if n := len(load(o).Metadata().Snapshots()); n != 2 {
		t.Errorf("%d snapshots, want 2", n)
	}
}

func TestCommitIntervalCollectsCheckpointsAcrossRestarts(t *testing.T) {
	o := newOptions(t)
	o.CommitInterval, o.Key = time.Hour, []string{"ID"}
	for i := range int64(5) { // each process crashes after its commit
		start[item](o).commit(item{0, fmt.Sprint(i)}, item{i%2 + 1, "a"})
	}
	wantItems(t, o)
	p := start[item](o)
	p.prepare(item{9, "never checkpointed"})
	check(p.Close())
	wantItems(t, o, item{0, "4"}, item{1, "a"}, item{2, "a"})
	if s := load(o).Metadata().Snapshots(); len(s) != 1 || s[0].Summary.Properties["added-data-files"] != "1" {
		t.Errorf("the snapshots are %v, want one with one data file", s)
	}

	// Once the interval has passed, a checkpoint without rows publishes the staged rows.
	start[item](o).commit(item{1, "b"})
	o.CommitInterval = time.Nanosecond
	start[item](o).commit()
	wantItems(t, o, item{0, "4"}, item{1, "b"}, item{2, "a"})

	// The process dies after the job's last commit, so its successor opens no writer.
	o.CommitInterval = time.Hour
	start[item](o).commit(item{2, "b"})
	must(icebergio.Sink[item](o).(sink.Sweeper).Sweep(ctx, p.shard.Owner))
	wantItems(t, o, item{0, "4"}, item{1, "b"}, item{2, "b"})
}

func TestSnapshotHasTheLowestWatermark(t *testing.T) {
	o := newOptions(t)
	s := icebergio.Sink[item](o)
	var prepared []sink.Committable
	for i, rows := range [][]item{{{1, "a"}}, nil} {
		p := openShard(s, i, 2)
		p.Writer.(interface{ SetWatermark(model.Timestamp) }).SetWatermark(model.TimestampOf(time.Unix(int64(120-60*i), 0)))
		prepared = append(prepared, p.prepare(rows...)...)
	}
	check(s.Commit(ctx, prepared))
	if got := load(o).CurrentSnapshot().Summary.Properties["millrace.watermark"]; got != "1970-01-01T00:01:00Z" {
		t.Errorf("the watermark is %q", got)
	}
}

// applyRemedy sets the table property that an error proposes.
func applyRemedy(o icebergio.WriteOptions, err error) {
	m := regexp.MustCompile(`property (\S+) to "(.*?)"`).FindStringSubmatch(err.Error())
	alter(o, func(tx *table.Transaction) error { return tx.SetProperties(iceberg.Properties{m[1]: m[2]}) })
}

func TestMissingFilesAreNotCommitted(t *testing.T) {
	o := newOptions(t)
	prepared := start[item](o).prepare(item{1, "a"})
	check(os.Remove(dataFiles(o, "*")[0]))
	err := icebergio.Sink[item](o).Commit(ctx, prepared)
	wantError(t, err, "removed as an orphan")
	applyRemedy(o, err)
	check(icebergio.Sink[item](o).Commit(ctx, prepared))
	wantItems(t, o)
}

func TestOldRecordsAreRemovedWithoutDuplicates(t *testing.T) {
	o := newOptions(t)
	p := start[item](o)
	prepared := p.prepare(item{1, "a"})
	prepared[0].Data = regexp.MustCompile(`"time":\d+`).ReplaceAll(prepared[0].Data, []byte(`"time":1000`))
	check(p.Commit(ctx, prepared))
	old := iceberg.Properties{}
	for i := range 100 {
		old[fmt.Sprint("millrace.committed.", i)] = "1 500"
	}
	alter(o, func(tx *table.Transaction) error { return tx.SetProperties(old) })
	start[item](o).commit(item{2, "a"})
	if properties := load(o).Properties(); len(properties) > 10 {
		t.Errorf("old records remain: %v", properties)
	}
	err := icebergio.Sink[item](o).Commit(ctx, prepared)
	wantError(t, err, "no longer records")
	applyRemedy(o, err)
	check(icebergio.Sink[item](o).Commit(ctx, prepared))
	wantItems(t, o, item{1, "a"}, item{2, "a"})
}

func TestReplacedTableRejectsPreparedRows(t *testing.T) {
	o := newOptions(t)
	p := start[item](o)
	check(o.Catalog.DropTable(ctx, tableID))
	start[item](o)
	wantError(t, p.Commit(ctx, p.prepare(item{1, "a"})), "the table was replaced")
}
