package direct_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

func TestLargeGroupsOfATableAreNotReloadedForEachChange(t *testing.T) {
	type row = model.KV[int64, int64]
	const groups, rows = 20, 20_000
	rng := rand.New(rand.NewPCG(1, 1))
	values := make([]row, rows)
	for i := range values {
		values[i] = model.KVOf(rng.Int64N(groups), rng.Int64())
	}
	forever := func(row) (from, until model.Timestamp) { return model.MinTimestamp, model.MaxTimestamp }
	asTable := model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Retracting, Timestamps: model.Latest}

	for name, consume := range map[string]func(large, small model.PCollection[row]){
		"aggregate": func(large, small model.PCollection[row]) {
			transforms.CombinePerKey(transforms.Flatten(large, small), transforms.Max[int64])
		},
		"join": func(large, small model.PCollection[row]) {
			transforms.Join(large, small, func(_, a, b int64) int64 { return a + b })
		},
	} {
		t.Run(name, func(t *testing.T) {
			var p model.Pipeline
			// The small input may have retractions, so the consumer stores and indexes all rows. No other state is large.
			consume(transforms.Window(transforms.CreateList(&p, values), asTable), transforms.FilterByTime(transforms.Create(&p, values[0]), forever))
			log := newCapturingLogger()
			r := direct.Runner{Parallelism: 1, Logger: log.Logger, Checkpoints: direct.Checkpoints{Dir: "state", Every: time.Hour, Memory: 1 << 20}.On(vfs.NewMem())}
			report, err := r.Run(t.Context(), &p)
			if err != nil {
				t.Fatal(err)
			}
			if loaded := report.Checkpoints.Paging.Loaded; loaded > rows/40 || log.count(backend.ThrashingWarning) != 1 {
				t.Errorf("%d groups were loaded for %d changes; log:\n%s", loaded, rows, log.text())
			}
		})
	}
}
