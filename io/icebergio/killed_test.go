package icebergio_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/icebergio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/killtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

const numbers, keys, spacing = 2_000_000, 700, 401

var programs = []killtest.Program{
	program("append", false, 0), program("mirror", true, 0),
	program("append-interval", false, 40*time.Millisecond), program("mirror-interval", true, 40*time.Millisecond),
}

func TestMain(m *testing.M) { os.Exit(killtest.Main(m, programs...)) }

func TestKilledJobsWriteTheExpectedRows(t *testing.T) {
	for _, p := range programs {
		t.Run(p.Name, func(t *testing.T) { p.Test(t, must(strconv.Atoi(cmp.Or(os.Getenv("KILLS"), "2")))) })
	}
}

// program appends numbers, or mirrors their count per key. A key's row moves between partitions, and is deleted while
// its count is a multiple of 4.
func program(name string, mirror bool, interval time.Duration) killtest.Program {
	run := func(dir string) error {
		cat, _ := openCatalog(dir)
		o := icebergio.WriteOptions{Catalog: cat, Table: tableName, PartitionBy: []string{"truncate(1, Shelf)"}, CommitInterval: interval}
		var p model.Pipeline
		var want []item
		input := transforms.Filter(transforms.GenerateSequence(&p, source.Sequence{To: numbers}), func(n int64) bool { return n%spacing == 0 })
		if mirror {
			o.Key = []string{"ID"}
			ids := transforms.Map(input, func(n int64) int64 { return n % keys })
			counts := transforms.Count(transforms.Window(ids, model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Retracting}))
			kept := transforms.Filter(counts, func(kv model.KV[int64, int64]) bool { return kv.Value%4 != 0 })
			icebergio.Write(transforms.Map(kept, func(kv model.KV[int64, int64]) item { return item{kv.Key, fmt.Sprint(kv.Value)} }, transforms.KeepsKeys()), o)
			var totals [keys]int
			for n := 0; n < numbers; n += spacing {
				totals[n%keys]++
			}
			for key, n := range totals {
				if n%4 != 0 {
					want = append(want, item{int64(key), fmt.Sprint(n)})
				}
			}
		} else {
			row := func(n int64) item { return item{n, fmt.Sprint(n % 3)} }
			icebergio.Write(transforms.Map(input, row), o)
			for n := int64(0); n < numbers; n += spacing {
				want = append(want, row(n))
			}
		}
		runner := direct.Runner{Parallelism: 2, SourceBatch: 64, Checkpoints: direct.Checkpoints{Dir: filepath.Join(dir, "state"), Every: 5 * time.Millisecond}}
		if _, err := runner.Run(ctx, &p); err != nil {
			return err
		}
		got := items(cat)
		if slices.SortFunc(got, func(a, b item) int { return cmp.Compare(a.ID, b.ID) }); !slices.Equal(got, want) {
			return fmt.Errorf("the table's %d rows differ from the %d expected rows", len(got), len(want))
		}
		return os.WriteFile(filepath.Join(dir, "rows"), []byte(strings.Join(scan(cat), "")), 0o666)
	}
	prepare := func(dir string) error { _, db := openCatalog(dir); return db.Close() }
	return killtest.Program{Name: name, Prepare: prepare, Run: run, Outputs: []string{"rows"}}
}
