//go:build bench

package csvio_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/internal/readtest"
)

// BenchmarkZone alternates between parsing zoneless times as UTC and as Berlin time, and reports the ratio.
func BenchmarkZone(b *testing.B) {
	var cells strings.Builder
	cells.WriteString("at\n")
	for i := range rows {
		fmt.Fprintln(&cells, time.Date(2026, 7, 1, 0, 0, i, 0, time.UTC).Format(time.DateTime))
	}
	path := write(b, filepath.Join(b.TempDir(), "f"), cells.String())
	zones := []*time.Location{time.UTC, zone(b, "Europe/Berlin")}
	var took [2]time.Duration
	for b.Loop() {
		for i, z := range zones {
			start := time.Now()
			readtest.ReadAll(b, csvio.Source(path, csvio.Options[local]{Zone: z}), 1)
			took[i] += time.Since(start)
		}
	}
	b.ReportMetric(float64(took[1])/float64(took[0]), "times-UTC")
}
