//go:build bench

package tables

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

// BenchmarkViewGrowth compares the CPU time of a change at 10,000 rows per key with that at 1,000. The table has one key.
// A side input is read after about one change in a thousand.
func BenchmarkViewGrowth(b *testing.B) {
	type change = transforms.Change[row]
	lookups := func(t rows) model.PCollection[change] {
		return transforms.Changes(transforms.Filter(t, func(r row) bool { return r.Value%2000 == 0 }))
	}
	iterable := func(t, side rows) {
		transforms.MapWith(lookups(t), transforms.AsIterable(side), func(_ change, all []row) int { return len(all) })
	}
	for _, c := range []struct {
		name  string
		build func(rows)
	}{
		{"Suppress", func(t rows) { discard(transforms.Suppress(t, triggers.AfterProcessingTime{Delay: time.Hour})) }},
		{"Publish", func(t rows) { queries.Publish(t, "rows") }},
		{"AsMultimap", func(t rows) {
			transforms.MapWith(lookups(t), transforms.AsMultimap(t), func(_ change, m multimap) int { return len(m.Get(0)) })
		}},
		{"AsIterable", func(t rows) { iterable(t, t) }},
		{"AsIterableOfEqualRows", func(t rows) { iterable(t, transforms.Map(t, func(r row) row { return model.KVOf(r.Key, r.Value%3) })) }},
	} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				perChange := func(size int64) float64 {
					seconds := cpuSeconds(b, func(p *model.Pipeline) { c.build(keyedBy(changelog(p, size, *changeCount), 1)) })
					b.ReportMetric(seconds/float64(*changeCount)*1e6, fmt.Sprintf("µs/change-at-%d", size))
					return seconds
				}
				b.ReportMetric(perChange(10_000)/perChange(1000), "growth")
			}
		})
	}
}
