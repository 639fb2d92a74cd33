//go:build bench

package engine

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// BenchmarkLargeKey repeatedly checkpoints a key with a million values, with a hundred changes between checkpoints. It
// reports the size and pause time of a checkpoint, both absolute and relative to encoding the entire key.
func BenchmarkLargeKey(b *testing.B) {
	const values, changes = 1_000_000, 100
	table := func() (state.Cell, func(state.Scope, int)) {
		c := state.NewMap[int, []int]("map")
		return c, func(s state.Scope, v int) { c.Put(s, v*7919%values, []int{v}) }
	}
	list := func() (state.Cell, func(state.Scope, int)) {
		c := state.NewOrderedList[[]int]("list")
		return c, func(s state.Scope, v int) { c.Add(s, model.Timestamp(v*7919%values), []int{v}) }
	}
	for _, kind := range []testOperatorKind{
		{name: "Bag", open: oneCell(global(), growingBag), window: inGlobal},
		{name: "Map", open: oneCell(global(), table), window: inGlobal},
		{name: "OrderedList", open: oneCell(global(), list), window: inGlobal},
		{name: "session", open: groupingOperatorFactory(model.Windowing{Strategy: model.WindowingStrategy{Windows: shortSessions}}, false), window: inSession},
		{name: "windows", open: oneCell(model.WindowingStrategy{Windows: tenTicks}, growingBag), window: func(at model.Timestamp) model.Window { return inFixed(10)(10 * at) }},
	} {
		b.Run(kind.name, func(b *testing.B) {
			d := backendtest.New().Open(1 << 40)
			s, i := kind.open(b, d), 0
			checkpoint := func(elements int) (bytes int, pause time.Duration) {
				for end := i + elements; i < end; i++ {
					s.element("k", model.Timestamp(i), kind.window(model.Timestamp(i)), i, 1)
				}
				start := time.Now()
				d.Freeze()
				if _, err := d.Save(100); err != nil {
					b.Fatal(err)
				}
				c := d.Changes()
				return c.Size(), time.Since(start)
			}
			_, first := checkpoint(values)
			start := time.Now()
			whole, _ := s.whole(0)
			wholly, bytes, pause := time.Since(start), 0, time.Duration(0)
			for b.Loop() {
				n, took := checkpoint(changes)
				bytes, pause = bytes+n, max(pause, took)
			}
			b.ReportMetric(float64(bytes/b.N), "bytes/checkpoint")
			b.ReportMetric(float64(bytes/b.N)/float64(len(whole)), "x_of_whole_bytes")
			b.ReportMetric(pause.Seconds()*1e3, "ms-longest-pause")
			b.ReportMetric(float64(pause)/float64(wholly), "x_of_whole_pause")
			b.ReportMetric(float64(first)/float64(wholly), "first_x_of_whole_pause")
		})
	}
}
