//go:build bench

package windowing_test

import (
	"testing"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// BenchmarkWindows assigns windows to elements that arrive in order, one second apart.
func BenchmarkWindows(b *testing.B) {
	newYork := load(b, "America/New_York")
	var fixed time.Duration // the cost of Fixed per element, as the baseline
	for _, fn := range []model.WindowFn{windowing.Fixed{Size: 24 * time.Hour}, windowing.Days{Zone: newYork}, windowing.Days{Zone: newYork, Offset: 6 * time.Hour}, windowing.Weeks{Zone: newYork}, windowing.Months{Zone: newYork}} {
		b.Run(fn.String(), func(b *testing.B) {
			var ws []model.Window
			at := model.TimestampOf(time.Date(2013, 1, 1, 0, 0, 0, 0, time.UTC))
			for b.Loop() {
				ws = fn.AssignWindows(ws[:0], at)
				at += 1_000_000
			}
			each := b.Elapsed() * 1000 / time.Duration(b.N)
			if fixed == 0 {
				fixed = each
			}
			b.ReportMetric(float64(each)/float64(fixed), "times-as-long-as-Fixed")
		})
	}
}
