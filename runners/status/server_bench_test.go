//go:build bench

package status

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/runners"
)

// BenchmarkSecond measures the per-second work with an hour of history. It excludes the writes to clients, so the cost
// is independent of their number.
func BenchmarkSecond(b *testing.B) {
	var h sampleHistory
	now := began
	for range 3600 {
		now = now.Add(time.Second)
		h.add(now, busyJobReport(now))
	}
	for name, report := range map[string]runners.Report{"10 splits": busyJobReport(now), "5000 splits": manySplits(now)} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				b.ReportMetric(float64(len(newPageView(processInfo{}, report, h.summary(now)).encodeEvent())), "B/event")
			}
		})
	}
}

// BenchmarkViewers measures one second's update for 200 clients on the loopback interface, including the cost of their
// reads.
func BenchmarkViewers(b *testing.B) {
	r := newServerWithJob(b, Access{})
	r.play(3600, busyJobReport)
	var viewers []viewer
	for range 200 {
		v := r.viewer()
		v.next()
		viewers = append(viewers, v)
	}
	for b.Loop() {
		r.play(1, busyJobReport)
		for _, v := range viewers {
			for line := ""; !strings.HasPrefix(line, "data: "); {
				var err error
				if line, err = v.events.ReadString('\n'); err != nil {
					b.Fatal(err)
				}
			}
		}
	}
}
