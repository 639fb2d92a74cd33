package scenarios

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

func TestDetectSilenceWarnsAboutKeysThatItCannotReport(t *testing.T) {
	for _, c := range []struct {
		name, lines             string // each line is a key and a minute
		bound                   time.Duration
		batch, alerts, warnings int
	}{
		{"the watermark is held", "a0\nb0\nc0\nb4\nb8\n", 0, 1, 0, 1},
		{"the input is one batch", "a0\nb0\nc0\nb4\nb8\n", time.Minute, 0, 0, 1},
		{"the watermark advances", "a0\nb0\nc0\nb4\nb8\n", time.Minute, 1, 2, 0},
		{"no key is silent", "a0\nb0\nb4\na5\nb8\n", 0, 0, 0, 0},
	} {
		path := filepath.Join(t.TempDir(), "beats")
		if err := os.WriteFile(path, []byte(c.lines), 0o666); err != nil {
			t.Fatal(err)
		}
		var p model.Pipeline
		lines := textio.Read(&p, path, textio.Options{OutOfOrderness: c.bound, EventTime: func(line string) model.Timestamp {
			minute, _ := strconv.Atoi(line[1:])
			return model.Timestamp(0).Add(1e5*time.Hour + time.Duration(minute)*time.Minute)
		}})
		var alerts atomic.Int64
		silences := transforms.DetectSilence(transforms.KeyBy(lines, func(line string) string { return line[:1] }), 5*time.Minute)
		transforms.ForEach(silences, func(model.KV[string, transforms.Silence]) { alerts.Add(1) })
		for _, tasks := range []int{1, 4} {
			var log bytes.Buffer
			_, err := direct.Runner{Parallelism: tasks, SourceBatch: c.batch, Logger: slog.New(slog.NewTextHandler(&log, nil))}.Run(t.Context(), &p)
			n := int(alerts.Swap(0))
			wantAlerts, wantWarnings := c.alerts, c.warnings
			if tasks > 1 && n < c.alerts { // a task that starts late holds the watermark, and the job must then warn
				wantAlerts, wantWarnings = n, 1
			}
			if err != nil || n != wantAlerts || strings.Count(log.String(), "silent keys were not reported") != wantWarnings {
				t.Errorf("%s, %d tasks: got %d alerts, %v, want %d alerts and %d warnings; the log:\n%s", c.name, tasks, n, err, wantAlerts, wantWarnings, &log)
			}
		}
	}
}
