package scenarios

import (
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

func TestDetectSilenceReportsEverySilenceInBoundedInput(t *testing.T) {
	for _, c := range []struct {
		name, lines   string // each line is a key and a minute
		bound         time.Duration
		batch, alerts int
	}{
		{"the watermark is held", "a0\nb0\nc0\nb4\nb8\n", 0, 1, 2},
		{"the input is one batch", "a0\nb0\nc0\nb4\nb8\n", time.Minute, 0, 2},
		{"the last batch passes the limit", "a0\nb0\nc0\nb4\nb8\n", time.Minute, 3, 2},
		{"the limit is within the bound", "a0\nb0\nc0\nb4\nb8\n", 4 * time.Minute, 0, 2},
		{"the watermark advances", "a0\nb0\nc0\nb4\nb8\n", time.Minute, 1, 2},
		{"no key is silent", "a0\nb0\nb4\na5\nb8\n", 0, 0, 0},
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
			_, err := direct.Runner{Parallelism: tasks, SourceBatch: c.batch}.Run(t.Context(), &p)
			if n := int(alerts.Swap(0)); err != nil || n != c.alerts {
				t.Errorf("%s, %d tasks: got %d alerts, %v, want %d", c.name, tasks, n, err, c.alerts)
			}
		}
	}
}

// There are enough keys for a task to pause while it advances to the last watermark. The reader of a sequence reports the
// end of time with its last element, so that element's timestamp is the last watermark.
func TestDetectSilenceAtTheEndOfASequence(t *testing.T) {
	const keys, limit = 40_000, 100
	for _, r := range []direct.Runner{{Parallelism: 1, SourceBatch: 2 * keys}, {Parallelism: 3, SourceBatch: 777}} {
		var p model.Pipeline
		numbers := transforms.Read(&p, source.Sequence{To: keys, Count: 1, Per: time.Second, Start: time.Unix(1e9, 0)})
		beats := transforms.Map(numbers, func(n int64) model.KV[string, string] { return model.KVOf(strconv.FormatInt(n, 10), "") })
		var alerts atomic.Int64
		transforms.ForEach(transforms.DetectSilence(beats, limit*time.Second), func(model.KV[string, transforms.Silence]) { alerts.Add(1) })
		if _, err := r.Run(t.Context(), &p); err != nil || alerts.Load() != keys-limit-1 {
			t.Errorf("%d tasks: got %d alerts, %v, want %d", r.Parallelism, alerts.Load(), err, keys-limit-1)
		}
	}
}
