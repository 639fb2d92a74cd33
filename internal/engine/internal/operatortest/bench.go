//go:build bench

package operatortest

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
)

// MeasureLargeKey repeatedly checkpoints a key with the given number of values, with a hundred changes between checkpoints.
// It reports the size and pause time of a checkpoint, both absolute and relative to encoding the entire key.
func (kind Kind) MeasureLargeKey(b *testing.B, values int) {
	const changes = 100
	d := backendtest.New().Open(1 << 40)
	s, i := kind.Open(b, d), 0
	checkpoint := func(elements int) (bytes int, pause time.Duration) {
		for end := i + elements; i < end; i++ {
			s.Element("k", model.Timestamp(i), kind.Window(model.Timestamp(i)), i, 1)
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
	whole, _ := s.Whole(0)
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
}
