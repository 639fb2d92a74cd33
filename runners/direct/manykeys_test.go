package direct_test

import (
	"maps"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/windowing"
)

// With this many keys per task, operators prefetch state for upcoming elements. Some keys are evicted in the meantime.
func TestManyKeysKeepTheirOwnSums(t *testing.T) {
	thorough.SkipUnlessFull(t, "prefetching needs a large input")
	d := randomKeySource{n: 100_000, keys: 50_000}
	sum, squares := map[int64]int64{}, map[int64]int64{}
	for k, n := range d.want() {
		sum[k], squares[k] = n*k, n*n*2*k
	}
	for name, c := range map[string]struct {
		build  func(keyedInts) keyedInts
		want   map[int64]int64
		memory int64
	}{
		"fixed windows": {groupBy(model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}}), sum, 8 << 20},
		"sessions":      {sumBy(windowing.Sessions{Gap: time.Hour}), sum, 16 << 20},
		"sessions that exceed memory even when compressed": {sumBy(windowing.Sessions{Gap: time.Hour}), sum, 1 << 19},
		"a join": {func(c keyedInts) keyedInts { return joinWithin(c, c, time.Hour) }, squares, 16 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			var p model.Pipeline
			got := sums(c.build(readRandomKeys(&p, d)))
			r := direct.Runner{Parallelism: 1, Logger: quietLogger, Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Memory: c.memory}}
			report, err := r.Run(t.Context(), &p)
			if paged := report.Checkpoints.Paging; err != nil || !maps.Equal(got, c.want) || paged.Evicted == 0 && (paged.Compressed == 0 || c.memory < 1<<20) {
				t.Errorf("got %v, %d keys of %d, and %+v", err, len(got), len(c.want), paged)
			}
		})
	}
}
